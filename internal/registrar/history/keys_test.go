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

// claim claims a key for a new run, and reports whether that run may start. Like a node, it releases a claim that got no answer.
func (w *world) claim(k *keeper, key byte) (holder journal.Claim, won bool, err error) {
	c := newClaim(key)
	c.Node = k.id
	other, err := queue.ClientOf(k.Node).Claim(w.Context(), c)
	if errors.Is(err, queue.ErrUnanswered) {
		k.ReleaseKey(c)
	}
	if other != nil {
		return *other, false, err
	}
	return c, err == nil, err
}

func TestClaimKey_hasOneWinner(t *testing.T) {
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
							if _, won, _ := w.claim(g, key+1); won {
								winners.Add(1)
							}
						})
					}
					claims.Wait()
					if winners.Load() > 1 {
						w.Fatalf("%d claims of one key have won", winners.Load())
					}
					started += int(winners.Load())
				}
				if started == 0 { // All claims of a key may give up, but rarely.
					w.Error("no claim has won")
				}
			})
		})
	}
}

func TestClaimKey_K7_holdsUntilItIsReleased(t *testing.T) {
	inWorld(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		w.named("r2").stop()
		first, won, err := w.claim(a, 1)
		if !won {
			w.Fatalf("two of three registrars do not suffice: %v", err)
		}
		// The next majority has none of the registrars that have stored the claim.
		for _, name := range []string{"r2", "r1"} {
			w.replace(name)
		}
		w.named("r0").stop()
		if holder, _, err := w.claim(b, 1); err != nil || holder.Run != first.Run || holder.Started {
			w.Errorf("the key is held by %+v, %v", holder, err)
		}
		a.ReleaseKey(first)
		w.pass(time.Second)
		second, won, err := w.claim(b, 1)
		if !won {
			w.Fatalf("after its release, the key is held by %+v, %v", second, err)
		}
		b.Report(journal.RunRecord{Run: b.keep(journal.Run{ID: second.Run, State: journal.RunOK}), Key: second.Key})
		w.pass(time.Second)
		if holder, _, err := w.claim(a, 1); err != nil || holder.Run != second.Run || !holder.Started {
			w.Errorf("after the start of its run, the key is held by %+v, %v", holder, err)
		}
	})
}

func TestClaimKey_needsAMajority(t *testing.T) {
	inWorld(t, func(w *world) {
		gateway := w.node("gateway")
		w.named("r1").stop()
		w.named("r2").stop()
		w.pass(5 * time.Second)
		if _, _, err := w.claim(gateway, 1); !errors.Is(err, queue.ErrNoDispatcher) {
			w.Errorf("with one of three: %v", err)
		}
		w.replace("r1")
		if _, won, err := w.claim(gateway, 1); !won {
			w.Errorf("the claim that failed has kept the key: %v", err)
		}
	})
}

func TestClaimKey_failsAtOnceWithoutAQueue(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.registrar("r0", "")
		if _, _, err := w.claim(w.node("work"), 1); !errors.Is(err, queue.ErrNoQueue) {
			w.Errorf("a claim ends with %v", err)
		}
	})
}

func newClaim(key byte) journal.Claim {
	return journal.Claim{Key: journal.Hash{key}, Run: identity.New(), Attempt: identity.New()}
}

func TestClaimKey_K6_holdsAKeyForItsTime(t *testing.T) {
	inWorld(t, func(w *world) {
		gateway, almost := w.node("gateway"), store.KeyAge-20*time.Second
		run := partialEntry(journal.Run{ID: identity.New(), State: journal.RunOK}, store.FromReport)
		open := partialEntry(journal.Run{ID: identity.New(), Node: gateway.id, State: journal.RunQueued}, store.FromList)
		ofOpen := newClaim(3)
		run.Record.Key = journal.Hash{2}
		run.Age = almost
		ofOpen.Run = open.ID()
		// The others copy them, with their age.
		w.check(w.named("r0").entries.Write(w.Context(), []*store.Entry{{Claim: new(newClaim(1)), Age: almost}, run, {Claim: &ofOpen, Age: almost}, open}))
		for _, want := range [][3]bool{{true, true, true}, {false, false, true}} {
			w.pass(15 * time.Second)
			for _, name := range names {
				for i, isHeld := range want {
					if holder, err := w.named(name).Holder(journal.Hash{byte(i + 1)}); err != nil || (holder != nil) != isHeld {
						w.Errorf("at %s, key %d is held by %v; want it held: %v", name, i+1, holder, isHeld)
					}
				}
			}
		}
	})
}

func TestClaimKey_refusesAKeyThatCannotBeKept(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.hasQueue, w.stores = true, map[string]store.Config{"r0": {Size: 64 << 10}}
		w.registrar("r0", "")
		gateway := w.node("gateway")
		first, _, err := w.claim(gateway, 1)
		for key := byte(2); err == nil && key < 255; key++ {
			_, _, err = w.claim(gateway, key)
		}
		if !errors.Is(err, journal.ErrKeyRefused) {
			w.Errorf("the last claim ends with %v", err)
		}
		if holder, _, err := w.claim(gateway, 1); err != nil || holder.Run != first.Run {
			w.Errorf("a repeated start gets %+v, %v", holder, err)
		}
		w.registrar("r0", filepath.Join(t.TempDir(), "missing"))
		if _, won, err := w.claim(gateway, 1); won || err == nil {
			w.Errorf("without a file, a claim ends with %v", err)
		}
	})
}

func TestRelease_ofAKeyLeavesItsNodeATakerOfQueuedRuns(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		h, node := w.named("r0"), identity.NodeID{Name: "work", UUID: identity.New()}
		release := &journal.Report{Released: []journal.Claim{{Attempt: identity.New()}}}
		h.AddReport(node, release, func() {})
		if _, isKnown := h.takers()[node]; isKnown {
			w.Error("the release has decided whether its node takes runs")
		}
		h.AddReport(node, &journal.Report{Takes: true}, func() {})
		h.AddReport(node, release, func() {})
		if !h.takers()[node] {
			w.Error("the node no longer takes runs")
		}
	})
}
