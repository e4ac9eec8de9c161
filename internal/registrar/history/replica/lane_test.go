package replica

import (
	"bytes"
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/transport"
)

// A slowBus receives 256 kbit/s on each subscription.
type slowBus struct{ transport.Bus }

func (b slowBus) Subscribe(subject, queue string, handle func(string, string, []byte)) (func(), error) {
	return b.Bus.Subscribe(subject, queue, func(subject, reply string, data []byte) {
		time.Sleep(time.Duration(len(data)) * time.Second / 32_000)
		handle(subject, reply, data)
	})
}

func slowLinks(t *testing.T) (a, b *link) {
	memory := transport.NewMemory()
	open := func() *link {
		bus := memory.Attach()
		l := newLink(t.Context(), slowBus{bus}, "raft.", identity.New())
		l.serve()
		t.Cleanup(func() {
			l.wait()
			bus.Close()
		})
		return l
	}
	return open(), open()
}

func TestLane_heartbeatsOvertakeEntriesWhichArriveOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a, b := slowLinks(t)
		entries, arrived := make([]byte, maxBytes), make(chan []byte, 1000)
		b.listen("b", func(data []byte) { arrived <- data })
		a.addLane("b")
		copies := 0
		for i := range 100 {
			began := time.Now()
			if i < 10 {
				a.send("b", message{Raft: entries, position: logPosition{1, 1}})
			}
			a.send("b", message{Raft: []byte("heartbeat")})
			for bytes.Equal(<-arrived, entries) {
				copies++
			}
			if took := time.Since(began); took > electionTicks*tickEvery/2 {
				t.Fatalf("a heartbeat takes %v, want half of the election timeout at most", took)
			}
			time.Sleep(500 * time.Millisecond)
		}
		if copies != 1 {
			t.Errorf("the entries arrive %d times, want once", copies)
		}
	})
}

func TestLane_aCopyMayTakeLongerThanItsTimeout(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a, b := slowLinks(t)
		var answering sync.WaitGroup
		t.Cleanup(answering.Wait)
		answering.Go(func() {
			b.answerAll(t.Context(), func(context.Context, *question) (answer, error) {
				return answer{Entries: []*store.Entry{{Note: &store.Note{Data: make([]byte, copyBytes)}}}}, nil
			})
		})
		got, err := a.ask(t.Context(), b.self.String(), question{WantsPast: true})
		if err != nil || len(got.Entries[0].Note.Data) != copyBytes {
			t.Errorf("ask() = %v, want the whole page", err)
		}
	})
}

func TestLane_keepsEntriesInOrderWhileTheReceiverAnswers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a, b := slowLinks(t)
		arrived := make(chan int, 2)
		b.listen("b", func(data []byte) { arrived <- len(data) })
		for i, size := range []int{maxBytes, 1} {
			b.send(a.self.String(), message{Home: "b"})
			time.Sleep(time.Second)
			a.send("b", message{Raft: make([]byte, size), position: logPosition{1, uint64(i)}})
		}
		if first, second := <-arrived, <-arrived; first != maxBytes || second != 1 {
			t.Errorf("%d bytes arrive before %d", first, second)
		}
	})
}
