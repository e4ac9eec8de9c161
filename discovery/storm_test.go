package discovery

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/discovery/internal/fake"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/sim"
)

// A swarm is a large cluster with all parts of discovery: registrars with their gossip, nodes with their clients,
// and the ring of all of them.
type swarm struct {
	*world
	net        sim.Gossip
	registrars []*testRegistrar
	rings      []*Ring // of the registrars
	nodes      []*swarmNode
}

type swarmNode struct {
	*testNode
	ring  *Ring
	actor identity.ActorID
}

const swarmRegistrars = 3

func newSwarm(w *world) *swarm {
	w.Helper()
	c := &swarm{world: w}
	var gossip, members []string
	for i := range swarmRegistrars {
		ring := member(w.T, &c.net, RingConfig{Name: fmt.Sprint("r", i), Role: RoleRegistrar, GossipConfig: GossipConfig{Seeds: members}})
		r := w.registrarOf(RegistrarConfig{
			Name: fmt.Sprint("r", i), Ring: ring, Gossip: over(c.net.Join(), gossip...),
		})
		members, gossip = append(members, ring.Addr()), append(gossip, r.GossipAddr())
		c.rings, c.registrars = append(c.rings, ring), append(c.registrars, r)
	}
	wait(5 * time.Second)
	return c
}

// start starts n nodes at the same moment, and returns when each has registered an actor with a unique name.
func (c *swarm) start(n int) {
	c.Helper()
	c.nodes = make([]*swarmNode, n)
	var wg sync.WaitGroup
	for i := range n {
		node := &swarmNode{testNode: c.node(fmt.Sprint("n", i))}
		c.nodes[i] = node
		node.ring = member(c.T, &c.net, RingConfig{
			Name: node.id.Name, ID: node.id.UUID, Role: RoleNode,
			Find: func(ctx context.Context) []string { addrs, _ := FindRing(ctx, node.bus, ""); return addrs },
		})
		node.actor = node.testNode.actor(fmt.Sprint("a", i))
		wg.Go(func() {
			if err := node.Register(c.Context(), node.actor, nil); err != nil {
				c.Error(err)
			}
		})
	}
	wg.Wait()
}

// crash ends all nodes at the same moment, as a power cut does.
func (c *swarm) crash() {
	for _, n := range c.nodes {
		n.kill()
		_ = n.ring.Close(fake.Crash())
	}
}

// wantAll waits until all registrars and ring members see exactly the live nodes.
func (c *swarm) wantAll(when string) {
	c.Helper()
	began := time.Now()
	for _, r := range c.registrars {
		testkit.Retry(c.T, func() error { return c.check(r) })
	}
	listed := time.Since(began)
	for i, n := range c.nodes {
		other := c.nodes[(i+1)%len(c.nodes)]
		n.wantFound(other.actor.Name, other.actor)
	}
	rings := slices.Clone(c.rings)
	for _, n := range c.nodes {
		rings = append(rings, n.ring)
	}
	for _, ring := range rings {
		testkit.Eventually(c.T, when+": all members know each other", func() bool { return len(ring.Members()) == len(rings) })
	}
	c.Logf("%s: all registrars list the %d actors after %v, and all %d members know each other after %v",
		when, len(c.nodes), listed, len(rings), time.Since(began))
}

// check returns an error unless r is healthy and lists exactly the actors of the live nodes.
func (c *swarm) check(r *testRegistrar) error {
	s := r.Status()
	actors := make(map[identity.UUID]bool)
	for _, record := range r.List(Query{}) {
		actors[record.Actor.UUID] = true
	}
	for _, n := range c.nodes {
		if !actors[n.actor.UUID] {
			return fmt.Errorf("%s does not list %v", s.Name, n.actor)
		}
	}
	if len(actors) != len(c.nodes) || s.Nodes != len(c.nodes) || s.Suspects > 0 || s.Degraded != "" || s.Dropped > 0 {
		return fmt.Errorf("%s has %d actors on %d nodes, want %d; %d suspects, degraded %q, %d dropped",
			s.Name, len(actors), s.Nodes, len(c.nodes), s.Suspects, s.Degraded, s.Dropped)
	}
	return nil
}

// Many nodes start at the same moment. Then all die at once, and restart under their old names.
func TestLongSwarm_A44_joinStormAndMassRestart(t *testing.T) {
	testkit.LongOrRace(t)
	inBubble(t, func(w *world) {
		c := newSwarm(w)
		c.start(fake.RingSize())
		c.wantAll("after the storm")
		c.crash()
		wait(time.Second)
		c.start(fake.RingSize())
		c.wantAll("after the restart")
	})
}
