package dispatch

import (
	"context"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

// Package history tests the ends of batches and trees, which need a real store.

func after(id identity.UUID, p queue.Plan) option {
	return func(a *queue.Add) { a.Record.Run.After, a.Waiting.Plan = id, &p }
}

func TestAfter_Q19FollowsASuccessOrAnyEnd(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		first := w.add(retries(1, 0))
		second := w.add(after(first, queue.Plan{}))
		third := w.add(after(second, queue.Plan{}))
		w.add(after(third, queue.Plan{AfterAny: true}))
		for _, state := range []string{journal.RunFailed, journal.RunOK} {
			w.ask(w.ends(w.begins(a, first), state))
			w.newTerm()
			w.pass(2 * maintainEvery)
		}
		w.ask(w.ends(w.begins(a, second), journal.RunFailed))
		w.live(2 * maintainEvery)
		w.is(journal.RunCanceled, third)
		if got := w.ask(wants(a, 2)).Assigned; len(got) != 1 || got[0].Waiting.AfterEnd.State != journal.RunCanceled || w.queueState.memory() != 0 {
			w.Errorf("the node gets %+v, want the last run; %d bytes are left", got, w.queueState.memory())
		}
	})
}

func TestAfter_Q19RefusesCycles(t *testing.T) {
	inWorld(t, func(w *world) {
		batch, whole := identity.New(), queue.Plan{AfterTree: true}
		root := w.add(inBatch(batch))
		ofBatch := w.add(after(batch, queue.Plan{}))
		w.add(after(root, whole), inGroup)
		behind := w.add(inGroup)
		w.expect(queue.Invalid, start(inBatch(batch), after(batch, queue.Plan{})))
		w.expect(queue.Invalid, start(inBatch(batch), after(ofBatch, queue.Plan{})))
		w.expect(queue.Invalid, start(under(root), after(root, whole)))
		w.expect(queue.Invalid, start(under(root), inGroup))
		w.expect(queue.Invalid, start(under(root), after(behind, queue.Plan{})))
		w.add(under(root), after(root, queue.Plan{}))
		w.add(under(root), after(ofBatch, queue.Plan{}))
	})
}

func TestAfter_Q7WaitsForItsRelease(t *testing.T) {
	inWorld(t, func(w *world) {
		a, first := w.join("a", "job"), w.add()
		second := w.add(after(first, queue.Plan{AfterAny: true, Delay: maintainEvery}))
		w.backup()()
		w.ask(cancels(first))
		w.live(2 * maintainEvery)
		w.takes(a)
		w.ask(queue.Release{Run: second})
		w.pass(0)
		w.takes(a, second)
	})
}

// A fixedPast gives all batches and trees the same end, and takes its time for each batch.
type fixedPast struct {
	goodPast
	end   *queue.Outcome
	delay time.Duration
}

func (fixedPast) HasBatch(context.Context, identity.UUID, string) (bool, error) { return true, nil }

func (p fixedPast) BatchEnd(context.Context, identity.UUID, string) (*queue.Outcome, error) {
	time.Sleep(p.delay)
	return p.end, nil
}

func (p fixedPast) TreeEnd(context.Context, *journal.Run) (*queue.Outcome, error) { return p.end, nil }

func TestAfter_Q19ReportsTheCancelOfATreeBeforeAFailureInIt(t *testing.T) {
	inWorld(t, func(w *world) {
		w.cfg.Past = fixedPast{end: &queue.Outcome{State: journal.RunFailed}}
		a := w.join("a", "job")
		for _, want := range []string{journal.RunFailed, journal.RunCanceled} {
			root := w.begins(a, w.add())
			w.add(after(root.ID, queue.Plan{AfterTree: true, AfterAny: true}))
			if want == journal.RunCanceled {
				w.ask(cancelsTree(root.ID))
			}
			w.ask(w.ends(root, journal.RunFailed))
			w.pass(0)
			if got := w.ask(wants(a, 1)).Assigned[0].Waiting.AfterEnd.State; got != want {
				w.Errorf("the tree has ended as %s, want %s", got, want)
			}
		}
	})
}

func TestAfter_Q19SpreadsManyOrSlowTargetsOverRounds(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		targets int
		delay   time.Duration
	}{
		"many": {roundRuns + 1, 0},
		"slow": {2, 2 * reviewFor},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.cfg.Past = fixedPast{}
				var ids []identity.UUID
				for range c.targets {
					ids = append(ids, w.add(after(identity.New(), queue.Plan{})))
				}
				w.cfg.Past = fixedPast{end: &queue.Outcome{State: journal.RunFailed}, delay: c.delay}
				w.newTerm()
				largest, began := 0, time.Now()
				w.onGet = func(read []identity.UUID, _ bool) { largest = max(largest, len(read)) }
				w.status()
				if took := time.Since(began); took > c.delay || largest > roundRuns {
					w.Errorf("a round takes %v and reads %d entries at once, want at most %v and %d", took, largest, c.delay, roundRuns)
				}
				w.status()
				w.is(journal.RunCanceled, ids...)
			})
		})
	}
}
