package cluster

import "github.com/tandem-actors/tandem/discovery"

// Registrar returns the one of a cluster in memory, otherwise nil.
func (n *Node) Registrar() *discovery.Registrar { return n.fabric.Registrar }
