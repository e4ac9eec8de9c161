package daemon

import (
	"context"

	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/journal"
)

// serveBatches counts the runs of batches for nodes, and tells them what ids mean, from the history.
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
