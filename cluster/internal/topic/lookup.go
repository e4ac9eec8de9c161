package topic

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/directory"
	"github.com/tandem-actors/tandem/internal/base/sleep"
)

const (
	listWait      = 500 * time.Millisecond // Registrars of earlier releases give no list.
	lookupTimeout = 5 * time.Second        // Until a start fails because no registrar answers.
)

// lookUp returns the entries with a name, also those of nodes that do not answer. It needs two requests: only a list has
// suspect nodes, and only a query works with every registrar and waits for one that has just started.
func (h *Hub) lookUp(ctx context.Context, name string) (found []identity.ActorID, _ error) {
	begun := time.Now()
	listing, stop := context.WithTimeout(ctx, listWait)
	defer stop()
	items, listErr := h.lists.List(listing, directory.Filter{Actors: true, Name: name})
	for _, it := range items {
		found = append(found, identity.ActorID{Name: name, UUID: it.Actor, Node: it.Node})
	}
	timeout := lookupWait
	if listErr != nil {
		timeout = lookupTimeout
	}
	ctx, cancel := context.WithDeadline(ctx, begun.Add(timeout))
	defer cancel()
	for {
		entries, err := h.node.Registry.QueryAll(ctx, name)
		for _, e := range entries {
			if !slices.ContainsFunc(found, e.Actor.Equal) {
				found = append(found, e.Actor)
			}
		}
		if len(found) > 0 || err == nil || errors.Is(err, fault.ErrNotFound) {
			return found, nil
		}
		if h.node.IsClosed() || sleep.For(ctx, reopenDelay) != nil {
			break
		}
	}
	if listErr != nil {
		return nil, fmt.Errorf("%w: no registrar could say within %v which nodes use it: check the servers with tandem status", fault.ErrUnreachable, timeout)
	}
	return nil, nil
}
