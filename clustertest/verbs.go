package clustertest

import (
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/transport"
)

// A Fault says what happens to messages in one direction between two nodes. The zero
// Fault is none. A message holds up to 32 KiB of small frames, so one fault may hit
// everything that a context sends in a burst.
type Fault = transport.Fault

// FaultStats counts the messages that faults have hit.
type FaultStats = transport.FaultStats

// Fault applies f to all later messages from one node to another. Messages that are
// on their way arrive at once. The zero Fault ends the fault.
func (c *Cluster) Fault(from, to *cluster.Node, f Fault) {
	c.t.Helper()
	c.sim.Fault(from, to, f)
}

// FaultAll applies f to all later messages between any two nodes, including the
// registrar and nodes that start later. The zero Fault ends all faults.
func (c *Cluster) FaultAll(f Fault) { c.sim.FaultAll(f) }

// Cut drops all messages from one node to another, including those on their way. The
// other direction still works. Neither node gets an error.
func (c *Cluster) Cut(from, to *cluster.Node) {
	c.t.Helper()
	c.sim.Cut(from, to)
}

// Partition separates these nodes from all others, in both directions. The nodes still
// reach each other. If nil is among them, they keep the registrar and the others lose
// it; otherwise they lose it. Nodes that start later reach all nodes.
func (c *Cluster) Partition(nodes ...*cluster.Node) {
	c.t.Helper()
	c.sim.Partition(nodes...)
}

// Heal undoes every Cut and Partition. It does not end faults.
func (c *Cluster) Heal() { c.sim.Heal() }

// Stall stops the node from reading messages until Release. They wait, and their
// senders get no error. The node still sends. To simulate a stopped process, cut the
// messages of the node as well.
func (c *Cluster) Stall(n *cluster.Node) {
	c.t.Helper()
	c.sim.Stall(n)
}

// Release undoes Stall.
func (c *Cluster) Release(n *cluster.Node) {
	c.t.Helper()
	c.sim.Release(n)
}

// Kill ends the node as SIGKILL would. The node sends nothing more, and senders learn that it is gone. Messages that
// it has already sent still arrive. Kill cancels the node's tasks and does not wait for them. The error of the node's
// Close is ignored.
func (c *Cluster) Kill(n *cluster.Node) {
	c.t.Helper()
	c.sim.Kill(n)
}

// Reset breaks the node's connection to the broker for 20 milliseconds. Messages on
// their way to the node are lost.
func (c *Cluster) Reset(n *cluster.Node) {
	c.t.Helper()
	c.sim.Reset(n)
}

// Blip stops the broker for d. It does not wait. Messages on their way are lost.
// Afterwards, all nodes and the registrar have their connections and subscriptions
// again. If two blips overlap, the later end counts. No node can start while the
// broker is stopped.
func (c *Cluster) Blip(d time.Duration) { c.sim.Blip(d) }

// FaultStats returns how many messages faults have hit so far. A test with rare faults
// can use it to check that there was one.
func (c *Cluster) FaultStats() FaultStats { return c.sim.FaultStats() }
