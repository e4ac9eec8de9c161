package store

import (
	"bytes"
	"slices"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/journal"
)

// This file finds what is not settled yet: open runs, and cancels that their nodes have not got.

// OpenOn returns the newest open runs of a node, at most limit.
func (s *Store) OpenOn(node identity.UUID, limit int) []*Entry {
	found, _ := s.find(search{
		in: func(t *txn) seeker { return t.seeker(nodeTerm(node)) }, limit: limit,
		is: func(e *Entry) bool { return e.IsOpen() && e.Record.Run.Node.UUID == node },
	})
	return found
}

// CancelsFor returns the newest pending cancels for a node, at most limit, and whether there are more. They are in
// the order in which they were made, so that the first canceller of a run is the one who is named.
func (s *Store) CancelsFor(node identity.UUID, limit int) (cancels []journal.KeptCancel, more bool) {
	found, more := s.find(search{
		in: func(t *txn) seeker { return t.seeker(cancelTerm(node)) }, limit: limit,
		is: func(e *Entry) bool { return e.isPending() && e.Cancel.Node.UUID == node },
	})
	for _, e := range slices.Backward(found) {
		cancels = append(cancels, *e.Cancel)
	}
	return cancels, more
}

// BusyNodes returns the nodes that have open runs.
func (s *Store) BusyNodes() map[identity.UUID]bool {
	return s.nodesOf(byNode, func(e *Entry) (node identity.UUID, ok bool) {
		if ok = e.IsOpen() && !e.IsWaiting(); ok {
			node = e.Record.Run.Node.UUID
		}
		return node, ok
	})
}

// NodesWithCancels returns the nodes for which there are pending cancels.
func (s *Store) NodesWithCancels() map[identity.UUID]bool {
	return s.nodesOf(byCancel, func(e *Entry) (node identity.UUID, ok bool) {
		if ok = e.isPending(); ok {
			node = e.Cancel.Node.UUID
		}
		return node, ok
	})
}

// nodesOf returns the nodes in the terms of one kind. nodeOf returns that of an entry that is not in the file yet.
func (s *Store) nodesOf(kind string, nodeOf func(*Entry) (identity.UUID, bool)) map[identity.UUID]bool {
	nodes := make(map[identity.UUID]bool)
	s.mu.Lock()
	for _, w := range s.waiting {
		if node, ok := nodeOf(w.merged); ok {
			nodes[node] = true
		}
	}
	s.mu.Unlock()
	s.file.Load().view(func(t *txn) {
		if t.Tx == nil {
			return
		}
		c := t.Bucket(bucketLists).Cursor()
		for k, _ := c.Seek([]byte(kind)); bytes.HasPrefix(k, []byte(kind)); {
			node := identity.UUID(k[len(kind):])
			nodes[node] = true
			k, _ = c.Seek(append(row(term(kind+string(node[:])), newest), 0))
		}
	})
	return nodes
}
