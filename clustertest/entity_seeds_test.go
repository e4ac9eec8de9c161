package clustertest_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/clustertest"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// An order is one call of the simulation.
type order struct {
	Number int // Later calls have higher ones.
	Caller int
	Takes  time.Duration
	Ends   bool   // The entity ends after this turn.
	Asks   string // The key of an entity that it calls, or "".
}

const submit = cluster.Func[order, int]("submit")

var errNoState = errors.New("its state cannot be loaded")

// A market is a cluster whose entities check the rules from within.
type market struct {
	*testing.T
	*clustertest.Cluster

	mu       sync.Mutex
	starts   *rand.Rand
	fences   map[string]uint64 // By key, that of the last turn.
	last     map[string]int    // By key and caller, the number of the last turn.
	turns    map[int]int       // By number, how often a call has begun.
	canceled map[string]bool   // The keys that somebody has tried to cancel.
}

func (m *market) serve(_ context.Context, own *cluster.Nursery) ([]cluster.Endpoint, error) {
	m.mu.Lock()
	takes, fails := time.Duration(m.starts.IntN(300))*time.Millisecond, m.starts.IntN(10) == 0
	m.mu.Unlock()
	pass(takes)
	if fails {
		return nil, errNoState
	}
	hasEnded := false
	return new(cluster.Mailbox).Serve(submit.Serve(func(ctx context.Context, o order) (int, error) {
		if hasEnded {
			m.Errorf("%+v has begun after the end of %s", o, cluster.Key(ctx))
		}
		if o.Number > 0 {
			m.begin(ctx, o)
		}
		pass(o.Takes)
		if o.Asks != "" {
			if _, err := submit.Call(ctx, own.Node().Entity("stall", o.Asks), order{}); err != nil {
				return 0, err
			}
		}
		if hasEnded = o.Ends; hasEnded {
			cluster.EndAfterTurn(ctx)
		}
		return o.Number, nil
	})), nil
}

func (m *market) begin(ctx context.Context, o order) {
	m.mu.Lock()
	defer m.mu.Unlock()
	key := cluster.Key(ctx)
	sequence := fmt.Sprint(key, " from ", o.Caller)
	fence, _ := cluster.Fence(ctx)
	m.turns[o.Number]++
	if m.last[sequence] >= o.Number || m.fences[key] > fence {
		m.Errorf("%s: call %d with the fence %d has begun after call %d and the fence %d", sequence, o.Number, fence, m.last[sequence], m.fences[key])
	}
	m.last[sequence], m.fences[key] = o.Number, fence
}

// call makes one call, and checks its result.
func (m *market) call(from *cluster.Node, key string, o order) {
	ctx, stop := context.WithTimeout(m.Context(), 2*time.Minute)
	defer stop()
	got, err := submit.Call(ctx, from.Entity("stall", key), o)
	m.mu.Lock()
	defer m.mu.Unlock()
	c, isCancel := errors.AsType[*cluster.Canceled](err)
	switch turns := m.turns[o.Number]; {
	case err == nil && got == o.Number && turns == 1:
	case err != nil && strings.Contains(err.Error(), errNoState.Error()) && (turns == 0 || o.Asks != ""):
	case isCancel && c.Origin().Canceller.Name == "operator" && (m.canceled[key] || m.canceled[o.Asks]):
	default:
		m.Errorf("%+v to %s has begun %d times, and returned %d, %v", o, key, turns, got, err)
	}
}

// simulate crosses calls with all that starts and ends entities.
func simulate(t *testing.T, seed uint64) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		m := &market{
			T: t, Cluster: c, starts: rand.New(rand.NewPCG(seed, 1)),
			fences: map[string]uint64{}, last: map[string]int{}, turns: map[int]int{}, canceled: map[string]bool{},
		}
		random := rand.New(rand.NewPCG(seed, 2))
		kinds := []cluster.Kind{{Name: "stall", Idle: 500 * time.Millisecond, Allow: anyone, Serve: m.serve}}
		host := func(n int) *cluster.Node { return c.Start(cluster.Config{Name: fmt.Sprint("host-", n), Kinds: kinds}) }
		hosts, operator := []*cluster.Node{host(0)}, c.Node("operator")
		callers := []*cluster.Node{c.Node("caller-0"), c.Node("caller-1")}
		var wg sync.WaitGroup
		defer wg.Wait()
		const keys = 6
		for number := 1; number <= 400; number++ {
			at := random.IntN(keys)
			key := strconv.Itoa(at)
			switch dice := random.IntN(100); {
			case dice < 3:
				m.mu.Lock()
				m.canceled[key] = true
				m.mu.Unlock()
				wg.Go(func() { _ = operator.Entity("stall", key).Cancel(t.Context(), nil) })
			case dice < 6:
				hosts = append(hosts, host(number))
			case dice < 9 && len(hosts) > 1:
				oldest := hosts[0]
				hosts = hosts[1:]
				wg.Go(func() { drainsSoon(t, oldest) })
			default:
				o := order{Number: number, Caller: random.IntN(len(callers)), Takes: time.Duration(random.IntN(400)) * time.Millisecond, Ends: random.IntN(10) == 0}
				if at > 0 && random.IntN(4) == 0 { // Only lower keys, so there is no cycle.
					o.Asks = strconv.Itoa(random.IntN(at))
				}
				wg.Go(func() { m.call(callers[o.Caller], key, o) })
			}
			pass(time.Duration(1+random.IntN(200)) * time.Millisecond)
		}
	})
}

func TestEntity_keepsItsRulesInASimulation(t *testing.T) {
	t.Parallel()
	for seed := range uint64(4) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { simulate(t, seed) })
	}
}

func TestLongEntity_keepsItsRulesInASimulation(t *testing.T) {
	t.Parallel()
	for seed := range uint64(40 * testkit.Long(t)) {
		t.Run(fmt.Sprint("seed ", 4+seed), func(t *testing.T) { simulate(t, 4+seed) })
	}
}
