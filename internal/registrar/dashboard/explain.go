package dashboard

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/journal"
)

func (d *Dashboard) explain(r *http.Request, u user) (*journal.Explanation, error) {
	q := questionOf(r, u, "")
	if !journal.IsID(q.id) {
		return nil, notFound("%.40q is not an id", q.id)
	}
	return recall(r.Context(), d.lists, q, func(ctx context.Context) (*journal.Explanation, error) {
		x, err := d.cfg.Explain(ctx, q.id, u.sees)
		if errors.As(err, new(*journal.UnknownError)) {
			return nil, notFound("%v", err)
		}
		return x, err
	})
}

// explainRun explains run as far as u may see that. Without events, the run itself says who has canceled it.
func (d *Dashboard) explainRun(ctx context.Context, run *journal.Run, u user) *journal.Explanation {
	x, err := d.cfg.Explain(ctx, run.ID.String(), "")
	switch {
	case err != nil || x.Of != runs.KindRun:
		return run.Explain()
	case u.sees == "":
		return x
	}
	own := run.Explain()
	own.Path = stepsOf(run.ID, x.Path)
	return own
}

// stepsOf returns the steps of a cancel that lead to a run, or from it. One cancel may reach the work of several owners.
func stepsOf(run identity.UUID, path []journal.Step) (own []journal.Step) {
	for _, step := range path {
		if step.Actor.UUID != run && step.By.UUID != run {
			continue
		}
		step.Depth, step.Tasks = 0, 0
		if i := slices.IndexFunc(own, func(above journal.Step) bool { return above.Actor.UUID == step.By.UUID }); i >= 0 {
			step.Depth = own[i].Depth + 1
		}
		own = append(own, step)
	}
	return own
}

func isNotFound(err error) bool { return err != nil && problemOf(err).Status == http.StatusNotFound }
