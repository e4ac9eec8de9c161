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
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/lookup"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/telemetry"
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

// cancelRuns cancels the runs that the user selected in a list. An id that is unknown, or that u may not cancel, is
// reported in the result, and does not keep the other runs from being canceled.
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
	ctx, done := d.beginAction(maxAction)
	defer done()
	ids := slices.Compact(slices.Sorted(slices.Values(in.IDs)))
	found, errs := make([]journal.Run, len(ids)), make([]error, len(ids))
	inParallel(len(ids), func(i int) {
		if errs[i] = ctx.Err(); errs[i] == nil {
			found[i], errs[i] = d.resolverFor(u).Run(ids[i])
		}
	})
	// A failed lookup left a zero run. Its error is added to the result below.
	found = slices.DeleteFunc(found, func(run journal.Run) bool { return run.ID == identity.UUID{} })
	d.cfg.Logger.Info("dashboard cancels", slog.Int("runs", len(found)), slog.String("by", c.By), slog.String("reason", c.Reason))
	err = d.cfg.WithNode(ctx, func(n *cluster.Node) error {
		result = stopRuns(inTraceOf(ctx, r), n, &c, found)
		return nil
	})
	for i, failure := range errs {
		if failure != nil {
			result.Failed = append(result.Failed, uncanceled{ids[i], problemOf(failure).Detail})
		}
	}
	return result, err
}

// stopRuns cancels the given runs concurrently, waits up to endTimeout for each, and counts the outcomes. All share one
// cancel id, the wave, so that explanations show them as a single cancel.
func stopRuns(ctx context.Context, n *cluster.Node, c *lookup.Cancel, all []journal.Run) canceledRuns {
	// Act under the user's name, so that the runs name the user as their canceller. Each such use of a name needs a
	// fresh caller id.
	ctx = n.Internal(door.Key{}).As(ctx, c.By, identity.New())
	ctx, end := runs.Client{Node: n}.BeginCancel(ctx, c.Reason, telemetry.ScopeRun)
	defer end()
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
			one.ID = all[i].ID.String()
			stopped, err := one.Stop(limited, n)
			mu.Lock()
			defer mu.Unlock()
			switch {
			case err != nil:
				result.Failed = append(result.Failed, uncanceled{one.ID, err.Error()})
			case stopped.HadEnded:
				// The run was over before the cancel.
				result.Ended++
			case stopped.IsEnding:
				// The run got the cancel, and is still cleaning up.
				result.Ending++
			default:
				result.Canceled++
			}
		})
	}
	return result
}

// inParallel calls f for 0 to n-1, with at most maxAtOnce calls at a time, and waits for all of them.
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

// cancelBatch cancels the runs of the batch in the path, and waits for them to end. A timeout may only mean that runs
// are slow to clean up, so the remaining runs are then checked individually.
func (d *Dashboard) cancelBatch(r *http.Request, u user) (result canceledBatch, err error) {
	c, err := readCancel(r, u)
	if err != nil {
		return result, err
	}
	// The extra endTimeout is for that check.
	ctx, done := d.beginAction(maxAction + endTimeout)
	defer done()
	selected, err := d.resolverFor(u).Batch(ctx, r.PathValue("id"))
	if err != nil {
		return result, err
	}
	d.cfg.Logger.Info("dashboard cancels", slog.String("id", selected.ID.String()), slog.String("by", c.By), slog.String("reason", c.Reason))
	err = d.cfg.WithNode(ctx, func(n *cluster.Node) (err error) {
		begun := time.Now()
		// n.As makes the user the canceller. It needs a fresh caller id for each use.
		ctx, end := runs.Client{Node: n}.BeginCancel(n.Internal(door.Key{}).As(inTraceOf(ctx, r), c.By, identity.New()), c.Reason, telemetry.ScopeBatch)
		defer end()
		limited, stop := context.WithTimeout(ctx, maxAction)
		defer stop()
		result.Canceled, err = batches.ClientOf(n).Cancel(limited, selected, c.Reason, c.Kill)
		if errors.Is(err, context.DeadlineExceeded) {
			result, err = d.confirmCancel(ctx, n, &c, selected, begun)
		}
		return err
	})
	if err != nil {
		// The cancel may have arrived despite the error, so report the outcome as unknown.
		return result, uncertainCancel(err)
	}
	return result, nil
}

// confirmCancel is called when the cancel of a batch, sent at begun, timed out. Nodes answer such a cancel only after
// its runs end, so the timeout does not tell whether it arrived. confirmCancel cancels each unfinished run again, and
// counts the runs that the same user canceled since begun. It fails if it cannot list all unfinished runs at once.
func (d *Dashboard) confirmCancel(ctx context.Context, n *cluster.Node, c *lookup.Cancel, s batches.Selection, begun time.Time) (result canceledBatch, err error) {
	q := s.Query()
	q.Active, q.Limit = true, maxAtOnce
	open := d.cfg.History.Page(q)
	// Doubt, if set, says why the list may be incomplete.
	if open.More || open.Doubt != "" {
		return result, fmt.Errorf("not all runs of %s are known to have ended", s.Name())
	}
	rest := stopRuns(ctx, n, c, open.Runs)
	if len(rest.Failed) > 0 {
		return result, fmt.Errorf("%d runs of %s may go on: %s", len(rest.Failed), s.Name(), rest.Failed[0].Why)
	}
	// Runs that are still cleaning up (Ending) count as canceled, and the second field says that there are some. The
	// number of those that already ended was in the answers that timed out, so it is taken from the history.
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

// setPaused pauses or resumes the queued runs of the batch in the path, and returns the batch's new state.
func (d *Dashboard) setPaused(r *http.Request, u user, isPaused bool) (none batches.Batch, err error) {
	ctx, done := d.beginAction(maxAction)
	defer done()
	selected, err := d.resolverFor(u).Batch(ctx, r.PathValue("id"))
	if err != nil {
		return none, err
	}
	d.logChange(r, selected)
	return batches.Client{Finder: d.finder()}.Change(ctx, selected, batches.Change{Paused: &isPaused})
}

// A retryForm is the body of a request to retry many runs.
type retryForm struct {
	Also    []string `json:"also"`     // Further kinds of runs to retry.
	NoInput bool     `json:"no_input"` // Runs that had streamed input are repeated with an empty one.
}

// retryBatch queues the failed runs of the batch in the path again. It continues if the browser disconnects.
func (d *Dashboard) retryBatch(r *http.Request, u user) (result batches.Retried, err error) {
	var in retryForm
	if err := readBody(r, &in); err != nil {
		return result, err
	}
	ctx, done := d.beginAction(longAction)
	defer done()
	selected, err := d.resolverFor(u).Batch(ctx, r.PathValue("id"))
	if err != nil {
		return result, err
	}
	d.logChange(r, selected)
	// The new runs call other actors on the authority of the user's token.
	ctx = withOrigin(ctx, r)
	err = d.cfg.WithNode(ctx, func(n *cluster.Node) (err error) {
		result, err = batches.ClientOf(n).Retry(ctx, selected, job.Owner(web.Caller(r.Context())), batches.Retry{Also: in.Also, NoInput: in.NoInput})
		return err
	})
	return result, err
}

// retryRun queues the job of an ended run again, and returns the new run.
func (d *Dashboard) retryRun(r *http.Request, u user) (again journal.Run, err error) {
	run, err := d.resolverFor(u).Run(r.PathValue("id"))
	if err != nil {
		return again, err
	}
	// The history also lists failed direct calls, which are not runs.
	if run.Call {
		return again, invalid("%s is a call, which only its caller can repeat", journal.Short(run.ID))
	}
	ctx, done := d.beginAction(maxAction)
	defer done()
	// Log: The user in `by` queues the job of the run `id` again.
	d.cfg.Logger.Info("dashboard repeats a run", slog.String("id", run.ID.String()), slog.String("by", web.Caller(r.Context())))
	err = d.cfg.WithNode(ctx, func(n *cluster.Node) (err error) {
		// The new run calls other actors on the authority of the user's token.
		again, _, err = batches.ClientOf(n).RetryRun(withOrigin(ctx, r), run, batches.Retry{})
		return err
	})
	return again, err
}

// withOrigin attaches the token of r, if there is one, to ctx. Runs that are started with ctx can call other actors
// while that token is valid.
func withOrigin(ctx context.Context, r *http.Request) context.Context {
	if token, ok := web.TokenOf(r.Context()); ok {
		// IsListed says that the registrars know the token, so it counts as revoked once their list lacks it.
		return grant.Origin{Ref: token, IsListed: true}.Attach(ctx)
	}
	return ctx
}

func (d *Dashboard) logChange(r *http.Request, s batches.Selection) {
	// Log: The user in `by` pauses, resumes or repeats the batch `id`, as `action` says.
	d.cfg.Logger.Info("dashboard changes a batch", slog.String("id", s.ID.String()), slog.String("action", path.Base(r.Pattern)), slog.String("by", web.Caller(r.Context())))
}
