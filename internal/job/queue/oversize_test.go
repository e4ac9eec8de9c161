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

// A narrowQueue is a bus that takes no request above 64 KB. The status of its dispatcher is too large.
type narrowQueue struct{ journal.Bus }

func (narrowQueue) MaxPayload() int { return 64 << 10 }

func (q narrowQueue) Request(_ context.Context, _ string, data []byte) ([]byte, error) {
	if len(data) > q.MaxPayload() {
		return nil, &fault.TooLarge{Size: len(data), Limit: q.MaxPayload()}
	}
	r, _, _ := queue.DecodeRequest(data)
	if _, isStatus := r.(queue.StatusQuery); isStatus {
		return nil, oversize.ErrAnswer
	}
	return queue.Marshal(queue.Answer{}), nil
}

func TestAsk_blamesNoServerForASize(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := &queue.Client{Bus: narrowQueue{}}
		_, ofAnswer := c.Status(t.Context())
		_, ofRequest := c.Ask(t.Context(), make(queue.Forecast, 10_000))
		for _, err := range []error{ofAnswer, ofRequest} {
			if !oversize.Is(err) || errors.Is(err, fault.ErrUnreachable) {
				t.Errorf("got %v", err)
			}
		}
	})
}
