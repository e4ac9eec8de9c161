package queue

import (
	"context"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

// StoreEnds commits the final records of runs of node. It splits them into messages
// that fit the bus, each with at least one record, and returns how many leading records are stored. After an error, the
// call may safely be repeated. requeues has the requests of the runs that have snoozed, and may be nil.
func (c *Client) StoreEnds(ctx context.Context, node identity.NodeID, ends []journal.RunRecord, requeues map[identity.UUID]*Requeue) (stored int, err error) {
	for stored < len(ends) {
		// An Exchange is a node's report to the dispatcher. The records take at most half a message, as a margin.
		x := Exchange{Node: node}
		room := min(MaxPart, c.Bus.MaxPayload()/2)
		for _, end := range ends[stored:] {
			end.Trim()
			requeue := requeues[end.Run.ID]
			if room -= EndSize(&end, requeue); room < 0 && len(x.Ended) > 0 {
				break
			}
			x.AddEnd(end, requeue)
		}
		if _, err := c.Ask(ctx, &x); err != nil {
			return stored, err
		}
		stored += len(x.Ended)
	}
	return stored, nil
}

// EndSize returns roughly how many bytes [Exchange.AddEnd] adds.
func EndSize(end *journal.RunRecord, requeue *Requeue) int {
	if requeue == nil {
		return end.Size()
	}
	return 2*end.Size() + len(requeue.Waiting.Request)
}

// AddEnd adds the end of an attempt to x. requeue is nil unless the run is to wait again without a retry.
func (x *Exchange) AddEnd(end journal.RunRecord, requeue *Requeue) {
	x.Ended = append(x.Ended, end)
	if requeue != nil {
		x.Requeues = append(x.Requeues, *requeue)
	}
}

// isEmpty reports whether x neither says nor asks anything about runs.
func (x *Exchange) isEmpty() bool {
	items := len(x.Wants) + len(x.States) + len(x.Ended) + len(x.Returned) + len(x.Renew)
	return items == 0 && !x.IsUnsure && x.Input == nil
}
