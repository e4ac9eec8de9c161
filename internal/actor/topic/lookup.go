package topic

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/namespace"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/link/hedge"
	"github.com/tandem-actors/tandem/internal/protocol/directory"
)

const (
	listWait      = 500 * time.Millisecond // Not every registrar gives a list.
	lookupTimeout = 12 * time.Second       // Until a start fails. A restarted registrar may be in doubt for 10 seconds.
)

// lookUp returns the entries with a name, also those of nodes that do not answer. It needs two requests: only a list has
// suspect nodes, and only a query works with every registrar and waits for one that has just started.
func (h *Hub) lookUp(ctx context.Context, name string) ([]identity.ActorID, error) {
	begun := time.Now()
	found, _ := h.lister.list(ctx, name) // Only the query can say that there is none.
	timeout := lookupWait
	if len(found) == 0 {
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
			return nil, fmt.Errorf("%w: no registrar could say within %v which nodes use it: check the servers with tandem status", fault.ErrUnreachable, timeout)
		}
	}
}

// A Lister asks the registrars for lists.
type Lister struct {
	Bus   hedge.Bus
	Realm string
	// HasKeys selects the request api.list, which embedded registrars lack. It costs a registrar one turn of its loop,
	// and the other request one for each node.
	HasKeys bool
}

// list returns the entries with a name on nodes that are up or suspect.
func (l Lister) list(ctx context.Context, name string) (found []identity.ActorID, _ error) {
	ctx, cancel := context.WithTimeout(ctx, listWait)
	defer cancel()
	if !l.HasKeys {
		items, err := directory.Client{Bus: l.Bus, Realm: l.Realm}.List(ctx, directory.Filter{Actors: true, Name: name})
		for _, it := range items {
			found = append(found, identity.ActorID{Name: name, UUID: it.Actor, Node: it.Node})
		}
		return found, err
	}
	query, _ := json.Marshal(map[string]any{"name": name, "all": true}) // These types cannot fail.
	answer, err := l.Bus.Request(ctx, namespace.Of(l.Realm)+"api.list", query)
	var list struct{ Actors []discovery.Record }
	if err == nil {
		err = json.Unmarshal(answer, &list)
	}
	for _, r := range list.Actors {
		if r.State == discovery.StateUp || r.State == discovery.StateSuspect {
			found = append(found, r.Actor)
		}
	}
	return found, err
}
