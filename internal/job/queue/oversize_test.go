package queue_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/link/oversize"
)

// An oldQueue is a bus with 64 KB and a dispatcher of release 0.6, which takes no larger request. Its status is too large.
type oldQueue struct{ journal.Bus }

func (oldQueue) MaxPayload() int { return 64 << 10 }

func (q oldQueue) Request(_ context.Context, _ string, data []byte) ([]byte, error) {
	if len(data) > q.MaxPayload() {
		return nil, &fault.TooLarge{Size: len(data), Limit: q.MaxPayload()}
	}
	r, _, _ := queue.DecodeRequest(data)
	if _, isStatus := r.(queue.StatusQuery); isStatus {
		return nil, oversize.ErrAnswer
	}
	return queue.Marshal(queue.Answer{Level: 4}), nil
}

func TestAsk_shortensRecordsForRelease06(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, large := &queue.Client{Bus: oldQueue{}}, journal.RunRecord{Args: make([]byte, 64<<10)}
		for _, r := range []queue.Request{&queue.Add{Record: large}, &queue.Exchange{Ended: []journal.RunRecord{large}}} {
			if _, err := c.Ask(t.Context(), r); err != nil {
				t.Errorf("%T: %v", r, err)
			}
		}
	})
}

func TestAsk_blamesNoServerForASize(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := &queue.Client{Bus: oldQueue{}}
		_, ofAnswer := c.Status(t.Context())
		_, ofRequest := c.Ask(t.Context(), make(queue.Forecast, 10_000))
		for _, err := range []error{ofAnswer, ofRequest} {
			if !oversize.Is(err) || errors.Is(err, fault.ErrUnreachable) {
				t.Errorf("got %v", err)
			}
		}
	})
}
