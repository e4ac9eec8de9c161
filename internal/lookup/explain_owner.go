package lookup

import (
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/cancels"
	"github.com/tandem-actors/tandem/internal/journal"
)

// This file filters events for an owner who may not observe the cluster.

// ownEvents returns the events of the work of owner, of the cancels that owner began, and of lost nodes. It modifies
// the slice events.
func ownEvents(events []journal.Event, owner string) []journal.Event {
	isOwn := func(e *journal.Event) bool {
		who, _ := e.Asked()
		return journal.IsOwnedBy(cancels.StarterOf(e).Name, owner) || journal.IsOwnedBy(who.Name, owner)
	}
	contexts := make(map[identity.UUID]bool)
	for i := range events {
		if e := &events[i]; e.Context != (identity.UUID{}) && isOwn(e) {
			contexts[e.Context] = true
		}
	}
	return slices.DeleteFunc(events, func(e journal.Event) bool {
		isOfNode := e.Kind == journal.LinkLost || e.Kind == journal.ProcessStep && e.Context == identity.UUID{}
		return !isOfNode && !contexts[e.Context] && !isOwn(&e)
	})
}

// entryWait is how long the event that says how a cancel has reached an owner's work may come after those of its next steps.
const entryWait = 2 * time.Second

// withoutEarly drops the recent events that pass on somebody else's cancel within the work of owner, while no event says
// how it has got there. It may be one that hideForeignCancels must hide. It modifies the slice events.
func withoutEarly(events []journal.Event, owner string, now time.Time) []journal.Event {
	hasEntry := make(map[identity.UUID]bool) // By wave.
	for i := range events {
		if e := &events[i]; !e.Canceller.IsZero() && !journal.IsOwnedBy(e.Canceller.Name, owner) {
			hasEntry[e.Wave] = true
		}
	}
	return slices.DeleteFunc(events, func(e journal.Event) bool {
		isOfOthers := !e.Origin.IsZero() && !journal.IsOwnedBy(e.Origin.Name, owner)
		return isOfOthers && !hasEntry[e.Wave] && now.Sub(e.Time).Abs() < entryWait
	})
}

// hideForeignCancels removes from the events of owner who has ended another owner's job, and why. Naming that job as a
// parent gives no right to know.
func hideForeignCancels(events []journal.Event, owner string) {
	nodes := make(map[identity.UUID]identity.NodeID) // By wave, the node that has passed the cancel on.
	for i := range events {
		if e := &events[i]; e.Foreign {
			nodes[e.Wave] = e.Node
		}
	}
	for i := range events {
		e := &events[i]
		node, isForeign := nodes[e.Wave]
		if who, _ := e.Asked(); !isForeign || journal.IsOwnedBy(who.Name, owner) {
			continue
		}
		e.Canceller, e.Reason = identity.ActorID{Name: node.Name, UUID: node.UUID, Node: node}, "its parent was canceled or has failed"
		e.Origin, e.OriginReason = identity.ActorID{}, ""
		e.Cause = ""
		if e.Foreign {
			e.Peer = e.Canceller
		}
	}
}
