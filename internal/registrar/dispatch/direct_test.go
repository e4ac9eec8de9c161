package dispatch

import (
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

// addsAt stores a run that bypasses the queue, as the node of a does.
func (w *world) addsAt(a identity.ActorID, options ...option) journal.Run {
	w.Helper()
	return *w.expect(0, start(append(options, atNode(a))...)).Run
}

// lacks returns what a node says about the assigned run r if it knows nothing of it.
func lacks(r journal.Run) *queue.Exchange {
	return &queue.Exchange{Node: r.Node, Returned: []queue.Return{{Run: r.ID, Version: r.Moves, IsMissing: true}}}
}

func (w *world) isWithdrawn(want bool, id identity.UUID) {
	w.Helper()
	if e := w.entries[id]; e.IsWithdrawal() != want {
		w.Fatalf("the entry is %+v; want a withdrawal: %t", e, want)
	}
}

func TestDirect_W1_isStoredWithItsKeyBatchAndAncestors(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		batch := identity.New()
		root := identity.New()
		parent := w.begins(a, w.add(under(root))).ID
		r := start(withKey(1, 1), inBatch(batch), under(parent), withText("u"), atNode(a))
		r.Record.Run.Stored = true
		r.Record.Run.State = journal.RunOK
		r.Record.Run.Moves = 7
		w.fails = afterWrite
		if got := w.ask(r); got != nil {
			w.Fatalf("a failed commit is answered with %+v", got)
		}
		e := w.entries[w.expect(0, r).Run.ID]
		got := &e.Record.Run
		if !e.IsAssigned() || got.Node != a.Node || got.Stored || got.Moves != 0 || got.Unique != "" {
			w.Errorf("the run is %+v, want it assigned, and without the fields of the queue", got)
		}
		if e.Record.Key != r.Record.Key || got.Batch != batch || !slices.Equal(got.Ancestors.IDs(), []identity.UUID{root, parent}) {
			w.Errorf("the record is %+v, want the key, the batch and all ancestors", e.Record)
		}
		w.takes(a)
		if unbegun := w.ask(&queue.Exchange{Node: a.Node, IsUnsure: true}).Unbegun; unbegun != nil {
			w.Errorf("%v count as given by the queue", unbegun)
		}
	})
}

func TestDirect_W1_mustComeFromItsNode(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		w.expect(queue.Invalid, start(withID(identity.UUID{}), atNode(a)))
		w.expect(queue.Invalid, start(atNode(identity.ActorID{})))
		w.expect(queue.Invalid, start(atNode(a), func(r *queue.Add) { r.Record.Run.Since = time.Unix(1<<40, 0) }))
		foreign := &call{request: start(atNode(a)), sender: identity.New()}
		w.step([]*call{foreign}, false)
		if foreign.answer.Refusal != queue.Invalid {
			w.Errorf("another node gets %+v", foreign.answer)
		}
	})
}

func TestDirect_W1_letsOneNodeBeginTheRunOnce(t *testing.T) {
	inWorld(t, func(w *world) {
		a, b := w.join("a", "job"), w.join("b")
		run := w.addsAt(a, withKey(1, 1))
		again := start(withID(run.ID), withKey(1, 1), atNode(a))
		w.expect(0, again)
		w.expect(queue.Repeated, start(withKey(1, 1), atNode(a)))
		if got := w.expect(queue.Repeated, start(withID(run.ID), atNode(b))).Run; got != nil {
			w.Errorf("another node sees %+v", got)
		}
		w.expect(queue.KeyReused, start(withKey(1, 2), atNode(b)))
		w.tells(w.report(run, journal.RunRunning))
		w.expect(queue.Repeated, again)
	})
}

func TestDirect_W1_joinsTheCancelOfItsBatch(t *testing.T) {
	inWorld(t, func(w *world) {
		a, batch := w.join("a", "job"), identity.New()
		r := start(inBatch(batch), atNode(a))
		w.round(cancelsAll(batch, ""), r)
		if w.entries[r.Record.Run.ID].Cancel == nil {
			w.Error("the run has no cancel")
		}
	})
}

func TestDirect_W2_freesItsIDAndItsKey(t *testing.T) {
	inWorld(t, func(w *world) {
		a, b := w.join("a", "job"), w.join("b")
		first := w.addsAt(a, withKey(1, 1))
		w.newTerm()
		w.round(returns(first), returns(first))
		w.isWithdrawn(true, first.ID)
		w.expect(queue.Unknown, cancels(first.ID))
		second := w.addsAt(b, withID(first.ID), withKey(1, 2), by("bob"))
		w.ask(returns(first))
		w.isWithdrawn(false, first.ID)
		w.ask(returns(second))
		w.add(withID(first.ID), withKey(1, 3))
		w.newTerm()
		w.ask(w.ends(w.takes(a, first.ID)[0], journal.RunOK))
		w.is(journal.RunOK, first.ID)
	})
}

func TestDirect_W2_freesItsKeyWithinItsRound(t *testing.T) {
	inWorld(t, func(w *world) {
		a, b := w.join("a", "job"), w.join("b")
		first := w.addsAt(a, withKey(1, 1))
		if got := w.round(returns(first), start(withKey(1, 1), atNode(b)))[1]; got.Run == nil || got.Run.Node != b.Node {
			w.Errorf("the next start gets %+v, want a run of its own", got)
		}
	})
}

func TestDirect_W2_isReturnedWithoutAVersionOnlyBeforeItsBegin(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		returnsAny := func(id identity.UUID, node identity.NodeID) {
			w.ask(returns(journal.Run{ID: id, Node: node, Moves: queue.AnyVersion}))
		}
		unbegun := w.addsAt(a)
		begun := w.addsAt(a)
		queued := w.takes(a, w.add())[0]
		w.tells(w.report(begun, journal.RunRunning))
		returnsAny(unbegun.ID, w.join("b").Node)
		w.isWithdrawn(false, unbegun.ID)
		for _, r := range []journal.Run{unbegun, begun, queued} {
			returnsAny(r.ID, a.Node)
		}
		w.ask(returns(begun))
		w.isWithdrawn(true, unbegun.ID)
		w.is(journal.RunRunning, begun.ID)
		w.takes(a)
	})
}

func TestDirect_W2_staysIfItWasCanceled(t *testing.T) {
	inWorld(t, func(w *world) {
		run := w.addsAt(w.join("a", "job"), withKey(1, 1))
		w.ask(cancelsAs("omar", run.ID, false))
		w.newTerm()
		w.ask(returns(run))
		got := w.expect(0, start(withKey(1, 1))).Run
		if got.ID != run.ID || got.State != journal.RunCanceled || got.Canceller.Name != "omar" || w.entries[run.ID].Cancel != nil {
			w.Errorf("a repeat gets %+v, want the run as canceled by omar", got)
		}
	})
}

func TestDirect_W2_repeatsAnotherRunOnlyOnceItHasBegun(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		for _, state := range []string{journal.RunRunning, journal.RunOK} {
			earlier := w.add()
			run := w.addsAt(a, func(r *queue.Add) { r.Record.Run.Repeats = earlier })
			note := queue.RetryID(earlier, run.By)
			before := w.entries[note]
			w.tells(w.report(run, state))
			if before != nil || w.entries[note] == nil {
				w.Errorf("the note is %+v at first, and %+v when the run is %s", before, w.entries[note], state)
			}
		}
	})
}

func TestDirect_W3_isGivenToARepeatOnceItHasBegun(t *testing.T) {
	inWorld(t, func(w *world) {
		if got := w.expect(0, start(withKey(1, 1), looksUp)).Run; got != nil || w.status().Total().Waiting > 0 {
			w.Errorf("a lookup of a new key gets %+v, or queues a run", got)
		}
		run := w.addsAt(w.join("a", "job"), withKey(1, 1))
		repeats := []*queue.Add{start(withKey(1, 1)), start(withID(run.ID)), start(withKey(1, 1), looksUp)}
		for _, r := range repeats {
			w.expect(queue.Starting, r)
		}
		w.tells(w.report(run, journal.RunRunning))
		for _, r := range repeats {
			if got := w.expect(0, r).Run; got.ID != run.ID {
				w.Errorf("a repeat gets %+v", got)
			}
		}
	})
}

func TestDirect_W3_ofASilentNodeIsGivenToARepeatAndStays(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		run := w.addsAt(a, withKey(1, 1))
		w.silence(a)
		if got := w.add(withKey(1, 1)); got != run.ID {
			w.Errorf("a repeat gets %v, want %v", got, run.ID)
		}
		w.newTerm()
		w.ask(returns(run))
		w.is(journal.RunFailed, run.ID)
	})
}
