package discovery

import (
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/directory"
)

func init() { directory.EachNode, directory.MatchNonEntities = eachNode, matchNonEntities }

// matchNonEntities implements [directory.MatchNonEntities].
func matchNonEntities(registrar any, is func(identity.ActorID) bool) []identity.ActorID {
	return registrar.(*Registrar).matchActors(Query{NoEntities: true}, is)
}

// eachNode implements [directory.EachNode].
func eachNode(registrar any, f func(node identity.NodeID, version string, isEvicted bool)) {
	r := registrar.(*Registrar)
	r.onLoop(func() {
		for _, inst := range r.core.list {
			f(inst.head.Node, inst.head.Release, r.core.registry.state(inst) == StateEvicted)
		}
	})
}
