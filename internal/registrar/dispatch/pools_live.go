package dispatch

import (
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
)

// refreshActors reloads the cache of live actors if it is older than offerEvery. It caches only the names that the
// queue has stored, is configured for, or has waiting runs for. It also picks the proxy, which takes runs on behalf of
// nodes that take none themselves. Picking the lowest uuid keeps that choice stable.
func (pt *poolTable) refreshActors() {
	if pt.round.now.Sub(pt.refreshed) < offerEvery {
		return
	}
	pt.actors = make(map[string][]identity.ActorID)
	pt.takers = pt.cfg.Takers()
	pt.proxy = identity.NodeID{}
	pt.refreshed = pt.round.now
	pt.refreshes++
	for _, a := range pt.cfg.Actors(func(a identity.ActorID) bool {
		return pt.hasQueue(a.Name) || pt.hasQueue(actorname.HostedQueue(a.Name))
	}) {
		pt.actors[a.Name] = append(pt.actors[a.Name], a)
	}
	pt.nodeNames = make(map[string]bool, len(pt.takers))
	for node, takes := range pt.takers {
		pt.nodeNames[node.Name] = true
		if takes && (pt.proxy == identity.NodeID{} || slices.Compare(node.UUID[:], pt.proxy.UUID[:]) < 0) {
			pt.proxy = node
		}
	}
}

// hasQueue reports whether the live actors of a name matter to the queue.
func (pt *poolTable) hasQueue(name string) bool {
	return name != "" && (pt.isKnown(name) || pt.order.Waiting(name) > 0)
}

// actorsOf returns the live actors with a name that is known, or for which runs wait. For the queue of a kind, these are
// its hosts.
func (pt *poolTable) actorsOf(name string) []identity.ActorID {
	pt.refreshActors()
	return pt.actors[actorname.Consumer(name)]
}

// invalidateActors makes the next lookup ask the registry again.
func (pt *poolTable) invalidateActors() { pt.refreshed = time.Time{} }

// isAnswering reports whether node answered the registrar's question whether it takes runs, with either yes or no.
func (pt *poolTable) isAnswering(node identity.NodeID) bool {
	_, isKnown := pt.takers[node]
	return isKnown
}

// hasAnsweringNode reports whether a node with that name is answering.
func (pt *poolTable) hasAnsweringNode(name string) bool { return pt.nodeNames[name] }

// takerFor returns the node that takes the runs for the actors of node, or zero if there is none. A program that only
// hosts actors takes no runs itself, so another node takes them and calls these actors.
func (pt *poolTable) takerFor(node identity.NodeID) identity.NodeID {
	// A node that did not say yet whether it takes runs is assumed to do so.
	if takes, isKnown := pt.takers[node]; isKnown && !takes {
		return pt.proxy
	}
	return node
}
