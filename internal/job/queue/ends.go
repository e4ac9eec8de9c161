package queue

import (
	"context"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/journal"
)

// StoreEnds commits the last records of runs of node, which need not have been queued. It returns how many of the first
// ends are stored. It may be repeated, and its errors are those of [Client.Ask].
func (c *Client) StoreEnds(ctx context.Context, node identity.NodeID, ends []journal.RunRecord) (stored int, err error) {
	for stored < len(ends) {
		x := Exchange{Node: node}
		room := min(MaxPart, c.Bus.MaxPayload()/2)
		for _, end := range ends[stored:] {
			c.Fit(&end)
			if room -= end.Size(); room < 0 && len(x.Ended) > 0 {
				break
			}
			x.Ended = append(x.Ended, end)
		}
		if _, err := c.Ask(ctx, &x); err != nil {
			return stored, err
		}
		stored += len(x.Ended)
	}
	return stored, nil
}
