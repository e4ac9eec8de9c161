package journal

import (
	"slices"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

// This file finds the running work that a registrar asks a node for. A full node that described all its contexts would
// not answer within locateWait, and then nobody could cancel its work. So a node filters its contexts first.

// A Search describes the oldest running contexts that pass the filter, at most limit, and counts all that pass it.
type Search func(limit int, wants work.Filter) (oldest []Event, total int)

// cancelable describes the contexts and requests that pass the filter. Work that is already being canceled comes last,
// because found may be longer than an answer. omitted counts the contexts that found lacks, but may miss canceled ones.
func (n *Node) cancelable(wants work.Filter) (found []Event, omitted int) {
	var requests []Event
	if n.Requests != nil {
		requests = n.Requests()
	}
	isLive := func(c work.Context) bool { return !c.IsCanceled && wants(c) }
	live, liveTotal := n.search(maxBatch, isLive)
	found = slices.Concat(live, keepWanted(requests, isLive))
	if liveTotal > len(live) { // The answer is full, so a second search would only delay it.
		return found, liveTotal - len(live)
	}
	isListed := make(map[identity.UUID]bool) // A context may be canceled between the two searches.
	for i := range live {
		isListed[live[i].Context] = true
	}
	isEnding := func(c work.Context) bool { return c.IsCanceled && !isListed[c.ID] && wants(c) }
	ending, endingTotal := n.search(maxBatch, isEnding)
	return slices.Concat(found, ending, keepWanted(requests, isEnding)), endingTotal - len(ending)
}

// ownedBy returns the contexts and requests of owner at this node, as [Node.cancelable] does.
func (n *Node) ownedBy(owner string) (owned []Event, omitted int) {
	isService := n.serviceCheck()
	owned, omitted = n.cancelable(func(c work.Context) bool { return IsOwnedBy(c.Opener.Name, owner) && !isService(c.Actor) })
	sortForCancel(owned)
	return owned, omitted
}

// keepWanted returns the events whose context or request passes the filter.
func keepWanted(events []Event, wants work.Filter) (kept []Event) {
	for i := range events {
		e := &events[i]
		if wants(work.Context{ID: e.Context, Actor: e.Actor, Opener: e.opener(), IsCanceled: !e.Canceller.IsZero()}) {
			kept = append(kept, *e)
		}
	}
	return kept
}

// serviceCheck returns a function that reports whether lists of work leave out the work of an actor. It remembers its
// answers, because the check computes a hash, and one actor may have all contexts of a node.
func (n *Node) serviceCheck() func(identity.ActorID) bool {
	known := make(map[identity.ActorID]bool)
	return func(actor identity.ActorID) bool {
		isService, ok := known[actor]
		if !ok {
			isService = n.IsService != nil && n.IsService(actor)
			known[actor] = isService
		}
		return isService
	}
}
