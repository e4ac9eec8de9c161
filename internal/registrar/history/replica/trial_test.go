package replica

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/transport"
)

// A trial has registrars whose leader terms move the same few runs again and again, while faults happen.
type trial struct {
	*world
	random   *rand.Rand
	slots    []*registrar
	standing sync.WaitGroup
	mayLose  bool // Most files may be lost at once.

	mu        sync.Mutex            // Guards what follows.
	committed map[identity.UUID]int // The last move of each run.
	commits   int
}

// serve makes r dispatch until it stops.
func (c *trial) serve(r *registrar) *registrar {
	c.standing.Go(func() {
		for {
			leaderTerm, err := r.Lead(r.life)
			if err != nil {
				return
			}
			c.dispatch(r.life, leaderTerm)
			leaderTerm.Close()
		}
	})
	return r
}

func (c *trial) lasting() (moves map[identity.UUID]int, commits int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.committed), c.commits
}

// verify checks that all of want is there, or else that the loss can make nothing run twice.
func (c *trial) verify(want map[identity.UUID]int, get func(identity.UUID) *store.Entry) {
	for id, moves := range want {
		e := get(id)
		if isLost := e == nil || e.Restored; isLost && !c.mayLose || !isLost && e.Record.Run.Moves < moves {
			c.Errorf("after move %d, run %v is %s", moves, id, locationOf(e))
		}
	}
}

func (c *trial) dispatch(ctx context.Context, leaderTerm dispatch.LeaderTerm) {
	want, _ := c.lasting()
	has := make(map[identity.UUID]*store.Entry)
	var runs []*store.Entry
	err := leaderTerm.Open(ctx, func(e *store.Entry) {
		has[e.ID()] = e
		if e.Record != nil && !e.Restored { // The note of a hold has no record.
			runs = append(runs, e)
		}
	})
	if err != nil || leaderTerm.Commit(ctx, nil) != nil {
		return
	}
	c.verify(want, func(id identity.UUID) *store.Entry { return has[id] })
	for n := 0; sleep.For(ctx, time.Duration(n%4)*200*time.Millisecond) == nil; n++ {
		if n%8 == 0 {
			runs = append(runs[max(len(runs)-2, 0):], waitingRun())
		}
		for i, e := range runs {
			runs[i] = moved(e, "node")
		}
		if leaderTerm.Commit(ctx, runs) != nil {
			return
		}
		c.mu.Lock()
		c.commits++
		for _, e := range runs {
			if moves := e.Record.Run.Moves; moves <= c.committed[e.ID()] {
				c.Errorf("two tenures have made move %d of run %v", moves, e.ID())
			}
			c.committed[e.ID()] = e.Record.Run.Moves
		}
		c.mu.Unlock()
	}
}

// repair ends all faults of the network, and starts the registrars that are stopped.
func (c *trial) repair() {
	c.heal()
	c.memory.SetFaults(transport.Fault{Delay: 10 * time.Millisecond})
	for i, r := range c.slots {
		if r.life.Err() != nil {
			c.slots[i] = c.serve(c.restart(r))
		}
	}
}

// disturb causes one fault, more often at the leader than at another registrar.
func (c *trial) disturb() {
	i := c.random.IntN(len(c.slots))
	if leader := slices.IndexFunc(c.slots, (*registrar).leads); c.random.IntN(2) == 0 && leader >= 0 {
		i = leader
	}
	r, other := c.slots[i], c.slots[(i+1+c.random.IntN(len(c.slots)-1))%len(c.slots)]
	switch c.random.IntN(12) {
	case 0:
		c.crash(r)
	case 1:
		c.crash(r)
		fallthrough
	case 2:
		c.slots[i] = c.serve(c.restart(r))
	case 3:
		c.isolate(r)
	case 4:
		c.memory.Cut(r.bus, other.bus)
	case 5:
		c.memory.SetFaults(transport.Fault{Drop: 0.1, Duplicate: 0.1, Reorder: 0.2, Jitter: 200 * time.Millisecond})
	case 6:
		defer c.holdDisk(r)()
		c.pass(time.Duration(c.random.IntN(4000)) * time.Millisecond)
	case 7:
		r.bus.Stall()
		c.pass(time.Duration(c.random.IntN(15)) * time.Second)
		r.bus.Release()
	case 8, 9:
		if !c.mayLose {
			c.repair()
			c.settle()
			defer c.settle()
		}
		c.crash(c.slots[i])
		c.slots[i] = c.serve(c.replace(c.slots[i]))
	default:
		c.repair()
	}
}

func runTrial(t *testing.T, seed uint64, faults int) {
	inGroup(t, []int{3, 3, 5}[seed%3], func(w *world, all []*registrar) {
		c := &trial{world: w, slots: all, random: rand.New(rand.NewPCG(seed, 0)), mayLose: seed%2 == 1, committed: make(map[identity.UUID]int)}
		defer func() {
			for _, r := range c.slots {
				r.stop()
			}
			c.standing.Wait()
		}()
		w.memory.Seed(seed)
		for _, r := range all {
			c.serve(r)
		}
		c.repair()
		for range faults {
			c.pass(time.Duration(c.random.IntN(3)*c.random.IntN(2000)) * time.Millisecond)
			c.disturb()
		}
		c.repair()
		want, before := c.lasting()
		c.await("runs move again", func() bool {
			_, commits := c.lasting()
			return commits > before
		})
		c.settle()
		for _, r := range c.slots {
			c.verify(want, r.file.Get)
		}
		t.Logf("%d commits in %d generations", before, c.slots[0].nodeState().Generation)
	})
}

func TestLeaderTerms_decideNothingTwiceAndLoseNothing(t *testing.T) { runTrial(t, 0, 10) }

func TestLongLeaderTerms_decideNothingTwiceAndLoseNothing(t *testing.T) {
	for seed := range uint64(6 * testkit.Long(t)) {
		t.Run(fmt.Sprint(seed+1), func(t *testing.T) { runTrial(t, seed+1, 30) })
	}
}
