package failures

import (
	"context"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/link/lag"
)

// retriesTimeout is how long a list of runs waits to learn which of them were retried.
const retriesTimeout = 2 * time.Second

// Retries maps the ids of those unsuccessful runs that were retried to the ids of the new runs. A list must work without
// that, so Retries returns what it has if the registrars are slow or down.
func (c Client) Retries(ctx context.Context, all []journal.Run) map[identity.UUID]identity.UUID {
	var failed []*journal.Run
	for i := range all {
		if run := &all[i]; run.IsOver() && run.State != journal.RunOK && !run.Call {
			failed = append(failed, run)
		}
	}
	ctx, stop := lag.WithTimeout(ctx, retriesTimeout)
	defer stop()
	retries := make(map[identity.UUID]identity.UUID)
	for page := range slices.Chunk(failed, pageSize) {
		var q question
		for _, run := range page {
			q.RetryIDs = append(q.RetryIDs, queue.RetryID(run.ID, run.By))
		}
		a, err := c.ask(ctx, q)
		if err != nil || len(a.RetriedAs) != len(page) {
			break
		}
		for i, again := range a.RetriedAs {
			if again != (identity.UUID{}) {
				retries[page[i].ID] = again
			}
		}
	}
	return retries
}

// retriedAs answers one question of [Client.Retries].
func (s *Source) retriedAs(ids []identity.UUID) (a answer) {
	ids = ids[:min(len(ids), pageSize)]
	records, _ := s.Store.Records(ids) // Those that it has found are right.
	for _, id := range ids {
		a.RetriedAs = append(a.RetriedAs, queue.RetryIn(records[id]))
	}
	return a
}
