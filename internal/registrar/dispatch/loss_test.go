package dispatch

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/detector"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

func limited(l queue.Limits) option { return func(a *queue.Add) { a.Waiting.Limits = &l } }

var (
	withLease = limited(queue.Limits{LostAfter: time.Minute})
	withShim  = &queue.Enforcement{Leases: true, Timeouts: true, Ladder: 5 * time.Second}
)

// takesWith gives a the next run.
func (w *world) takesWith(a identity.ActorID, e *queue.Enforcement) journal.Run {
	w.Helper()
	r := wants(a, 1)
	r.Wants[0].Enforces = e
	given := w.ask(r).Assigned
	if len(given) != 1 {
		w.Fatalf("%v has got %+v, want one run", a, given)
	}
	return given[0].Run
}

// live lets time pass with all of its maintenance.
func (w *world) live(d time.Duration) {
	for range d / maintainEvery {
		w.pass(maintainEvery)
	}
}

// silence makes the node of a, and no other, silent at once.
func (w *world) silence(a identity.ActorID) {
	s := w.queueState
	w.silent = a.Node
	delete(s.contacts, a.Node)
	w.hearNodes()
	s.round.begin(time.Now())
	s.detector.Advance(time.Now())
	s.checkNodes()
}

// losesAfter checks that a run outlasts d and the margin, and is lost a second later.
func (w *world) losesAfter(d time.Duration, id identity.UUID) {
	w.Helper()
	w.live(d + detector.Margin)
	if !w.entries[id].IsOpen() {
		w.Fatalf("the run is %q too early", w.entries[id].Record.Run.Verdict())
	}
	w.live(time.Second)
	if r := &w.entries[id].Record.Run; !r.LostByTime || r.Ended.IsZero() {
		w.Fatalf("the run is %q since %v, want it lost by time", r.Verdict(), r.Ended)
	}
}

func renews(r journal.Run) *queue.Exchange {
	return &queue.Exchange{Node: r.Node, Renew: []identity.UUID{r.ID}}
}

func TestLease_Q11FreesTheGroupOfARunWhoseBeginWasNeverReported(t *testing.T) {
	inWorld(t, func(w *world) {
		a, b := w.join("a", "job"), w.join("b", "job")
		w.add(inGroup, withLease, w.withPart)
		second, third := w.add(inGroup), w.add(inGroup)
		run := w.takesWith(a, withShim)
		w.live(time.Minute)
		w.newTerm()
		if over := w.ask(renews(run)).Over; over != nil {
			w.Fatalf("these are not renewed: %v", over)
		}
		w.losesAfter(time.Minute, run.ID)
		w.hasParts(0)
		if over := w.ask(renews(run)).Over; !slices.Contains(over, run.ID) {
			w.Error("a lost run is renewed")
		}
		w.live(lostPause)
		next := w.takes(b, second)[0]
		w.ask(w.ends(run, journal.RunOK))
		w.is(journal.RunOK, run.ID)
		w.takes(b)
		w.ask(w.ends(next, journal.RunOK))
		w.takes(b, third)
	})
}

func TestRenew_Q11NeedsTheTermAndNoVerdictInItsRound(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		w.add(withLease)
		run := w.takesWith(a, withShim)
		w.fails = beforeWrite
		if got := w.ask(renews(run)); got != nil {
			w.Errorf("a dispatcher without its term answers %+v", got)
		}
		w.live(time.Minute + detector.Margin)
		time.Sleep(maintainEvery)
		late := &call{request: renews(run)}
		w.step([]*call{late}, true)
		w.is(journal.RunLost, run.ID)
		if len(late.answer.Over) != 1 {
			w.Error("the round of the verdict renews the run")
		}
	})
}

func TestLease_Q11OfManyNodesShareTheirRounds(t *testing.T) {
	inWorld(t, func(w *world) {
		var ids []identity.UUID
		var renewals []queue.Request
		for range 2 * roundRuns {
			run := journal.Run{ID: identity.New(), Node: identity.NodeID{UUID: identity.New()}, State: journal.RunRunning, LostAfter: time.Second}
			w.put(&store.Entry{Record: &journal.RunRecord{Run: run}})
			ids, renewals = append(ids, run.ID), append(renewals, renews(run))
		}
		w.newTerm()
		w.round(renewals...)
		if w.reads != 0 {
			w.Errorf("the renewals take %d reads, want none", w.reads)
		}
		w.losesAfter(time.Second, ids[0])
		w.is(journal.RunLost, ids...)
	})
}

func TestLease_Q11EndsWithItsAssignment(t *testing.T) {
	inWorld(t, func(w *world) {
		a, id := w.join("a", "job"), w.add(withLease)
		run := w.takesWith(a, withShim)
		w.live(time.Minute)
		w.ask(returns(run))
		w.takesWith(a, withShim)
		w.losesAfter(time.Minute, id)
	})
}

func TestTimeout_Q11AllowsForALateBegin(t *testing.T) {
	inWorld(t, func(w *world) {
		a, id := w.join("a", "job"), w.add(limited(queue.Limits{Timeout: time.Minute}))
		w.takesWith(a, withShim)
		w.silence(a)
		w.losesAfter(queue.BeginWithin+time.Minute+withShim.Ladder, id)
	})
}

func TestTimeout_Q11OfARunThatWasNotQueuedOutlastsTheTerm(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		run := w.addsAt(a)
		run.KilledAfter = 10 * time.Minute
		run.Begun = time.Now().AddDate(-1, 0, 0) // The clock of its node is wrong.
		w.tells(w.report(run, journal.RunRunning))
		w.silence(a)
		w.live(8 * time.Minute)
		w.newTerm()
		w.silence(a)
		w.losesAfter(2*time.Minute, run.ID)
	})
}

func TestLease_Q11EndsARunThatWasQueuedAfterTheBackup(t *testing.T) {
	inWorld(t, func(w *world) {
		a, id := w.join("a", "job"), w.add(withLease)
		running := w.report(w.takesWith(a, withShim), journal.RunRunning)
		delete(w.entries, id)
		w.newTerm()
		w.tells(running)
		w.silence(a)
		w.losesAfter(time.Minute, id)
	})
}

func TestTimeout_Q11AwaitsALongLadderUnlessTheLeaseEnds(t *testing.T) {
	inWorld(t, func(w *world) {
		a, slow := w.join("a", "job"), &queue.Enforcement{Leases: true, Timeouts: true, Ladder: 10 * time.Minute}
		w.silence(a)
		w.add(limited(queue.Limits{Timeout: time.Second}))
		w.losesAfter(queue.BeginWithin+time.Second+slow.Ladder, w.takesWith(a, slow).ID)
		w.add(limited(queue.Limits{Timeout: time.Second, LostAfter: time.Minute}))
		w.losesAfter(time.Minute, w.takesWith(a, slow).ID)
	})
}

func TestBatch_Q12GoesOnBesideAnUnknownRun(t *testing.T) {
	inWorld(t, func(w *world) {
		a, b := w.join("a", "job"), w.join("b", "job")
		batch, one := inBatch(identity.New()), func(a *queue.Add) { a.Waiting.AtOnce = 1 }
		first := w.takes(a, w.add(batch, one, inGroup))[0]
		grouped, second := w.add(batch, inGroup), w.add(batch)
		w.add(batch)
		w.silence(a)
		settles := time.Now().Add(detector.MaxSilence).Round(time.Second)
		w.live(exemptAfter - time.Second)
		w.takes(b)
		got := w.status()
		if q, n := got.Queues[0], got.Silent[0]; got.Unknown != 1 || q.Unknown != 1 || q.Behind != 3 || n.Node != a.Node || n.Behind != 3 || !n.SettlesAt.Equal(settles) {
			w.Errorf("the status is %+v", got)
		}
		w.live(time.Second)
		w.ask(w.ends(w.takes(b, second)[0], journal.RunOK))
		w.silence(identity.ActorID{})
		w.live(time.Second)
		w.takes(b) // With its node back, the first run counts again.
		w.silence(a)
		w.live(exemptAfter)
		w.ask(w.ends(first, journal.RunOK))
		w.takes(b, grouped)
	})
}

func TestAssign_Q13StoresWhatTheNodeEnforces(t *testing.T) {
	inWorld(t, func(w *world) {
		a, function := w.join("a", "job"), map[string]time.Duration{"job": 2}
		for name, c := range map[string]struct {
			asked         *queue.Limits
			enforced      *queue.Enforcement
			lease, killed time.Duration
		}{
			"an old node":   {&queue.Limits{Timeout: 1}, nil, 0, 0},
			"an old client": {nil, &queue.Enforcement{Leases: true, InGroup: 4}, 0, 0},
			"no shim":       {&queue.Limits{Timeout: 1}, &queue.Enforcement{InGroup: 4}, 0, 0},
			"never":         {&queue.Limits{LostAfter: -1}, &queue.Enforcement{Leases: true, InGroup: 4}, 0, 0},
			"the run":       {&queue.Limits{LostAfter: 1}, &queue.Enforcement{Leases: true, ByEndpoint: function}, 1, 0},
			"the function":  {&queue.Limits{}, &queue.Enforcement{Leases: true, ByEndpoint: function, LostAfter: 3}, 2, 0},
			"the machine":   {&queue.Limits{}, &queue.Enforcement{Leases: true, LostAfter: 3, InGroup: 4}, 3, 0},
			"the group":     {&queue.Limits{}, &queue.Enforcement{Leases: true, InGroup: 4, Timeouts: true, Ladder: 1}, 4, 0},
			"a timeout":     {&queue.Limits{Timeout: 5}, &queue.Enforcement{Timeouts: true, Ladder: 1}, 0, 6},
		} {
			w.add(inGroup, func(a *queue.Add) { a.Waiting.Limits = c.asked })
			run := w.takesWith(a, c.enforced)
			if run.LostAfter != c.lease || run.KilledAfter != c.killed {
				w.Errorf("%s: the limits are %d and %d, want %d and %d", name, run.LostAfter, run.KilledAfter, c.lease, c.killed)
			}
			w.ask(w.ends(run, journal.RunOK))
		}
	})
}

func TestAssign_Q13KeepsALeaseFromAnOldNode(t *testing.T) {
	inWorld(t, func(w *world) {
		old := w.join("old", "job")
		w.add(withLease)
		if got := w.notice(old).Offers; len(got) != 1 || !slices.Equal(got[0].Endpoints, []string{"job"}) {
			w.Errorf("the offers are %+v", got)
		}
		w.takes(old, w.add())
		w.live(refusalTimeout + time.Second)
		if got := w.status().Queues[0]; len(got.Unserved) != 1 {
			w.Errorf("the queue is %+v, want a reason why the run waits", got)
		}
		noShim := wants(w.join("mac", "job"), 1)
		noShim.Wants[0].Enforces = new(queue.Enforcement)
		if got := w.ask(noShim).Assigned; len(got) > 0 {
			w.Fatalf("an actor without a shim gets %+v", got)
		}
		w.takesWith(w.join("new", "job"), withShim)
	})
}

func TestTimeout_Q11CountsOnlyTheCurrentAttemptInANewTerm(t *testing.T) {
	inWorld(t, func(w *world) {
		a, b := w.join("a", "job"), w.join("b", "job")
		id := w.add(retries(1, runopt.OnAny), limited(queue.Limits{Timeout: 10 * time.Minute}))
		begin := func(actor identity.ActorID) journal.Run {
			r := w.takesWith(actor, withShim)
			r.Begun = time.Now()
			w.tells(w.report(r, journal.RunRunning))
			return r
		}
		first := begin(a)
		w.newTerm()
		w.live(9*time.Minute + 30*time.Second)
		w.ask(w.ends(first, journal.RunFailed))
		w.live(3 * time.Second)
		second := begin(b)
		w.newTerm()
		w.live(5 * time.Minute)
		w.newTerm()
		w.silence(b)
		w.live(second.KilledAfter - 5*time.Minute)
		w.is(journal.RunRunning, id)
		w.live(expireEvery + 2*detector.Margin)
		w.is(journal.RunLost, id)
	})
}

func TestConfirm_Q15RefusesTheLateBeginOfACanceledRun(t *testing.T) {
	inWorld(t, func(w *world) {
		run := w.takes(w.join("a", "job"), w.add())[0]
		confirms := renews(run)
		confirms.IsLate = true
		if over := w.ask(confirms).Over; over != nil {
			w.Errorf("without a cancel, these may not begin: %v", over)
		}
		w.ask(cancels(run.ID))
		if !slices.Contains(w.ask(confirms).Over, run.ID) {
			w.Error("a canceled run may begin")
		}
		if over := w.ask(renews(run)).Over; over != nil {
			w.Errorf("these lose their lease while they clean up: %v", over)
		}
	})
}

// reportsAtTheVerdict sends e just before the maintenance that would find the lease of its run expired.
func (w *world) reportsAtTheVerdict(e *store.Entry) {
	w.live(e.Record.Run.LostAfter + detector.Margin)
	time.Sleep(time.Second)
	w.tells(e)
	w.pass(0)
}

func TestVerdict_Q11SparesARunWhoseBeginHasJustArrived(t *testing.T) {
	inWorld(t, func(w *world) {
		w.add(withLease)
		run := w.takesWith(w.join("a", "job"), withShim)
		run.Begun = time.Now()
		w.reportsAtTheVerdict(w.report(run, journal.RunRunning))
		w.is(journal.RunRunning, run.ID)
		w.losesAfter(time.Minute, run.ID)
	})
}

func TestVerdict_Q11SparesARunWhoseEndHasJustArrived(t *testing.T) {
	inWorld(t, func(w *world) {
		var log strings.Builder
		w.cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
		id := w.add(withLease)
		w.reportsAtTheVerdict(w.report(w.takesWith(w.join("a", "job"), withShim), journal.RunOK))
		w.is(journal.RunOK, id)
		if log.Len() > 0 {
			w.Errorf("it logs %q, want nothing", log.String())
		}
	})
}

func TestVerdict_Q11OfManyLargeRunsTakesSeveralRounds(t *testing.T) {
	inWorld(t, func(w *world) {
		var ids []identity.UUID
		node, args := w.join("a", "job").Node, make([]byte, roundWritten/roundRuns)
		for range roundRuns + 1 {
			run := journal.Run{ID: identity.New(), Node: node, State: journal.RunRunning, LostAfter: time.Second}
			w.put(&store.Entry{Record: &journal.RunRecord{Run: run, Args: args}})
			ids = append(ids, run.ID)
		}
		w.newTerm()
		w.live(time.Second + detector.Margin)
		bodies := 0
		w.onGet = func(read []identity.UUID, whole bool) {
			if whole {
				bodies += len(read)
			}
		}
		w.live(time.Second)
		if bodies != roundRuns {
			w.Errorf("a full round reads %d runs with their arguments, want %d", bodies, roundRuns)
		}
		w.live(time.Second)
		w.is(journal.RunLost, ids...)
	})
}

func TestVerdict_Q11StopsWhenItsCommitIsFull(t *testing.T) {
	inWorld(t, func(w *world) {
		var ids []identity.UUID
		node, args := w.join("a", "job").Node, make([]byte, roundWritten/4)
		for range 5 {
			run := journal.Run{ID: identity.New(), Node: node, State: journal.RunRunning, LostAfter: time.Second}
			w.put(&store.Entry{Record: &journal.RunRecord{Run: run, Args: args}})
			ids = append(ids, run.ID)
		}
		w.newTerm()
		w.live(2*time.Second + detector.Margin)
		lost := slices.DeleteFunc(slices.Clone(ids), func(id identity.UUID) bool { return w.entries[id].IsOpen() })
		if len(lost) != 4 {
			w.Errorf("one commit has ended %d large runs, want 4", len(lost))
		}
		w.live(time.Second)
		w.is(journal.RunLost, ids...)
	})
}

// The store may have gone back to before the run, whose node has yet to say that it has it.
func TestRenew_Q11LetsAnUnknownRunGoOn(t *testing.T) {
	inWorld(t, func(w *world) {
		run := journal.Run{ID: identity.New(), Node: w.join("a", "job").Node}
		if over := w.ask(renews(run)).Over; over != nil {
			w.Errorf("these must stop: %v", over)
		}
	})
}
