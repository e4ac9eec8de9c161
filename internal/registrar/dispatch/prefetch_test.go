package dispatch

import (
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

// finishes gives a the next run, which must be id, and ends it.
func (w *world) finishes(a identity.ActorID, id identity.UUID) {
	w.Helper()
	given := w.ask(wants(a, 1)).Assigned
	if len(given) != 1 || given[0].Run.ID != id {
		w.Fatalf("%v has got %+v, want the run %v", a, given, id)
	}
	w.ask(w.ends(given[0].Run, journal.RunOK))
}

// addMany adds n runs, and returns them in the order in which they begin.
func (w *world) addMany(n int) (ids []identity.UUID) {
	for range n {
		ids = append(ids, w.add())
	}
	slices.SortFunc(ids, func(a, b identity.UUID) int { return slices.Compare(a[:], b[:]) })
	return ids
}

func TestAhead_shortRunsShareReads(t *testing.T) {
	inWorld(t, func(w *world) {
		a, ids := w.join("a", "job"), w.addMany(100)
		before := w.reads
		for _, id := range ids {
			w.finishes(a, id)
		}
		if reads := w.reads - before; reads > 10 {
			t.Errorf("%d runs have taken %d reads", len(ids), reads)
		}
		w.is(journal.RunOK, ids...)
	})
}

func TestAhead_hasNothingForSlowRuns(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		ids := w.addMany(5)
		w.pass(prefetchLifetime)
		for _, id := range ids {
			w.finishes(a, id)
			if n := len(w.queueState.round.ahead.entries); n > 0 {
				t.Fatalf("%d runs were read ahead", n)
			}
			w.pass(prefetchLifetime)
		}
	})
}

func TestAhead_Q3_hasNoRunThatHasChanged(t *testing.T) {
	inWorld(t, func(w *world) {
		a, ids := w.join("a", "job"), w.addMany(6)
		for _, id := range ids[:4] {
			w.finishes(a, id)
		}
		first := w.ask(wants(a, 1)).Assigned[0].Run
		w.ask(returns(first))
		w.ask(cancels(ids[5]))
		if again := w.takes(a, ids[4])[0]; again.Moves <= first.Moves {
			t.Errorf("the second assignment has %d moves, and the first had %d", again.Moves, first.Moves)
		}
	})
}

func TestAhead_Q2_dropsARunThatANodeReports(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		ids := []identity.UUID{w.add(), w.add()}
		if _, isKept := w.queueState.round.ahead.entries[ids[0]]; !isKept {
			w.Fatal("the next run is not kept")
		}
		run := *w.run(ids[0]) // The store has gone back to before its assignment.
		run.Node, run.Moves = a.Node, 1
		w.ask(w.ends(run, journal.RunOK))
		if got := w.ask(cancels(run.ID)).Run; got.State != journal.RunOK {
			w.Errorf("the run is %s", got.Verdict())
		}
		w.takes(a, ids[1])
	})
}

func TestAhead_readsEachRunOnceWhenBatchesAlternate(t *testing.T) {
	inWorld(t, func(w *world) {
		const n = 100
		a, batches := w.join("a", "job"), []identity.UUID{identity.New(), identity.New()}
		for i := range n {
			w.add(inBatch(batches[i%2]))
			w.pass(time.Millisecond)
		}
		before := w.readIDs
		for range n {
			w.ask(w.ends(w.ask(wants(a, 1)).Assigned[0].Run, journal.RunOK))
		}
		if read := w.readIDs - before; read > 2*n {
			t.Errorf("%d runs have taken reads of %d entries", n, read)
		}
	})
}

func TestAhead_keepsNewRunsOfABusySubqueue(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		w.finishes(a, w.add())
		ids := w.addMany(2)
		w.ask(cancels(ids[0]))
		before := w.reads
		w.finishes(a, ids[1])
		if reads := w.reads - before; reads > 0 {
			t.Errorf("a new run has taken %d reads, want none", reads)
		}
		w.is(journal.RunCanceled, ids[0])
		w.is(journal.RunOK, ids[1])
	})
}

func TestAhead_aLoneRunIsAwaitedAndAssignedWithoutARead(t *testing.T) {
	inWorld(t, func(w *world) {
		a, id := w.join("a", "job"), w.add()
		before := w.reads
		w.round(&queue.Await{Run: id})
		w.finishes(a, id)
		if reads := w.reads - before; reads > 0 {
			t.Errorf("a lone run has taken %d reads, want none", reads)
		}
	})
}

func TestAhead_noNodeWaitsForAReadInABacklog(t *testing.T) {
	inWorld(t, func(w *world) {
		const workers = 100
		a, ids := w.join("a", "job"), w.addMany(6*workers)
		for range 2 {
			w.ask(wants(a, workers))
		}
		for range len(ids)/workers - 2 {
			before := w.commits
			w.onGet = func([]identity.UUID, bool) {
				if w.commits == before {
					t.Error("the round has read before its commit")
				}
			}
			if n := len(w.ask(wants(a, workers)).Assigned); n != workers {
				t.Fatalf("the node has got %d runs, want %d", n, workers)
			}
		}
		if cache := &w.queueState.round.ahead; len(cache.entries) > 0 || cache.bytes != 0 {
			t.Errorf("the cache still has %d runs, and counts %d bytes", len(cache.entries), cache.bytes)
		}
	})
}
