package history

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/uncertain"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/transport"
)

var names = []string{"r0", "r1", "r2"}

func TestHistory_outlivesItsNodeAndEveryRegistrar(t *testing.T) {
	inWorld(t, func(w *world) {
		work := w.node("work")
		asker := w.node("asker")
		begun := time.Now()
		id := work.run(journal.RunOK)
		job, wave := identity.New(), identity.New()
		pool := identity.ActorID{Name: "pool", UUID: identity.New(), Node: work.id}
		work.Add(&journal.Event{Kind: journal.ContextEnded, Actor: pool, Context: job, Wave: wave, Outcome: "canceled", Reason: "mistake"})
		w.pass(time.Second)
		work.kill()
		for _, name := range names {
			r := w.replace(name)
			if state := stateAt(r, id); state != journal.RunOK {
				w.Errorf("the new %s says %q", name, state)
			}
			w.pass(time.Second)
		}
		for _, name := range names {
			r := w.named(name)
			events, _ := r.Events(journal.Short(job))
			if x, err := journal.Explain(events, journal.Short(job)); err != nil || x.Reason != "mistake" {
				w.Errorf("%s explains %+v, %v", name, x, err)
			}
			if list := r.Page(journal.RunQuery{Limit: 5}); len(list.Runs) != 1 || list.Doubt != "" || list.Oldest.After(begun) {
				w.Errorf("%s lists %+v", name, list)
			}
		}
		if record, err := asker.FindRecord(w.Context(), id); err != nil || string(record.Result) != "42" || record.Run.Kept {
			w.Errorf("its record is %+v, %v", record, err)
		}
		if _, err := asker.FindRecord(w.Context(), identity.New()); !errors.Is(err, fault.ErrNotFound) {
			w.Errorf("for an unknown id: %v", err)
		}
	})
}

func TestEnd_W5_isConfirmedOnlyWhenItIsStored(t *testing.T) {
	inWorld(t, func(w *world) {
		work := w.node("work")
		for _, name := range names {
			w.named(name).stop()
		}
		end := journal.RunRecord{Run: work.keep(journal.Run{ID: identity.New(), State: journal.RunOK}), Result: []byte("42")}
		if work.tryReport(end) == nil {
			w.Error("the end counts as stored without a registrar")
		}
		r := w.registrar("r0", "")
		w.registrar("r1", "")
		w.pass(time.Minute)
		work.report(end)
		work.kill()
		if record, _ := r.Record(end.Run.ID); record == nil || string(record.Result) != "42" {
			w.Errorf("its record is %+v", record)
		}
	})
}

func TestPage_hasSummariesOnlyOnRequest(t *testing.T) {
	inWorld(t, func(w *world) {
		work := w.node("work")
		work.run(journal.RunRunning)
		w.pass(time.Second)
		for private, want := range map[bool]string{false: "", true: "secret"} {
			if list, err := work.FindRuns(w.Context(), journal.RunQuery{Limit: 1, Private: private}); err != nil || list.Runs[0].Summary != want {
				w.Errorf("with Private %v: %+v, %v", private, list, err)
			}
		}
	})
}

func TestPage_followsARunThatHasMovedWhileTheStoreIsOutOfReach(t *testing.T) {
	inWorld(t, func(w *world) {
		from, to := w.node("from"), w.node("to")
		id := from.run(journal.RunQueued)
		w.pass(2 * time.Second)
		w.cut(w.named("r0"), "r1", "r2")
		w.pass(10 * time.Second)
		to.keep(journal.Run{ID: id, State: journal.RunRunning, Moves: 5})
		from.kill()
		if state := stateAt(w.named("r0"), id); state != journal.RunRunning {
			w.Errorf("it is %q", state)
		}
	})
}

func TestPage_W4_takesNoRunAndNoEndFromANode(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		work, r := w.node("work"), w.named("r0")
		ended := w.runAt("r0", work.run(journal.RunRunning))
		w.pass(2 * time.Second)
		ended.State = journal.RunOK
		work.keep(ended)
		unstored := work.keep(journal.Run{ID: identity.New(), State: journal.RunRunning})
		for range 2 {
			if a, b := stateAt(r, ended.ID), stateAt(r, unstored.ID); a != journal.RunRunning || b != "" {
				w.Errorf("the runs are %q and %q, want running and none", a, b)
			}
			if list := r.Page(journal.RunQuery{Limit: 5}); len(list.Runs) != 1 || list.Runs[0].IsOver() {
				w.Errorf("the list is %+v", list)
			}
			w.pass(2 * time.Minute)
		}
		if e, _ := r.get(ended.ID, false); !e.IsOpen() || r.has(unstored.ID) {
			w.Error("the store has what only the node has listed")
		}
	})
}

func TestPage_W4_showsABeginThatIsNotStoredYet(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		work, r := w.node("work"), w.named("r0")
		run := w.runAt("r0", work.run(journal.RunQueued))
		if run.State != journal.RunQueued {
			w.Errorf("before its begin, the run is %s", run.State)
		}
		run.State, run.Begun = journal.RunRunning, time.Now()
		work.keep(run)
		for states, want := range map[string]string{"": journal.RunRunning, "queued,running": journal.RunRunning, "queued": journal.RunQueued} {
			if list := r.Page(journal.RunQuery{States: states, Limit: 1}); len(list.Runs) != 1 || list.Runs[0].State != want {
				w.Errorf("for the states %q, it lists %+v", states, list.Runs)
			}
		}
		work.forget(run.ID)
		if got := w.runAt("r0", run.ID); got.State != journal.RunQueued || !got.Kept {
			w.Errorf("while its node lacks it, the run is %+v", got)
		}
	})
}

func TestPage_H2_callsNoRunUnknownWhileNodesMayBeMissing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.configure = func(cfg *Config) {
			cfg.Nodes = func() (map[identity.NodeID]bool, error) { return nil, uncertain.Because("it has just started") }
		}
		r, k := w.registrar("r0", ""), w.node("work")
		id := k.run(journal.RunRunning)
		k.kill()
		w.pass(time.Minute)
		if list := r.Page(journal.RunQuery{ID: id.String(), Limit: 1}); list.Runs[0].State != journal.RunRunning || list.Doubt == "" {
			t.Errorf("the list is %+v", list)
		}
	})
}

// ungreeted starts a registrar, and a node whose greeting it has missed.
func (w *world) ungreeted() (*registrar, *keeper) {
	k := w.node("work")
	k.bus.Disconnect()
	r := w.registrar("r0", "")
	w.pass(0)
	k.bus.Reconnect()
	return r, k
}

func TestPage_namesKeepersThatHaveNotGreetedIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r, k := newWorld(t, 1).ungreeted()
		if list := r.Page(journal.RunQuery{Limit: 1}); len(list.Keepers) != 1 || list.Keepers[0] != k.id {
			t.Errorf("the keepers are %v", list.Keepers)
		}
	})
}

func TestNodes_areAskedUntilTheyAnswer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		r, k := w.ungreeted()
		wantKnown := func(when string, want bool) {
			w.pass(5 * time.Second)
			if _, isKnown := r.takers()[k.id]; isKnown != want {
				t.Errorf("%s, the dispatcher knows the node: %v", when, isKnown)
			}
		}
		wantKnown("without a greeting", true)
		id := k.run(journal.RunRunning)
		k.bus.Disconnect()
		stateAt(r, id)
		wantKnown("while it is silent", false)
		k.bus.Reconnect()
		wantKnown("when it is back", true)
	})
}

func TestPage_waitsForASilentNodeOnlyIfItIsAboutThatNode(t *testing.T) {
	inWorld(t, func(w *world) {
		frozen := w.node("frozen")
		fine := w.node("fine")
		idle := w.node("idle")
		r := w.named("r0")
		stuck, mine := frozen.run(journal.RunRunning), fine.run(journal.RunOK)
		w.pass(2 * time.Second)
		frozen.bus.Stall()
		asked := idle.timesAsked()
		var clients sync.WaitGroup
		for range 100 {
			clients.Go(func() {
				if list, err := fine.FindRuns(w.Context(), journal.RunQuery{ID: stuck.String(), Limit: 1}); err != nil || list.Runs[0].IsOver() {
					w.Errorf("its run is %+v, %v", list, err)
				}
			})
		}
		w.pass(time.Second)
		for _, q := range []journal.RunQuery{{ID: journal.Short(mine), Limit: 2}, {States: journal.RunOK, Limit: 5}} {
			d := took(func() {
				if list, err := fine.FindRuns(w.Context(), q); err != nil || len(list.Runs) != 1 || !list.Runs[0].Kept {
					w.Errorf("%+v: %+v, %v", q, list, err)
				}
			})
			if d > 0 {
				w.Errorf("%+v has waited for %v", q, d)
			}
		}
		clients.Wait()
		w.pass(3 * time.Second)
		if idle.timesAsked() != asked {
			w.Error("a node without runs was asked")
		}
		if state, other := stateAt(r, stuck), stateAt(r, identity.New()); state != journal.RunUnknown || other != "" {
			w.Errorf("its run is %q, and of an unknown id it says %q", state, other)
		}
		frozen.bus.Release()
		if state, other := stateAt(r, stuck), stateAt(r, identity.New()); state != journal.RunRunning || other != "" {
			w.Errorf("with the node back, its run is %q, and of an unknown id it says %q", state, other)
		}
	})
}

func TestFindRuns_survivesAFrozenRegistrar(t *testing.T) {
	inWorld(t, func(w *world) {
		work := w.node("work")
		id := work.run(journal.RunRunning)
		w.pass(time.Second)
		w.named("r1").bus.Stall()
		defer w.named("r1").bus.Release()
		w.pass(10 * time.Second) // It may have been the leader.
		for range 30 {
			d := took(func() {
				if list, err := work.FindRuns(w.Context(), journal.RunQuery{ID: id.String(), Limit: 1}); err != nil || len(list.Runs) != 1 {
					w.Fatalf("got %+v, %v", list, err)
				}
			})
			if d > time.Second/4 {
				w.Fatalf("it took %v", d)
			}
		}
	})
}

// A frozenBroker leaves requests unanswered until a time, and then fails them, as a connection does that is replaced.
type frozenBroker struct {
	journal.Bus
	until time.Time
}

func (b frozenBroker) Request(ctx context.Context, subject string, data []byte) ([]byte, error) {
	if wait := time.Until(b.until); wait > 0 {
		<-time.After(wait)
		return nil, transport.ErrDisconnected
	}
	return b.Bus.Request(ctx, subject, data)
}

func TestFindRuns_survivesTheFreezeOfItsOwnBroker(t *testing.T) {
	inWorld(t, func(w *world) {
		bus, asker := w.memory.Attach(), journal.NewNode(identity.NodeID{Name: "asker", UUID: identity.New()})
		defer bus.Close()
		w.check(asker.Serve(frozenBroker{bus, time.Now().Add(6 * time.Second)}, "", nil))
		_, err := asker.FindRuns(w.Context(), journal.RunQuery{Limit: 1})
		w.check(err)
	})
}

func TestPage_saysThatItIsCatchingUp(t *testing.T) {
	inWorld(t, func(w *world) {
		w.memory.SetFaults(transport.Fault{Delay: 400 * time.Millisecond})
		r := w.registrar("r3", "")
		if doubt := r.Page(journal.RunQuery{Limit: 1}).Doubt; !strings.Contains(doubt, "catching up") || r.Ready() == nil {
			w.Errorf("it has the doubt %q; ready: %v", doubt, r.Ready())
		}
		if _, doubt := r.Batches("abcdef12", ""); !strings.Contains(uncertain.Reason(doubt), "catching up") {
			w.Errorf("its doubt about batches is %q", doubt)
		}
		w.pass(20 * time.Second)
		if doubt := r.Page(journal.RunQuery{Limit: 1}).Doubt; doubt != "" || r.Ready() != nil {
			w.Errorf("later, it has the doubt %q; ready: %v", doubt, r.Ready())
		}
	})
}

func TestHistory_withoutAFile(t *testing.T) {
	for name, c := range map[string]struct {
		block func(dir string) error
		size  int
	}{
		"none could be made":      {os.Remove, 1},
		"nor by the others":       {os.Remove, 3},
		"its file cannot be read": {func(dir string) error { return os.Symlink(store.FileName, filepath.Join(dir, store.FileName)) }, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inWorld(t, func(w *world) {
				for _, name := range names {
					w.named(name).stop()
				}
				w.size = c.size
				for _, name := range names[:c.size] {
					dir := w.TempDir()
					w.check(c.block(dir))
					w.registrar(name, dir)
				}
				w.pass(6 * time.Second)
				_, err := w.node("work").start(0)
				if doubt := w.named(names[c.size-1]).Page(journal.RunQuery{Limit: 1}).Doubt; doubt == "" || err == nil {
					w.Errorf("a start ends with %v, and its list has the doubt %q", err, doubt)
				}
			})
		})
	}
}

func TestFindRuns_passesOverARegistrarThatCannotUseTheStore(t *testing.T) {
	inWorld(t, func(w *world) {
		work := w.node("work")
		work.run(journal.RunRunning)
		w.registrar("r1", filepath.Join(w.TempDir(), "missing"))
		w.pass(10 * time.Second)
		for range 20 {
			if list, err := work.FindRuns(w.Context(), journal.RunQuery{Limit: 1}); err != nil || list.Doubt != "" {
				w.Fatalf("got %+v, %v", list, err)
			}
		}
	})
}

func TestQuickPage_takesNoSlowNodeForSilent(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.configure = func(cfg *Config) { cfg.HeardAt = func(identity.NodeID) time.Time { return time.Now() } }
		r, slow := w.registrar("r0", ""), w.node("slow")
		id := slow.run(journal.RunRunning)
		w.pass(2 * time.Second)
		slow.bus.Stall()
		defer slow.bus.Release()
		var list journal.RunList
		d := took(func() { list = r.QuickPage(journal.RunQuery{ID: id.String(), Limit: 2}) })
		if d > nextBeat || list.Runs[0].State != journal.RunRunning {
			w.Errorf("after %v, the run is %s", d, list.Runs[0].State)
		}
	})
}
