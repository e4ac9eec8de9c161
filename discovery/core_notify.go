package discovery

import (
	"slices"

	"github.com/tandem-actors/tandem/identity"
)

// Limits of notifications that go to all nodes (rule 19).
const (
	// largeCluster is the number of instances from which a registrar avoids them.
	largeCluster = 128
	// maxNotifiedNames is the most actors of an instance whose names get a notification each instead.
	maxNotifiedNames = 16
	// maxGone is the most instances in one notification.
	maxGone = 1024
)

// notifyNodes tells nodes what has changed, for their caches.
func (c *core) notifyNodes(e Event) {
	switch e.Type {
	case EventNodeRestored:
		c.notifyState(e, nodeBack)
	case EventNodeSuspect:
		c.notifyState(e, nodeSuspect)
	case EventNodeEvicted, EventNodeLeft:
		c.notifyGone(e)
	case EventActorRegistered, EventActorDeregistered, EventActorCanceled, EventActorEvicted:
		// The actors of a whole instance are covered by the message about that instance.
		if !e.bulk {
			c.publish(c.subjects.Name(e.Actor.Name), "", &message{
				Kind: kindName, Name: e.Actor.Name, Has: e.Type == EventActorRegistered,
				Found: []foundActor{{Actor: *e.Actor, Registered: e.registered}},
			})
		}
	case EventReset:
		if e.isSnapshot { // Nodes look their names up again when an instance is back.
			c.notifyState(e, nodeBack)
			if inst := c.instances[e.Node.UUID]; inst != nil && inst.isSuspect() {
				c.notifyState(e, nodeSuspect)
			}
		}
	case EventNodeUp, eventNodeDraining: // Separate events report the actors.
	}
}

// notifyGone tells nodes that an instance is gone. In a large cluster, only the first of a tick gets a message of its
// own, because the deliveries would grow with the square of the number of nodes.
func (c *core) notifyGone(e Event) {
	switch {
	case e.isMinor, len(c.list) < largeCluster:
		c.notifyState(e, nodeGone)
	case !c.hasSentGone:
		c.hasSentGone = true
		c.notifyState(e, nodeGone)
	default:
		c.gone = append(c.gone, e.Node.UUID)
	}
}

// flushGone sends the notifications that notifyGone has postponed.
func (c *core) flushGone() {
	gone := slices.DeleteFunc(c.gone, func(id identity.UUID) bool { return c.instances[id] != nil && !c.hasTombstone(id) }) // It is back.
	c.gone, c.hasSentGone = nil, false
	for ids := range slices.Chunk(gone, maxGone) {
		c.publish(c.subjects.Node(), "", &message{Kind: kindNode, Node: ids[0], Others: ids[1:], State: nodeGone})
	}
}

// notifyState tells nodes the new state of an instance.
func (c *core) notifyState(e Event, state uint8) {
	inst := c.instances[e.Node.UUID]
	switch {
	case !e.isMinor, len(c.list) < largeCluster, inst != nil && len(inst.log.slots) > maxNotifiedNames:
		c.publish(c.subjects.Node(), "", &message{Kind: kindNode, Node: e.Node.UUID, State: state})
	case inst != nil: // Otherwise it has left, and never had an actor.
		for _, s := range slices.CompactFunc(inst.sorted(), func(a, b *slot) bool { return a.name == b.name }) {
			c.publish(c.subjects.Name(s.name), "", &message{Kind: kindName, Name: s.name, Node: e.Node.UUID, State: state})
		}
	}
}
