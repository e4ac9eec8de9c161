package dashboard

import (
	"context"
	"net/http"
	"slices"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/lookup"
)

// explain returns how the work with the id in the path ended, and who stopped it. A call, which is a job that was not
// started as a run, is shown on the page for runs if it failed. For the id of such a call or of one of its attempts,
// the result is a stub that sends the browser there.
func (d *Dashboard) explain(r *http.Request, u user) (*journal.Explanation, error) {
	q := cacheKeyOf(r, u, "")
	if !journal.IsID(q.id) {
		return nil, notFound("%.40q is not an id", q.id)
	}
	return loadCached(r.Context(), d.listCache, q, func(ctx context.Context) (*journal.Explanation, error) {
		if call, ok := d.explainCall(q.id, u); ok {
			return call, nil
		}
		x, err := d.cfg.Explainer.Explain(ctx, q.id, u)
		if err != nil {
			return nil, lookup.RegistrarExplain.Problem(err)
		}
		// A context is one attempt of a job. A call opens these under its own id, so Opener identifies the call.
		if x.Of == "context" && !x.Opener.IsZero() {
			if call, ok := d.explainCall(x.Opener.UUID.String(), u); ok {
				return call, nil
			}
		}
		return x, nil
	})
}

// explainCall reports whether id names exactly one failed call that u may see. Calls are shown on the page for runs, so
// the result is a stub that names the call as a run.
func (d *Dashboard) explainCall(id string, u user) (_ *journal.Explanation, ok bool) {
	// id may be only the last digits, and a limit of 2 reveals whether they are ambiguous. Calls adds failed calls to
	// the runs that are searched.
	found := d.cfg.History.Scan(journal.RunQuery{ID: id, By: u.Sees, Limit: 2, Calls: true}).Runs
	if len(found) != 1 || !found[0].Call {
		return nil, false
	}
	return &journal.Explanation{ID: found[0].ID.String(), Of: runs.KindRun, Outcome: found[0].State}, true
}

// explainRun explains who canceled run. If no events explain it, the run's own record does. A user who sees only one
// owner's work gets only the steps that involve run, because the same cancel may have reached other owners.
func (d *Dashboard) explainRun(ctx context.Context, run *journal.Run, u user) *journal.Explanation {
	// These Rights reach all work. The result is narrowed for u below.
	x, err := d.cfg.Explainer.Explain(ctx, run.ID.String(), lookup.Rights{Viewer: u.Viewer})
	switch {
	case err != nil || x.Of != runs.KindRun:
		return run.Explain()
	case u.Sees == "":
		// The user may see the work of all owners.
		return x
	}
	own := run.Explain()
	own.Path = stepsOf(run, x.Path)
	return own
}

// stepsOf returns the steps in the path of a cancel that lead to run or start from it. The other steps may concern
// other owners, so depths are recomputed without them. The counts of canceled tasks are cleared, because they cover a
// whole actor.
func stepsOf(run *journal.Run, path []journal.Step) (own []journal.Step) {
	for _, step := range path {
		if step.Actor.UUID != run.ID && step.By.UUID != run.ID {
			continue
		}
		step.Depth, step.Tasks = 0, 0
		// For names on whose behalf the step canceled, which may reveal another owner.
		step.For, step.ByRun = identity.ActorID{}, false
		// A step goes one level below the step that reached its canceller (By).
		if i := slices.IndexFunc(own, func(above journal.Step) bool { return above.Actor.UUID == step.By.UUID }); i >= 0 {
			step.Depth = own[i].Depth + 1
		} else if step.By.UUID == run.ID {
			// The run itself passed the cancel on, on behalf of the canceller that its owner already sees in its
			// record. ByRun tells readers that By is a run.
			step.For, step.ByRun = run.Canceller, true
		}
		own = append(own, step)
	}
	return own
}
