package history

import (
	"fmt"
	"testing"

	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/testkit"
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

// awaitCauses waits until r lists these causes.
func (w *world) awaitCauses(r *registrar, want string) {
	w.Helper()
	testkit.Retry(w, func() error {
		if got := r.causes(journal.RunQuery{Waits: true}); got != want {
			return fmt.Errorf("%s lists the causes %q, want %q", r.cfg.Self.Name, got, want)
		}
		return nil
	})
}

// writeWaiting stores a run on hold, and a newer one that needs only its pool.
func (w *world) writeWaiting(r *registrar) {
	// Within a millisecond, the ids from waitingRun may be in any order.
	runs := newestFirst(entries(waitingRun(), waitingRun()))
	ready, held := runs[0], runs[1].Held()
	held.Record.Run.Actor.Name, ready.Record.Run.Actor.Name = "pool", "pool"
	w.check(r.entries.Write(w.Context(), entries(held, ready)))
}

func TestPage_saysAtEachRegistrarWhyRunsWait(t *testing.T) {
	withEachStore(t, func(w *world, all []*registrar) {
		w.writeWaiting(all[0])
		w.serveQueue(all)
		for _, r := range all {
			w.awaitCauses(r, "no_pool hold ")
			if got := r.causes(journal.RunQuery{}); got != "? ? " {
				w.Errorf("a query without Waits gets %q", got)
			}
		}
	})
}

func TestPage_guessesNoCauseThatTheDispatcherOmits(t *testing.T) {
	withEachStore(t, func(w *world, all []*registrar) {
		r := all[0]
		w.writeWaiting(r)
		w.serveQueue(all[:1])
		r.dispatcher.Load().Close()
		stop, err := r.cfg.Bus.Subscribe(queue.AllSubjects(r.cfg.Realm), "", func(_, reply string, _ []byte) {
			_ = r.cfg.Bus.Publish(reply, "", queue.Marshal(queue.Answer{})) // As for a ping.
		})
		w.check(err)
		defer stop()
		w.awaitCauses(r, "? hold ")
	})
}
