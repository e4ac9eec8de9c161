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
	sent    int // Requests other than pings.
}

func (s *script) Request(_ context.Context, _ string, data []byte) ([]byte, error) {
	if r, _, _ := queue.DecodeRequest(data); r != (queue.Ping{}) {
		s.sent++
	}
	a := s.answers[0]
	if len(s.answers) > 1 {
		s.answers = s.answers[1:]
	}
	if a == nil {
		return nil, context.DeadlineExceeded
	}
	return queue.Marshal(a), nil
}

func TestClient_neverTakesAnOldDispatcherForSuccess(t *testing.T) {
	t.Parallel()
	old, now := &queue.Answer{Level: 3}, &queue.Answer{Level: queue.Level} // Release 0.5.0 has level 3.
	synctest.Test(t, func(t *testing.T) {
		for _, r := range []queue.Request{new(queue.Add), queue.ClaimKey{Claim: new(journal.Claim)}} {
			for name, c := range map[string]struct {
				answers           []*queue.Answer
				sent              int
				isAbsent, isDoubt bool
			}{
				"it serves":           {[]*queue.Answer{old}, 0, true, false},
				"it takes over":       {[]*queue.Answer{now, old, old}, 1, false, true},
				"after a lost answer": {[]*queue.Answer{now, nil, old}, 1, false, true},
				"its term is over":    {[]*queue.Answer{now, old, now, now}, 2, false, false},
			} {
				bus := &script{answers: c.answers}
				_, err := (&queue.Client{Bus: bus}).Ask(t.Context(), r)
				if bus.sent != c.sent || errors.Is(err, queue.ErrNoQueue) != c.isAbsent || errors.Is(err, queue.ErrUnanswered) != c.isDoubt {
					t.Errorf("%s: got %v after %d requests, want %+v", name, err, bus.sent, c)
				}
			}
		}
	})
}

func TestStart_afterALostTryTrustsOnlyAFinalRefusal(t *testing.T) {
	t.Parallel()
	ping := &queue.Answer{Level: queue.Level}
	synctest.Test(t, func(t *testing.T) {
		for refusal, isFinal := range map[queue.Refusal]bool{queue.Full: false, queue.AskNode: false, queue.KeyReused: true, queue.IDReused: true} {
			c := &queue.Client{Bus: &script{answers: []*queue.Answer{ping, nil, ping, {Level: queue.Level, Refusal: refusal}}}}
			a, err := c.Ask(t.Context(), new(queue.Add))
			if a.Refusal != refusal || queue.IsRefused(err, refusal) != isFinal || errors.Is(err, queue.ErrUnanswered) == isFinal {
				t.Errorf("refusal %d: got %+v, %v; want final: %t", refusal, a, err, isFinal)
			}
		}
	})
}
