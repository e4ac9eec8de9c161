package dispatch

import (
	"slices"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
)

// Unlike a pool, a Go actor declares no endpoints to the queue, so a node must check its runs. But its endpoints never
// change, and it admits all owners. So one check holds for as long as the actor lives, or may return.

// maxGoEndpoints is how many checks a leader term remembers. At the limit, it forgets all of them.
const maxGoEndpoints = 16384

// A goEndpoint is an endpoint of the Go actors with one name.
type goEndpoint struct {
	actor, name string
	hasLease    bool // A run asks for one, which not every actor can enforce.
}

func goEndpointOf(a *queue.Add) goEndpoint {
	l := a.Waiting.Limits
	return goEndpoint{a.Record.Run.Actor.Name, a.Waiting.Endpoint, l != nil && l.LostAfter > 0}
}

// noteGoActor remembers the Go actor against which a node has checked a, if there is one.
func (pt *poolTable) noteGoActor(a *queue.Add) {
	e := goEndpointOf(a)
	if a.GoActor == (identity.UUID{}) || max(len(e.actor), len(e.name)) >= maxExists {
		return
	}
	if pt.goActors == nil || len(pt.goActors) >= maxGoEndpoints {
		pt.goActors = make(map[goEndpoint]identity.UUID)
	}
	pt.goActors[e] = a.GoActor
	e.hasLease = false
	pt.goActors[e] = a.GoActor
}

// hasGoActor reports whether a Go actor is known to have the endpoint of a. It is alive, or may return.
func (s *queueState) hasGoActor(a *queue.Add) bool {
	e := goEndpointOf(a)
	id, ok := s.pools.goActors[e]
	isIt := func(live identity.ActorID) bool { return live.UUID == id }
	return ok && (slices.ContainsFunc(s.pools.actorsOf(e.actor), isIt) || s.offers.codes.hasLeft(id))
}

// needsOwnCheck reports whether a node may refuse a run although it has accepted others of that endpoint. Only the node
// knows its limit on values.
func needsOwnCheck(w *queue.Waiting) bool { return w.Size > queue.MaxInline }
