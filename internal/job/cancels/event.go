package cancels

import (
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

// StarterOf returns who has started the run, the request or the context of e, or zero if e does not say.
func StarterOf(e *journal.Event) identity.ActorID {
	switch hasContext := e.Context != (identity.UUID{}); {
	case e.Opener, e.Kind == journal.RunStarted, e.Kind == journal.RunEnded, IsOfRequest(e):
		return e.Actor
	case !hasContext, e.Kind == journal.CancelRequested, e.Kind == journal.CancelAnswered, e.Kind == journal.ProcessStep:
		return identity.ActorID{}
	}
	return e.Peer
}

// TargetOf returns who does the work of e, or is asked to end. That is an actor, unless a request is canceled by its id.
func TargetOf(e *journal.Event) identity.ActorID {
	switch {
	case e.Opener, e.Kind == journal.RunStarted, e.Kind == journal.RunEnded, e.Kind == journal.CancelRequested, e.Kind == journal.CancelAnswered:
		return e.Peer
	default:
		return e.Actor
	}
}

// IsOfRequest reports whether e says that a cancel reached a request. Only these are reached without a context.
func IsOfRequest(e *journal.Event) bool {
	return e.Kind == journal.CancelReached && e.Context == identity.UUID{}
}

// tools names the actors that announce the MCP tools of apps, and the endpoint that lists those of a pool.
const tools = "mcp:tools"

// IsInternal reports whether e is about work that nodes do for each other: a service, or a list of MCP tools.
func IsInternal(e *journal.Event) bool {
	target := TargetOf(e)
	isAnnouncer := target.Name == tools && (e.Endpoint == "" || e.Endpoint == "announcement")
	return isAnnouncer || e.Endpoint == tools || target.UUID == work.ServiceUUID(target.Node.UUID, target.Name)
}
