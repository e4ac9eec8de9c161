package dispatch

import (
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
	"github.com/tandem-actors/tandem/journal"
)

// succeeds lets a do a new run, and returns the offer of its result.
func (w *world) succeeds(a identity.ActorID, options ...option) queue.ResultCopy {
	w.Helper()
	id := w.add(options...)
	w.ask(w.ends(w.takes(a, id)[0], journal.RunOK))
	return queue.ResultCopy{Run: id, Node: a.Node.UUID, Size: 5}
}

// offers uploads a part for c, and offers c with it, which must get that answer.
func (w *world) offers(c queue.ResultCopy, want queue.ResultNeed) {
	w.Helper()
	c.Parts = []identity.UUID{identity.New()}
	w.expect(0, &queue.Part{ID: c.Parts[0], Data: []byte("large"), IsOfResult: true})
	if got := w.ask(&queue.OfferResults{Copies: []queue.ResultCopy{c}}).Needs[0]; got != want {
		w.Fatalf("the need for the result is %d, want %d", got, want)
	}
}

func (w *world) keepsResult(run identity.UUID, want bool) {
	w.Helper()
	kept := w.ask(queue.FindResult{Run: run}).Result
	if (kept != nil) != want {
		w.Fatalf("the copy of the result is %+v, want one: %t", kept, want)
	}
	if kept != nil {
		w.expect(0, queue.Fetch{Part: kept.Parts[0]})
	}
}

func TestResult_Q37StaysUntilItsStepHasEnded(t *testing.T) {
	for _, kind := range []string{ofRun, ofList, ofBatch, ofTree} {
		t.Run(kind, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.cfg.Past = fixedPast{end: &queue.Outcome{State: journal.RunOK}}
				a, batch := w.join("a", "job"), identity.New()
				root, other := w.succeeds(a), w.succeeds(a)
				result := w.succeeds(a, inBatch(batch), under(root.Run))
				w.offers(result, queue.ResultUnneeded)
				id := w.add(map[string]option{
					ofRun: after(result.Run, queue.Plan{}), ofList: afterAll(false, root.Run, result.Run),
					ofBatch: after(batch, queue.Plan{}), ofTree: after(root.Run, queue.Plan{AfterTree: true}),
				}[kind], func(a *queue.Add) { a.Waiting.Plan.Retries = new(1) })
				w.offers(other, queue.ResultUnneeded)
				w.offers(result, queue.ResultKept)
				w.offers(result, queue.ResultKept)
				w.hasParts(1)
				w.pass(maintainEvery)
				w.ask(w.ends(w.takes(a, id)[0], journal.RunFailed))
				w.pass(keepSpare + time.Hour)
				last := w.begins(a, id)
				for range 2 {
					w.newTerm()
					w.pass(2 * keepLoose)
					w.keepsResult(result.Run, true)
				}
				w.ask(w.ends(last, journal.RunOK))
				w.pass(expireEvery)
				w.keepsResult(result.Run, false)
				w.hasParts(0)
			})
		})
	}
}

func TestResult_Q37NeedsRoomAndItsOwnNode(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		first, second := w.succeeds(a), w.succeeds(a)
		step := w.add(after(first.Run, queue.Plan{}))
		w.add(after(second.Run, queue.Plan{}))
		foreign, huge := first, first
		foreign.Node, huge.Size = identity.New(), queue.MaxKeptResult+1
		w.offers(foreign, queue.ResultUnneeded)
		w.offers(huge, queue.ResultRefused)
		w.offers(first, queue.ResultKept)
		w.ask(cancels(step))
		w.pass(expireEvery)
		w.keepsResult(first.Run, true) // The step may be retried by hand.
		step = w.add(after(first.Run, queue.Plan{}))
		w.room = 6 * (entryCost + 100) // For one result.
		w.offers(second, queue.ResultRefused)
		w.ask(cancels(step))
		w.offers(second, queue.ResultKept)
		w.keepsResult(first.Run, false)
		w.hasParts(1)
	})
}

// awaited returns the offer of a result for which a step waits.
func (w *world) awaited(a identity.ActorID) queue.ResultCopy {
	c := w.succeeds(a)
	w.add(after(c.Run, queue.Plan{}))
	return c
}

func TestResult_Q37TakesNoRoomOfRuns(t *testing.T) {
	inWorld(t, func(w *world) {
		w.room = 2 << 30 // More than maxLoose parts fit.
		c := w.awaited(w.join("a", "job"))
		before := w.queueState.bytes()
		w.offers(c, queue.ResultKept)
		if w.queueState.bytes() != before {
			w.Errorf("the runs take %d bytes, want %d", w.queueState.bytes(), before)
		}
		for range maxLoose {
			w.expect(0, &queue.Part{ID: identity.New(), IsOfResult: true})
		}
		w.expect(queue.Full, &queue.Part{ID: identity.New(), IsOfResult: true})
		w.expect(0, &queue.Part{ID: identity.New()})
	})
}

func TestResult_Q37IsKeptOnlyIfAnAwaitedTreeOrBatchSharesIt(t *testing.T) {
	for _, kind := range []string{ofTree, ofBatch} {
		for way, same := range map[string]option{"text": withText("logo"), "key": withKey(1, 1), "id": withID(identity.New())} {
			t.Run(kind+" by "+way, func(t *testing.T) {
				inSharing(t, func(w sharing) {
					other := w.world.succeeds(w.node, withText("other"))
					logo := w.begins(w.node, w.add(same))
					root, batch := w.begins(w.node, w.add()), identity.New()
					w.add(same, map[string]option{ofTree: under(root.ID), ofBatch: inBatch(batch)}[kind])
					w.add(map[string]option{ofTree: afterAnyEndOfTree(root.ID), ofBatch: afterAnyEndOfBatch(batch)}[kind])
					w.ask(w.ends(logo, journal.RunOK))
					w.offers(other, queue.ResultUnneeded)
					w.offers(queue.ResultCopy{Run: logo.ID, Node: other.Node, Size: other.Size}, queue.ResultKept)
				})
			})
		}
	}
}

func TestResult_Q37GivesWayIfItOnlyMayBeAwaited(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		unread, last := w.succeeds(a), w.succeeds(a)
		for range maxSharers + 1 {
			w.queueState.waits.steps[identity.New()] = step{identity.New(), "alice"}
		}
		w.add(after(last.Run, queue.Plan{}))
		w.offers(unread, queue.ResultKept)
		w.room = 6 * (entryCost + 100) // For one result.
		w.offers(last, queue.ResultKept)
		w.keepsResult(unread.Run, false)
		w.offers(unread, queue.ResultUnneeded)
	})
}

func TestResult_Q37BesideRelease060(t *testing.T) {
	inWorld(t, func(w *world) {
		c := w.awaited(w.join("a", "job"))
		w.cfg.Versions = func() map[string]string { return map[string]string{"b": "0.6.0"} }
		w.offers(c, queue.ResultUnknown)
		w.cfg.Versions = nil
		w.offers(c, queue.ResultKept)
		delete(w.entries, w.ask(queue.FindResult{Run: c.Run}).Result.Parts[0])
		w.newTerm()
		w.keepsResult(c.Run, false)
		w.offers(c, queue.ResultKept)
		w.newTerm()
		w.keepsResult(c.Run, true)
	})
}

func TestResult_Q37NeedsPartsOfItsSize(t *testing.T) {
	inWorld(t, func(w *world) {
		c := w.awaited(w.join("a", "job"))
		c.Size = 10
		w.offers(c, queue.ResultWanted)
		part := &queue.Part{ID: identity.New(), Data: []byte("large"), IsOfResult: true}
		w.expect(0, part)
		c.Parts = []identity.UUID{part.ID, part.ID}
		w.ask(&queue.OfferResults{Copies: []queue.ResultCopy{c}})
		w.keepsResult(c.Run, false)
	})
}

func TestResult_Q37ThatCanNeverFitDisplacesNoneAndIsKnownAsRefused(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		spare, huge := w.succeeds(a), w.succeeds(a)
		step := w.add(after(spare.Run, queue.Plan{}))
		w.offers(spare, queue.ResultKept)
		w.ask(cancels(step))
		w.add(after(huge.Run, queue.Plan{}))
		huge.Size = queue.MaxKeptResult + 1
		w.offers(huge, queue.ResultRefused)
		w.keepsResult(spare.Run, true)
		if got := w.ask(queue.FindResult{Run: huge.Run}).Needs; !slices.Equal(got, []queue.ResultNeed{queue.ResultRefused}) {
			w.Errorf("a reader of the refused result is told %v", got)
		}
		if got := w.ask(queue.FindResult{Run: identity.New()}).Needs; got != nil {
			w.Errorf("a reader of another result is told %v", got)
		}
	})
}

func TestResult_Q37UploadsFitIntoTheRoomOfResults(t *testing.T) {
	inWorld(t, func(w *world) {
		w.room = 3 * queue.MaxPart // Results get a sixth of that.
		w.expect(0, &queue.Part{ID: identity.New(), IsOfResult: true})
		w.expect(queue.Full, &queue.Part{ID: identity.New(), IsOfResult: true})
	})
}

// offersWithReads offers c without uploading it, which must get that answer after so many reads of the store.
func (w *world) offersWithReads(c queue.ResultCopy, want queue.ResultNeed, wantReads int) {
	w.Helper()
	before := w.reads
	got := w.expect(0, &queue.OfferResults{Copies: []queue.ResultCopy{c}}).Needs[0]
	if reads := w.reads - before; got != want || reads != wantReads {
		w.Fatalf("the need for the result is %d after %d reads, want %d after %d", got, reads, want, wantReads)
	}
}

func TestResult_Q37SearchesOnlyTheStepsOfItsOwnerAndFewLists(t *testing.T) {
	inWorld(t, func(w *world) {
		c := w.succeeds(w.join("a", "job"))
		w.offersWithReads(c, queue.ResultUnneeded, 0)
		w.add(by("bob"), after(w.add(by("bob")), queue.Plan{}))
		w.round()                                     // It looks at the run for which that step waits.
		w.offersWithReads(c, queue.ResultUnneeded, 1) // That of the run.
		for range roundLists + 1 {                    // These steps have begun, so their lists are only in the store.
			w.queueState.waits.steps[identity.New()] = step{runopt.ListID([]identity.UUID{identity.New()}), "alice"}
		}
		w.offersWithReads(c, queue.ResultWanted, 1+roundLists)
	})
}

func TestResult_Q37IsNotNeededByATreeThatSharesTooMuch(t *testing.T) {
	inSharing(t, func(w sharing) {
		logo := w.begins(w.node, w.add(withText("logo")))
		w.add(afterAnyEndOfTree(w.asking("logo")))
		w.ask(w.ends(logo, journal.RunOK))
		w.past.sharedErr = ErrTooLarge
		w.offers(queue.ResultCopy{Run: logo.ID, Node: logo.Node.UUID, Size: 5}, queue.ResultUnneeded)
	})
}
