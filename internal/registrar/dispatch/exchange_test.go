package dispatch

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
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
				w.pass(prefetchLifetime)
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

func TestExchange_bringsAsManyRunsAsFitIntoAnAnswer(t *testing.T) {
	t.Parallel()
	for size, want := range map[int]int{10: roundRuns, 4 << 10: 80, queue.MaxInline: 32} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			inWorld(t, func(w *world) {
				a := w.join("a", "job")
				w.add()
				for range roundRuns {
					w.add(func(a *queue.Add) { a.Waiting.Request = make([]byte, size) })
				}
				answer := w.ask(wants(a, 2*roundRuns))
				if n, bytes := len(answer.Assigned), len(queue.Marshal(answer)); n < want || bytes > w.cfg.Bus.MaxPayload() {
					t.Errorf("the answer has %d runs in %d bytes, want at least %d runs that fit", n, bytes, want)
				}
			})
		})
	}
}

func TestExchange_assignsFewLargeRunsInOneCommit(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		for range 2 * roundAssigned {
			w.add(func(a *queue.Add) { a.Record.Args = make([]byte, journal.MaxRecordArgs) })
		}
		assigned := 0
		for _, answer := range w.round(wants(a, 32), wants(a, 32), wants(a, 32), wants(a, 32)) {
			assigned += len(answer.Assigned)
		}
		if assigned != roundAssigned {
			t.Errorf("one commit has assigned %d large runs, want %d", assigned, roundAssigned)
		}
	})
}

func TestExchange_Q10GivesNoRunWithOptionsToAnActorWithoutItsEndpoint(t *testing.T) {
	inWorld(t, func(w *world) {
		w.add(at("other"), retries(1, 0))
		w.takes(w.join("a", "job"))
	})
}

// Bad inputs may lie at either end of the queue.
func TestExchange_triesAFailingNodeWithTheNewestRunAndThenAMiddleOne(t *testing.T) {
	inWorld(t, func(w *world) {
		w.finishes(w.join("good", "job"), w.add())
		bad := w.join("bad", "job")
		for _, r := range w.takes(bad, w.addMany(8)...) {
			w.ask(w.ends(r, journal.RunFailed))
		}
		ids := w.addMany(6)
		for _, want := range []int{5, 2} {
			w.pass(time.Minute)
			w.ask(w.ends(w.takes(bad, ids[want])[0], journal.RunFailed))
		}
	})
}
