package dispatch

import (
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

func TestFact_W4_aboutARunOfThisTermTakesNoRead(t *testing.T) {
	inWorld(t, func(w *world) {
		run := w.takes(w.join("a", "job"), w.add())[0]
		w.reads = 0
		w.tells(w.report(run, journal.RunRunning))
		w.ask(renews(run))
		w.ask(w.ends(run, journal.RunFailed))
		if cache := &w.queueState.round.atNodes; w.reads > 0 || len(cache.entries) > 0 || cache.bytes != 0 {
			w.Errorf("after %d reads, the cache is %+v; want no read and nothing left", w.reads, cache)
		}
	})
}

func TestFact_W5_mayBeRepeated(t *testing.T) {
	inWorld(t, func(w *world) {
		run := w.takes(w.join("a", "job"), w.add())[0]
		begin := w.report(run, journal.RunRunning)
		run.IsOverdue = true
		overdue, end := w.report(run, journal.RunRunning), w.report(run, journal.RunOK)
		for i, fact := range []*store.Entry{begin, overdue, end} {
			before := w.entries[run.ID]
			w.tells(fact)
			stored := w.entries[run.ID]
			w.newTerm()
			w.reads = 0
			w.tells(fact)
			if fact.IsOpen() && w.reads > 0 {
				w.Errorf("the repeat of fact %d takes a read", i)
			}
			w.tells(begin)
			if stored == before || w.entries[run.ID] != stored {
				w.Errorf("fact %d is not stored exactly once", i)
			}
		}
	})
}

func TestFact_W5_keepsTheStoredArgumentsUnlessItForbidsThat(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		for isForbidden, want := range map[bool]string{false: "[1]", true: ""} {
			run := w.addsAt(a, func(r *queue.Add) { r.Record.Args = []byte("[1]") })
			for _, state := range []string{journal.RunRunning, journal.RunOK} {
				fact := w.report(run, state)
				fact.Record.Args, fact.Record.NoArgs = nil, isForbidden
				w.newTerm()
				w.tells(fact)
				if got := w.entries[run.ID].Record; string(got.Args) != want || got.NoArgs != isForbidden {
					w.Errorf("the run is %s with the arguments %q, want %q", state, got.Args, want)
				}
			}
		}
	})
}

func TestFact_W6_aboutAnotherAttemptChangesNothing(t *testing.T) {
	inWorld(t, func(w *world) {
		a, id := w.join("a", "job"), w.add(inGroup)
		earlier := w.takes(a, id)[0]
		w.ask(returns(earlier))
		run := w.takes(a, id)[0]
		w.add(inGroup)
		foreign := run
		foreign.Node, foreign.Moves = w.join("b", "job").Node, run.Moves-queue.ReportVersionStep
		stored := w.entries[id]
		for _, r := range []journal.Run{earlier, foreign} {
			w.tells(w.report(r, journal.RunRunning))
			w.tells(w.report(r, journal.RunOK))
			w.ask(lacks(r))
		}
		w.tells(w.report(run, journal.RunQueued))
		w.tells(w.report(run, "no state"))
		if w.entries[id] != stored {
			w.Errorf("the run is %+v", w.run(id))
		}
		w.takes(a)
	})
}

func TestFact_W6_aLateBeginRevivesNoLostRun(t *testing.T) {
	inWorld(t, func(w *world) {
		run := w.takes(w.join("a", "job"), w.add(inGroup))[0]
		w.tells(w.report(run, journal.RunLost))
		w.tells(w.report(run, journal.RunRunning))
		w.is(journal.RunLost, run.ID)
		if got := w.ask(queue.Forecast{run.ID}).SettlesIn[0]; got >= 0 {
			w.Errorf("it will be lost again in %v", got)
		}
	})
}

func TestFact_W6_aTrueEndReplacesTheVerdict(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		for _, run := range []journal.Run{w.addsAt(a), w.begins(a, w.add())} {
			w.ask(loses(run))
			w.is(journal.RunLost, run.ID)
			w.ask(w.ends(run, journal.RunOK))
			w.is(journal.RunOK, run.ID)
		}
	})
}

func TestFact_W6_bringsAStoreUpToDateThatHasGoneBack(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		whenAbsent := w.backup()
		id := w.add(inGroup)
		whenWaiting := w.backup()
		first := w.takes(a, id)[0]
		whenAssigned := w.backup()
		w.ask(returns(first))
		run := w.takes(a, id)[0]
		begin, end := w.report(run, journal.RunRunning), w.report(run, journal.RunOK)
		end.Record.Partial = true
		for _, restore := range []func(){whenAbsent, whenWaiting, whenAssigned} {
			restore()
			w.pass(lostPause)
			w.tells(begin)
			w.is(journal.RunRunning, id)
			next := w.add(inGroup)
			w.takes(a)
			w.ask(&queue.Exchange{Node: a.Node, States: []journal.RunRecord{*end.Record}})
			w.is(journal.RunOK, id)
			w.takes(a, next)
		}
		whenAssigned()
		w.ask(cancels(id))
		w.tells(begin)
		if w.entries[id].Cancel == nil {
			w.Error("the later attempt lacks the cancel of the run")
		}
	})
}

func TestFact_W7_aboutALostAttemptIsAnsweredWithACancel(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		for _, options := range [][]option{nil, {inGroup}, {retries(1, runopt.OnLost)}} {
			run := w.takes(a, w.add(options...))[0]
			begin := w.report(run, journal.RunRunning)
			if got := w.tells(begin).Cancels; got != nil {
				w.Errorf("a begin gets the cancels %+v", got)
			}
			before := w.sessionOf(a)
			w.ask(loses(run))
			stored := w.entries[run.ID]
			if w.sessionOf(a) == before {
				w.Error("the node has no reason to say again which runs it has")
			}
			if got := w.tells(begin).Cancels; len(got) != 1 || got[0].Run != run.ID || got[0].Reason != store.VerdictCancel || w.entries[run.ID] != stored {
				w.Errorf("the node gets the cancels %+v, and the run is %+v", got, w.run(run.ID))
			}
		}
	})
}

func TestMissing_W8_returnsARunThatHasNotBegunAndLosesAnyOther(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		ofEarlierTerm := w.addsAt(a)
		w.newTerm()
		begun := w.begins(a, w.add(retries(1, runopt.OnLost)))
		direct := w.addsAt(a)
		given := w.takes(a, w.add())[0]
		for _, r := range []journal.Run{ofEarlierTerm, begun, direct, given} {
			w.ask(lacks(r))
		}
		w.isWithdrawn(true, direct.ID)
		w.takes(a, given.ID)
		for _, id := range []identity.UUID{ofEarlierTerm.ID, begun.ID} {
			w.isWithdrawn(false, id)
			if r := w.run(id); r.State != journal.RunLost || !r.Ended.IsZero() || r.NeverBegun {
				w.Errorf("the run is %+v, want it lost at an unknown time", r)
			}
		}
	})
}

func TestFact_W6_aLaterAttemptOfACanceledRunGetsTheCancel(t *testing.T) {
	inWorld(t, func(w *world) {
		a, id := w.join("a", "job"), w.add()
		whenWaiting := w.backup()
		w.ask(returns(w.takes(a, id)[0]))
		begin := w.report(w.takes(a, id)[0], journal.RunRunning)
		whenWaiting()
		w.ask(cancels(id))
		w.notice(a)
		w.tells(begin)
		w.pass(maintainEvery)
		if got := w.notice(a).Cancels; len(got) == 0 || got[0].Run != id {
			w.Errorf("the node gets the cancels %+v, and the run is %+v", got, w.run(id))
		}
	})
}

func TestFact_Q39LetsNoNodeActForAnotherOwner(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		given := w.report(w.takes(a, w.add(by("alice")))[0], journal.RunRunning)
		given.Record.Run.By = "bob"
		invented := store.Entry{Record: new(*given.Record)}
		invented.Record.Run.ID = identity.New()
		w.tells(given)
		for range 2 {
			w.tells(&invented)
			invented.Record.Run.IsOverdue = true
		}
		for range 2 {
			proves := func(owner string, id identity.UUID) bool {
				return w.queueState.hasRunOf(owner, journal.Lineage("").With(id))
			}
			if !proves("alice", given.ID()) || proves("bob", given.ID()) || proves("bob", invented.ID()) {
				w.Error("the node must act for the owner of the run that the queue has given it, and for no other")
			}
			w.newTerm()
		}
	})
}
