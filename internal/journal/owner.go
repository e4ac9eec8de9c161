package journal

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/link/hedge"
)

// IsOwnedBy reports whether work that was started under name belongs to owner. A gateway starts work under
// the name of a token, and puts the client's claim after a slash. So alice owns the work of alice/bob, too.
func IsOwnedBy(name, owner string) bool { return name == owner || strings.HasPrefix(name, owner+"/") }

// LocateOwned asks the registrars of a realm for the work of owner: the contexts and requests whose opener
// has a name for which [IsOwnedBy] is true. The work of registered actors and of services is left out.
func LocateOwned(ctx context.Context, bus Bus, realm, owner string) (found Located, err error) {
	answer, err := hedge.Ask(ctx, bus, newSubjects(realm).owned(), []byte(owner), slowSearch)
	if err != nil {
		return found, err
	}
	if err := decoder.Unmarshal(answer, &found); err != nil {
		return found, fmt.Errorf("locate the work of %q: %w", owner, err)
	}
	return found, nil
}

// findOwned answers [LocateOwned].
func (l *Locator) findOwned(owner string) (found Located) {
	nodes, actors, uncertainty := l.match(func(a identity.ActorID) bool { return IsOwnedBy(a.Name, owner) })
	isActor := make(map[identity.UUID]bool, len(actors))
	for _, a := range actors {
		isActor[a.UUID] = true
	}
	answers, silent := askAll(l.Bus, newSubjects(l.Realm), nodes, question{Running: true, Owner: owner}, len(nodes))
	found.Doubt, found.Silent = uncertainty, silent[:min(len(silent), maxBatch)]
	var work []Event
	hasContext := make(map[identity.UUID]bool) // By opener.
	for _, b := range answers {
		before := len(work)
		for _, e := range b.Events {
			if !isActor[e.opener().UUID] {
				work = append(work, e)
				hasContext[e.opener().UUID] = hasContext[e.opener().UUID] || e.Context != identity.UUID{}
			}
		}
		found.More = found.More || len(work) > before && b.Running > len(b.Events)
	}
	// A request that has a context is represented by that context, so drop its own entry.
	work = slices.DeleteFunc(work, func(e Event) bool { return e.Context == identity.UUID{} && hasContext[e.opener().UUID] })
	sortForCancel(work)
	found.More = found.More || len(work) > maxBatch
	for _, e := range work[:min(len(work), maxBatch)] {
		found.Targets = append(found.Targets, Target{e.Actor, e.Context, e.Endpoint, e.opener()})
	}
	return found
}

// sortForCancel puts work in the order in which to cancel it. Waiting requests come first, or they would get
// the workers that the other cancels free. Work that is already being canceled comes last, because an answer
// may not have room for everything.
func sortForCancel(work []Event) {
	rank := func(e *Event) int {
		switch {
		case !e.Canceller.IsZero():
			return 3
		case e.isCall():
			return 2
		case e.Context != identity.UUID{}:
			return 1
		}
		return 0
	}
	slices.SortStableFunc(work, func(a, b Event) int { return cmp.Compare(rank(&a), rank(&b)) })
}
