package dashboard

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/tandem-actors/tandem/internal/job/listing"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

const (
	maxCounted = 1000           // Runs that are read for one figure.
	failedSpan = 24 * time.Hour // The failures of work that was requested within this time are counted.
)

// totals are the figures with which the overview begins. They count runs and calls.
type totals struct {
	Running figure `json:"running"`
	Waiting figure `json:"waiting"`
	Failed  figure `json:"failed"`
	Doubt   string `json:"doubt,omitempty"`
}

// A figure is a count, or its lower bound.
type figure struct {
	N    int  `json:"n"`
	More bool `json:"more,omitempty"`
}

func (d *Dashboard) showTotals(r *http.Request, u user) (totals, error) {
	return loadCached(r.Context(), d.listCache, cacheKeyOf(r, user{Only: u.Only}, ""), func(ctx context.Context) (totals, error) {
		return d.count(ctx, u.Only), nil
	})
}

// count counts the running, waiting and recently failed work of owner, or of everyone if that is empty. Runs come from
// the history, and open calls from the nodes. Each read stops at maxCounted, and More then marks the figure as a lower
// bound. Doubt keeps the first reason why a figure may be incomplete.
func (d *Dashboard) count(ctx context.Context, owner string) (t totals) {
	stored := func(q journal.RunQuery) figure {
		q.By, q.Limit = owner, maxCounted
		list := d.cfg.History.Scan(q)
		t.Doubt = cmp.Or(t.Doubt, list.Doubt)
		return figure{len(list.Runs), list.More}
	}
	// A run is unknown while its node does not answer, and may well be running.
	t.Running = stored(journal.RunQuery{States: journal.RunRunning + "," + journal.RunUnknown})
	t.Waiting = stored(journal.RunQuery{States: journal.RunQueued})
	// CallStates are the states failed, deadline and lost.
	t.Failed = stored(journal.RunQuery{States: runs.CallStates, Since: time.Now().Add(-failedSpan), Calls: true})
	// The dispatcher knows the exact number of waiting runs, but only for all owners together.
	if t.Waiting.More && owner == "" && d.cfg.Queue != nil {
		if status, err := d.cfg.Queue.Glance(ctx); err == nil {
			t.Waiting = figure{}
			for i := range status.Queues {
				t.Waiting.N += status.Queues[i].Waiting
			}
		}
	}
	calls, err := d.findJobs(ctx, owner, maxCounted)
	t.Doubt = cmp.Or(t.Doubt, calls.Doubt)
	if err != nil {
		t.Doubt = cmp.Or(t.Doubt, "calls are not counted: "+err.Error())
	}
	for i := range calls.Jobs {
		if calls.Jobs[i].State == listing.Waiting {
			t.Waiting.N++
		} else {
			t.Running.N++
		}
	}
	// The list was truncated. Running calls come first in it, so their count is complete if it ends with a waiting
	// call.
	if calls.More {
		t.Waiting.More = true
		t.Running.More = t.Running.More || len(calls.Jobs) == 0 || calls.Jobs[len(calls.Jobs)-1].State != listing.Waiting
	}
	return t
}
