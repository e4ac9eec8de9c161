package dispatch

import (
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/journal"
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
