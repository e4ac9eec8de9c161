package engine

import (
	"errors"

	"github.com/tandem-actors/tandem/cluster/internal/driver"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
)

// Link returns the link with a node, and creates it if there is none.
func (n *Node) Link(id identity.NodeID) *Link {
	if id.UUID == n.ID.UUID {
		return n.here
	}
	if l := n.LinkTo(id.UUID); l != nil {
		return l
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.links[id.UUID] // Another goroutine may have created it meanwhile.
	if l == nil {
		l = &Link{node: n, id: id, turn: make(chan struct{}, 1), sides: make(map[sideKey]*driver.Side)}
		n.links[id.UUID] = l
	}
	return l
}

// LinkTo returns the link with a node, nil if there is none.
func (n *Node) LinkTo(node identity.UUID) *Link {
	n.mu.RLock()
	defer n.mu.RUnlock()
	return n.links[node]
}

// AllLinks returns every link, the local one first. It expands all local calls, so that their sides are on that
// link.
func (n *Node) AllLinks() []*Link {
	n.ExpandAll()
	n.mu.RLock()
	defer n.mu.RUnlock()
	all := []*Link{n.here}
	for _, l := range n.links {
		all = append(all, l)
	}
	return all
}

// allSides returns the sides on all links.
func (n *Node) allSides() (all []*driver.Side) {
	for _, l := range n.AllLinks() {
		all = append(all, l.Contexts()...)
	}
	return all
}

// allParents returns this node's side of each context that it has opened.
func (n *Node) allParents() (all []*driver.Parent) {
	for _, s := range n.allSides() {
		if parent := s.AsParent(); parent != nil {
			all = append(all, parent)
		}
	}
	return all
}

// add enters s into the table of its link, like [Link.add]. It fails if the node is closed.
func (n *Node) add(l *Link, s *driver.Side, begin func() error) error {
	if n.closed.Load() {
		return fault.ErrClosed
	}
	return l.add(s, func() error {
		// End sets closed, and then lists the sides under the link's lock. So it finds s, unless s is refused here. A
		// later check would refuse a context whose opening is already in the port.
		if n.closed.Load() {
			return fault.ErrClosed
		}
		if begin == nil {
			return nil
		}
		return begin()
	})
}

// addWaiting enters a parent's side whose opening has to wait, so that it learns when the link is lost or
// the node closes. It returns the link that has the side: l may have been retired meanwhile.
func (n *Node) addWaiting(l *Link, s *driver.Parent) (*Link, error) {
	for {
		s.SetLink(l)
		if err := n.add(l, &s.Side, nil); !errors.Is(err, errStale) {
			return l, err
		}
		l = n.Link(l.id)
	}
}
