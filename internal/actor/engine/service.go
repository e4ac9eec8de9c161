package engine

import (
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

// ServiceID returns the identity of a node's service. Every node can compute it, so it needs no registry.
func ServiceID(node identity.NodeID, name string) identity.ActorID {
	return identity.ActorID{Name: name, UUID: work.ServiceUUID(node.UUID, name), Node: node}
}

// Provide starts a service: an actor that is not registered, and that other nodes address by [ServiceID]. See
// Node.Offer of package cluster.
func (n *Node) Provide(name string, endpoints []driver.Endpoint) error {
	a := n.NewActor(name, "")
	a.ID, a.isService = ServiceID(n.ID.Node, name), true
	return n.Enter(a, endpoints, nil) // Unlike Spawn, it does not call Announce.
}

// IsService reports whether a was started by [Node.Provide].
func (a *Actor) IsService() bool { return a.isService }

// serviceTasks is how many tasks services may run beyond MaxTasks, because a full node may need them to end work.
const serviceTasks = 4096

// hasReserve reports whether an actor may start a task although that brings the node to tasks, which is above
// MaxTasks. Only services may.
func (n *Node) hasReserve(actor identity.ActorID, tasks int64) bool {
	a := n.Actor(actor.UUID)
	return a != nil && a.isService && tasks-int64(n.Cfg.MaxTasks) <= serviceTasks
}
