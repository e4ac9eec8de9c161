package journal

import (
	"slices"

	"github.com/tandem-actors/tandem/identity"
)

// A Filter selects events. Its zero value selects all.
type Filter struct {
	Kinds   []string // The event must have one of these kinds.
	Actor   string   // Name or UUID of the event's actor, peer or canceller.
	Node    string   // Name or UUID of the node that reported the event.
	Context string   // UUID of the context.
	Wave    string   // UUID of the cancel.
	Trace   string   // The trace id, as 32 hex digits.
}

// Selects reports whether f selects e.
func (f Filter) Selects(e *Event) bool {
	switch {
	case len(f.Kinds) > 0 && !slices.Contains(f.Kinds, string(e.Kind)),
		f.Node != "" && f.Node != e.Node.Name && f.Node != e.Node.UUID.String(),
		f.Context != "" && f.Context != e.Context.String(),
		f.Wave != "" && f.Wave != e.Wave.String(),
		f.Trace != "" && f.Trace != e.Trace.String():
		return false
	}
	if f.Actor == "" {
		return true
	}
	return is(e.Actor, f.Actor) || is(e.Peer, f.Actor) || is(e.Canceller, f.Actor)
}

// is reports whether who is the name or uuid of a.
func is(a identity.ActorID, who string) bool { return a.Name == who || a.UUID.String() == who }
