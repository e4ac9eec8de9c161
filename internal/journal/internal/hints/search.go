package hints

import (
	"slices"

	"github.com/tandem-actors/tandem/identity"
)

// An Answer is what one node says about the work with an id.
type Answer struct {
	Node       identity.UUID
	HasContext bool            // The id is that of a context on the node.
	Openers    []identity.UUID // The nodes that have started the work that this node has under the id.
	IsOpener   bool            // The node has started such work.
	Callees    []identity.UUID // The nodes of all contexts that it has opened for that work.
}

// Search asks nodes for the work with an id, each at most once. ask returns the answers of those that give one.
//
// An id names one piece of work, and the node that has started it knows all of its contexts. So Search tries the nodes
// where the id was seen, then those that often start work, and only then all. It reports whether it has found all of
// the work without that last step.
func (x *Index) Search(id identity.UUID, nodes []identity.NodeID, ask func([]identity.NodeID) []Answer) (isComplete bool) {
	s := search{askNodes: ask, unasked: slices.Clone(nodes)}
	if s.follow(x.Nodes(id)) || s.follow(x.Openers()) {
		return true
	}
	for _, a := range ask(s.unasked) {
		if a.IsOpener {
			x.AddOpener(a.Node)
		}
	}
	return false
}

// A search is the state of one [Index.Search].
type search struct {
	askNodes  func([]identity.NodeID) []Answer
	unasked   []identity.NodeID
	answers   []Answer
	hasSilent bool // A node has not answered. Further steps would add their timeouts, so all nodes are asked next.
}

// follow asks nodes, and then the nodes that their answers name. It reports whether that has found all of the work.
func (s *search) follow(nodes []identity.UUID) bool {
	for !s.hasSilent && s.ask(nodes) {
		var openers, callees, heard, confirmed []identity.UUID
		for _, a := range s.answers {
			if a.HasContext {
				return true
			}
			openers = append(openers, a.Openers...)
			callees = append(callees, a.Callees...)
			heard = append(heard, a.Node)
			if a.IsOpener {
				confirmed = append(confirmed, a.Node)
			}
		}
		// An opener does not confirm the work if it has stopped waiting for its contexts.
		if len(openers) > 0 && containsAll(confirmed, openers) && containsAll(heard, callees) {
			return true
		}
		nodes = slices.Concat(openers, callees)
	}
	return false
}

// ask asks those of nodes that it has not asked yet, and reports whether there were any.
func (s *search) ask(nodes []identity.UUID) bool {
	var next []identity.NodeID
	s.unasked = slices.DeleteFunc(s.unasked, func(n identity.NodeID) bool {
		isNext := slices.Contains(nodes, n.UUID)
		if isNext {
			next = append(next, n)
		}
		return isNext
	})
	if len(next) == 0 {
		return false
	}
	answers := s.askNodes(next)
	s.answers, s.hasSilent = append(s.answers, answers...), len(answers) < len(next)
	return true
}

func containsAll(all, some []identity.UUID) bool {
	return !slices.ContainsFunc(some, func(id identity.UUID) bool { return !slices.Contains(all, id) })
}
