package dispatch

import (
	"slices"
	"testing"

	"github.com/tandem-actors/tandem/journal"
)

func TestExchange_Q8IgnoresAnEndThatIsStillRunning(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		run := w.begins(a, w.add(inGroup))
		next := w.add(inGroup)
		w.ask(w.ends(run, journal.RunRunning))
		w.takes(a)
		w.ask(w.ends(run, journal.RunOK))
		w.takes(a, next)
	})
}

func TestExchange_Q2SkipsARunThatNoLongerWaitsInTheStore(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*world, journal.Run){
		"its entry is gone":   func(w *world, r journal.Run) { delete(w.entries, r.ID) },
		"its request is gone": func(w *world, r journal.Run) { w.entries[r.ID].Waiting = nil },
		"a node has ended it": func(w *world, r journal.Run) { w.put(w.report(r, journal.RunOK)) },
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				a := w.join("a", "job")
				first, next := w.add(inGroup), w.add(inGroup)
				change(w, *w.run(first))
				w.takes(a)
				w.takes(a, next)
			})
		})
	}
}

func TestExchange_onlyASuccessClearsAFailingNode(t *testing.T) {
	inWorld(t, func(w *world) {
		w.finishes(w.join("good", "job"), w.add())
		runs := w.takes(w.join("bad", "job"), w.addMany(10)...)
		for _, r := range runs[2:] {
			w.ask(w.ends(r, journal.RunFailed))
		}
		w.ask(w.ends(runs[0], journal.RunCanceled))
		if got := w.status().Queues[0].Failing; !slices.Equal(got, []string{"bad"}) {
			w.Errorf("after a canceled run, the failing nodes are %q, want bad", got)
		}
		w.ask(w.ends(runs[1], journal.RunOK))
		if got := w.status().Queues[0].Failing; got != nil {
			w.Errorf("after a success, the failing nodes are %q, want none", got)
		}
	})
}
