package runs

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/journal"
)

// ErrNoQueue is the error of [Client.Queue] if all managers are of earlier releases.
var ErrNoQueue = fmt.Errorf("%w that waits: that needs a node of this release", ErrNoManager)

// Queue adds a run that waits for a worker of any actor with that name, and returns it at once. ctx comes from
// [cluster.Node.As], whose uuid becomes the id of the run. The queued runs of one owner start in the order of their ids.
//
// After a [*cluster.LinkLost], the run may exist. After any other error it does not.
func (c Client) Queue(ctx context.Context, name string, spec Spec) (journal.Run, error) {
	me, _ := cluster.Self(ctx)
	actors, err := c.Node.FindAll(ctx, name)
	if err != nil {
		return journal.Run{}, err
	}
	run, err := c.queueOn(ctx, nodesOf(actors), submission{me.UUID, name, spec})
	if !errors.Is(err, ErrNoQueue) {
		return run, err
	}
	keepers, err := c.keepers(ctx)
	if err != nil {
		return run, err
	}
	return c.queueOn(ctx, keepers, submission{me.UUID, name, spec})
}

// queueOn gives s to the first of nodes that takes it.
func (c Client) queueOn(ctx context.Context, nodes []identity.NodeID, s submission) (journal.Run, error) {
	me, _ := cluster.Self(ctx)
	refusal := ErrNoQueue
	for _, node := range nodes {
		manager := c.Node.Service(node, service)
		// The call has an id of its own and takes a late answer, for the reasons in startOn.
		run, err := queueRun.Call(c.Node.As(ctx, me.Name, identity.New()), manager.WithLateMessages(), s)
		switch {
		case manager.Refused(err, cluster.ErrNotFound), manager.Refused(err, cluster.ErrNoEndpoint):
		case manager.Refused(err, cluster.ErrBusy):
			refusal = &refusalError{err.Error(), cluster.ErrBusy}
		case manager.Refused(err, cluster.ErrDraining):
			refusal = &refusalError{err.Error(), cluster.ErrDraining}
		case errors.As(err, new(*cluster.LinkLost)):
			return run, fmt.Errorf("run %v may have been queued: %w", s.ID, err)
		default:
			return run, err
		}
	}
	return journal.Run{}, refusal
}

// nodesOf returns the nodes of actors, the oldest first. All clients thus choose the same node for the queued runs of a
// name, also after another node has joined, and that keeps the runs in order.
func nodesOf(actors []*cluster.Portal) (nodes []identity.NodeID) {
	for _, p := range actors {
		nodes = append(nodes, p.ID().Node)
	}
	return oldestFirst(nodes)
}

// oldestFirst sorts nodes by the time of their start, and removes duplicates.
func oldestFirst(nodes []identity.NodeID) []identity.NodeID {
	slices.SortFunc(nodes, func(a, b identity.NodeID) int { return bytes.Compare(a.UUID[:], b.UUID[:]) })
	return slices.Compact(nodes)
}

// keepers returns some nodes that have a manager, the oldest first.
func (c Client) keepers(ctx context.Context) ([]identity.NodeID, error) {
	list, err := c.List(ctx, journal.RunQuery{Limit: 1})
	return oldestFirst(list.Keepers), err
}
