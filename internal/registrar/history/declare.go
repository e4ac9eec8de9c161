package history

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/journal"
)

// Errors of [History.DeclareDead].
var (
	ErrNotSilent = errors.New("no node of that name or uuid has runs that have not ended")
	ErrAlive     = errors.New("the node answers")
)

// DeclareDead takes somebody's word that the node with that name or uuid is dead, and returns how many runs are lost by
// that. If the node comes back nevertheless, they are canceled. The error is a [*journal.AmbiguousError] if several
// silent nodes have the name.
func (h *History) DeclareDead(name, by, reason string) (node identity.NodeID, lost int, err error) {
	busy, err := h.busyNodes()
	if err != nil {
		return node, 0, err
	}
	named := slices.DeleteFunc(busy, func(n identity.NodeID) bool { return n.Name != name && n.UUID.String() != name })
	if len(named) == 0 {
		return node, 0, fmt.Errorf("%.64q: %w", name, ErrNotSilent)
	}
	ctx, stop := context.WithTimeout(h.done, longWait)
	defer stop()
	isSilent := make([]bool, len(named))
	each(named, func(n identity.NodeID) {
		_, err := h.collector.RunsOf(ctx, n.UUID, journal.RunQuery{}, []identity.UUID{{}})
		isSilent[slices.Index(named, n)] = err != nil
	})
	var silent []string
	for i, n := range named {
		if isSilent[i] {
			node, silent = n, append(silent, n.UUID.String())
		}
	}
	switch len(silent) {
	case 0:
		return named[0], 0, ErrAlive
	case 1:
	default:
		return node, 0, &journal.AmbiguousError{ID: name, Matches: silent}
	}
	d := death{how: fmt.Sprintf("was declared dead by %s: %s", by, reason)}
	h.deaths.mu.Lock()
	defer h.deaths.mu.Unlock()
	lost, err = h.loseRunsOf(node.UUID, d)
	return node, lost, err
}

// busyNodes returns the nodes that have open runs.
func (h *History) busyNodes() ([]identity.NodeID, error) {
	busy, err := h.entries.BusyNodes(h.done)
	if err != nil {
		return nil, err
	}
	nodes := make(map[identity.NodeID]bool)
	for id := range busy {
		open, err := h.entries.OpenOn(h.done, id, 1)
		if err != nil {
			return nil, err
		}
		for _, e := range open {
			nodes[e.Record.Run.Node] = true
		}
	}
	return slices.Collect(maps.Keys(nodes)), nil
}
