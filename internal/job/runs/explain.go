package runs

import (
	"context"
	"time"

	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/journal"
)

// whyTimeout is how long an answer that has everything else waits for the cause of a wait.
const whyTimeout = 2 * time.Second

// WhyQueued returns why run waits. It returns nil if run is not queued, or the registrars cannot tell.
func (c Client) WhyQueued(ctx context.Context, run journal.Run) *journal.Wait {
	if run.State != journal.RunQueued {
		return nil
	}
	ctx, stop := context.WithTimeout(ctx, whyTimeout)
	defer stop()
	list, err := c.List(ctx, journal.RunQuery{ID: run.ID.String(), Limit: 1, Waits: true})
	if err != nil || len(list.Runs) == 0 {
		return nil
	}
	return list.Runs[0].Waits
}

// Explain asks a registrar who stopped the work with that id. If c has an Owner, it searches only the work of that
// owner, and returns what that owner may see.
func (c Client) Explain(ctx context.Context, id string) (*journal.Explanation, error) {
	if c.Owner == "" {
		// Search all work. If several owners use the id, the caller's own work wins.
		return c.explainOwnFirst(ctx, id)
	}
	return c.Node.Internal(door.Key{}).Journal().Explain(ctx, id, c.Owner)
}
