package journal

import (
	"cmp"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// An edge is one step of a cancel, from one actor to another: over a context, or to the whole
// actor.
type edge struct{ by, to, context identity.UUID }

// An edgeInfo is what the events show about an edge.
type edgeInfo struct {
	step   Step
	hop    int              // How many links the cancel had crossed.
	asked  time.Time        // When the request left or, if that is not known, when it arrived.
	origin identity.ActorID // Who asked first, if the sender only passed the cancel on.
}

// findPath fills in the origin and the path of the cancel of key, and counts what it reached. key is one of events.
func (x *Explanation) findPath(key *Event, events []Event) {
	g := &cancelGraph{
		edges:    make(map[edge]*edgeInfo),
		actors:   make(map[identity.UUID]bool),
		contexts: make(map[identity.UUID]bool),
		runs:     make(map[identity.UUID]bool),
		byTarget: make(map[edge]*edgeInfo),
		byActor:  make(map[identity.UUID]*edgeInfo),
		byNode:   make(map[identity.NodeID]*edgeInfo),
	}
	var first *Event
	for _, e := range sameCancelAs(key, events) {
		g.add(e)
		if first == nil || isEarlier(e, first) {
			first = e
		}
		if x.Trace == (TraceID{}) {
			x.Trace = e.Trace
		}
	}
	x.Origin, x.Cause = first.Canceller, first.Reason
	// A Cause means that the original request is not among the events.
	if first.Cause != "" {
		x.Origin, x.Cause = first.Origin, cmp.Or(first.OriginReason, first.Cause)
	}
	for i := range events {
		e := &events[i]
		g.addAftermath(e)
		if e.isOfRun() {
			g.runs[e.Actor.UUID] = true
		}
	}
	x.Path = g.path(first)
	x.Actors, x.Contexts = len(g.actors), len(g.contexts)
}

// isEarlier reports whether a is closer than b to the start of the cancel. Not all events have a
// Hop.
func isEarlier(a, b *Event) bool {
	if a.Hop == b.Hop {
		return a.Kind == CancelRequested && b.Kind != CancelRequested
	}
	return a.Hop > 0 && (b.Hop == 0 || a.Hop < b.Hop)
}

// A cancelGraph holds everything that one cancel reached.
type cancelGraph struct {
	edges    map[edge]*edgeInfo
	order    []edge // The edges, in the order in which events named them.
	actors   map[identity.UUID]bool
	contexts map[identity.UUID]bool
	runs     map[identity.UUID]bool // The runs that any event names.

	// These indexes find an edge when its sender is not known. byTarget is keyed by an edge with a zero
	// sender. byActor and byNode hold the first edge that reached each actor and each node.
	byTarget map[edge]*edgeInfo
	byActor  map[identity.UUID]*edgeInfo
	byNode   map[identity.NodeID]*edgeInfo
}

// edgeFor returns the edge between two actors over the context of e. It adds and indexes the edge if it is
// new.
func (g *cancelGraph) edgeFor(by, to identity.ActorID, e *Event) *edgeInfo {
	key := edge{by.UUID, to.UUID, e.Context}
	r := g.edges[key]
	if r == nil {
		r = &edgeInfo{hop: e.Hop, asked: e.Time, step: Step{Actor: to, By: by, Context: e.Context, Endpoint: e.Endpoint}}
		g.edges[key] = r
		g.order = append(g.order, key)
		key.by = (identity.UUID{})
		if key.context != (identity.UUID{}) || g.byTarget[key] == nil {
			g.byTarget[key] = r
		}
		if g.byActor[to.UUID] == nil {
			g.byActor[to.UUID] = r
		}
		if g.byNode[to.Node] == nil {
			g.byNode[to.Node] = r
		}
	}
	if !e.Canceller.Equal(by) {
		return r
	}
	r.step.By = e.Canceller // Unlike by, it has the name of the user for whom it acts.
	if !e.Origin.IsZero() && !e.Origin.Equal(by) {
		r.origin = e.Origin
	}
	return r
}

// add updates the graph with an event that belongs to the cancel.
func (g *cancelGraph) add(e *Event) {
	if e.Context != (identity.UUID{}) && e.Kind != CancelRequested {
		g.contexts[e.Context] = true
	}
	switch e.Kind {
	case CancelRequested:
		r := g.edgeFor(e.Actor, e.Peer, e)
		r.asked = e.Time
	case CancelAnswered:
		r := g.edgeFor(e.Actor, e.Peer, e)
		r.step.Answer, r.step.AnswerMS = e.Outcome, e.TookMS
	case CancelAbsorbed:
		g.edgeFor(e.Actor, e.Peer, e).step.Absorbed = true
	case ActorCanceled:
		r := g.edgeFor(e.Canceller, e.Actor, e)
		r.step.Tasks = e.Count
		r.markReached(e)
		g.actors[e.Actor.UUID] = true
	case CancelReached:
		by := e.Peer
		// If only this context was canceled, the canceller may be a third party instead of the peer.
		if !e.Opener && !e.Canceller.IsZero() {
			by = e.Canceller
		}
		r := g.edgeFor(by, e.Actor, e)
		r.step.Opener = e.Opener
		r.markReached(e)
		g.actors[e.Actor.UUID] = true
	case ContextEnded:
		if r := cmp.Or(g.edges[edge{e.Peer.UUID, e.Actor.UUID, e.Context}], g.byTarget[edge{to: e.Actor.UUID, context: e.Context}]); r != nil {
			r.step.Outcome, r.step.EndedMS = e.Outcome, stamp(e.Time)
		}
	default:
	}
}

// markReached records that the cancel reached the actor at the time of e, unless it had already.
func (r *edgeInfo) markReached(e *Event) {
	if !r.step.Told {
		r.step.Told, r.step.AfterMS = true, stamp(e.Time)
	}
}

// stamp returns t in microseconds since 1970. The time fields of a Step hold such values until path converts
// them to milliseconds since the start of the cancel.
func stamp(t time.Time) float64 { return float64(t.UnixMicro()) }

// addAftermath records abandoned contexts and ended processes on the edges that they belong to. It matches by
// actor and context, because these events need not carry the cancel's id.
func (g *cancelGraph) addAftermath(e *Event) {
	switch e.Kind {
	case ContextAbandoned:
		if r := g.edges[edge{e.Actor.UUID, e.Peer.UUID, e.Context}]; e.Opener && r != nil {
			r.step.GivenUpMS = stamp(e.Time)
		}
		if r := g.byActor[e.Actor.UUID]; !e.Opener && r != nil {
			r.step.Ignored++
		}
	case ProcessStep:
		r := g.workerEdge(e)
		if e.isOwnProcess() {
			r = g.byNode[e.Peer.Node]
		}
		if r != nil {
			r.step.Process = append(r.step.Process, Rung{e.Outcome, e.TookMS, e.Count})
		}
	default:
	}
}

// workerEdge returns the edge that reached the context for which the process of e worked, or else the edge
// that reached its whole actor. It returns nil if the cancel did not reach that context.
func (g *cancelGraph) workerEdge(e *Event) *edgeInfo {
	if !g.contexts[e.Context] {
		return nil
	}
	return cmp.Or(g.byTarget[edge{to: e.Peer.UUID, context: e.Context}], g.byTarget[edge{to: e.Peer.UUID}])
}

// path returns the steps in order, each after the one that caused it.
func (g *cancelGraph) path(first *Event) (steps []Step) {
	began := first.Time
	for _, r := range g.edges {
		if r.asked.Before(began) {
			began = r.asked
		}
	}
	since := func(stamped float64) float64 {
		if stamped == 0 {
			return 0
		}
		return max(0, (stamped-stamp(began))/1000)
	}
	below := make(map[identity.UUID][]edge)
	for _, key := range g.order {
		below[key.by] = append(below[key.by], key)
	}
	done := make(map[edge]bool)
	var walk func(key edge, depth int)
	walk = func(key edge, depth int) {
		done[key] = true
		r := g.edges[key]
		r.step.Depth = depth
		if depth == 0 && !r.origin.IsZero() { // No event records the step from a canceller to a run.
			r.step.For, r.step.ByRun = r.origin, g.runs[key.by]
		}
		r.step.AfterMS = since(r.step.AfterMS)
		r.step.EndedMS = since(r.step.EndedMS)
		r.step.GivenUpMS = since(r.step.GivenUpMS)
		steps = append(steps, r.step)
		// An actor may be reached over many contexts. Drop its finished edges, so that they are not scanned
		// again each time.
		for len(below[key.to]) > 0 && done[below[key.to][0]] {
			below[key.to] = below[key.to][1:]
		}
		for _, next := range below[key.to] {
			if !done[next] && g.edges[next].hop > r.hop {
				walk(next, depth+1)
			}
		}
	}
	roots := slices.Clone(g.order)
	slices.SortStableFunc(roots, func(a, b edge) int { return g.edges[a].hop - g.edges[b].hop })
	// The roots are the first hop, and any edge whose predecessor is missing from the events.
	for _, key := range roots {
		if !done[key] {
			walk(key, 0)
		}
	}
	return steps
}
