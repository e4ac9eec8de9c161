package store

import (
	"bytes"

	"github.com/tandem-actors/tandem/identity"
)

// This file finds entries by their node: open runs, and kept cancels.

// OpenOn returns the newest open runs of a node, at most limit.
func (s *Store) OpenOn(node identity.UUID, limit int) []*Entry {
	found, _ := s.onNode(nodeKeyword(node), limit)
	return found
}

// onNode returns the newest entries that have that keyword of a node.
func (s *Store) onNode(of keyword, limit int) (found []*Entry, more bool) {
	return s.find(search{in: func(t *txn) seeker { return t.seeker(of) }, is: func(e *Entry) bool { return e.nodeKeyword() == of }, limit: limit})
}

// BusyNodes returns the nodes that have open runs.
func (s *Store) BusyNodes() map[identity.UUID]bool { return s.nodesOf(byNode) }

// nodesOf returns the nodes in the index of open runs (byNode) or pending cancels (byCancel), including entries still
// in memory. It skips from node to node without reading all rows.
func (s *Store) nodesOf(kind string) map[identity.UUID]bool {
	nodes := make(map[identity.UUID]bool)
	// The keyword of an entry is the kind followed by the node's id, or empty if the entry is in neither index.
	for _, e := range s.unwritten() {
		if node, ok := bytes.CutPrefix([]byte(e.nodeKeyword()), []byte(kind)); ok {
			nodes[identity.UUID(node)] = true
		}
	}
	s.file.Load().view(func(t *txn) {
		c := t.Bucket(bucketLists).Cursor()
		for k, _ := c.Seek([]byte(kind)); bytes.HasPrefix(k, []byte(kind)); {
			node := identity.UUID(k[len(kind):])
			nodes[node] = true
			// A row is the kind, the node and an entry's id. Seek just past the highest row that this node can have.
			k, _ = c.Seek(append(indexRow(keyword(kind+string(node[:])), maxID), 0))
		}
	})
	return nodes
}
