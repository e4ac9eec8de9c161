package dispatch

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
	"github.com/tandem-actors/tandem/internal/stored/records"
)

func (goodPast) BatchRuns(context.Context, identity.UUID, string, int) ([]identity.UUID, error) {
	return nil, nil
}

func afterAll(isAny bool, members ...identity.UUID) option {
	return func(a *queue.Add) {
		after(runopt.ListID(members), queue.Plan{AfterAny: isAny, Extras: queue.Extras{IsAfterList: true}})(a)
		a.AfterList = members
	}
}

func cancelsChain(run identity.UUID) *queue.Tree {
	c := &queue.Cancel{ID: identity.New(), By: identity.ActorID{Name: "ann", UUID: identity.New()}}
	return &queue.Tree{Root: run, Cancel: c, Chain: c.ID}
}

func TestList_Q20IsStillAwaitedAsRelease060HasStoredIt(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		member := w.begins(a, w.add())
		id := w.add(afterAll(false, member.ID, w.begins(a, w.add()).ID))
		w.entries[id].Waiting.AfterEnd = &queue.Outcome{State: journal.RunQueued}
		records.UpgradeWaiting(w.entries[id].Waiting) // As a store does.
		w.newTerm()
		if given := w.ask(wants(a, 1)).Assigned; len(given) > 0 {
			w.Fatalf("the run begins before its list has ended: %+v", given)
		}
		w.is(journal.RunQueued, id)
	})
}

func TestList_Q26EndsWithItsLastRunAndItsFirstFailure(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		done := w.begins(a, w.add())
		w.ask(w.ends(done, journal.RunOK))
		early, late := w.begins(a, w.add()), w.begins(a, w.add())
		members := []identity.UUID{done.ID, late.ID, early.ID, late.ID}
		picky := w.add(afterAll(false, members...))
		w.add(afterAll(true, members...))
		w.ask(w.ends(early, journal.RunFailed))
		w.newTerm()
		w.pass(0)
		w.takes(a)
		w.is(journal.RunQueued, picky)
		w.ask(w.ends(late, journal.RunDeadline))
		w.live(2 * maintainEvery)
		w.is(journal.RunCanceled, picky)
		if got := w.ask(wants(a, 1)).Assigned[0].Waiting.AfterEnd.State; got != journal.RunDeadline || w.queueState.memory() != 0 {
			w.Errorf("the list has ended as %s, want deadline; %d bytes are left", got, w.queueState.memory())
		}
	})
}

func TestList_Q26RefusesStrangersAndCycles(t *testing.T) {
	inWorld(t, func(w *world) {
		batch, self := identity.New(), identity.New()
		first := w.add(inBatch(batch))
		ofBatch := w.add(after(batch, queue.Plan{}))
		for _, member := range []identity.UUID{identity.New(), w.add(by("bob")), batch, self, ofBatch, w.add(afterAll(false, first, ofBatch))} {
			w.expect(queue.Invalid, start(withID(self), inBatch(batch), afterAll(false, first, member)))
		}
	})
}

func TestList_Q26IsLostWithAMember(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		first, second := w.begins(a, w.add()), w.begins(a, w.add())
		w.add(afterAll(true, first.ID, second.ID))
		w.ask(w.ends(first, journal.RunOK))
		delete(w.entries, first.ID)
		w.ask(w.ends(second, journal.RunOK))
		w.pass(0)
		if got := w.ask(wants(a, 1)).Assigned[0].Waiting.AfterEnd.State; got != journal.RunLost {
			w.Errorf("the list has ended as %s, want lost", got)
		}
	})
}

func TestList_Q26AreReadOverSeveralRounds(t *testing.T) {
	inWorld(t, func(w *world) {
		w.cfg.Past = goodPast{}
		var member, last identity.UUID
		for range 4 * roundLists {
			member = w.add()
			last = w.add(afterAll(false, member))
		}
		w.newTerm()
		w.onGet = func([]identity.UUID, bool) { time.Sleep(reviewFor / 4) }
		w.round(start(), start(by("bob"), inGroup))
		if len(w.queueState.waits.lists.unread) == 0 || w.queueState.needsRound() == nil {
			w.Fatal("no lists are left for a further round")
		}
		w.round(cancelsChain(member))
		if n := len(w.queueState.waits.lists.unread); n != 0 {
			w.Errorf("a chain was searched without %d lists of its owner", n)
		}
		w.is(journal.RunCanceled, member, last)
	})
}

func TestChain_Q27StopsFromEachStep(t *testing.T) {
	inWorld(t, func(w *world) {
		w.cfg.Past = goodPast{}
		a := w.join("a", "job")
		for from := range 8 {
			first := w.begins(a, w.add())
			second := w.add(after(first.ID, queue.Plan{}))
			w.ask(w.ends(first, journal.RunOK))
			w.pass(0)
			w.ask(w.ends(w.begins(a, second), journal.RunOK))
			left, right := w.add(after(second, queue.Plan{})), w.add()
			child := w.add(under(right))
			ofTree := w.add(after(right, queue.Plan{AfterTree: true}))
			join := w.add(afterAll(false, left, ofTree))
			open := []identity.UUID{left, right, child, ofTree, join, w.add(after(join, queue.Plan{AfterAny: true}))}
			other := w.add(after(first.ID, queue.Plan{}))
			w.newTerm()
			w.expect(0, cancelsChain(slices.Concat([]identity.UUID{first.ID, second}, open)[from]))
			for _, id := range open {
				if r := w.entries[id].Record.Run; r.State != journal.RunCanceled || r.Canceller.Name != "ann" {
					w.Fatalf("from step %d, a step is %q, want canceled by ann", from, r.Verdict())
				}
			}
			if isSpared := w.ask(cancels(other)).Count == 1; isSpared != (from > 0) {
				w.Errorf("from step %d, another chain after the first step is spared: %t", from, isSpared)
			}
		}
	})
}

func TestChain_Q27OutlastsItsDispatcher(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		first := w.begins(a, w.add())
		steps := []identity.UUID{first.ID}
		for i := range roundRuns + 2 {
			steps = append(steps, w.add(after(steps[i], queue.Plan{AfterAny: true})))
		}
		request := cancelsChain(steps[1])
		request.Reach = actorname.SetOf("other")
		w.expect(queue.NotAllowed, request)
		if got := w.ask(cancelsChain(steps[1])); !got.More || got.Tree.Descendants != 1 {
			w.Errorf("the answer is %+v, want more to cancel, and one run on a node", got)
		}
		w.newTerm()
		for range 3 {
			w.takes(a)
		}
		w.is(journal.RunCanceled, steps[1:]...)
	})
}

// countReadsOf counts from now on how often the store is asked for id.
func (w *world) countReadsOf(id identity.UUID) *int {
	n := new(int)
	w.onGet = func(ids []identity.UUID, _ bool) {
		if slices.Contains(ids, id) {
			*n++
		}
	}
	return n
}

func TestChain_Q27IsSearchedOnlyForTheFirstRequest(t *testing.T) {
	inWorld(t, func(w *world) {
		first := w.begins(w.join("a", "job"), w.add())
		request := cancelsChain(w.add(after(first.ID, queue.Plan{})))
		w.expect(0, request)
		reads := w.countReadsOf(first.ID)
		if got := w.expect(0, request).Tree; got.Descendants != 1 || *reads != 0 {
			w.Errorf("the repeat gets %+v after %d reads of the other step, want one run on a node, and no read", got, *reads)
		}
	})
}

func TestChain_Q27SparesWhatFollowsAMemberThatIsDone(t *testing.T) {
	inWorld(t, func(w *world) {
		done := w.begins(w.join("a", "job"), w.add())
		w.ask(w.ends(done, journal.RunOK))
		open, other := w.add(), w.add(after(done.ID, queue.Plan{}))
		join := w.add(afterAll(false, done.ID, open))
		w.expect(0, cancelsChain(join))
		w.is(journal.RunCanceled, open, join)
		w.is(journal.RunQueued, other)
	})
}

func TestChain_Q27CancelsNothingIfItsSearchTakesTooLong(t *testing.T) {
	inWorld(t, func(w *world) {
		first := w.add()
		second := w.add(after(first, queue.Plan{}))
		w.onGet = func([]identity.UUID, bool) { time.Sleep(pastTimeout + time.Millisecond) }
		w.expect(queue.Invalid, cancelsChain(first))
		w.is(journal.RunQueued, first, second)
	})
}

// In a hugeBatchPast, each batch has more runs than anybody asks for.
type hugeBatchPast struct{ goodPast }

func (hugeBatchPast) BatchRuns(_ context.Context, _ identity.UUID, _ string, limit int) ([]identity.UUID, error) {
	return make([]identity.UUID, limit), nil
}

func TestChain_Q27CancelsNothingIfItAwaitsAHugeBatch(t *testing.T) {
	inWorld(t, func(w *world) {
		w.cfg.Past = hugeBatchPast{}
		batch := identity.New()
		member := w.add(inBatch(batch))
		last := w.add(after(batch, queue.Plan{}))
		w.expect(queue.Invalid, cancelsChain(last))
		w.is(journal.RunQueued, member, last)
	})
}

func TestChain_Q27TakesNoCallForABatch(t *testing.T) {
	inWorld(t, func(w *world) {
		w.cfg.Past = hugeBatchPast{} // A question about a batch would end the search.
		ofCall, ended := w.add(under(identity.New())), w.add()
		last := w.add(after(ended, queue.Plan{AfterAny: true}))
		w.ask(cancels(ended))
		w.expect(0, cancelsChain(ended))
		w.is(journal.RunCanceled, last)
		w.is(journal.RunQueued, ofCall)
	})
}

func TestChain_Q27ReadsWhatFollowsAParentOnceForAllItsSteps(t *testing.T) {
	inWorld(t, func(w *world) {
		parent := w.add()
		first := w.add(under(parent))
		second := w.add(under(parent), after(first, queue.Plan{}))
		other := w.add(after(parent, queue.Plan{}))
		reads := w.countReadsOf(other)
		w.expect(0, cancelsChain(first))
		w.is(journal.RunCanceled, first, second)
		w.is(journal.RunQueued, parent, other)
		if *reads != 1 {
			w.Errorf("the run after the parent is read %d times, want once", *reads)
		}
	})
}

func TestChain_Q27DoesNotGoBackThroughOlderChains(t *testing.T) {
	inWorld(t, func(w *world) {
		oldest := w.add()
		old := w.add(after(oldest, queue.Plan{AfterAny: true}))
		other := w.add(after(old, queue.Plan{AfterAny: true}))
		w.round(cancels(old), cancels(oldest))
		w.pass(2 * clockSlack)
		ended := w.add(func(a *queue.Add) { a.Record.Run.Since = time.Now() })
		w.ask(cancels(ended))
		reads := w.countReadsOf(oldest)
		w.expect(0, cancelsChain(ended))
		w.is(journal.RunQueued, other)
		if *reads != 0 {
			w.Error("the search reads what precedes a run that had ended before the chain began")
		}
	})
}

// In a furtherRootPast, each tree has one further root.
type furtherRootPast struct {
	goodPast
	further identity.UUID
}

func (p furtherRootPast) Roots(_ context.Context, root identity.UUID) ([]identity.UUID, error) {
	return []identity.UUID{root, p.further}, nil
}

// Unlike the steps of a chain, the further roots of a tree are not checked for their owner.
func TestTree_Q18SparesAFurtherRootOfAnotherOwner(t *testing.T) {
	inWorld(t, func(w *world) {
		calls := make([]identity.UUID, 2*journal.LineageEnd)
		for i := range calls {
			calls[i] = identity.New()
		}
		own, foreign := w.add(under(calls...)), w.add(under(calls...), by("bob"))
		w.cfg.Past = furtherRootPast{further: foreign}
		w.expect(0, &queue.Tree{Root: calls[0], By: "alice", Cancel: &queue.Cancel{ID: identity.New()}})
		w.is(journal.RunCanceled, own)
		w.is(journal.RunQueued, foreign)
	})
}
