package queue_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

// A script is a bus that gives one answer after the other, and repeats the last. Nil stands for a lost one.
type script struct {
	journal.Bus
	answers []*queue.Answer
}

func (s *script) Request(_ context.Context, _ string, _ []byte) ([]byte, error) {
	a := s.answers[0]
	if len(s.answers) > 1 {
		s.answers = s.answers[1:]
	}
	if a == nil {
		return nil, context.DeadlineExceeded
	}
	return queue.Marshal(a), nil
}

func TestStart_afterALostTryTrustsOnlyAFinalRefusal(t *testing.T) {
	t.Parallel()
	ping := &queue.Answer{}
	synctest.Test(t, func(t *testing.T) {
		for refusal, isFinal := range map[queue.Refusal]bool{queue.Full: false, queue.AskNode: false, queue.KeyReused: true, queue.IDReused: true} {
			c := &queue.Client{Bus: &script{answers: []*queue.Answer{ping, nil, ping, {Refusal: refusal}}}}
			a, err := c.Ask(t.Context(), new(queue.Add))
			if a.Refusal != refusal || queue.IsRefused(err, refusal) != isFinal || errors.Is(err, queue.ErrUnanswered) == isFinal {
				t.Errorf("refusal %d: got %+v, %v; want final: %t", refusal, a, err, isFinal)
			}
		}
	})
}
