package dispatch

import (
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/transport"
)

// A slowBus takes a millisecond for each answer.
type slowBus struct{ journal.Bus }

func (b slowBus) Publish(subject, reply string, data []byte) error {
	time.Sleep(time.Millisecond)
	return b.Bus.Publish(subject, reply, data)
}

func TestAdds_areAnsweredAlthoughTheirRunsExceedAMessage(t *testing.T) {
	inWorld(t, func(w *world) {
		unique := func(a *queue.Add) { a.Record.Run.Unique = "u" }
		holder := w.add(unique, func(a *queue.Add) { a.Record.Run.Label = strings.Repeat("x", 8<<10) })
		bus := transport.NewMemory().Attach()
		defer bus.Close()
		w.cfg.Bus = slowBus{bus}
		d, err := Start(w.cfg)
		w.check(err)
		synctest.Wait()
		c, adds := &queue.Client{Bus: w.cfg.Bus}, make([]*queue.Add, 200)
		for i := range adds {
			adds[i] = start(unique)
		}
		if runs, _, err := c.TryInOrder(w.Context(), adds); err != nil || len(runs) != len(adds) {
			w.Errorf("in order, %d of %d starts get a run: %v", len(runs), len(adds), err)
		}
		var wg sync.WaitGroup
		for _, add := range adds {
			wg.Go(func() {
				if a, err := c.Ask(w.Context(), add); err != nil || a.Run == nil || a.Run.ID != holder {
					w.Errorf("a start that shares its message gets another run, or %v", err)
				}
			})
		}
		wg.Wait()
		d.Close()
	})
}

func addsOf(inOrder bool, starts ...*queue.Add) *queue.Adds {
	r := &queue.Adds{InOrder: inOrder}
	for _, a := range starts {
		r.All = append(r.All, queue.Marshal(a))
	}
	return r
}

func TestAdds_inOrderEndWithTheFirstRefusal(t *testing.T) {
	inWorld(t, func(w *world) {
		for inOrder, answers := range map[bool]int{true: 2, false: 3} {
			last := start()
			got := w.answerToMessage(addsOf(inOrder, start(), start(withID(identity.UUID{})), last)).Added
			if len(got) != answers || got[0].Refusal != 0 || got[1].Refusal == 0 {
				w.Errorf("in order: %t; got %+v, want %d answers, of which the second is a refusal", inOrder, got, answers)
			}
			if isQueued := w.entries[last.Record.Run.ID] != nil; isQueued == inOrder {
				w.Errorf("in order: %t; the start after the refused one is queued: %t", inOrder, isQueued)
			}
		}
	})
}

func TestAdds_areAnsweredWithoutTheRunsThatTheSenderKnows(t *testing.T) {
	inWorld(t, func(w *world) {
		first := start(withKey(1, 1))
		id := first.Record.Run.ID
		got := w.answerToMessage(addsOf(false, first, start(withKey(1, 1)))).Added
		if len(got) != 2 || got[0] != (queue.Added{ID: id}) {
			w.Fatalf("got %+v, want two answers, and only an id in the first", got)
		}
		if run := got[1].Run; run == nil || run.ID != id {
			w.Errorf("the repeat gets %+v, want the run %v", run, id)
		}
	})
}
