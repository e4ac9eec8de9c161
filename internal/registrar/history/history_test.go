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
		w.check(work.AwaitReports(w.Context()))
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

func TestReport_isRepeatedUntilARegistrarHasIt(t *testing.T) {
	inWorld(t, func(w *world) {
		work := w.node("work")
		for _, name := range names {
			w.named(name).stop()
		}
		id := work.run(journal.RunOK)
		ctx, stop := context.WithTimeout(w.Context(), time.Minute)
		defer stop()
		if work.AwaitReports(ctx) == nil || work.IsReported(id) {
			w.Error("the report counts as stored without a registrar")
		}
		r := w.registrar("r0", "")
		w.registrar("r1", "")
		w.check(work.AwaitReports(w.Context()))
		work.kill()
		if record, _ := r.Record(id); record == nil || string(record.Result) != "42" {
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

func TestPage_followsARunThatHasMoved(t *testing.T) {
	inWorld(t, func(w *world) {
		from, to := w.node("from"), w.node("to")
		id := from.run(journal.RunQueued)
		w.pass(2 * time.Second)
		to.keep(journal.Run{ID: id, State: journal.RunRunning, Moves: 1}) // Its report is still on its way.
		from.kill()
		if state := stateAt(w.named("r0"), id); state != journal.RunRunning {
			w.Errorf("it is %q", state)
		}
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
		if state, other := stateAt(r, stuck), stateAt(r, identity.New()); state != journal.RunUnknown || other != "node frozen does not answer" {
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
		block    func(dir string) error
		size     int
		receipts int
	}{
		"none could be made":      {os.Remove, 1, 1},
		"nor by the others":       {os.Remove, 3, 0},
		"its file cannot be read": {func(dir string) error { return os.Symlink(store.FileName, filepath.Join(dir, store.FileName)) }, 1, 0},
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
				r, receipts := w.named(names[c.size-1]), 0
				r.GiveReceipt(identity.NodeID{}, &journal.Report{Quick: true}, func(journal.Receipt) { receipts++ })
				w.pass(time.Millisecond)
				if doubt := r.Page(journal.RunQuery{Limit: 1}).Doubt; doubt == "" || receipts != c.receipts {
					w.Errorf("it has given %d receipts, and its list has the doubt %q", receipts, doubt)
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
