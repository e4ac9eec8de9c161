package runs

import (
	"context"
	"time"

	"github.com/tandem-actors/tandem/internal/journal"
)

// quickLookup is how long a poll tries the quick lookup before it turns to the thorough one.
const quickLookup = 1500 * time.Millisecond

// Poll is [Client.Find] for a client that wants only the state and the result. It does not wait long for the node of the
// run if the store has a true answer: an open state, which may be unknown, or an end with its result.
func (c Client) Poll(ctx context.Context, id string) (journal.Run, error) {
	if _, isWhole := wholeID(id); !isWhole {
		return c.Find(ctx, id)
	}
	quick, stop := context.WithTimeout(ctx, quickLookup)
	defer stop()
	a, err := c.askID(quick, idQuestion{ID: id})
	if err != nil || len(a.Runs) != 1 || c.needsNode(quick, &a.Runs[0]) {
		return c.Find(ctx, id)
	}
	return a.Runs[0], nil
}

// needsNode reports whether run may have a result that only its node has, which has not said so.
func (c Client) needsNode(ctx context.Context, run *journal.Run) bool {
	if run.State != journal.RunOK || run.Kept {
		return false
	}
	record, err := c.Record(ctx, *run)
	return err != nil || record.NoResult || record.Partial
}
