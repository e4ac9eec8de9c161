package history

import (
	"context"
	"errors"
	"maps"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/detector"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/transport"
)

// client returns a client of the queue with a connection of its own.
func (w *world) client() *queue.Client {
	bus := w.memory.Attach()
	w.Cleanup(func() { bus.Close() })
	return &queue.Client{Bus: bus}
}

// tell has the dispatcher store a run that has begun, in the name of its node.
func (w *world) tell(run journal.Run) {
	w.Helper()
	_, err := w.client().Ask(w.Context(), requestWith(journal.RunRecord{Run: run}))
	w.check(err)
}

// succeed says for a successor of k that k has ended.
func (w *world) succeed(k *keeper) error {
	_, err := w.client().ReportGone(context.Background(), queue.Gone{Node: k.id, By: identity.NodeID{Name: k.id.Name, UUID: identity.New()}})
	return err
}

func TestTimeout_H2_endsTheRunOfAVanishedMachine(t *testing.T) {
	t.Parallel()
	for _, isEvicted := range []bool{true, false} {
		inWorld(t, func(w *world) {
			k := w.node("work")
			plain := k.run(journal.RunRunning)
			run := k.keep(journal.Run{ID: identity.New(), State: journal.RunRunning, Begun: time.Now(), KilledAfter: time.Minute})
			k.report(journal.RunRecord{Run: run})
			w.pass(20 * time.Second)
			k.kill()
			w.setAlive(k, !isEvicted)
			w.pass(40 * time.Second)
			if status, err := w.client().Status(w.Context()); err != nil || status.Unknown != 2 || status.Silent[0].Node != k.id {
				w.Errorf("the status is %+v, %v", status, err)
			}
			due := run.Begun.Add(run.KilledAfter + detector.Margin)
			for _, name := range names {
				if got := w.runAt(name, run.ID); got.State != journal.RunUnknown || got.SettlesAt.Sub(due).Abs() > 2*time.Second {
					w.Errorf("%s lists %+v, want it unknown until %v", name, got, due)
				}
			}
			w.pass(time.Until(due) + 3*time.Second)
			if got := w.runAt("r0", run.ID); got.State != journal.RunLost || !strings.Contains(got.Reason, "timeout") || !got.SettlesAt.IsZero() {
				w.Errorf("in the end, the run is %+v", got)
			}
			if got := w.runAt("r0", plain).State; got != journal.RunUnknown {
				w.Errorf("the run without a timeout is %s", got)
			}
		})
	}
}

func TestSilence_H2_endsAfterSevenDaysOfSeveralLeaderTerms(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		run := journal.Run{ID: identity.New(), Node: nodeA, State: journal.RunRunning}
		w.tell(run)
		p := detector.Checkpoint{Silent: map[identity.UUID]time.Duration{nodeA.UUID: detector.MaxSilence - time.Minute}}
		note := &store.Note{ID: identity.New(), Kind: store.NoteCheckpoint, Data: queue.Marshal(p)}
		w.check(w.named("r0").entries.Write(w.Context(), entries(&store.Entry{Note: note})))
		w.replaceLeader()
		for _, want := range []string{"does not answer", "has been silent for 7 days" + queue.MayHaveSucceeded} {
			w.pass(40 * time.Second)
			if got := w.runAt("r1", run.ID); !strings.HasSuffix(got.Reason, want) {
				w.Errorf("the run is %q, want that its node %s", got.Verdict(), want)
			}
		}
	})
}

func TestAudit_H2_W8_findsAForgottenRunThatNobodyLists(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		k := w.node("work")
		kept, forgotten := k.run(journal.RunRunning), journal.Run{ID: identity.New(), Node: k.id, State: journal.RunRunning}
		w.tell(forgotten)
		w.pass(dispatch.AskEvery)
		if a, b := w.runAt("r0", kept).State, w.runAt("r0", forgotten.ID).State; a != journal.RunRunning || b != journal.RunLost {
			w.Errorf("the runs are %s and %s, want running and lost", a, b)
		}
	})
}

func TestAudit_H2_W8_alsoAsksANodeThatKeepsReporting(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		k := w.node("work")
		forgotten := k.run(journal.RunRunning)
		w.pass(5 * time.Second)
		k.forget(forgotten)
		const pause = 3 * time.Second
		for range dispatch.AskEvery/pause + 1 {
			k.run(journal.RunOK)
			w.pass(pause)
		}
		if got := w.runAt("r0", forgotten).State; got != journal.RunLost {
			w.Errorf("the run is %s, want lost", got)
		}
	})
}

func TestGone_H3_isRefusedWhileTheNodeAnswers(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		k := w.node("work")
		id := k.run(journal.RunRunning)
		w.pass(time.Second)
		if err := w.succeed(k); !queue.IsRefused(err, queue.StillAnswers) || w.runAt("r0", id).State != journal.RunRunning {
			w.Errorf("the word of a copy ends with %v", err)
		}
		if lost, err := w.client().ReportGone(w.Context(), queue.Gone{Node: k.id, By: k.id}); lost != 1 || err != nil {
			w.Errorf("by the node's own word, %d runs are lost, %v", lost, err)
		}
	})
}

func TestGone_H3_waitsForTheAnswerOfASlowNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.configure = func(cfg *Config) { cfg.HeardAt = func(identity.NodeID) time.Time { return time.Now() } }
		r, k := w.registrar("r0", ""), w.node("work")
		k.run(journal.RunRunning)
		w.pass(time.Second)
		w.memory.SetFault(k.bus, r.bus, transport.Fault{Delay: longWait + time.Second})
		if _, _, err := r.DeclareDead("work", "alice", "it seems dead"); !errors.Is(err, ErrAlive) {
			t.Errorf("declaring it dead ends with %v, want %v", err, ErrAlive)
		}
	})
}

func TestGone_H3_settlesOneInstanceAtOnceBesideADeadRegistrar(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		k, namesake := w.node("work"), w.node("work")
		id, other := k.run(journal.RunRunning), namesake.run(journal.RunRunning)
		w.pass(time.Second)
		w.named("r2").stop()
		k.kill()
		namesake.kill()
		w.pass(2 * time.Second)
		w.check(w.succeed(k))
		if a, b := w.runAt("r0", id), w.runAt("r0", other); a.State != journal.RunLost || b.IsOver() {
			w.Errorf("the runs are %q and %q, want only the first lost", a.Verdict(), b.Verdict())
		}
		late := journal.Run{ID: identity.New(), Node: k.id, State: journal.RunRunning}
		w.tell(late)
		w.pass(3 * time.Second)
		if got := w.runAt("r0", late.ID).State; got != journal.RunLost {
			w.Errorf("a run whose report comes late is %s", got)
		}
	})
}

func TestStore_S24_onlyATrueEndReplacesAVerdict(t *testing.T) {
	eachStore(t, func(s subject) {
		term := s.lead()
		defer term.Close()
		for steps, want := range map[string]string{
			"verdict ok": "ok", "ok verdict": "ok", "running verdict ok verdict": "ok", "verdict listed ok": "ok",
			"verdict running": "lost", "running verdict": "lost", "verdict returned": "lost", "verdict stopped": "lost",
			"noted verdict ok": "ok", "noted running verdict": "lost",
		} {
			given := moved(waitingRun(), "a")
			run := &given.Record.Run
			run.Batch = identity.New()
			copy(given.Record.Key[:], steps)
			steps, isNoted := strings.CutPrefix(steps, "noted ")
			report := func(state, reason string, moves int) *store.Entry {
				r := *run
				r.State, r.Reason = state, reason
				r.Moves += moves
				return reportOf(r)
			}
			all := map[string]*store.Entry{
				"ok": report(journal.RunOK, "", queue.ReportVersionStep), "running": report(journal.RunRunning, "", queue.ReportVersionStep),
				"returned": report(journal.RunQueued, "", queue.ReturnVersionStep), "stopped": report(journal.RunCanceled, store.VerdictCancel, queue.ReportVersionStep),
			}
			if isNoted {
				run.Moves += queue.CancelVersionStep
				given.Cancel = new(queue.Cancel)
			}
			all["verdict"], all["listed"] = given.Lose(time.Now(), "is silent"), partialEntry(all["ok"].Record.Run, store.FromList)
			s.write(given)
			for step := range strings.FieldsSeq(steps) {
				s.write(all[step])
			}
			tally := make(map[string]int)
			err := s.Tallies(s.Context(), queue.TallyQuery{Batch: run.Batch}, func(t *queue.Tally) { tally[t.State] += t.Runs })
			maps.DeleteFunc(tally, func(_ string, n int) bool { return n == 0 })
			holder := s.holder(term, given.Record.Key)
			got := s.whole(run.ID).State()
			if got != want || err != nil || !maps.Equal(tally, map[string]int{want: 1}) || holder == nil || holder.Run != run.ID {
				s.Errorf("%s: the run is %s, want %s; the tally is %v, %v; its key has %+v", steps, got, want, tally, err, holder)
			}
		}
	})
}

func TestLoseByTime_leavesADoubtUntilTheNodeReports(t *testing.T) {
	t.Parallel()
	run := journal.Run{ID: identity.New(), Node: nodeA, State: journal.RunQueued}
	verdict := reportOf(run).LoseByTime(time.Now(), "is silent")
	if got := &verdict.Record.Run; !got.LostByTime || got.NeverBegun {
		t.Errorf("the run is %q, want that it may have succeeded", got.Verdict())
	}
	run.State, run.Reason = journal.RunCanceled, store.VerdictCancel
	if got := &store.Merge(verdict, reportOf(run)).Record.Run; got.State != journal.RunLost || got.LostByTime {
		t.Errorf("after its cancel, the run is %q, want it lost without a doubt", got.Verdict())
	}
}

func TestLoss_W11_namesTheCancel(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ isTree, isStored, isReported bool }{
		{false, false, false},
		{false, false, true},
		{false, true, true},
		{true, true, false},
		{true, true, true},
	} {
		inWorld(t, func(w *world) {
			k := w.node("work")
			start := func() journal.Run {
				run := k.keep(journal.Run{ID: identity.New(), By: "omar", State: journal.RunRunning, Begun: time.Now(), KilledAfter: time.Minute, Stored: c.isStored})
				k.report(journal.RunRecord{Run: run})
				return run
			}
			run, other := start(), start()
			w.pass(5 * time.Second)
			k.kill()
			w.setAlive(k, false)
			omar := identity.ActorID{Name: "omar", UUID: identity.New()}
			cancel := queue.Cancel{ID: identity.New(), Run: run.ID, By: omar, Reason: "wrong file" + strings.Repeat("é", 500)}
			if c.isTree {
				_, err := w.client().Ask(w.Context(), &queue.Tree{Root: run.ID, Cancel: &cancel})
				w.check(err)
			} else {
				_, err := w.client().Cancel(w.Context(), cancel)
				w.check(err)
			}
			if c.isReported {
				w.check(w.succeed(k))
			}
			w.pass(2 * time.Minute)
			got := w.runAt("r0", run.ID)
			if got.Canceller != omar || !strings.Contains(got.Reason, "wrong file") || got.LostByTime == c.isReported {
				w.Errorf("%+v: the run is %q, with the canceller %v", c, got.Verdict(), got.Canceller)
			}
			if line := got.Explain().Lines()[1]; !strings.HasPrefix(line, "lost: its node") {
				w.Errorf("%+v: the run is explained as %q", c, line)
			}
			if got = w.runAt("r0", other.ID); got.State != journal.RunLost || !got.Canceller.IsZero() {
				w.Errorf("%+v: the run that nobody canceled is %q", c, got.Verdict())
			}
		})
	}
}

func TestLoss_keepsItsCancelWhileTheRunStaysLost(t *testing.T) {
	t.Parallel()
	run := journal.Run{ID: identity.New(), Node: nodeA, State: journal.RunRunning}
	verdict := reportOf(run).LoseByTime(time.Now(), "is silent")
	omar := identity.ActorID{Name: "omar", UUID: identity.New()}
	queue.NameCancel(&verdict.Record.Run, &queue.Cancel{By: omar, Reason: "wrong file"})
	for state, reason := range map[string]string{journal.RunCanceled: store.VerdictCancel, journal.RunLost: "its lease is over", journal.RunOK: ""} {
		run.State, run.Reason = state, reason
		got, isLost := store.Merge(verdict, reportOf(run)).Record.Run, state != journal.RunOK
		if (got.Canceller == omar) != isLost || strings.HasSuffix(got.Reason, "(wrong file)") != isLost {
			t.Errorf("reported as %s, the run is %q, with the canceller %v", state, got.Verdict(), got.Canceller)
		}
	}
}
