package history

import (
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/transport"
)

// start has the dispatcher store a new run of k with a key, unless that is zero. After an error, the run may not begin.
func (k *keeper) start(key byte) (journal.Run, error) {
	run := k.keep(journal.Run{ID: identity.New(), State: journal.RunQueued})
	err := k.tryReport(journal.RunRecord{Run: run, Key: journal.Hash{key}})
	if err != nil {
		k.forget(run.ID)
	}
	return run, err
}

// giveBack returns a run from start, as if its actor had refused it.
func (k *keeper) giveBack(run journal.Run) {
	k.world.Helper()
	_, err := k.dispatcher.Ask(k.world.Context(), &queue.Exchange{Node: k.id, Returned: []queue.Return{{Run: run.ID, Version: queue.AnyVersion}}})
	k.world.check(err)
	k.forget(run.ID)
}

// holder returns the run that a repeated start with a key gets, or nil if the key is free.
func (w *world) holder(key byte) (*journal.Run, error) {
	record := journal.RunRecord{Run: journal.Run{ID: identity.New(), By: "alice"}, Key: journal.Hash{key}}
	a, err := w.client().Ask(w.Context(), &queue.Add{Way: queue.Lookup, Record: record})
	return a.Run, err
}

func TestKey_W1_hasOneWinner(t *testing.T) {
	for name, c := range map[string]struct {
		fault  transport.Fault
		frozen bool
	}{
		"in any order":            {fault: transport.Fault{Jitter: 20 * time.Millisecond}},
		"with a frozen registrar": {fault: transport.Fault{Jitter: 20 * time.Millisecond}, frozen: true},
		"with lost messages":      {fault: transport.Fault{Jitter: 20 * time.Millisecond, Drop: 0.2}},
	} {
		t.Run(name, func(t *testing.T) {
			if c.fault.Drop > 0 {
				testkit.SkipIfShort(t)
			}
			inWorld(t, func(w *world) {
				var gateways []*keeper
				for i := range 3 {
					gateways = append(gateways, w.node(fmt.Sprint("gateway", i)))
				}
				w.memory.SetFaults(c.fault)
				if c.frozen {
					w.named("r0").bus.Stall()
					defer w.named("r0").bus.Release()
				}
				started := 0
				for key := range byte(20) {
					var winners atomic.Int32
					var claims sync.WaitGroup
					for _, g := range gateways {
						claims.Go(func() {
							if _, err := g.start(key + 1); err == nil {
								winners.Add(1)
							}
						})
					}
					claims.Wait()
					if winners.Load() > 1 {
						w.Fatalf("%d starts with one key have won", winners.Load())
					}
					started += int(winners.Load())
				}
				if started == 0 { // All starts with a key may give up, but rarely.
					w.Error("no start has won")
				}
			})
		})
	}
}

func TestKey_W2_W3_isHeldUntilItsRunIsReturned(t *testing.T) {
	inWorld(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		w.named("r2").stop()
		first, err := a.start(1)
		if err != nil {
			w.Fatalf("two of three registrars do not suffice: %v", err)
		}
		// The next majority has none of the registrars that have stored the run.
		for _, name := range []string{"r2", "r1"} {
			w.replace(name)
		}
		w.named("r0").stop()
		if _, err := b.start(1); !queue.IsRefused(err, queue.Repeated) {
			w.Errorf("another start ends with %v", err)
		}
		if holder, err := w.holder(1); !queue.IsRefused(err, queue.Starting) {
			w.Errorf("the key is held by %+v, %v", holder, err)
		}
		a.giveBack(first)
		record, doubt := w.named("r1").Record(first.ID)
		if state := stateAt(w.named("r1"), first.ID); record != nil || doubt != "" || state != "" {
			w.Errorf("the returned run is %q, and has the record %+v, %s", state, record, doubt)
		}
		second, err := b.start(1)
		if err != nil {
			w.Fatalf("after the return, a start ends with %v", err)
		}
		second.State, second.Moves = journal.RunOK, queue.ReportVersionStep
		b.report(journal.RunRecord{Run: b.keep(second)})
		if holder, err := w.holder(1); err != nil || holder == nil || holder.ID != second.ID {
			w.Errorf("after the end of its run, the key is held by %+v, %v", holder, err)
		}
	})
}

func TestClaim_K7_holdsItsKeyUnlessItIsReleased(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		k := w.node("work")
		w.check(w.named("r0").entries.Write(w.Context(), []*store.Entry{{Claim: new(newClaim(1))}, {Claim: new(newClaim(2)), Released: true}}))
		if _, err := k.start(1); !queue.IsRefused(err, queue.KeyClaimed) {
			w.Errorf("a start with a claimed key ends with %v", err)
		}
		_, err := k.start(2)
		w.check(err)
	})
}

func TestKey_needsAMajority(t *testing.T) {
	inWorld(t, func(w *world) {
		gateway := w.node("gateway")
		w.named("r1").stop()
		w.named("r2").stop()
		w.pass(5 * time.Second)
		if _, err := gateway.start(1); !errors.Is(err, queue.ErrNoDispatcher) {
			w.Errorf("with one of three: %v", err)
		}
		w.replace("r1")
		if _, err := gateway.start(1); err != nil {
			w.Errorf("the start that failed has kept the key: %v", err)
		}
	})
}

func TestKey_failsAtOnceWithoutAQueue(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.hasQueue = false
		w.registrar("r0", "")
		if _, err := w.node("work").start(1); !errors.Is(err, queue.ErrNoQueue) {
			w.Errorf("a start ends with %v", err)
		}
	})
}

func newClaim(key byte) journal.Claim {
	return journal.Claim{Key: journal.Hash{key}, Run: identity.New(), Attempt: identity.New()}
}

func TestKey_K6_holdsAKeyForItsTime(t *testing.T) {
	inWorld(t, func(w *world) {
		gateway, almost := w.node("gateway"), store.KeyAge-20*time.Second
		run := partialEntry(journal.Run{ID: identity.New(), State: journal.RunOK}, store.FromReport)
		open := partialEntry(gateway.keep(journal.Run{ID: identity.New(), State: journal.RunRunning}), store.FromList)
		ofOpen := newClaim(3)
		run.Record.Key = journal.Hash{2}
		run.Age = almost
		ofOpen.Run = open.ID()
		// The others copy them, with their age.
		w.check(w.named("r0").entries.Write(w.Context(), []*store.Entry{{Claim: new(newClaim(1)), Age: almost}, run, {Claim: &ofOpen, Age: almost}, open}))
		for _, want := range [][3]bool{{true, true, true}, {false, false, true}} {
			next := time.Now().Add(15 * time.Second)
			w.replaceLeader()
			w.pass(time.Until(next))
			for i, isHeld := range want {
				if holder, err := w.holder(byte(i + 1)); (holder != nil || queue.IsRefused(err, queue.KeyClaimed)) != isHeld {
					w.Errorf("key %d is held by %v, %v; want it held: %v", i+1, holder, err, isHeld)
				}
			}
		}
	})
}

func TestKey_refusesAKeyThatCannotBeKept(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.stores = map[string]store.Config{"r0": {Size: 64 << 10}}
		w.registrar("r0", "")
		gateway := w.node("gateway")
		first, err := gateway.start(1)
		first.State, first.Moves = journal.RunRunning, queue.ReportVersionStep
		gateway.report(journal.RunRecord{Run: gateway.keep(first)})
		for key := byte(2); err == nil && key < 255; key++ {
			_, err = gateway.start(key)
		}
		if !queue.IsRefused(err, queue.NoRoomForKey) {
			w.Errorf("the last start ends with %v", err)
		}
		if holder, err := w.holder(1); err != nil || holder == nil || holder.ID != first.ID {
			w.Errorf("a repeated start gets %+v, %v", holder, err)
		}
		w.registrar("r0", filepath.Join(t.TempDir(), "missing"))
		if _, err := gateway.start(1); err == nil {
			w.Error("without a file, a start succeeds")
		}
	})
}

func TestGreet_saysWhetherANodeTakesQueuedRuns(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		h := w.named("r0") // The registry does not have the node yet.
		for _, want := range []bool{true, false} {
			h.Greet(nodeA, want)
			if takes, isKnown := h.takers()[nodeA]; takes != want || !isKnown {
				w.Errorf("the node is known: %v; it takes runs: %v, want %v", isKnown, takes, want)
			}
		}
	})
}
