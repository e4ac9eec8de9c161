package simcluster

import (
	"slices"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/transport"
)

// A Fault says what happens to messages in one direction between two nodes.
type Fault = transport.Fault

// FaultStats counts the messages that faults have hit.
type FaultStats = transport.FaultStats

// resetTime is how long a client takes to connect again.
const resetTime = 20 * time.Millisecond

// Fault applies f to all later messages from one node to another.
func (c *Cluster) Fault(from, to *cluster.Node, f Fault) {
	c.t.Helper()
	c.between(from, to, func(a, b *transport.MemoryBus) { c.fabric.SetFault(a, b, f) })
}

// FaultAll applies f to all later messages between any two nodes, including the registrar and nodes that start later.
func (c *Cluster) FaultAll(f Fault) { c.fabric.SetFaults(f) }

// Cut drops all messages from one node to another, including those on their way.
func (c *Cluster) Cut(from, to *cluster.Node) {
	c.t.Helper()
	c.between(from, to, c.fabric.Cut)
}

// Partition separates these nodes from all others, in both directions.
func (c *Cluster) Partition(nodes ...*cluster.Node) {
	c.t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	var here []*member
	for _, n := range nodes {
		m := c.member(n)
		if m == nil {
			return
		}
		here = append(here, m)
	}
	for _, m := range here {
		for _, other := range c.members {
			if !slices.Contains(here, other) {
				c.fabric.Cut(m.bus, other.bus)
				c.fabric.Cut(other.bus, m.bus)
			}
		}
	}
}

// Heal undoes every Cut and Partition.
func (c *Cluster) Heal() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, from := range c.members {
		for _, to := range c.members {
			c.fabric.Heal(from.bus, to.bus)
		}
	}
}

// Stall stops the node from reading messages until Release.
func (c *Cluster) Stall(n *cluster.Node) {
	c.t.Helper()
	c.with(n, (*transport.MemoryBus).Stall)
}

// Release undoes Stall.
func (c *Cluster) Release(n *cluster.Node) {
	c.t.Helper()
	c.with(n, (*transport.MemoryBus).Release)
}

// Kill ends the node as SIGKILL would.
func (c *Cluster) Kill(n *cluster.Node) {
	c.t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	m := c.member(n)
	if m == nil || m.killed || c.closed {
		return
	}
	m.killed = true
	m.bus.Kill()
	if n != nil {
		c.dying.Go(func() { _ = n.Close() }) // Ends within twice its CancelGrace.
		c.dying.Go(func() {
			m.stopRuns() // Its reports reach nobody.
			m.manager.Wait()
		})
	}
}

// Reset breaks the node's connection to the broker for 20 milliseconds.
func (c *Cluster) Reset(n *cluster.Node) {
	c.t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	if m := c.member(n); m != nil {
		c.disconnect(resetTime, m)
	}
}

// Blip stops the broker for d.
func (c *Cluster) Blip(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if at := time.Now().Add(d); at.After(c.reconnectAt) {
		c.reconnectAt = at
	}
	c.disconnect(d, c.members...)
}

// FaultStats returns how many messages faults have hit so far.
func (c *Cluster) FaultStats() FaultStats { return c.fabric.FaultStats() }

// disconnect breaks connections for d. c.mu is held.
func (c *Cluster) disconnect(d time.Duration, members ...*member) {
	if c.closed {
		return
	}
	for _, m := range members {
		m.bus.Disconnect()
		if at := time.Now().Add(d); at.After(m.reconnectAt) {
			m.reconnectAt = at
		}
	}
	c.arm()
}

// arm sets the timer for the next member that is due to reconnect. c.mu is held.
func (c *Cluster) arm() {
	c.timer.Stop()
	var next time.Time
	for _, m := range c.members {
		if !m.reconnectAt.IsZero() && (next.IsZero() || m.reconnectAt.Before(next)) {
			next = m.reconnectAt
		}
	}
	if !next.IsZero() {
		c.timer.Reset(time.Until(next))
	}
}

// reconnect reconnects the members that are due.
func (c *Cluster) reconnect() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return
	}
	now := time.Now()
	for _, m := range c.members {
		if !m.reconnectAt.After(now) {
			m.bus.Reconnect()
			m.reconnectAt = time.Time{}
		}
	}
	c.arm()
}

// between calls do with the buses of two nodes, if both belong to the cluster.
func (c *Cluster) between(from, to *cluster.Node, do func(from, to *transport.MemoryBus)) {
	c.t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	if a, b := c.member(from), c.member(to); a != nil && b != nil {
		do(a.bus, b.bus)
	}
}

// with calls do with the bus of a node, if it belongs to the cluster.
func (c *Cluster) with(n *cluster.Node, do func(*transport.MemoryBus)) {
	c.t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	if m := c.member(n); m != nil {
		do(m.bus)
	}
}
