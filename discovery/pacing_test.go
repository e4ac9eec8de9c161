package discovery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/discovery/internal/fake"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/sim"
)

// A pacedCluster has three registrars whose brokers report closed connections, and many nodes.
type pacedCluster struct {
	*world
	net        sim.Gossip
	registrars []*testRegistrar
	nodes      []*testNode
	advise     []func(connection string)
	frozen     sync.Map // the probe subjects of frozen nodes
}

func (c *pacedCluster) Holds(_ context.Context, subject string) (holds, known bool) {
	_, holds = c.frozen.Load(subject)
	return holds, true
}

func (c *pacedCluster) addRegistrar() {
	var seeds []string
	for _, r := range c.registrars {
		seeds = append(seeds, r.GossipAddr())
	}
	bus := c.attach()
	r, err := NewRegistrar(c.Context(), RegistrarConfig{
		Name: fmt.Sprint("r", len(seeds)), Bus: bus, Gossip: over(c.net.Join(), seeds...), Oracle: c,
		Disconnects: func(notify func(string)) (func(), error) {
			c.advise = append(c.advise, notify)
			return func() {}, nil
		},
	})
	if err != nil {
		c.Fatal(err)
	}
	c.Cleanup(func() { _ = r.Close(context.Background()) }) // It fails after a crash.
	c.registrars = append(c.registrars, &testRegistrar{r, c.T, bus, c.broker})
}

// wantAfter checks the counts of all registrars after d. Each node has one actor, so the number of evicted actors also
// shows evictions that were refuted.
func (c *pacedCluster) wantAfter(d time.Duration, when string, suspects, evictions int) {
	c.Helper()
	wait(d)
	for _, r := range c.registrars {
		s := r.Status()
		got := [...]int{s.Actors, s.Suspects, int(s.Evictions), int(s.Malformed)}
		if want := [...]int{len(c.nodes) - suspects - evictions, suspects, evictions, 0}; got != want {
			c.Fatalf("%s: %s counts %v actors, suspects, evictions and malformed messages, want %v", when, s.Name, got, want)
		}
	}
}

// wantIdle checks that a registrar gets one in every cycle heartbeats of the paced nodes, and probes none.
func (c *pacedCluster) wantIdle(when string, paced, cycle int) {
	c.Helper()
	const beats = 12
	r := c.registrars[len(c.registrars)-1]
	var heartbeats, toAll atomic.Int64
	wait(0)
	for _, subject := range []string{r.subjects.Log("*"), r.subjects.Inbox(r.id, "*")} {
		stop, err := r.bus.Subscribe(subject, "", func(_, _ string, data []byte) {
			if m, _ := decodeMessage(data); m.Pace != nil && !m.Pace.isTurn() {
				toAll.Add(1)
			} else {
				heartbeats.Add(1)
			}
		})
		if err != nil {
			c.Fatal(err)
		}
		defer stop()
	}
	before := r.bus.requests.Load()
	wait(beats * defaultHeartbeat)
	if got := int(toAll.Load()); got > paced {
		c.Errorf("%s: %d paced nodes send %d heartbeats to all, want at most one each", when, paced, got)
	}
	want := paced*beats/cycle + (len(c.nodes)-paced)*beats
	if got, probes := int(heartbeats.Load()), r.bus.requests.Load()-before; got != want || probes != 0 {
		c.Errorf("%s: %d heartbeats and %d probes, want %d and none", when, got, probes, want)
	}
}

// Rules 22 and 23.
func TestPacing_evictsOnlyTheDead(t *testing.T) {
	inBubble(t, func(w *world) { tryPacing(w, 1) })
}

func TestLongPacing_evictsOnlyTheDead(t *testing.T) {
	testkit.LongOrRace(t)
	inBubble(t, func(w *world) { tryPacing(w, maxStride) })
}

// tryPacing takes a cluster that is large enough for the stride through failures of registrars, and then of nodes.
func tryPacing(w *world, stride int) {
	c := &pacedCluster{world: w}
	for range 3 {
		c.addRegistrar()
	}
	defer func() { // Otherwise they would tell every node about the end of every other.
		for _, r := range c.registrars {
			r.bus.Kill()
		}
	}()
	wait(5 * time.Second)
	paced := stride * largeCluster
	for i := range paced + 1 {
		if i == paced { // The last node is of an earlier release, which sends no pace.
			w.release = func(m map[uint64]any) { delete(m, 19) }
		}
		c.nodes = append(c.nodes, w.node(fmt.Sprint("n", i)))
		c.nodes[i].register("pool")
	}
	w.release = nil
	c.wantAfter(3*time.Second, "at first", 0, 0)
	c.wantIdle("at first", paced, 3*stride)

	// A registrar dies with its broker, whose nodes are too few for a mass failure.
	c.registrars[2].bus.Kill()
	_ = c.registrars[2].Close(fake.Crash())
	c.registrars = c.registrars[:2]
	moving := slices.Concat(c.nodes[:paced/4], c.nodes[paced:]) // The unpaced node is among them.
	for _, n := range moving {
		n.bus.Disconnect()
	}
	c.wantAfter(7*time.Second, "a broker has died", len(moving), 0)
	for _, n := range moving {
		n.bus.Reconnect()
	}
	c.wantAfter(0, "its paced nodes are back", 1, 0)
	c.wantAfter(defaultHeartbeat, "the unpaced node is back at its next heartbeat", 0, 0)
	wait(5 * time.Second) // The gossip notices the death.
	c.addRegistrar()
	c.wantAfter(settleTime, "the registrar has restarted", 0, 0)
	wait(15 * time.Second)
	c.wantIdle("after the restart", paced, 3*stride)

	c.nodes[paced-1].kill()
	for _, advise := range c.advise {
		advise(ConnectionPrefix + c.nodes[paced-1].id.UUID.String())
	}
	c.wantAfter(time.Second, "a node was killed", 0, 1)

	n := c.nodes[paced-2]
	c.frozen.Store(n.subjects.Probe(n.id.UUID), true)
	n.bus.frozen.Store(true)
	c.wantAfter(5*time.Second, "a node is frozen", 1, 1)
	c.wantAfter(2*time.Second, "during its lease", 1, 1)
	c.wantAfter(3*time.Second+pollTimeout, "after its lease", 0, 2)

	c.registrars[0].bus.silent.Store(true)
	c.wantAfter(10*time.Second, "a registrar is cut off", 0, 2)
	c.registrars[0].bus.silent.Store(false)
	c.wantAfter(5*time.Second, "it is back", 0, 2)
}

func TestPacing_reachesARegistrarWhoseRollCallWasLost(t *testing.T) {
	inBubble(t, func(w *world) {
		cfg := RegistrarConfig{Disconnects: func(func(string)) (func(), error) { return func() {}, nil }}
		first := w.registrarOf(cfg)
		first.onLoop(func() { first.core.nodesPerStride = 1 })
		n := w.node("n")
		n.register("bob")
		wait(settleTime)
		n.bus.silent.Store(true)
		second := w.registrarOf(cfg)
		wait(warmUpTime)
		n.bus.silent.Store(false)
		wait(toAllBeats * defaultHeartbeat)
		second.wantNames("without gossip", "bob")
	})
}

func TestPacing_beginsWhenAdvisoriesWorkAtLast(t *testing.T) {
	inBubble(t, func(w *world) {
		c := &pacedCluster{world: w}
		c.addRegistrar()
		first := c.registrars[0]
		var tries, stops atomic.Int32
		second := w.registrarOf(RegistrarConfig{
			Gossip: over(c.net.Join(), first.GossipAddr()),
			Disconnects: func(func(string)) (func(), error) {
				if tries.Add(1) < 3 {
					return nil, context.DeadlineExceeded
				}
				return func() { stops.Add(1) }, nil
			},
		})
		for _, r := range []*testRegistrar{first, second} {
			r.onLoop(func() { r.core.nodesPerStride = 1 })
		}
		c.nodes = append(c.nodes, w.node("n"))
		wait(time.Minute)
		if got := second.Status().Advisories; got != "on" {
			w.Errorf("advisories are %q, want on", got)
		}
		c.wantIdle("after the third try", 1, 2)
		if err := second.Close(w.Context()); err != nil || tries.Load() != 3 || stops.Load() != 1 {
			w.Errorf("Close = %v after %d tries and %d stops, want 3 and 1", err, tries.Load(), stops.Load())
		}
	})
}

func TestPacing_retryOfAdvisoriesDoesNotHoldUpClose(t *testing.T) {
	inBubble(t, func(w *world) {
		turns := make(chan struct{}, 1)
		turns <- struct{}{}
		defer close(turns)
		r, err := NewRegistrar(w.Context(), RegistrarConfig{Bus: w.attach(), Disconnects: func(func(string)) (func(), error) {
			<-turns
			return nil, context.DeadlineExceeded
		}})
		if err != nil {
			w.Fatal(err)
		}
		wait(2 * minAdvisoryRetry)
		ctx, stop := context.WithTimeout(w.Context(), time.Second)
		defer stop()
		began := time.Now()
		if err := r.Close(ctx); !errors.Is(err, context.DeadlineExceeded) {
			w.Errorf("Close = %v, want the error of its context", err)
		}
		if got := time.Since(began); got != time.Second {
			w.Errorf("Close has waited for %v, want the second of its context", got)
		}
	})
}
