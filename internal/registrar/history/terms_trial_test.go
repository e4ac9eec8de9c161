package history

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
	"github.com/tandem-actors/tandem/journal"
	"github.com/tandem-actors/tandem/transport"
)

// A contest has registrars that all stand, and whose terms decide the same few runs again and again.
type contest struct {
	*world
	all      []*registrar
	standing sync.WaitGroup

	mu        sync.Mutex             // Guards what follows.
	seen      map[move]identity.UUID // The node that a reader has seen for each move.
	committed map[identity.UUID]int  // The last move of each run that is committed or was seen.
	terms     int
}

// A move is a version of a run.
type move struct {
	run    identity.UUID
	number int
}

// see checks an entry that a reader has got, or that is committed.
func (c *contest) see(e *store.Entry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := &e.Record.Run
	if node, ok := c.seen[move{r.ID, r.Moves}]; ok && node != r.Node.UUID || e.Restored || e.Waiting == nil {
		c.Errorf("move %d of run %v has two nodes, is on hold (%v), or lacks its request (%v)", r.Moves, r.ID, e.Restored, e.Waiting)
	}
	c.seen[move{r.ID, r.Moves}] = r.Node.UUID
	if r.Moves > 0 {
		c.committed[r.ID] = max(c.committed[r.ID], r.Moves)
	}
}

// keep notes that the new run e is committed.
func (c *contest) keep(e *store.Entry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.committed[e.ID()] = max(c.committed[e.ID()], 0)
}

// lasting returns what every later term must have.
func (c *contest) lasting() map[identity.UUID]int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.committed)
}

// start makes r stand until it stops.
func (c *contest) start(r *registrar, seed uint64) *registrar {
	random := rand.New(rand.NewPCG(seed, 1))
	c.standing.Go(func() {
		for {
			term, err := r.queueStore().Lead(r.done)
			if err != nil {
				return
			}
			c.dispatch(r.done, term, random)
			term.Close()
		}
	})
	return r
}

// dispatch checks that a term has all that must last, and then adds and moves runs.
func (c *contest) dispatch(ctx context.Context, term dispatch.Term, random *rand.Rand) {
	want, has := c.lasting(), make(map[identity.UUID]*store.Entry)
	if term.Open(ctx, func(e *store.Entry) { c.see(e); has[e.ID()] = e }) != nil || term.Commit(ctx, nil, nil) != nil {
		return
	}
	for id, moves := range want {
		if e := has[id]; e == nil || e.Record.Run.Moves < moves {
			c.Errorf("a term lacks move %d of run %v", moves, id)
		}
	}
	c.mu.Lock()
	c.terms++
	c.mu.Unlock()
	ids := slices.SortedFunc(maps.Keys(has), func(a, b identity.UUID) int { return slices.Compare(a[:], b[:]) })
	for random.IntN(100) > 0 && sleep.For(ctx, time.Duration(random.IntN(4)*random.IntN(100))*time.Millisecond) == nil {
		var facts, decisions []*store.Entry
		if len(ids) < 3 || random.IntN(8) == 0 {
			facts = entries(waitingRun())
		}
		last, err := term.Get(ctx, ids[max(len(ids)-3, 0):], true)
		for _, e := range last {
			c.see(e)
			if random.IntN(2) == 0 {
				decisions = append(decisions, moved(e, "node"))
			}
		}
		if err != nil || term.Commit(ctx, facts, decisions) != nil {
			return
		}
		for _, e := range decisions {
			c.see(e)
		}
		for _, e := range facts {
			ids = append(ids, e.ID())
			c.keep(e)
		}
	}
}

// watch lets time pass, and reads the lists of all registrars meanwhile.
func (c *contest) watch(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); c.pass(min(time.Until(end), 200*time.Millisecond)) {
		for _, r := range c.all {
			list, _ := r.store.Runs(journal.RunQuery{Limit: 8}, func(*store.Entry) bool { return true })
			for _, e := range list {
				c.see(e)
			}
		}
	}
}

// heal ends all faults of the network, and starts the registrars that are stopped.
func (c *contest) heal(random *rand.Rand) {
	c.memory.SetFaults(transport.Fault{Delay: 30 * time.Millisecond})
	for i, r := range c.all {
		if r.done.Err() != nil {
			c.all[i] = c.start(c.restart(r), random.Uint64())
		}
		for _, other := range c.all {
			c.memory.Heal(r.bus, other.bus)
		}
	}
}

// disturb causes one fault, more often at the leader than at another registrar.
func (c *contest) disturb(random *rand.Rand) {
	i := random.IntN(len(c.all))
	for j, r := range c.all {
		if leads(r) && random.IntN(2) == 0 {
			i = j
		}
	}
	r, other := c.all[i], c.all[(i+1+random.IntN(len(c.all)-1))%len(c.all)]
	switch random.IntN(12) {
	case 0:
		r.stop()
	case 1, 2:
		c.all[i] = c.start(c.restart(r), random.Uint64())
	case 3:
		c.isolate(r, slices.Delete(slices.Clone(c.all), i, i+1)...)
	case 4:
		c.memory.Cut(r.bus, other.bus)
	case 5:
		c.memory.Cut(other.bus, r.bus)
	case 6:
		c.memory.SetFaults(transport.Fault{Drop: 0.1, Duplicate: 0.1, Reorder: 0.2, Jitter: 200 * time.Millisecond})
	case 7:
		failWrite(r)
	case 8:
		r.bus.Stall()
		c.watch(time.Duration(random.IntN(4000)) * time.Millisecond)
		r.bus.Release()
	case 9: // No further fault comes until it has its history back, because two losses at once put runs on hold.
		c.heal(random)
		c.await("all remember a term", func() bool { return !slices.ContainsFunc(c.all, isBlank) })
		c.all[i] = c.start(c.registrar(r.cfg.Self.Name, c.TempDir()), random.Uint64())
		c.await("it has its history back", func() bool { return !isBlank(c.all[i]) && c.all[i].condition().HasLeaders || leads(c.all[i]) })
	default:
		c.heal(random)
	}
}

func isBlank(r *registrar) bool {
	_, _, register := r.store.Election()
	return register.Voters == 0
}

func leads(r *registrar) bool {
	is, _ := r.terms.State()
	return is
}

func (c *contest) await(what string, is func() bool) {
	c.Helper()
	for end := time.Now().Add(5 * time.Minute); !is(); c.watch(100 * time.Millisecond) {
		if time.Now().After(end) {
			c.Fatalf("never: %s", what)
		}
	}
}

func runContest(t *testing.T, seed uint64, size, faults int) {
	inGroup(t, size, func(w *world, all []*registrar) {
		c := &contest{world: w, all: all, seen: make(map[move]identity.UUID), committed: make(map[identity.UUID]int)}
		defer func() {
			for _, r := range c.all {
				r.stop()
			}
			c.standing.Wait()
		}()
		random := rand.New(rand.NewPCG(seed, 0))
		w.memory.Seed(seed)
		c.heal(random)
		for _, r := range all {
			c.start(r, random.Uint64())
		}
		c.await("all remember a term", func() bool { return !slices.ContainsFunc(c.all, isBlank) })
		for range faults {
			c.disturb(random)
			c.watch(time.Duration(random.IntN(3)*random.IntN(1500)) * time.Millisecond)
		}
		c.heal(random)
		before := c.lasting()
		c.await("runs move again", func() bool { return !maps.Equal(before, c.lasting()) })
		c.await("all stores have all that was committed", func() bool {
			for id, moves := range before {
				for _, r := range c.all {
					if e := r.store.Head(id); e == nil || e.Record.Run.Moves < moves {
						return false
					}
				}
			}
			return true
		})
		c.mu.Lock()
		defer c.mu.Unlock()
		t.Logf("%d terms have made %d moves", c.terms, len(c.seen))
	})
}

func TestTerms_neverShowTwoDecisionsAndLoseNone(t *testing.T) { runContest(t, 0, 3, 10) }

func TestLongTerms_neverShowTwoDecisionsAndLoseNone(t *testing.T) {
	for seed := range uint64(3 * testkit.Long(t)) {
		t.Run(fmt.Sprint(seed+1), func(t *testing.T) { runContest(t, seed+1, []int{3, 3, 5}[seed%3], 30) })
	}
}
