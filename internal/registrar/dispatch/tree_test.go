package dispatch

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// under names the callers of a run, the oldest first.
func under(ids ...identity.UUID) option {
	return func(a *queue.Add) {
		a.Record.Run.Parent, a.Record.Run.Ancestors = ids[len(ids)-1], journal.Lineage("").With(ids...)
	}
}

func cancelsTree(root identity.UUID) queue.Request {
	return &queue.Tree{Root: root, Cancel: &queue.Cancel{ID: identity.New()}}
}

func cancelsAll(batch identity.UUID, owner string) queue.Request {
	return queue.CancelRuns{Cancel: &queue.Cancel{ID: identity.New(), Batch: batch, Owner: owner}}
}

func TestTree_Q18IsCanceledThroughEndedParentsCallsAndTerms(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		top := w.begins(a, w.add())
		root := w.begins(a, w.add(under(top.ID)))
		middle := w.begins(a, w.add(under(root.ID)))
		working := w.begins(a, w.add(under(middle.ID, identity.New())))
		returned := w.takes(a, w.add(under(middle.ID)))[0]
		w.round(w.ends(root, journal.RunOK), w.ends(middle, journal.RunOK))
		ids := []identity.UUID{returned.ID, w.add(under(working.ID), inGroup)}
		for range 2 * roundRuns {
			ids = append(ids, w.add(under(working.ID)))
		}
		sibling, foreign := w.add(under(top.ID)), w.add(under(working.ID), by("bob"))
		w.newTerm()
		if got := w.round(cancelsTree(root.ID), wants(a, 2)); !got[0].More || len(got[1].Assigned) != 1 {
			w.Fatalf("the answers are %+v and %+v, want an unfinished cancel and only the sibling", got[0], got[1])
		}
		w.newTerm()
		w.takes(a)
		w.ask(returns(returned))
		w.is(journal.RunCanceled, ids...)
		w.is(journal.RunQueued, sibling, foreign)
		w.pass(2 * keepMarker)
		if got := w.notice(a).Cancels; len(got) != 1 || got[0].Run != working.ID {
			w.Errorf("the node gets the cancels %+v, want that of %v", got, working.ID)
		}
		w.expect(queue.Stopped, start(under(working.ID)))
		w.expect(queue.Stopped, start(under(working.ID), atNode(a)))
		w.add(under(top.ID))
	})
}

func TestTree_Q18HasRunsWithoutTheQueue(t *testing.T) {
	inWorld(t, func(w *world) {
		a, call := w.join("a", "job"), identity.New()
		run := w.begins(a, w.add(under(call)))
		w.newTerm()
		direct := w.addsAt(a, under(run.ID))
		w.add(under(direct.ID))
		for _, want := range []int{3, 2} { // The second run never starts.
			if got := w.ask(&queue.Tree{Root: call, By: "alice"}).Tree.Descendants; got != want {
				w.Errorf("the tree has %d open runs, want %d", got, want)
			}
			w.ask(returns(direct))
		}
	})
}

func TestCancel_Q18RefusesSuccessorsButNotFreshWork(t *testing.T) {
	inWorld(t, func(w *world) {
		a, batch := w.join("a", "job"), identity.New()
		first, other := w.begins(a, w.add(inBatch(batch))), w.begins(a, w.add())
		oldCall := store.FirstID(time.Now().Add(-time.Second))
		w.ask(cancelsAll(batch, "bob"))
		w.ask(cancels(w.add(under(first.ID))))
		w.ask(cancelsAll(batch, ""))
		w.expect(queue.Stopped, start(under(first.ID, identity.New())))
		w.add(under(other.ID))
		w.ask(cancelsAll(identity.UUID{}, "alice"))
		w.newTerm()
		w.expect(queue.Stopped, start(under(other.ID)))
		w.expect(queue.Stopped, start(under(oldCall)))
		w.add(under(w.begins(a, w.add(inBatch(batch))).ID))
		w.add(under(identity.New()))
	})
}

func TestCancel_Q18RefusesTheSuccessorsOfTheQueuedCallsOfABatch(t *testing.T) {
	inWorld(t, func(w *world) {
		a, batch := w.join("a", "job"), identity.New()
		asCall := func(a *queue.Add) { a.Waiting.Unattended = time.Minute }
		first := w.begins(a, w.add(inBatch(batch)))
		call := w.begins(a, w.add(under(first.ID), asCall))
		inner := w.begins(a, w.add(under(call.ID, identity.New()), asCall))
		detached := w.begins(a, w.add(under(first.ID)))
		ofDetached := w.begins(a, w.add(under(detached.ID), asCall))
		w.pass(time.Second)
		w.ask(cancelsAll(batch, ""))
		w.newTerm()
		w.expect(queue.Stopped, start(under(call.ID)))
		w.expect(queue.Stopped, start(under(inner.ID)))
		w.add(under(detached.ID))
		w.add(under(ofDetached.ID))
	})
}

func TestTree_Q18IsNotHiddenByARunWithTheIDOfItsJob(t *testing.T) {
	inWorld(t, func(w *world) {
		a, call := w.join("a", "job"), identity.New()
		child := w.add(under(call))
		w.expect(queue.IDReused, start(by("bob"), withID(call)))
		w.expect(queue.IDReused, start(withID(call), atNode(a)))
		w.ask(cancels(child))
		w.add(by("bob"), withID(call))
	})
}

func TestTree_Q18RefusesARunWhoseLineageWouldLackTheRoot(t *testing.T) {
	inWorld(t, func(w *world) {
		chain := []identity.UUID{w.add()}
		for len(chain) < 2*journal.LineageEnd {
			chain = append(chain, w.add(under(chain[len(chain)-1])))
		}
		w.ask(cancelsTree(chain[journal.LineageEnd]))
		w.expect(queue.Stopped, start(under(chain[len(chain)-1], identity.New())))
	})
}

func TestTree_Q18StaysCanceledAmongTooManyCancels(t *testing.T) {
	inWorld(t, func(w *world) {
		root := w.begins(w.join("a", "job"), w.add())
		w.ask(cancelsTree(root.ID))
		w.pass(time.Second)
		for range maxMarkers {
			w.queueState.markers.add(&queue.Cancel{ID: identity.New(), Batch: identity.New(), Owner: "bob"}, false, nil)
		}
		w.expect(queue.Stopped, start(under(root.ID)))
		if got := len(w.queueState.markers.byCancel); got != maxMarkers {
			w.Errorf("it keeps %d marks, want %d", got, maxMarkers)
		}
	})
}

func TestTree_Q18DropsALineageWithARunOfAnotherOwnerOrTheRunItself(t *testing.T) {
	inWorld(t, func(w *world) {
		own, foreign := w.add(), w.add(by("bob"))
		self := identity.New()
		for name, r := range map[string]queue.Request{
			"a foreign parent":            start(under(foreign)),
			"a call of a foreign run":     start(under(foreign, identity.New())),
			"a foreign run above its own": start(under(foreign, own)),
			"a start without the queue":   start(under(foreign), atNode(fuzzActor)),
			"itself":                      start(withID(self), under(own, self)),
		} {
			if got := w.expect(0, r).Run; got.Parent != (identity.UUID{}) || got.Ancestors != "" {
				w.Errorf("%s: the run has the parent %v and the ancestors %v, want none", name, got.Parent, got.Ancestors.IDs())
			}
		}
		if got := w.run(w.add(under(own))).Parent; got != own {
			w.Errorf("under a run of the same owner, the parent is %v, want %v", got, own)
		}
	})
}

func TestTree_Q18CompletesALineageFromItsNearestRun(t *testing.T) {
	inWorld(t, func(w *world) {
		root := w.add()
		middle := w.add(under(root))
		nearest, call := w.add(under(middle)), identity.New()
		got := w.run(w.add(under(root, nearest, call))).Ancestors.IDs()
		if want := []identity.UUID{root, middle, nearest, call}; !slices.Equal(got, want) {
			w.Errorf("the ancestors are %v, want %v", got, want)
		}
	})
}

func TestTree_theLastEighthOfTheMemoryIsKeptForSmallTrees(t *testing.T) {
	inWorld(t, func(w *world) {
		large, small := w.add(), w.add()
		// Starts would take too long. The longest lineages fill the index with the fewest runs.
		long := journal.Lineage(strings.Repeat(string(journal.Lineage("").With(large)), 2*journal.LineageEnd-1))
		fill := func(size int) {
			for index := w.queueState.ancestry; index.Size() <= size; {
				id := identity.New()
				index.Add(id, "alice", long+journal.Lineage("").With(id))
			}
		}
		fill(maxAncestry - maxAncestry/8)
		w.expect(queue.Full, start(under(large)))
		w.add(under(small))
		fill(maxAncestry)
		w.expect(queue.Full, start(under(small)))
		w.add()
	})
}

func TestTree_countsOnlyTheRunsOnSilentNodesAsUnknown(t *testing.T) {
	inWorld(t, func(w *world) {
		a, b := w.join("a", "job"), w.join("b", "job")
		root := w.begins(a, w.add()).ID
		w.begins(a, w.add(under(root)))
		w.begins(b, w.add(under(root)))
		w.begins(b, w.add())
		w.silence(b)
		if got := w.ask(&queue.Tree{Root: root}).Tree; got.Descendants != 2 || got.Unknown != 1 {
			w.Errorf("the tree is %+v, want two descendants, one of them unknown", got)
		}
	})
}
