package history

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// cut drops all messages between r and the registrars with those names, until heal is called.
func (w *world) cut(r *registrar, others ...string) (heal func()) {
	for _, name := range others {
		w.memory.Cut(r.bus, w.named(name).bus)
		w.memory.Cut(w.named(name).bus, r.bus)
	}
	return func() {
		for _, name := range others {
			w.memory.Heal(r.bus, w.named(name).bus)
			w.memory.Heal(w.named(name).bus, r.bus)
		}
	}
}

// put writes a record through some registrars. The dispatcher does not learn of it.
func (w *world) put(run journal.Run, names ...string) {
	for _, name := range names {
		w.named(name).entries.Put(entries(&store.Entry{Record: &journal.RunRecord{Run: run, Result: []byte("42")}, Source: store.FromReport}), func(error) {})
	}
	w.pass(0)
}

// runAt returns a run as a registrar lists it.
func (w *world) runAt(name string, id identity.UUID) journal.Run {
	w.Helper()
	list := w.named(name).Page(journal.RunQuery{ID: id.String(), Limit: 1})
	if len(list.Runs) != 1 {
		w.Fatalf("%s lists %+v", name, list)
	}
	return list.Runs[0]
}

func TestPage_hasWhatAMajorityHas(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		gone, batch := identity.NodeID{Name: "gone", UUID: identity.New()}, identity.New()
		ended := journal.Run{ID: identity.New(), Node: gone, Batch: batch, State: journal.RunQueued}
		w.put(ended, names...)
		ended.State = journal.RunOK
		w.put(ended, "r0", "r1")
		var want []identity.UUID
		for range journal.MaxPage + 10 {
			want = append(want, identity.New())
			w.put(journal.Run{ID: want[len(want)-1], Node: gone, Batch: batch, State: journal.RunQueued}, "r0", "r1")
		}
		r := w.named("r2")
		list := r.Find(journal.RunQuery{Batch: batch, Active: true, Limit: 1000})
		var got []identity.UUID
		for _, run := range slices.Backward(list.Runs) {
			got = append(got, run.ID)
		}
		if !slices.Equal(got, want) || list.Doubt != "" {
			w.Errorf("it lists %d active runs, want %d; doubt: %q", len(got), len(want), list.Doubt)
		}
		if record, _ := r.Record(ended.ID); record == nil || record.Run.State != journal.RunOK {
			w.Errorf("the record is %+v", record)
		}
	})
}

func TestPage_hasADoubtWithoutAMajority(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		r, q := w.named("r2"), journal.RunQuery{Batch: identity.New(), Limit: 1}
		w.cut(w.named("r0"), "r1", "r2")
		w.pass(10 * time.Second)
		if doubt := r.Page(q).Doubt; doubt != "" {
			w.Errorf("with two of three: %q", doubt)
		}
		w.cut(r, "r1")
		w.pass(10 * time.Second)
		if doubt := r.Page(q).Doubt; !strings.Contains(doubt, "only 1 of 3 registrars") {
			w.Errorf("with one of three: %q", doubt)
		}
	})
}

func TestPage_H2_callsRunsOfASilentNodeUnknown(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		work, r := w.node("work"), w.named("r0")
		work.run(journal.RunRunning)
		work.run(journal.RunQueued)
		w.pass(2 * time.Second)
		work.bus.Stall()
		w.setAlive(work, false) // It is evicted, but its process lives.
		w.pass(2 * dispatch.AskEvery)
		active := r.Page(journal.RunQuery{Active: true, States: journal.RunUnknown, Limit: 5}).Runs
		if len(active) != 2 || !active[0].Ended.IsZero() || len(r.Page(journal.RunQuery{States: journal.RunLost, Limit: 5}).Runs) > 0 {
			w.Errorf("active are %+v", active)
		}
		work.bus.Release()
		w.setAlive(work, true)
		w.pass(2 * time.Second)
		if active := r.Page(journal.RunQuery{States: "queued,running", Limit: 5}).Runs; len(active) != 2 || !active[0].Kept {
			w.Errorf("with the node back, active are %+v", active)
		}
	})
}

func TestPage_H2_callsRunsOfADeadNodeLost(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		work := w.node("work")
		work.run(journal.RunOK)
		running := work.run(journal.RunRunning)
		work.run(journal.RunQueued)
		w.pass(2 * time.Second)
		work.kill()
		w.check(w.succeed(work))
		lost := w.named("r0").Page(journal.RunQuery{States: "error,lost", Limit: 5}).Runs
		if len(lost) != 2 || lost[0].Reason != "its node work has died; the run may have begun" || lost[1].Reason != "its node work has died" || lost[1].Ended.IsZero() {
			w.Errorf("lost are %+v", lost)
		}
		if record, _ := w.named("r1").Record(running); record == nil || string(record.Args) != `"secret"` {
			w.Errorf("the record is %+v", record)
		}
	})
}

func TestGone_H4_W6_yieldsToAnEndThatArrivesLate(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		work := w.node("work")
		ended, other := w.runAt("r0", work.run(journal.RunRunning)), work.run(journal.RunRunning)
		work.kill()
		w.check(w.succeed(work))
		if got := w.runAt("r0", ended.ID).State; got != journal.RunLost {
			w.Errorf("without its end, the run is %q", got)
		}
		ended.State = journal.RunOK
		w.tell(ended)
		if ended, other := w.runAt("r0", ended.ID).State, w.runAt("r0", other).State; ended != journal.RunOK || other != journal.RunLost {
			w.Errorf("with that end, the runs are %q and %q", ended, other)
		}
	})
}

func TestDeclareDead_skipsARunOfWhichAnotherRegistrarKnowsMore(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		run, r := journal.Run{ID: identity.New(), Node: identity.NodeID{Name: "off", UUID: identity.New()}, State: journal.RunRunning}, w.named("r0")
		w.put(run, names...)
		run.State = journal.RunOK
		w.put(run, "r2")
		if _, lost, err := r.DeclareDead("off", "bob", "gone"); lost != 0 || !errors.Is(err, ErrNotSilent) {
			w.Errorf("%d runs are lost, %v", lost, err)
		}
	})
}

func TestGone_needsAMajority(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		work := w.node("work")
		id := work.run(journal.RunRunning)
		w.pass(2 * time.Second)
		w.cut(w.named("r2"), "r0", "r1")
		work.kill()
		w.pass(time.Minute)
		w.check(w.succeed(work))
		if majority, minority := w.runAt("r0", id).State, stateAt(w.named("r2"), id); majority != journal.RunLost || !strings.Contains(minority, "no majority") {
			w.Errorf("two registrars say %q, and the third %q", majority, minority)
		}
	})
}

func TestDeclareDead_H4_cancelsTheRunAndYieldsToItsEnd(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		work, r := w.node("work"), w.named("r0")
		run := w.runAt("r0", work.run(journal.RunRunning))
		if _, _, err := r.DeclareDead("work", "bob", "gone"); !errors.Is(err, ErrAlive) {
			w.Errorf("for a node that answers: %v", err)
		}
		if _, _, err := r.DeclareDead("nobody", "bob", "gone"); !errors.Is(err, ErrNotSilent) {
			w.Errorf("for a wrong name: %v", err)
		}
		work.bus.Stall()
		w.setAlive(work, false)
		if _, lost, err := r.DeclareDead("work", "bob", "gone"); lost != 1 || err != nil {
			w.Fatalf("%d runs are lost, %v", lost, err)
		}
		w.pass(2 * time.Second)
		work.bus.Release()
		w.setAlive(work, true)
		w.pass(3 * time.Second)
		if got := work.taken(); len(got) == 0 || !got[0].Selects(&run) {
			w.Errorf("the node has got the cancels %+v", got)
		}
		if got := w.runAt("r0", run.ID); got.Verdict() != "lost: its node work was declared dead by bob: gone" {
			w.Errorf("before its end, the run is %q", got.Verdict())
		}
		run.State = journal.RunOK
		work.report(journal.RunRecord{Run: work.keep(run)})
		w.pass(2 * time.Second)
		for _, name := range names {
			if got := w.runAt(name, run.ID); got.State != journal.RunOK {
				w.Errorf("%s says %q", name, got.Verdict())
			}
		}
	})
}

// Nodes of earlier releases have offered queued runs to each other.
func TestVerdict_endsAStoredOffer(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		dead, alive := w.node("dead"), w.node("alive")
		dead.kill()
		var offers []journal.Run
		for _, from := range []*keeper{dead, alive} {
			offers = append(offers, journal.Run{ID: identity.New(), Node: from.id, State: journal.RunQueued, Moves: 1, To: nodeB})
			w.put(offers[len(offers)-1], "r0")
		}
		w.pass(time.Second)
		w.replaceLeader()
		w.check(w.succeed(dead))
		w.pass(dispatch.AskEvery)
		for _, run := range offers {
			if got := w.runAt("r0", run.ID); got.State != journal.RunLost || got.NeverBegun {
				w.Errorf("the offer of node %v is %+v", run.Node, got)
			}
		}
	})
}

func TestCancel_W11_reachesANodeThatIsBack(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		work := w.node("work")
		run := w.runAt("r0", work.run(journal.RunRunning))
		work.bus.Disconnect()
		w.setAlive(work, false)
		w.named("r2").stop()
		cancel := queue.Cancel{ID: identity.New(), Owner: "alice", Reason: "mistake"}
		_, err := w.client().Cancel(w.Context(), cancel)
		w.check(err)
		// None of the registrars that answer has got the cancel from the client.
		for _, name := range []string{"r2", "r1"} {
			w.replace(name)
		}
		w.named("r0").stop()
		work.bus.Reconnect()
		w.setAlive(work, true)
		w.pass(10 * time.Second)
		if got := work.taken(); len(got) == 0 || got[0].ID != cancel.ID || got[0].Run != run.ID {
			w.Errorf("the node has got %+v", got)
		}
		run.State = journal.RunCanceled
		work.report(journal.RunRecord{Run: work.keep(run)})
		w.pass(time.Second)
		work.taken()
		w.pass(10 * time.Second)
		if len(work.taken()) > 0 {
			w.Error("the cancel is repeated after the end of its run")
		}
	})
}

func TestCancel_W11_reachesMoreRunsThanANoticeNames(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		work := w.node("work")
		x := queue.Exchange{Node: work.id}
		for range 2*queue.MaxCancels + 1 {
			x.States = append(x.States, journal.RunRecord{Run: work.keep(journal.Run{ID: identity.New(), State: journal.RunRunning})})
		}
		_, err := work.dispatcher.Ask(w.Context(), &x)
		w.check(err)
		_, err = w.client().Cancel(w.Context(), queue.Cancel{ID: identity.New(), Owner: "alice"})
		w.check(err)
		w.pass(time.Minute)
		canceled := make(map[identity.UUID]bool)
		for _, c := range work.taken() {
			canceled[c.Run] = true
		}
		if len(canceled) != len(x.States) {
			w.Errorf("the node has got only %d cancels", len(canceled))
		}
	})
}

func TestStart_W1_needsARegistrarThatHasCaughtUp(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		work, r := w.node("work"), w.registrar("r0", "")
		w.cut(r, "r1", "r2")
		for _, name := range []string{"r1", "r2"} {
			w.memory.Cut(work.bus, w.named(name).bus)
		}
		if _, err := work.start(0); !errors.Is(err, queue.ErrNoDispatcher) {
			w.Errorf("the start ends with %v", err)
		}
	})
}

func TestCancelsAndFacts_needAMajority(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		work := w.node("work")
		w.named("r1").stop()
		w.named("r2").stop()
		if _, err := w.client().Cancel(w.Context(), queue.Cancel{ID: identity.New(), Owner: "alice"}); !errors.Is(err, fault.ErrUnreachable) {
			w.Errorf("a cancel ends with %v", err)
		}
		if err := work.tryReport(journal.RunRecord{Run: work.keep(journal.Run{ID: identity.New(), State: journal.RunOK})}); !errors.Is(err, fault.ErrUnreachable) {
			w.Errorf("a report ends with %v", err)
		}
	})
}

func TestPage_H2_callsARunLostThatItsNodeHasForgotten(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		work := w.node("work")
		id := work.run(journal.RunRunning)
		w.pass(5 * time.Second)
		work.forget(id)
		for _, want := range []string{journal.RunUnknown, journal.RunUnknown, journal.RunLost} {
			if got := w.runAt("r0", id); got.State != want || !got.Ended.IsZero() || got.SettlesAt.IsZero() != got.IsOver() {
				w.Errorf("the run is %+v, want %s", got, want)
			}
			w.pass(dispatch.AskEvery * 2 / 3)
		}
	})
}

func TestBegin_H4_W7_cancelsALostRunThatBeginsElsewhere(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		from, to := w.node("from"), w.node("to")
		run := w.runAt("r0", from.run(journal.RunQueued))
		from.kill()
		w.check(w.succeed(from))
		w.pass(5 * time.Second)
		run.State, run.Moves = journal.RunRunning, 2
		to.report(journal.RunRecord{Run: to.keep(run)})
		w.pass(2 * time.Second)
		if got := to.taken(); len(got) == 0 || !got[0].Selects(&run) {
			w.Errorf("the node has got the cancels %+v", got)
		}
	})
}

func TestPage_keepsAnEndThatItHasListed(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		run, r := journal.Run{ID: identity.New(), Node: identity.NodeID{Name: "gone", UUID: identity.New()}, State: journal.RunQueued}, w.named("r2")
		w.put(run, names...)
		run.State = journal.RunOK
		w.put(run, "r0", "r1")
		first := r.Page(journal.RunQuery{Limit: 1}).Runs[0].State
		heal := w.cut(r, "r0", "r1")
		if second := r.Page(journal.RunQuery{Limit: 1}).Runs[0].State; first != journal.RunOK || second != first {
			w.Errorf("the run is %q, and without the others %q", first, second)
		}
		heal()
		w.pass(10 * time.Second)
		if e, _ := r.get(run.ID, true); string(e.Record.Result) != "42" {
			w.Errorf("its record is %+v", e.Record)
		}
	})
}
