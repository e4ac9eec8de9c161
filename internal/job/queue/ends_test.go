package queue_test

import (
	"bytes"
	"context"
	"testing"
	"testing/synctest"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

// A smallQueue is a bus with 64 KB, whose dispatcher answers requests other than pings with answer.
type smallQueue struct {
	journal.Bus
	answer func(queue.Request) queue.Answer
}

func (smallQueue) MaxPayload() int { return 64 << 10 }

func (q smallQueue) Request(_ context.Context, _ string, data []byte) ([]byte, error) {
	if len(data) > q.MaxPayload() {
		return nil, &fault.TooLarge{Size: len(data), Limit: q.MaxPayload()}
	}
	var a queue.Answer
	r, _, err := queue.DecodeRequest(data)
	if r != (queue.Ping{}) {
		a = q.answer(r)
	}
	return queue.Marshal(a), err
}

func TestStoreEnds_splitsThemIntoMessagesThatFit(t *testing.T) {
	t.Parallel()
	const count, size = 20, 10 << 10
	ends, requeues := make([]journal.RunRecord, count), make(map[identity.UUID]*queue.Requeue)
	for i := range ends {
		ends[i].Run.ID = identity.New()
		if i < count/2 {
			ends[i].Result = make([]byte, size)
		} else {
			requeues[ends[i].Run.ID] = &queue.Requeue{Waiting: queue.Waiting{Request: make([]byte, size)}}
		}
	}
	synctest.Test(t, func(t *testing.T) {
		var got queue.Exchange
		c := &queue.Client{Bus: smallQueue{answer: func(r queue.Request) queue.Answer {
			x := r.(*queue.Exchange)
			got.Ended, got.Requeues = append(got.Ended, x.Ended...), append(got.Requeues, x.Requeues...)
			return queue.Answer{}
		}}}
		if stored, err := c.StoreEnds(t.Context(), fuzzNode, ends, requeues); stored != count || err != nil {
			t.Fatalf("%d of %d ends are stored: %v", stored, count, err)
		}
		if !bytes.Equal(queue.Marshal(got.Ended), queue.Marshal(ends)) || len(got.Requeues) != len(requeues) {
			t.Errorf("the dispatcher gets %d ends that differ, or only %d requests", len(got.Ended), len(got.Requeues))
		}
	})
}
