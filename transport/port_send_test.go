package transport_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/transport"
)

// An echoing is an end that sends each frame back, and takes a moment for that.
type echoing struct{ *end }

func (e echoing) Receive(from identity.UUID, class transport.Class, data []byte) {
	if err := e.Send(e.t.Context(), from, class, data); err != nil {
		e.t.Error(err)
	}
	time.Sleep(time.Microsecond) // A writer that was woken runs meanwhile.
}

// The answers to the frames of one batch share a batch, which leaves without a timer.
func TestPort_answersLeaveTogether(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		memory := transport.NewMemory()
		busA, busB := memory.Attach(), memory.Attach()
		t.Cleanup(func() { _, _ = busA.Close(), busB.Close() })
		a, b := listen(t, busA), echoing{&end{id: identity.New(), t: t}}
		var err error
		if b.Port, err = transport.Listen(busB, "", b.id, b); err != nil {
			t.Fatal(err)
		}
		defer b.shut()
		synctest.Wait()
		const n = 10
		for range n {
			if _, err := a.Offer(b.id, transport.Control, []byte("frame"), nil); err != nil {
				t.Fatal(err)
			}
		}
		a.Wake()
		time.Sleep(n * time.Microsecond)
		synctest.Wait()
		if s := b.Stats(); s.FramesSent != n || s.BatchesSent != 1 {
			t.Errorf("%d answers were sent in %d batches, want %d in one", s.FramesSent, s.BatchesSent, n)
		}
	})
}
