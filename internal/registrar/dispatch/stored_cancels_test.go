package dispatch

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
	"github.com/tandem-actors/tandem/internal/stored/records"
)

func cancelsAs(name string, run identity.UUID, kills bool) queue.Request {
	return queue.CancelRuns{Cancel: &queue.Cancel{ID: identity.New(), Run: run, By: identity.ActorID{Name: name, UUID: identity.New()}, Kill: kills}}
}

// keeps begins a term on a store that has c as a kept cancel for node.
func (w *world) keeps(c *queue.Cancel, node identity.NodeID) {
	w.put(&store.Entry{KeptCancel: &records.KeptCancel{Cancel: *c, Node: node}})
	w.newTerm()
}

// sendsCancel checks that the next maintenance of a new term sends the node of a one cancel, and returns that.
func (w *world) sendsCancel(a identity.ActorID) queue.Cancel {
	w.Helper()
	w.newTerm()
	w.notice(a)
	w.pass(queue.AnswerTimeout)
	got := w.notice(a).Cancels
	if len(got) != 1 {
		w.Fatalf("the node gets the cancels %+v, want one", got)
	}
	return got[0]
}

func TestCancel_W11_keepsItsFirstCancellerAndGainsAKill(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		given := func() journal.Run { return w.takes(a, w.add(retries(1, runopt.OnAny)))[0] }
		for _, add := range []func() journal.Run{given, func() journal.Run { return w.addsAt(a) }} {
			for _, hasBegun := range []bool{false, true} {
				run := add()
				begin := w.report(run, journal.RunRunning)
				if hasBegun {
					w.tells(begin)
				}
				for i, name := range []string{"omar", "pia", "quinn", "ravi"} {
					w.ask(cancelsAs(name, run.ID, i == 2))
					if got := w.sendsCancel(a); got.By.Name != "omar" || got.Kill != (i >= 2) {
						w.Errorf("after the cancel of %s, the node gets %+v; the run has begun: %t", name, got, hasBegun)
					}
				}
				w.tells(begin)
				w.sendsCancel(a)
				w.ask(loses(run))
				if r := w.run(run.ID); r.State != journal.RunLost || r.Canceller.Name != "omar" {
					w.Errorf("the run is %s, want it lost with the cancel of omar", r.Verdict())
				}
			}
		}
	})
}

func TestCancel_W11_W12_isSentAfterTheCancellersCallUntilTheEnd(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		run := w.begins(a, w.add())
		sends := func(after time.Duration, want int) {
			w.Helper()
			w.pass(after)
			if len(w.notice(a).Cancels) != want {
				w.Errorf("after %v more, the node does not get %d cancels", after, want)
			}
		}
		w.ask(cancels(run.ID))
		sends(maintainEvery, 0)
		sends(queue.AnswerTimeout, 1)
		sends(maintainEvery, 1)
		w.ask(w.ends(run, journal.RunCanceled))
		sends(maintainEvery, 0)
	})
}

func TestCancel_W11_ofManyRunsIsStoredInEach(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		batch := identity.New()
		root := w.add(by("bob"))
		inTree := w.addsAt(a, by("bob"), under(root))
		ofBatch := w.addsAt(a, inBatch(batch))
		replaced := w.begins(a, w.add(inGroup))
		w.round(cancelsTree(root), cancelsAll(batch, ""), start(replacesGroup))
		for i, r := range []journal.Run{inTree, ofBatch, replaced} {
			if c := w.entries[r.ID].Cancel; c == nil || c.Run != r.ID {
				w.Errorf("run %d has the cancel %+v", i, c)
			}
		}
	})
}

func TestKeptCancel_W11_movesIntoTheRunsThatItSelects(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		selected := w.begins(a, w.add()).ID
		ofBob := w.addsAt(a, by("bob")).ID
		elsewhere := w.addsAt(w.join("b", "job")).ID
		waiting := w.add()
		all := []queue.Cancel{
			{ID: fixedID(1), Run: ofBob, Reason: store.VerdictCancel},
			{ID: fixedID(2), Owner: "alice", Reason: "first"},
			{ID: fixedID(3), Run: selected, Reason: "second", Kill: true},
		}
		for _, c := range all {
			w.put(&store.Entry{KeptCancel: &records.KeptCancel{Cancel: c, Node: a.Node}})
		}
		w.newTerm()
		if got := w.sendsCancel(a); got.Run != selected || got.Reason != "first" || !got.Kill {
			w.Errorf("the node gets %+v", got)
		}
		for _, id := range []identity.UUID{ofBob, elsewhere, waiting} {
			if e := w.entries[id]; e.Cancel != nil || !e.IsOpen() {
				w.Errorf("%+v is canceled", e.Record.Run)
			}
		}
		for _, c := range all {
			if !w.entries[c.ID].Released {
				w.Errorf("%+v is still kept", c)
			}
		}
	})
}

func TestTemplate_W11_withACancelAllowsNoRetry(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		run := w.begins(a, w.add(retries(1, runopt.OnAny)))
		template := w.queueState.retries.of(run.ID)
		template.Cancel = &queue.Cancel{ID: identity.New(), Run: run.ID}
		w.entries[template.note.ID].Note.Data = queue.Marshal(template)
		w.sendsCancel(a)
		w.ask(w.ends(run, journal.RunFailed))
		w.is(journal.RunFailed, run.ID)
	})
}
