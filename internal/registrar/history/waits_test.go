package history

import (
	"testing"

	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/journal"
)

// causes returns why the runs wait that r lists, the newest first. An unknown cause is "?".
func (r *registrar) causes(q journal.RunQuery) (all string) {
	q.Limit = 10
	for _, run := range r.Page(q).Runs {
		if run.Waits == nil {
			all += "? "
		} else {
			all += run.Waits.Cause + " "
		}
	}
	return all
}

// writeWaiting stores a run on hold, and then one that needs only its pool.
func (w *world) writeWaiting(r *registrar) {
	held, ready := waitingRun().Held(), waitingRun()
	held.Record.Run.Actor.Name, ready.Record.Run.Actor.Name = "pool", "pool"
	w.check(r.entries.Write(w.Context(), entries(held, ready)))
}

func TestPage_saysAtEachRegistrarWhyRunsWait(t *testing.T) {
	withEachStore(t, func(w *world, all []*registrar) {
		w.writeWaiting(all[0])
		w.serveQueue(all)
		for _, r := range all {
			testkit.Eventually(w, "both causes", func() bool { return r.causes(journal.RunQuery{Waits: true}) == "no_pool hold " })
			if got := r.causes(journal.RunQuery{}); got != "? ? " {
				w.Errorf("a query without Waits gets %q", got)
			}
		}
	})
}

func TestPage_guessesNoCauseBesideAnEarlierDispatcher(t *testing.T) {
	withEachStore(t, func(w *world, all []*registrar) {
		r := all[0]
		w.writeWaiting(r)
		w.serveQueue(all[:1])
		r.dispatcher.Load().Close()
		stop, err := r.cfg.Bus.Subscribe(queue.Subject(r.cfg.Realm), "", func(_, reply string, _ []byte) {
			_ = r.cfg.Bus.Publish(reply, "", queue.Marshal(queue.Answer{Level: queue.Level})) // As for a ping.
		})
		w.check(err)
		defer stop()
		testkit.Eventually(w, "only the stored cause", func() bool { return r.causes(journal.RunQuery{Waits: true}) == "? hold " })
	})
}
