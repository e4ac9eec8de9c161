package daemon

import (
	"context"

	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/job/failures"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

// serveBatches starts the services that answer nodes from the history. They count the runs of a batch, find the run or
// batch that an id names, and group failures. r.stopBatches stops them.
func (r *registrar) serveBatches() error {
	source := batches.Source{
		List:  func(_ context.Context, q journal.RunQuery) (journal.RunList, error) { return r.history.Page(q), nil },
		Store: r.history,
	}
	stopCounts, err := batches.Serve(r.data, r.cfg.Realm, source)
	if err != nil {
		return err
	}
	quick := func(_ context.Context, q journal.RunQuery) (journal.RunList, error) {
		return r.history.QuickPage(q), nil
	}
	stopIDs, err := runs.ServeIDs(r.data, r.cfg.Realm, quick, r.history.Batches, batches.IDs{History: r.history}.Owns)
	if err != nil {
		stopCounts()
		return err
	}
	stopFailures, err := failures.NewSource(r.history, &queue.Client{Bus: r.data, Realm: r.cfg.Realm}).Serve(r.data, r.cfg.Realm)
	if err != nil {
		stopIDs()
		stopCounts()
		return err
	}
	r.stopBatches = func() {
		stopFailures()
		stopIDs()
		stopCounts()
	}
	return nil
}
