package clustertest_test

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/clustertest"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// A serial is a value of the simulation. Each node counts those of each key from 1.
type serial struct {
	Node, Key string
	Number    int
}

const serials = cluster.Topic[serial]("serials")

// A subscriber records what one subscription gets.
type subscriber struct {
	node *cluster.Node
	key  string

	mu                     sync.Mutex
	seen                   map[string]int // By node, the last number.
	last                   map[string]int // The same, but it begins with what was published before the subscription.
	skipped, missed, doubt int
}

func (s *subscriber) take(t *testing.T, v serial, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch gap, isGap := errors.AsType[*cluster.Lagged](err); {
	case isGap && gap.Missed == 0:
		s.doubt++
	case isGap:
		s.missed += int(gap.Missed)
	case err != nil:
		if t.Context().Err() == nil && s.node.Err() == nil {
			t.Errorf("the subscription on %v has ended: %v", s.node.ID(), err)
		}
	case v.Key != s.key || v.Number <= s.seen[v.Node]:
		t.Errorf("%v got %v for the key %s, after %d", s.node.ID(), v, s.key, s.seen[v.Node])
	default:
		s.seen[v.Node] = v.Number
		if v.Number > s.last[v.Node] { // A node that was silent during Subscribe may send older ones.
			s.skipped += v.Number - s.last[v.Node] - 1
			s.last[v.Node] = v.Number
		}
		if s.skipped > s.missed && s.doubt == 0 {
			t.Errorf("%v got %v after a gap without a Lagged", s.node.ID(), v)
		}
	}
}

func TestTopic_rulesHoldUnderRandomFaults(t *testing.T) { simulateTopics(t, 1, 6) }

func TestLongTopic_rulesHoldUnderRandomFaults(t *testing.T) {
	simulateTopics(t, 7, 100*uint64(testkit.Long(t)))
}

func simulateTopics(t *testing.T, firstSeed, lastSeed uint64) {
	t.Parallel()
	for seed := firstSeed; seed <= lastSeed; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			clustertest.Test(t, clustertest.Options{Seed: seed}, func(t *testing.T, c *clustertest.Cluster) { simulateTopic(t, c, seed) })
		})
	}
}

// simulateTopic publishes and subscribes on nodes that come and go. With an even seed, no node dies and each fault ends
// before the next subscription, so nothing may be lost or in doubt.
func simulateTopic(t *testing.T, c *clustertest.Cluster, seed uint64) {
	random, isHarsh := rand.New(rand.NewPCG(seed, 0)), seed%2 == 1
	published := map[string]map[string]int{"0": {}, "1": {}, "2": {}} // By key and node.
	var subscribers []*subscriber
	var reading sync.WaitGroup
	t.Cleanup(reading.Wait)
	publish := func(n *cluster.Node, key string) {
		name := n.ID().Name
		if err := serials.Publish(t.Context(), n, key, serial{name, key, published[key][name] + 1}); err != nil {
			t.Fatal(err)
		}
		published[key][name]++
	}
	subscribe := func(n *cluster.Node, key string) {
		values := serials.Subscribe(t.Context(), n, key)
		s := &subscriber{node: n, key: key, last: maps.Clone(published[key]), seen: make(map[string]int)}
		subscribers = append(subscribers, s)
		reading.Go(func() {
			for v, err := range values {
				s.take(t, v, err)
			}
		})
	}
	anyKey := func() string { return strconv.Itoa(random.IntN(len(published))) }
	start := func() *cluster.Node {
		n := c.Node(fmt.Sprint("n", len(subscribers)))
		subscribe(n, anyKey())
		publish(n, anyKey())
		return n
	}
	c.FaultAll(clustertest.Fault{Duplicate: 0.02, Reorder: 0.02, Jitter: 10 * time.Millisecond})
	nodes := []*cluster.Node{start(), start(), start(), start()}
	anyNode := func() *cluster.Node { return nodes[random.IntN(len(nodes))] }
	for range 6 {
		i := random.IntN(len(nodes))
		n, other := nodes[i], nodes[(i+1)%len(nodes)]
		pause := time.Duration(1+random.IntN(200)) * time.Millisecond
		faults := []func(){
			func() { c.Cut(n, other) },
			func() { c.Stall(n) },
			func() { c.Reset(n) },
			func() { c.Blip(30 * pause) },
			func() { c.Fault(n, other, clustertest.Fault{Drop: 0.2}) },
		}
		if isHarsh {
			pause *= 5
			faults = append(faults, func() { c.Partition(n) })
		}
		newcomer, joinsAt := c.Node(fmt.Sprint("late", len(subscribers))), random.IntN(30)
		faults[random.IntN(len(faults))]()
		for step := range 30 {
			if isHarsh && step == joinsAt { // It fails without a registrar, and then nothing may arrive.
				name, key := newcomer.ID().Name, anyKey()
				if serials.Publish(t.Context(), newcomer, key, serial{name, key, 1}) == nil {
					published[key][name]++
				}
			}
			publish(anyNode(), anyKey())
			if isHarsh && random.IntN(10) == 0 {
				subscribe(anyNode(), anyKey())
			}
			pass(pause)
		}
		c.Heal()
		c.Release(n)
		c.Fault(n, other, clustertest.Fault{})
		pass(15 * time.Second)
		newcomer.Close()
		subscribe(anyNode(), anyKey())
		publish(n, anyKey())
		switch fate := random.IntN(6); {
		case fate == 0 && isHarsh:
			c.Kill(n)
			nodes[i] = start()
		case fate <= 2:
			n.Close()
			nodes[i] = start()
		}
	}
	for key := range published {
		for _, n := range nodes {
			publish(n, key)
		}
	}
	pass(40 * time.Second)
	for _, s := range subscribers {
		s.checkEnd(t, published[s.key], nodes, isHarsh)
	}
}

// checkEnd compares what s has got with what was published, and demands the last values of the live nodes.
func (s *subscriber) checkEnd(t *testing.T, published map[string]int, live []*cluster.Node, mayLose bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !mayLose && s.doubt+s.missed > 0 {
		t.Errorf("%v got %d doubts, and missed %d values", s.node.ID(), s.doubt, s.missed)
	}
	if s.node.Err() != nil {
		return
	}
	lost := s.skipped
	for name, count := range published {
		lost += count - s.last[name]
	}
	if lost != s.missed && s.doubt == 0 {
		t.Errorf("%v has lost %d values of the key %s, and learned of %d", s.node.ID(), lost, s.key, s.missed)
	}
	for _, n := range live {
		if name := n.ID().Name; s.last[name] != published[name] {
			t.Errorf("%v got the value %d of %s as the last, want %d", s.node.ID(), s.last[name], name, published[name])
		}
	}
}
