package dispatch

import (
	"context"
	"slices"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

func (goodPast) Shared(context.Context, identity.UUID, string) (*Shared, error) {
	return new(Shared), nil
}

func (goodPast) SharedByBatch(context.Context, identity.UUID, string) (*Shared, error) {
	return new(Shared), nil
}

func (goodPast) SharedEnd(context.Context, *Shared) (*queue.Outcome, bool, error) {
	return &queue.Outcome{State: journal.RunOK}, false, nil
}

// A linkedPast reads trees and their links from the store of a world. Package history tests the real one.
type linkedPast struct {
	goodPast
	w                          *world
	treeErr, sharedErr, endErr error
	walks, ends                int // How often Shared and SharedEnd were called.
}

func (p *linkedPast) TreeEnd(_ context.Context, root *journal.Run) (*queue.Outcome, error) {
	if p.treeErr != nil {
		return nil, p.treeErr
	}
	end, _ := p.outcome(root.ID)
	return end, nil
}

func (p *linkedPast) Shared(_ context.Context, root identity.UUID, owner string) (*Shared, error) {
	p.walks++
	if p.sharedErr != nil {
		return nil, p.sharedErr
	}
	shared := &Shared{Owner: owner}
	for next := p.w.linksOf(root); len(next) > 0; next = next[1:] {
		if id := next[0]; id != root && !slices.Contains(shared.Roots, id) {
			shared.Roots, shared.Runs = append(shared.Roots, id), append(shared.Runs, p.w.entries[id])
			next = append(next, p.w.linksOf(id)...)
		}
	}
	return shared, nil
}

func (p *linkedPast) SharedByBatch(_ context.Context, batch identity.UUID, owner string) (*Shared, error) {
	shared := &Shared{Owner: owner, Roots: p.w.linksOf(queue.SizeID(batch, owner))}
	for _, id := range shared.Roots {
		shared.Runs = append(shared.Runs, p.w.entries[id])
	}
	return shared, p.sharedErr
}

func (*linkedPast) HasBatch(context.Context, identity.UUID, string) (bool, error) { return true, nil }

func (p *linkedPast) SharedEnd(_ context.Context, shared *Shared) (*queue.Outcome, bool, error) {
	p.ends++
	end, isOpen := p.outcome(shared.Roots...)
	return end, isOpen, p.endErr
}

func (p *linkedPast) outcome(roots ...identity.UUID) (end *queue.Outcome, isOpen bool) {
	end = &queue.Outcome{State: journal.RunOK}
	for id, e := range p.w.entries {
		if e.Record == nil || !slices.ContainsFunc(roots, e.Record.Run.Ancestors.With(id).Has) {
			continue
		}
		if e.IsOpen() {
			isOpen = true
		} else if e.State() != journal.RunOK {
			end = e.Outcome()
		}
	}
	return end, isOpen
}

// A sharing is a world with a node, in which trees share runs.
type sharing struct {
	*world
	past *linkedPast
	node identity.ActorID
}

func inSharing(t *testing.T, test func(sharing)) {
	inWorld(t, func(w *world) {
		p := &linkedPast{w: w}
		w.cfg.Past = p
		test(sharing{w, p, w.join("a", "job")})
	})
}

// succeeds lets the run id, which must be the only one that can begin, work and succeed.
func (w sharing) succeeds(id identity.UUID) identity.UUID {
	w.Helper()
	w.ask(w.ends(w.begins(w.node, id), journal.RunOK))
	return id
}

// asking returns the root of a tree that has asked for the unique run with that text, and has no open run of its own.
func (w sharing) asking(text string) identity.UUID {
	w.Helper()
	root := w.begins(w.node, w.add())
	w.add(under(root.ID), withText(text))
	w.ask(w.ends(root, journal.RunOK))
	return root.ID
}

// learns checks, some time later, which end the run waiter has been told. want is empty if it must still wait.
func (w sharing) learns(waiter identity.UUID, want string) {
	w.Helper()
	for range 3 {
		w.pass(maintainEvery)
	}
	got := ""
	if end := w.entries[waiter].Waiting.AfterEnd; end != nil {
		got = end.State
	}
	if got != want {
		w.Fatalf("the waiting run has learned of the end %q, want %q", got, want)
	}
}

func afterAnyEndOfTree(root identity.UUID) option {
	return after(root, queue.Plan{AfterTree: true, AfterAny: true})
}

func TestShared_Q22DecidesATreeWithItsRetriesAndDescendants(t *testing.T) {
	t.Parallel()
	for _, end := range []string{journal.RunOK, journal.RunFailed} {
		t.Run(end, func(t *testing.T) {
			inSharing(t, func(w sharing) {
				logo := w.begins(w.node, w.add(withText("logo"), retries(1, 0)))
				waiter := w.add(afterAnyEndOfTree(w.asking("logo")))
				w.learns(waiter, "")
				w.ask(w.ends(logo, journal.RunFailed))
				w.newTerm()
				w.learns(waiter, "")
				logo = w.begins(w.node, logo.ID)
				child := w.begins(w.node, w.add(under(logo.ID)))
				w.ask(w.ends(logo, journal.RunOK))
				w.learns(waiter, "")
				w.ask(w.ends(child, end))
				w.learns(waiter, end)
				if left := w.queueState.waits.shared; left.count+len(left.sharers)+len(left.lineage) > 0 {
					w.Errorf("the dispatcher still keeps %+v", left)
				}
			})
		})
	}
}

func TestShared_Q22HidesNoFailureOfTheTreeItself(t *testing.T) {
	inSharing(t, func(w sharing) {
		logo := w.begins(w.node, w.add(withText("logo")))
		root := w.asking("logo")
		w.ask(cancels(w.add(under(root))))
		waiter := w.add(afterAnyEndOfTree(root))
		w.learns(waiter, "")
		w.ask(w.ends(logo, journal.RunOK))
		w.learns(waiter, journal.RunCanceled)
	})
}

func TestShared_Q22ThatIsReplacedFailsTheTree(t *testing.T) {
	inSharing(t, func(w sharing) {
		root := w.succeeds(w.add())
		w.add(withText("logo"), inGroup)
		w.add(withText("logo"), under(root))
		w.add(inGroup, func(a *queue.Add) { a.Waiting.Replace = true })
		w.learns(w.add(afterAnyEndOfTree(root)), journal.RunCanceled)
	})
}

func TestShared_Q22OutlastsTheCancelOfTheTree(t *testing.T) {
	inSharing(t, func(w sharing) {
		logo := w.begins(w.node, w.add(withText("logo")))
		root := w.asking("logo")
		child := w.add(under(logo.ID), withText("child"))
		w.add(under(root), withText("child"))
		waiter := w.add(afterAnyEndOfTree(root))
		w.learns(waiter, "")
		if got := w.ask(cancelsTree(root)); got.Count+got.Tree.Descendants != 0 {
			w.Errorf("the cancel reaches runs, or waits for some: %+v", got)
		}
		w.learns(waiter, journal.RunCanceled)
		w.newTerm()
		w.pass(maintainEvery)
		w.is(journal.RunQueued, child, w.add(under(logo.ID)))
		if got := w.notice(w.node).Cancels; got != nil {
			w.Errorf("the node gets the cancels %+v", got)
		}
		if got := w.ask(&queue.Tree{Root: root, WithShared: true}).Tree.Descendants; got != 3 {
			w.Errorf("the tree shares %d open runs, want 3", got)
		}
	})
}

func TestShared_Q22ThatWaitsForTheTreeBeginsAfterTheRest(t *testing.T) {
	inSharing(t, func(w sharing) {
		logo := w.begins(w.node, w.add(withText("logo")))
		root := w.asking("logo")
		outside := w.add(afterAnyEndOfTree(root))
		index := w.add(withText("index"), afterAnyEndOfTree(root))
		w.add(under(root), withText("index"))
		w.learns(index, "")
		w.ask(w.ends(logo, journal.RunOK))
		w.learns(index, journal.RunOK)
		w.learns(outside, "")
		w.ask(w.ends(w.begins(w.node, index), journal.RunFailed))
		w.learns(outside, journal.RunFailed)
	})
}

func TestShared_Q22CausesNoDeadlockThroughALaterChildInAGroup(t *testing.T) {
	inSharing(t, func(w sharing) {
		logo := w.begins(w.node, w.add(withText("logo")))
		waiter := w.add(afterAnyEndOfTree(w.asking("logo")), inGroup)
		w.learns(waiter, "")
		w.add(under(logo.ID), inGroup)
		w.learns(waiter, "")
		w.ask(w.ends(logo, journal.RunOK))
		w.learns(waiter, journal.RunOK)
	})
}

func TestShared_Q22CausesNoDeadlockOfTwoTrees(t *testing.T) {
	inSharing(t, func(w sharing) {
		first, second := w.succeeds(w.add()), w.succeeds(w.add())
		w.round(
			start(withText("a"), afterAnyEndOfTree(first)), start(withText("a"), under(second)),
			start(withText("b"), afterAnyEndOfTree(second)), start(withText("b"), under(first)),
		)
		for range 2 {
			w.live(4 * maintainEvery)
			got := w.ask(wants(w.node, 2)).Assigned
			if len(got) != 1 {
				w.Fatalf("%d runs can begin, want one after the other", len(got))
			}
			w.ask(w.ends(got[0].Run, journal.RunOK))
		}
	})
}

func TestShared_isNotGuessedWhileThePastFails(t *testing.T) {
	inSharing(t, func(w sharing) {
		logo := w.begins(w.node, w.add(withText("logo")))
		root := w.asking("logo")
		w.ask(w.ends(logo, journal.RunOK))
		waiter := w.add(afterAnyEndOfTree(root))
		for _, err := range []*error{&w.past.treeErr, &w.past.sharedErr, &w.past.endErr} {
			*err = context.DeadlineExceeded
			w.learns(waiter, "")
			*err = nil
		}
		w.past.sharedErr = ErrTooLarge
		w.learns(waiter, journal.RunLost)
		w.expect(queue.Full, &queue.Tree{Root: root, WithShared: true})
		w.expect(0, cancelsTree(root))
	})
}

func TestShared_waitsForADescendantThatOnlyTheStoreKnows(t *testing.T) {
	inSharing(t, func(w sharing) {
		logo := w.begins(w.node, w.add(withText("logo")))
		waiter := w.add(afterAnyEndOfTree(w.asking("logo")))
		child := &start(under(logo.ID)).Record
		child.Run.State = journal.RunRunning
		w.put(&store.Entry{Record: child})
		w.ask(w.ends(logo, journal.RunOK))
		w.learns(waiter, "")
	})
}

func TestShared_isAwaitedWithoutReadingThePastAgain(t *testing.T) {
	inSharing(t, func(w sharing) {
		w.begins(w.node, w.add(withText("logo")))
		w.learns(w.add(afterAnyEndOfTree(w.asking("logo"))), "")
		w.learns(w.add(afterAnyEndOfTree(w.succeeds(w.add()))), journal.RunOK)
		if w.past.walks != 2 || w.past.ends != 0 {
			w.Errorf("for two trees, it has read links %d times, and shared ends %d times", w.past.walks, w.past.ends)
		}
	})
}

func afterAnyEndOfBatch(batch identity.UUID) option { return after(batch, queue.Plan{AfterAny: true}) }

func TestShared_Q22HoldsUpABatchWithoutItsDescendants(t *testing.T) {
	t.Parallel()
	for way, same := range map[string]option{"text": withText("logo"), "key": withKey(1, 1), "id": withID(identity.New())} {
		t.Run(way, func(t *testing.T) {
			inSharing(t, func(w sharing) {
				logo, batch := w.begins(w.node, w.add(same)), identity.New()
				w.add(same, inBatch(batch))
				waiter := w.add(afterAnyEndOfBatch(batch))
				w.begins(w.node, w.add(under(logo.ID)))
				w.learns(waiter, "")
				w.newTerm()
				w.learns(waiter, "")
				w.ask(w.ends(logo, journal.RunOK))
				w.learns(waiter, journal.RunOK)
			})
		})
	}
}

func TestShared_Q22OutlastsTheCancelOfTheBatch(t *testing.T) {
	inSharing(t, func(w sharing) {
		logo, batch := w.add(withText("logo")), identity.New()
		w.add(withText("logo"), inBatch(batch))
		waiter := w.add(afterAnyEndOfBatch(batch))
		w.learns(waiter, "")
		w.ask(cancelsAll(batch, "alice"))
		w.learns(waiter, journal.RunCanceled)
		w.is(journal.RunQueued, logo)
	})
}

func TestShared_Q22ThatWaitsForTheBatchBeginsAfterTheRest(t *testing.T) {
	inSharing(t, func(w sharing) {
		logo, batch := w.begins(w.node, w.add(withText("logo"))), identity.New()
		w.add(withText("logo"), inBatch(batch))
		outside, index := w.add(afterAnyEndOfBatch(batch)), w.add(withText("index"), afterAnyEndOfBatch(batch))
		w.add(withText("index"), inBatch(batch))
		w.learns(index, "")
		w.ask(w.ends(logo, journal.RunOK))
		w.learns(index, journal.RunOK)
		w.learns(outside, "")
		w.succeeds(index)
		w.learns(outside, journal.RunOK)
	})
}

func TestShared_Q22CausesNoDeadlockOfABatchAndATree(t *testing.T) {
	inSharing(t, func(w sharing) {
		root, batch := w.succeeds(w.add()), identity.New()
		w.round(
			start(withText("a"), afterAnyEndOfTree(root)), start(withText("a"), inBatch(batch)),
			start(withText("b"), afterAnyEndOfBatch(batch)), start(withText("b"), under(root)),
		)
		for range 2 {
			w.live(4 * maintainEvery)
			got := w.ask(wants(w.node, 2)).Assigned
			if len(got) != 1 {
				w.Fatalf("%d runs can begin, want one after the other", len(got))
			}
			w.ask(w.ends(got[0].Run, journal.RunOK))
		}
	})
}
