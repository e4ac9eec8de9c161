package dashboard

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"path"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/lookup"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/journal"
)

// maxAtOnce is how many runs of a selection are looked up or canceled at a time.
const maxAtOnce = 256

// canceledRuns says what has become of a selection of runs.
type canceledRuns struct {
	Canceled int          `json:"canceled"`
	Ending   int          `json:"ending"`
	Ended    int          `json:"ended"`
	Failed   []uncanceled `json:"failed"`
}

// An uncanceled says why a run may go on.
type uncanceled struct {
	ID  string `json:"id"`
	Why string `json:"why"`
}

func (d *Dashboard) cancelRuns(r *http.Request, u user) (result canceledRuns, err error) {
	var in struct {
		cancelForm
		IDs []string `json:"ids"`
	}
	if err := readBody(r, &in); err != nil {
		return result, err
	}
	c, err := in.parse(r, u)
	if err != nil {
		return result, err
	}
	if len(in.IDs) == 0 || len(in.IDs) > maxRuns {
		return result, invalid("select 1 to %d runs, not %d", maxRuns, len(in.IDs))
	}
	ctx, done := d.act(maxAction)
	defer done()
	ids := slices.Compact(slices.Sorted(slices.Values(in.IDs)))
	found, errs := make([]journal.Run, len(ids)), make([]error, len(ids))
	inParallel(len(ids), func(i int) {
		if errs[i] = ctx.Err(); errs[i] == nil {
			found[i], errs[i] = d.resolve(u).Run(ids[i])
		}
	})
	found = slices.DeleteFunc(found, func(run journal.Run) bool { return run.ID == identity.UUID{} })
	d.cfg.Logger.Info("dashboard cancels", slog.Int("runs", len(found)), slog.String("by", c.By), slog.String("reason", c.Reason))
	err = d.cfg.WithNode(ctx, func(n *cluster.Node) error {
		result = stopRuns(ctx, n, &c, found)
		return nil
	})
	for i, failure := range errs {
		if failure != nil {
			result.Failed = append(result.Failed, uncanceled{ids[i], problemOf(failure).Detail})
		}
	}
	return result, err
}

// stopRuns cancels all as one cancel.
func stopRuns(ctx context.Context, n *cluster.Node, c *lookup.Cancel, all []journal.Run) canceledRuns {
	ctx = n.As(ctx, c.By, identity.New())
	wave := identity.New()
	result := canceledRuns{Failed: []uncanceled{}}
	var mu sync.Mutex // Guards result.
	// Queued runs come first. Otherwise they would take the workers that the others free.
	for _, isQueued := range []bool{true, false} {
		inParallel(len(all), func(i int) {
			if (all[i].State == journal.RunQueued) != isQueued {
				return
			}
			limited, stop := context.WithTimeout(ctx, endTimeout)
			defer stop()
			one := *c
			one.ID, one.Wave = all[i].ID.String(), wave
			stopped, err := one.Stop(limited, n)
			mu.Lock()
			defer mu.Unlock()
			switch {
			case err != nil:
				result.Failed = append(result.Failed, uncanceled{one.ID, err.Error()})
			case stopped.HadEnded:
				result.Ended++
			case stopped.IsEnding:
				result.Ending++
			default:
				result.Canceled++
			}
		})
	}
	return result
}

// inParallel calls f for each number below n, and returns when all calls have.
func inParallel(n int, f func(i int)) {
	var wg sync.WaitGroup
	slots := make(chan struct{}, maxAtOnce)
	for i := range n {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			f(i)
		})
	}
	wg.Wait()
}

// A canceledBatch says how many runs of a batch were canceled.
type canceledBatch struct {
	Canceled int  `json:"canceled"`
	Ending   bool `json:"ending,omitempty"` // All are known to be canceled, but some have not ended yet.
}

func (d *Dashboard) cancelBatch(r *http.Request, u user) (result canceledBatch, err error) {
	c, err := readCancel(r, u)
	if err != nil {
		return result, err
	}
	ctx, done := d.act(maxAction + endTimeout)
	defer done()
	selected, err := d.resolve(u).Batch(ctx, r.PathValue("id"))
	if err != nil {
		return result, err
	}
	d.cfg.Logger.Info("dashboard cancels", slog.String("id", selected.ID.String()), slog.String("by", c.By), slog.String("reason", c.Reason))
	err = d.cfg.WithNode(ctx, func(n *cluster.Node) (err error) {
		begun := time.Now()
		limited, stop := context.WithTimeout(n.As(ctx, c.By, identity.New()), maxAction)
		defer stop()
		result.Canceled, err = batches.ClientOf(n).Cancel(limited, selected, c.Reason, c.Kill)
		if errors.Is(err, context.DeadlineExceeded) {
			result, err = d.confirmCancel(ctx, n, &c, selected, begun)
		}
		return err
	})
	if err != nil {
		return result, mayGoOn(err)
	}
	return result, nil
}

// confirmCancel finds out whether the runs of a batch that have not ended are canceled. Nodes answer the cancel of a batch
// only when its runs have ended, so their silence does not show that.
func (d *Dashboard) confirmCancel(ctx context.Context, n *cluster.Node, c *lookup.Cancel, s batches.Selection, begun time.Time) (result canceledBatch, err error) {
	q := s.Query()
	q.Active, q.Limit = true, maxAtOnce
	open := d.cfg.History.Page(q)
	if open.More || open.Doubt != "" {
		return result, fmt.Errorf("not all runs of %s are known to have ended", s.Name())
	}
	rest := stopRuns(ctx, n, c, open.Runs)
	if len(rest.Failed) > 0 {
		return result, fmt.Errorf("%d runs of %s may go on: %s", len(rest.Failed), s.Name(), rest.Failed[0].Why)
	}
	// The answers that are missing had the numbers of the runs that have ended, too.
	result = canceledBatch{rest.Ending, rest.Ending > 0}
	q = s.Query()
	q.States, q.Limit = journal.RunCanceled, math.MaxInt32
	for _, run := range d.cfg.History.Scan(q).Runs {
		if run.Canceller.Name == c.By && !run.Ended.Before(begun) {
			result.Canceled++
		}
	}
	return result, nil
}

func (d *Dashboard) pauseBatch(r *http.Request, u user) (batches.Batch, error) {
	return d.setPaused(r, u, true)
}

func (d *Dashboard) resumeBatch(r *http.Request, u user) (batches.Batch, error) {
	return d.setPaused(r, u, false)
}

func (d *Dashboard) setPaused(r *http.Request, u user, isPaused bool) (none batches.Batch, err error) {
	ctx, done := d.act(maxAction)
	defer done()
	selected, err := d.resolve(u).Batch(ctx, r.PathValue("id"))
	if err != nil {
		return none, err
	}
	d.logChange(r, selected)
	return batches.Client{Finder: d.finder()}.Change(ctx, selected, batches.Change{Paused: &isPaused})
}

func (d *Dashboard) retryBatch(r *http.Request, u user) (result batches.Retried, err error) {
	var in struct {
		Also    []string `json:"also"`
		NoInput bool     `json:"no_input"`
	}
	if err := readBody(r, &in); err != nil {
		return result, err
	}
	ctx, done := d.act(longAction)
	defer done()
	selected, err := d.resolve(u).Batch(ctx, r.PathValue("id"))
	if err != nil {
		return result, err
	}
	d.logChange(r, selected)
	ctx = withOrigin(ctx, r)
	err = d.cfg.WithNode(ctx, func(n *cluster.Node) (err error) {
		result, err = batches.ClientOf(n).Retry(ctx, selected, job.Owner(web.Caller(r.Context())), batches.Retry{Also: in.Also, NoInput: in.NoInput})
		return err
	})
	return result, err
}

// retryRun queues the job of an ended run again, and returns the new run.
func (d *Dashboard) retryRun(r *http.Request, u user) (again journal.Run, err error) {
	run, err := d.resolve(u).Run(r.PathValue("id"))
	if err != nil {
		return again, err
	}
	if run.Call {
		return again, invalid("%s is a call, which only its caller can repeat", journal.Short(run.ID))
	}
	ctx, done := d.act(maxAction)
	defer done()
	// Log: The user in `by` queues the job of the run `id` again.
	d.cfg.Logger.Info("dashboard repeats a run", slog.String("id", run.ID.String()), slog.String("by", web.Caller(r.Context())))
	err = d.cfg.WithNode(ctx, func(n *cluster.Node) (err error) {
		again, _, err = batches.ClientOf(n).RetryRun(withOrigin(ctx, r), run, batches.Retry{})
		return err
	})
	return again, err
}

// withOrigin returns ctx with the token of r, with which the jobs of new runs call others.
func withOrigin(ctx context.Context, r *http.Request) context.Context {
	if token, ok := web.TokenOf(r.Context()); ok {
		return grant.Origin{Ref: token, IsListed: true}.Attach(ctx)
	}
	return ctx
}

func (d *Dashboard) logChange(r *http.Request, s batches.Selection) {
	// Log: The user in `by` pauses, resumes or repeats the batch `id`, as `action` says.
	d.cfg.Logger.Info("dashboard changes a batch", slog.String("id", s.ID.String()), slog.String("action", path.Base(r.Pattern)), slog.String("by", web.Caller(r.Context())))
}
