package history

import (
	"errors"
	"fmt"
	"sync"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

// Errors of [History.DeclareDead].
var (
	ErrNotSilent = errors.New("no node of that name or uuid has runs that have not ended")
	ErrAlive     = errors.New("the node answers")
)

// DeclareDead marks the open runs of a node as lost at an operator's request, and returns their number. name is the
// node's name or uuid. A node that still answers is refused with [ErrAlive], and a name of several silent nodes with a
// [*journal.AmbiguousError]. If the node comes back, its runs are canceled.
func (h *History) DeclareDead(name, by, reason string) (node identity.NodeID, lost int, err error) {
	// A restarted node keeps its name, so several instances with open runs may match. Exactly one must be silent.
	named, err := h.busyNodes(name)
	if err != nil {
		return node, 0, err
	}
	if len(named) == 0 {
		return node, 0, fmt.Errorf("%.64q: %w", name, ErrNotSilent)
	}
	var mu sync.Mutex // Guards node and silent.
	var silent []string
	forEachParallel(named, func(n identity.NodeID) {
		if !h.answers(n) {
			mu.Lock()
			defer mu.Unlock()
			node, silent = n, append(silent, n.UUID.String())
		}
	})
	switch len(silent) {
	case 0:
		return named[0], 0, ErrAlive
	case 1:
	default:
		return node, 0, &journal.AmbiguousError{ID: name, Matches: silent}
	}
	lost, err = h.loseRunsOf(node.UUID, fmt.Sprintf("was declared dead by %s: %s", by, reason))
	return node, lost, err
}

// busyNodes returns the nodes with that name or uuid that have open runs.
func (h *History) busyNodes(name string) (named []identity.NodeID, err error) {
	busy, err := h.entries.BusyNodes(h.lifetime)
	for id := range busy {
		// The store lists only the uuids of nodes. Any one of a node's runs has its name.
		open, err := h.entries.OpenOn(h.lifetime, id, 1)
		if err != nil {
			return nil, err
		}
		if len(open) > 0 && (open[0].Record.Run.Node.Name == name || id.String() == name) {
			named = append(named, open[0].Record.Run.Node)
		}
	}
	return named, err
}
