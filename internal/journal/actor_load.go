package journal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/protocol/calls"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

// maxActors is for how many names other than pools a node reports work.
const maxActors = 2 * maxBatch

// A WorkSource counts the work of all actors of a node. Its names are those of countedName.
type WorkSource interface {
	// Ends returns the ended jobs. isPartial says that some names are missing.
	Ends() (byName map[string]work.Pool, isPartial bool)
	// CountPool keeps the counts of a name until stop is called.
	CountPool(name string) (stop func())
	// Load returns what runs and waits outside of pools, with the running jobs of one name.
	Load(jobsOf string, isPool func(name string) bool) map[string]*work.Actor
}

// countedName returns the name under which the jobs of a pool or actor count. Those of a host are its entities'.
func countedName(actor string) string { return cmp.Or(actorname.HostedQueue(actor), actor) }

// describeActors returns the work outside of pools. ends are the ended jobs of the other names.
func (n *Node) describeActors(jobsOf string, ends map[string]work.Pool, pools map[string]bool) *work.Actors {
	all := n.Work.Load(jobsOf, func(name string) bool { return pools[name] })
	for name, counted := range ends {
		if all[name] == nil {
			all[name] = &work.Actor{Name: name}
		}
		all[name].Work.CountID, all[name].Work.Ends = counted.CountID, counted.Ends
	}
	// The last ones are left out first.
	rank := func(a *work.Actor) int {
		switch {
		case a.Name == jobsOf:
			return 0
		case len(a.Work.Ends) > 0:
			return 1
		}
		return 2
	}
	sorted := slices.SortedFunc(maps.Values(all), func(a, b *work.Actor) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.Name, b.Name))
	})
	actors := &work.Actors{IsPartial: len(sorted) > maxActors}
	for _, a := range sorted[:min(len(sorted), maxActors)] {
		if w := &a.Work; len(w.Jobs) > 0 {
			slices.SortFunc(w.Jobs, func(a, b work.Job) int { return a.Since.Compare(b.Since) })
			w.Jobs = w.Jobs[:min(len(w.Jobs), maxBatch)]
			n.describeJobs(w.Jobs, time.Time{})
		}
		actors.All = append(actors.All, *a)
	}
	return actors
}

// halveActors drops half of the names that are no pools, and reports whether there were any.
func (b *batch) halveActors() (hasShrunk bool) {
	if b.Actors == nil || len(b.Actors.All) == 0 {
		return false
	}
	b.Actors.All, b.Actors.IsPartial = b.Actors.All[:len(b.Actors.All)/2], true
	return true
}

// checkActors is checkPoolWork for the other names. actors may be nil.
func checkActors(actors *work.Actors) error {
	for i := 0; actors != nil && i < len(actors.All); i++ {
		a := &actors.All[i]
		if a.Running < 0 {
			return errors.New("an actor with fewer jobs than none")
		}
		a.Name = clip(a.Name)
		if err := checkPoolWork(&a.Work); err != nil {
			return err
		}
	}
	return nil
}

// AskCallers asks a node who has called an actor.
func (c *Collector) AskCallers(ctx context.Context, node identity.UUID, actor string) (*calls.Counts, error) {
	b, err := c.ask(ctx, node, must.Get(encoder.Marshal(question{CallersOf: actor})))
	if err != nil {
		return nil, fmt.Errorf("ask node %v who calls %q: %w", node, actor, err)
	}
	for i := 0; b.Callers != nil && i < len(b.Callers.Rows); i++ {
		r := &b.Callers.Rows[i]
		r.Caller, r.Endpoint = clip(r.Caller), clip(r.Endpoint)
		r.Failed = min(r.Failed, r.Calls)
	}
	return b.Callers, nil
}
