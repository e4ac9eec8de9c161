package dashboard

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/journal"
)

// maxMatches is how many of the things that fit some digits are checked for their owner.
const maxMatches = 16

func (d *Dashboard) explain(r *http.Request, u user) (*journal.Explanation, error) {
	q := questionOf(r, u, "")
	if !journal.IsID(q.id) {
		return nil, notFound("%.40q is not an id", q.id)
	}
	return recall(r.Context(), d.lists, q, func(ctx context.Context) (*journal.Explanation, error) {
		if u.sees != "" {
			return d.explainOwn(ctx, q.id, u)
		}
		x, err := d.cfg.Explain(ctx, q.id)
		if errors.As(err, new(*journal.UnknownError)) {
			return nil, notFound("%v", err)
		}
		return x, err
	})
}

// explainRun explains run as far as u may see that. Without events, the run itself says who has canceled it.
func (d *Dashboard) explainRun(ctx context.Context, run *journal.Run, u user) *journal.Explanation {
	x, err := d.cfg.Explain(ctx, run.ID.String())
	switch {
	case err != nil || x.Of != runs.KindRun:
		return run.Explain()
	case u.sees == "":
		return x
	}
	own := run.Explain()
	own.Path = x.Path
	return ownPart(own, run.ID)
}

// explainOwn explains id as if only the work of u existed.
func (d *Dashboard) explainOwn(ctx context.Context, id string, u user) (*journal.Explanation, error) {
	run, err := d.findRun(id, u)
	if err == nil {
		return d.explainRun(ctx, &run, u), nil
	} else if !isNotFound(err) {
		return nil, err
	}
	switch jobs := d.explainOwnJobs(ctx, id, u); {
	case len(jobs) == 1:
		return jobs[0], nil
	case len(jobs) > 1:
		return nil, ambiguous(id)
	}
	selected, err := d.findBatch(ctx, id, u)
	if isNotFound(err) {
		return nil, notFound("no work of %s with the id %s is known", u.sees, id)
	} else if err != nil {
		return nil, err
	}
	b, err := d.finder().Describe(ctx, selected)
	if err != nil {
		return nil, err
	}
	x := &journal.Explanation{}
	if run, err = d.findRun(b.Run.String(), u); err == nil { // It decides the state of the batch.
		x = d.explainRun(ctx, &run, u)
	}
	x.ID, x.Of, x.Outcome = b.ID.String(), runs.KindBatch, b.State
	return x, nil
}

// explainOwnJobs explains the jobs and contexts of u that fit id.
func (d *Dashboard) explainOwnJobs(ctx context.Context, id string, u user) (own []*journal.Explanation) {
	add := func(x *journal.Explanation, err error) {
		switch {
		case err != nil:
		case x.Of == runs.KindContext && journal.IsOwnedBy(x.Opener.Name, u.sees):
			own = append(own, ownPart(x, x.Opener.UUID))
		case x.Of == runs.KindActor && x.Job != identity.UUID{} && journal.IsOwnedBy(x.Actor.Name, u.sees): // A request.
			own = append(own, ownPart(x, x.Actor.UUID))
		}
	}
	x, err := d.cfg.Explain(ctx, id)
	add(x, err)
	if several, ok := errors.AsType[*journal.AmbiguousError](err); ok {
		for _, match := range several.Matches[:min(len(several.Matches), maxMatches)] {
			add(d.cfg.Explain(ctx, match[strings.LastIndex(match, " ")+1:]))
		}
	}
	return own
}

// ownPart returns what x says about the job or the run with that id. One cancel may reach the work of several owners, so
// it leaves out the other steps and their numbers, and the ids of the cancel.
func ownPart(x *journal.Explanation, job identity.UUID) *journal.Explanation {
	own := &journal.Explanation{
		ID: x.ID, Of: x.Of, Job: x.Job, Actor: x.Actor, Endpoint: x.Endpoint, Opener: x.Opener, Outcome: x.Outcome, Time: x.Time,
		Canceller: x.Canceller, Reason: x.Reason,
	}
	if !x.Canceller.IsZero() {
		own.Origin, own.Cause = x.Canceller, x.Reason
	}
	for _, step := range x.Path {
		if step.Actor.UUID != job && step.By.UUID != job {
			continue
		}
		step.Depth, step.Tasks = 0, 0
		if i := slices.IndexFunc(own.Path, func(above journal.Step) bool { return above.Actor.UUID == step.By.UUID }); i >= 0 {
			step.Depth = own.Path[i].Depth + 1
		}
		own.Path = append(own.Path, step)
	}
	return own
}

func isNotFound(err error) bool { return err != nil && problemOf(err).Status == http.StatusNotFound }
