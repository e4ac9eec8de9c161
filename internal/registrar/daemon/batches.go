package daemon

import (
	"context"

	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/journal"
)

// serveBatches starts two services that answer nodes from the history. One counts the runs of a batch, and the other
// finds the run or batch that an id names. r.stopBatches stops both.
func (r *registrar) serveBatches() error {
	source := batches.Source{
		List:  func(_ context.Context, q journal.RunQuery) (journal.RunList, error) { return r.history.Page(q), nil },
		Store: r.history,
	}
	stopCounts, err := batches.Serve(r.data, r.cfg.Realm, source)
	if err != nil {
		return err
	}
	stopIDs, err := runs.ServeIDs(r.data, r.cfg.Realm, source.List, r.history.Batches, batches.IDs{History: r.history}.Owns)
	if err != nil {
		stopCounts()
		return err
	}
	r.stopBatches = func() {
		stopIDs()
		stopCounts()
	}
	return nil
}
