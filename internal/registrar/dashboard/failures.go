package dashboard

import (
	"cmp"
	"context"
	"log/slog"
	"net/http"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/job/failures"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/lookup"
	"github.com/tandem-actors/tandem/internal/protocol/uncertain"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// failureQuery returns the failures that the parameters of r select for u. Most are those of the list of runs.
func failureQuery(r *http.Request, u user) (q failures.Query, err error) {
	f, err := filterOf(r, u)
	if err != nil {
		return q, err
	}
	q = failures.Query{Since: f.query.Since, Until: f.query.Until, Reader: u.Viewer.Reader(), Filter: failures.Filter{
		By: cmp.Or(f.query.By, u.Only), Pool: f.pool, Function: f.function, Machine: r.URL.Query().Get("machine"), Schedule: f.schedule, Group: f.group,
	}}
	if f.within > 0 {
		q.Since = time.Now().Add(-f.within)
	}
	if !u.Allows(q.By) {
		return q, &lookup.NotOwnError{Owner: u.Only}
	}
	return q, nil
}

func (d *Dashboard) listFailures(r *http.Request, u user) (failures.Report, error) {
	q, err := failureQuery(r, u)
	if err != nil {
		return failures.Report{}, err
	}
	return loadCached(r.Context(), d.listCache, cacheKeyOf(r, u, r.URL.RawQuery), func(ctx context.Context) (failures.Report, error) {
		return d.failures.Report(ctx, q)
	})
}

type attentionList struct {
	Attention []failures.Attention `json:"attention"`
	Doubt     string               `json:"doubt,omitempty"`
}

// showAttention has only names and counts, so all users who see the same owners share a cached answer.
func (d *Dashboard) showAttention(r *http.Request, u user) (attentionList, error) {
	return loadCached(r.Context(), d.listCache, cacheKeyOf(r, user{Only: u.Only}, ""), func(ctx context.Context) (list attentionList, _ error) {
		list.Attention, list.Doubt = d.failures.Attention(ctx, u.Only)
		return list, context.Cause(ctx)
	})
}

// retryFailures queues the failed runs again that the parameters of r select. It continues if the browser disconnects.
func (d *Dashboard) retryFailures(r *http.Request, u user) (result failures.Retried, err error) {
	var in retryForm
	if err := readBody(r, &in); err != nil {
		return result, err
	}
	q, err := failureQuery(r, u)
	if err != nil {
		return result, err
	}
	if len(r.URL.Query()) == 0 {
		return result, invalid("select the failures to retry")
	}
	if err := failures.CheckParameters(r.URL.RawQuery, "within"); err != nil {
		return result, invalid("%v", err)
	}
	ctx, done := d.beginAction(longAction)
	defer done()
	by := web.Caller(r.Context())
	// Log: The user in `by` queues the failed runs again that `filter` selects.
	d.cfg.Logger.Info("dashboard repeats failed runs", slog.String("filter", r.URL.RawQuery), slog.String("by", by))
	err = d.cfg.WithNode(ctx, func(n *cluster.Node) (err error) {
		result, err = failures.Client{Node: n}.Retry(withOrigin(ctx, r), q, by, batches.Retry{Also: in.Also, NoInput: in.NoInput})
		return err
	})
	return result, err
}

// RetryOf returns the id of the run that repeats run, or zero if there is none.
func (d *Dashboard) RetryOf(_ context.Context, run journal.Run) (_ identity.UUID, incomplete error) {
	retries, doubt := d.failures.Retries(run)
	return retries[run.ID], uncertain.Because(doubt)
}
