package httpapi

import (
	"context"
	"slices"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/journal"
)

// This file explains ids to an owner who may not observe the cluster. The search leaves out the work of others from the
// start, so no answer depends on it.

// ExplainFor is [Server.Explain] within the work of owner. It returns what [runs.ExplanationFor] allows. The id of any
// other work is unknown.
func (s *Server) ExplainFor(id, owner string) (*journal.Explanation, error) {
	x, err := (&Server{cfg: s.cfg, explainsFor: owner}).Explain(id)
	if err != nil {
		return nil, err
	}
	if x = runs.ExplanationFor(owner, x); x == nil {
		return nil, &journal.UnknownError{ID: id, Oldest: s.oldestEvent()}
	}
	return x, nil
}

// ownEvents returns the events of the work of owner, of the cancels that owner began, and of lost nodes. It modifies
// the slice events.
func ownEvents(events []journal.Event, owner string) []journal.Event {
	isOwn := func(e *journal.Event) bool {
		who, _ := e.Asked()
		return journal.IsOwnedBy(starterOf(e).Name, owner) || journal.IsOwnedBy(who.Name, owner)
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

// starterOf returns who has started the run, the request or the context of e, or zero if e does not say.
func starterOf(e *journal.Event) identity.ActorID {
	switch hasContext := e.Context != (identity.UUID{}); {
	case e.Opener, e.Kind == journal.RunStarted, e.Kind == journal.RunEnded, e.Kind == journal.CancelReached && !hasContext:
		return e.Actor
	case !hasContext, e.Kind == journal.CancelRequested, e.Kind == journal.CancelAnswered, e.Kind == journal.ProcessStep:
		return identity.ActorID{}
	}
	return e.Peer
}

// locate asks the nodes for the running work with that id.
func (s *Server) locate(ctx context.Context, id string) (journal.Located, error) {
	found, err := s.cfg.Locate(ctx, id)
	if s.explainsFor != "" {
		found.Targets, err = runs.OwnTargets(s.explainsFor, found.Targets, err, func(whole string) ([]journal.Target, error) {
			one, err := s.cfg.Locate(ctx, whole)
			return one.Targets, err
		})
	}
	return found, err
}
