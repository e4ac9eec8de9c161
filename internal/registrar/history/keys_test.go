package history

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/transport"
)

// claim claims a key for a new run, and reports whether that run may start.
func (w *world) claim(k *keeper, key byte) (holder journal.Claim, won bool, err error) {
	run := identity.New()
	holder, err = k.ClaimKey(w.Context(), journal.Claim{Key: journal.Hash{key}, Run: run})
	return holder, err == nil && holder.Run == run, err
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
		// The next majority has none of the registrars that voted.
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
		if _, _, err := w.claim(gateway, 1); !errors.Is(err, journal.ErrNoMajority) {
			w.Errorf("with one of three: %v", err)
		}
		w.replace("r1")
		if _, won, err := w.claim(gateway, 1); !won {
			w.Errorf("the claim that failed has kept the key: %v", err)
		}
	})
}

// A program may still serve a [journal.RunIndex], as registrars of the last release do.
func TestNode_worksWithARegistrarWithoutHistory(t *testing.T) {
	inWorld(t, func(w *world) {
		for _, name := range names {
			w.named(name).stop()
		}
		work, bus := w.node("work"), w.memory.Attach()
		defer bus.Close()
		c, err := journal.Collect(journal.CollectorConfig{Bus: bus})
		w.check(err)
		defer c.Close()
		stop, err := (&journal.RunIndex{Collector: c, Nodes: func() ([]identity.NodeID, string) { return []identity.NodeID{work.id}, "" }}).Serve()
		w.check(err)
		defer stop()
		work.run(journal.RunQueued)
		if list, err := work.FindRuns(w.Context(), journal.RunQuery{Limit: 1}); err != nil || len(list.Runs) != 1 || list.Runs[0].IsOver() {
			w.Errorf("it lists %+v, %v", list, err)
		}
		if list, err := work.FindRuns(w.Context(), journal.RunQuery{States: "error", Limit: 1}); err != nil || len(list.Runs) > 0 || list.Doubt == "" {
			w.Errorf("with a new filter, it lists %+v, %v", list, err)
		}
		if _, _, err := w.claim(work, 1); !errors.Is(err, journal.ErrNoHistory) {
			w.Errorf("a claim ends with %v", err)
		}
	})
}

func newClaim(key byte) journal.Claim {
	return journal.Claim{Key: journal.Hash{key}, Run: identity.New(), Attempt: identity.New()}
}

// askVote gives r a claim. The channel gets the answer.
func askVote(r *registrar, c journal.Claim) <-chan journal.Vote {
	votes := make(chan journal.Vote, 1)
	r.Vote(c, func(v journal.Vote) { votes <- v })
	return votes
}

// isInFavor reports whether votes has one that a node of any release would count for c.
func (w *world) isInFavor(c journal.Claim, votes <-chan journal.Vote) bool {
	w.pass(time.Second)
	select {
	case v := <-votes:
		return v.Attempt == c.Attempt && v.Holder == nil
	default:
		return false
	}
}

func TestVote_K6_holdsAKeyForItsTime(t *testing.T) {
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
					if holder := w.named(name).Holder(journal.Hash{byte(i + 1)}); (holder != nil) != isHeld {
						w.Errorf("at %s, key %d is held by %v; want it held: %v", name, i+1, holder, isHeld)
					}
				}
			}
		}
	})
}

func TestVote_refusesAKeyThatCannotBeKept(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.hasQueue, w.stores = true, map[string]store.Config{"r0": {Size: 64 << 10}}
		full, gateway := w.registrar("r0", ""), w.node("gateway")
		first, _, err := w.claim(gateway, 1)
		for key := byte(2); err == nil && key < 255; key++ {
			_, _, err = w.claim(gateway, key)
		}
		if c := newClaim(255); !errors.Is(err, journal.ErrKeyRefused) || w.isInFavor(c, askVote(full, c)) {
			w.Errorf("the last claim ends with %v, or a node would take the refusal for a vote in favor", err)
		}
		if holder, _, err := w.claim(gateway, 1); err != nil || holder.Run != first.Run {
			w.Errorf("a repeated start gets %+v, %v", holder, err)
		}
		w.registrar("r0", filepath.Join(t.TempDir(), "missing"))
		if _, _, err := w.claim(gateway, 1); !errors.Is(err, journal.ErrKeyRefused) || !strings.Contains(err.Error(), "registrar r0") {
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
