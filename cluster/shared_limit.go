package cluster

import (
	"fmt"

	"github.com/tandem-actors/tandem/internal/runproto/goworker"
)

// ShareLimit returns the same endpoints, of which one actor does at most so many runs at once, all together. It is one
// pool of workers for many kinds of jobs:
//
//	node.Spawn(ctx, "jobs", cluster.ShareLimit(10, Mail.Serve(mail), Resize.Serve(resize))...)
//
// Of the waiting runs of one owner, the one with the highest priority begins next, whatever its endpoint. Those with equal
// priorities begin in the order in which they were queued. Owners take turns. All else is as for [Endpoint.WithLimit],
// also the wait of a handler for a run that needs the same limit.
//
// Spawning the actor fails with [ErrMisuse] if runs is not positive, if an endpoint also has a limit of its own, a second
// shared one or a [Mailbox], or if the actor is an entity. It also fails if another actor of the node has one of the
// returned endpoints, because priorities do not apply across actors. Each node has the whole limit for itself.
func ShareLimit(runs int, endpoints ...Endpoint) []Endpoint {
	limit := &goworker.SharedLimit{Runs: runs}
	sharing := make([]Endpoint, len(endpoints))
	for i, e := range endpoints {
		sharing[i] = e.withPolicy(func(p *goworker.Policy) error {
			if p.Shared != nil {
				return fmt.Errorf("%w: it has two shared limits: pass it to ShareLimit only once", ErrMisuse)
			}
			p.Shared = limit
			if runs <= 0 {
				return fmt.Errorf("%w: ShareLimit: want a positive number, not %d", ErrMisuse, runs)
			}
			return nil
		})
	}
	return sharing
}
