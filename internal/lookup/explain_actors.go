package lookup

import (
	"context"
	"slices"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/base/idtext"
	"github.com/tandem-actors/tandem/internal/job/cancels"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/uncertain"
)

// In events, requests, runs, nodes and their services look like actors. This file tells them apart.

// withoutInternal drops the events of work that nodes do for each other, unless id names that work. It modifies the
// slice events.
func withoutInternal(events []journal.Event, id string) []journal.Event {
	return slices.DeleteFunc(events, func(e journal.Event) bool {
		return cancels.IsInternal(&e) && !idtext.EndsWith(e.Context, id) && !idtext.EndsWith(cancels.TargetOf(&e).UUID, id)
	})
}

// isUp reports whether the registry has a as a living actor.
func (s search) isUp(a identity.ActorID) bool {
	return a.Name != "" && slices.ContainsFunc(s.Actors(discovery.Query{Name: a.Name}), func(r discovery.Record) bool { return r.Actor.UUID == a.UUID })
}

// actorTest returns a function that reports whether events or the registry show that something is, or was, an actor.
func (s search) actorTest(events []journal.Event) func(identity.ActorID) bool {
	isActor := make(map[identity.UUID]bool)
	for i := range events {
		e := &events[i]
		if e.Context != (identity.UUID{}) || e.Kind == journal.ActorRegistered || e.Kind == journal.ActorCanceled {
			isActor[cancels.TargetOf(e).UUID] = true
		}
	}
	isListed := map[string]bool{"": true} // The requests of one owner share a name, and need only one query.
	return func(a identity.ActorID) bool {
		if !isActor[a.UUID] && !isListed[a.Name] {
			isListed[a.Name] = true
			for _, r := range s.Actors(discovery.Query{Name: a.Name, All: true}) {
				isActor[r.Actor.UUID] = true
			}
		}
		return isActor[a.UUID]
	}
}

// countActors corrects the count of x, which includes every caller that its cancel has reached.
func (s search) countActors(x *journal.Explanation, events []journal.Event) {
	isActor, reached := s.actorTest(events), make(map[identity.UUID]bool)
	for _, step := range x.Path {
		if step.Told && isActor(step.Actor) {
			reached[step.Actor.UUID] = true
		}
	}
	x.Actors = len(reached)
}

// correctBystander corrects x if its subject has only asked for a cancel, or was told of one. A living actor still runs,
// and what never was an actor is a request.
func (s search) correctBystander(x *journal.Explanation, events []journal.Event) {
	if x.Outcome != "asked" && x.Outcome != "told" {
		return
	}
	if s.isUp(x.Actor) {
		*x = journal.Explanation{ID: x.ID, Of: runs.KindActor, Actor: x.Actor, Outcome: journal.OutcomeRunning, Others: append(x.Others, x.Wave)}
	} else if x.Actor.UUID != x.Actor.Node.UUID && !s.actorTest(events)(x.Actor) {
		x.Job = x.Actor.UUID
	}
}

// confirmActor returns an error unless the actor, node or request of x is known to live. One whose node died leaves no
// event.
func (s search) confirmActor(ctx context.Context, x *journal.Explanation, id identity.UUID) error {
	if s.isUp(x.Actor) {
		return nil
	}
	if x.Actor.Node.UUID == id { // It is a node, so any answer proves that it lives.
		if _, err := s.History.IsRunning(ctx, x.Actor.Node, id); err != nil {
			return uncertain.Because("this node does not answer")
		}
		return nil
	}
	why := "it is not registered, and no event says whether it has ended"
	if actorname.IsEntity(x.Actor.Name) {
		why = "it is not registered, and an entity leaves no event if it ends as idle, moves, or goes with its node; " +
			"for the reason, give tandem explain its name, " + actorname.Shown(x.Actor.Name)
	}
	found, err := s.explainRunning(ctx, x.ID, uncertain.Because(why))
	if err == nil {
		*x = *found
	}
	return err
}

// withRecord returns the explanation of the stored run that x is about, or x if there is none. Events may describe only
// an earlier attempt, the request that stood in for the waiting run, or a cancel that came after a verdict.
func (s search) withRecord(x *journal.Explanation) *journal.Explanation {
	id := RootOf(x)
	if s.Stored == nil || id == (identity.UUID{}) {
		return x
	}
	if x.Of == runs.KindRun && x.Outcome != journal.RunCanceled { // Its record or its own last event says that.
		return x
	}
	found := s.Stored(journal.RunQuery{ID: id.String(), By: s.owner, Limit: 1}).Runs
	if len(found) > 0 && found[0].State == journal.RunQueued { // Only the dispatcher knows why it waits.
		found = append(s.runsWithID(id.String()).Runs, found...)
	}
	if len(found) == 0 {
		return x
	}
	run := found[0].Explain()
	switch {
	case x.Of == runs.KindRun && run.Outcome != journal.RunLost:
		return x
	case run.Outcome == journal.RunCanceled && run.Canceller.Equal(x.Origin):
		run.Origin, run.Cause = x.Origin, x.Cause
		run.Wave, run.Trace = x.Wave, x.Trace
		run.Path, run.Contexts = x.Path, x.Contexts
	}
	return run
}
