package dashboard

import (
	"context"
	"math"
	"net/http"
	"strconv"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/job/failures"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

const (
	defaultBatches = 20
	// maxGrouped is how many of the newest failed runs of a batch are grouped by their errors.
	maxGrouped = 20_000
)

// finder returns a finder of batches that reads this registrar's history directly, without a request over NATS.
func (d *Dashboard) finder() batches.Finder {
	h := d.cfg.History
	list := func(_ context.Context, q journal.RunQuery) (journal.RunList, error) {
		// Include the summaries of arguments. Responses are filtered for their user before they are sent.
		q.Private = true
		return h.Page(q), nil
	}
	return batches.Finder{List: list, Queue: d.cfg.Queue, Local: &batches.Source{List: list, Store: h}}
}

// listBatches returns the latest batches that u may see. The cache key includes the user's owner, because a batch that
// the user shares with others counts only the user's runs.
func (d *Dashboard) listBatches(r *http.Request, u user) (list batches.BatchList, err error) {
	limit, err := limitOf(r, defaultBatches, batches.MaxList)
	if err != nil {
		return list, err
	}
	me := web.Owner(r.Context())
	q := cacheKeyOf(r, user{Only: u.Only}, strconv.Itoa(limit)+" "+me)
	return loadCached(r.Context(), d.listCache, q, func(ctx context.Context) (batches.BatchList, error) {
		// The empty label matches all batches. u.Only, if set, is the one owner whose batches u may list.
		return d.finder().Recent(ctx, "", u.Only, me, limit)
	})
}

// batchDetails is all that the page of a batch shows, but the list of its runs.
type batchDetails struct {
	batches.Batch
	LeftSeconds  float64           `json:"left_seconds,omitempty"`
	Failures     []*failures.Group `json:"failures"`
	MoreFailures int               `json:"more_failures,omitempty"`
	Ungrouped    int               `json:"ungrouped,omitempty"` // Older failed runs, which were not read.
}

// showBatch returns the counts of a batch. It reads the newest ended runs to group the failures, and to estimate the
// time that is left.
func (d *Dashboard) showBatch(r *http.Request, u user) (batchDetails, error) {
	q := cacheKeyOf(r, u, "")
	return loadCached(r.Context(), d.listCache, q, func(ctx context.Context) (details batchDetails, err error) {
		selected, err := d.resolverFor(u).Batch(ctx, q.id)
		if err != nil {
			return details, err
		}
		s := &batchStats{history: d.cfg.History, wasRetried: make(map[identity.UUID]bool)}
		f := d.finder()
		// While counting, Describe reports the failed runs that were retried. They no longer count as failures.
		f.Local.Repeated = func(run identity.UUID) { s.wasRetried[run] = true }
		if details.Batch, err = f.Describe(ctx, selected); err != nil {
			return details, err
		}
		failed := details.Counts.Failed()
		// Successful runs serve only the estimate, which uses the last recentEnds to finish. The history is ordered by
		// request, not by end, so more are read.
		s.read(selected.Query(), min(details.Counts.OK, 5*recentEnds), journal.RunOK, func([]journal.Run) bool { return true })
		details.Failures, details.MoreFailures, details.Ungrouped = d.failures.ByCause(func(yield func([]journal.Run) bool) {
			s.read(selected.Query(), min(failed, maxGrouped), runs.CallStates+","+journal.RunCanceled, yield)
		}, u.Viewer.Reader())
		details.Ungrouped += max(failed-maxGrouped, 0)
		// Paused batches and runs restored from a backup (Held) wait for a person, so their time cannot be estimated.
		if !details.Paused {
			details.LeftSeconds = math.Ceil(timeLeft(s.spans, details.Counts.Open()-details.Held, time.Now()).Seconds())
		}
		return details, nil
	})
}
