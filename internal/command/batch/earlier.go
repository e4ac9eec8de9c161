package batch

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/remote"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

// This file finds out what has become of the runs that earlier commands have queued.

const hintUnknown = "repeat the command when tandem runs shows how they have ended; or add --rerun-unknown, and these jobs may run twice"

// A fate says what an earlier run means for its job.
type fate int

const (
	mustRun   fate = iota // There is no run, or it has ended without a success.
	succeeded             // The job is done.
	goesOn                // The run is queued or running.
	inDoubt               // The run may go on, or may have succeeded.
)

// An earlierRun is the last run of a job.
type earlierRun struct {
	fate     fate
	doubt    string      // Why it is in doubt.
	run      journal.Run // Zero if it was not found.
	isListed bool        // The history has runs of its batch.
}

// listedRuns has the runs of batches, by the ids of the batch and of the run.
type listedRuns map[identity.UUID]map[identity.UUID]journal.Run

// settle asks how the earlier runs are doing.
func (p *progress) settle(ctx context.Context, c remote.Cluster) (listedRuns, error) {
	lists := make(listedRuns)
	for _, s := range p.submitted {
		if lists[s.batch] != nil {
			continue
		}
		if c == nil {
			return nil, ErrNeedsCluster
		}
		all, err := s.list(ctx, c)
		if err != nil {
			return nil, cli.WithHint(fmt.Errorf("ask which runs of batch %v have succeeded: %w", s.batch, err), "--again runs all jobs without asking")
		}
		lists[s.batch] = make(map[identity.UUID]journal.Run, len(all))
		for _, run := range all {
			lists[s.batch][run.ID] = run
		}
	}
	return lists, nil
}

// isAlone reports whether the run of s has no batch. Its own id then stands for one.
func (s submission) isAlone() bool { return s.run == s.batch }

// list returns the runs of the batch of s.
func (s submission) list(ctx context.Context, c remote.Cluster) ([]journal.Run, error) {
	if !s.isAlone() {
		return remote.BatchRuns(ctx, c, s.batch)
	}
	if run, err := c.Find(ctx, s.run.String()); err == nil {
		return []journal.Run{run}, nil
	}
	return nil, nil // Its job stays in doubt.
}

// followRepeats replaces each failed run of a job with the last one that repeats it, as after node batch retry. It
// returns the jobs whose runs it has replaced.
func (p *progress) followRepeats(lists listedRuns) (followed []key) {
	repeats := make(map[identity.UUID][]journal.Run) // By the run that they repeat.
	for _, batch := range lists {
		for _, run := range batch {
			if old, ok := batch[run.Repeats]; ok && job.Owner(old.By) == job.Owner(run.By) {
				repeats[old.ID] = append(repeats[old.ID], run)
			}
		}
	}
	for k, s := range p.submitted {
		if run, ok := lists[s.batch][s.run]; ok {
			if last := lastRepeat(run, run.ID, repeats); last.ID != run.ID {
				p.submitted[k], followed = submission{last.ID, s.batch}, append(followed, k)
			}
		}
	}
	return followed
}

// lastRepeat returns the run that stands for the job of run. Of several, it prefers a success, then one that may go on,
// and then the newest. A run repeats only one other, so a cycle must lead back to first.
func lastRepeat(run journal.Run, first identity.UUID, repeats map[identity.UUID][]journal.Run) journal.Run {
	if fateOf(&run) != mustRun {
		return run
	}
	var ends []journal.Run
	for _, next := range repeats[run.ID] {
		if next.ID != first {
			ends = append(ends, lastRepeat(next, first, repeats))
		}
	}
	if len(ends) == 0 {
		return run
	}
	ranks := []fate{mustRun, inDoubt, goesOn, succeeded}
	return slices.MaxFunc(ends, func(a, b journal.Run) int {
		return cmp.Or(slices.Index(ranks, fateOf(&a))-slices.Index(ranks, fateOf(&b)), slices.Compare(a.ID[:], b.ID[:]))
	})
}

func fateOf(run *journal.Run) fate {
	switch {
	case run.State == journal.RunOK:
		return succeeded
	case runs.IsInDoubt(run), run.State == journal.RunLost && run.LostByTime:
		return inDoubt
	case !run.IsOver():
		return goesOn
	}
	return mustRun
}

// judge returns what the run with that id means for its job. id is zero if the command has not learned it. batch has
// the runs of its batch.
func judge(id identity.UUID, batch map[identity.UUID]journal.Run) (e earlierRun) {
	run, isFound := batch[id]
	e.run, e.isListed = run, len(batch) > 0
	switch {
	case id == identity.UUID{}:
		e.fate, e.doubt = inDoubt, "an earlier command has not learned whether its run was queued"
	case !isFound:
		e.fate, e.doubt = inDoubt, fmt.Sprintf("the history does not have run %s", journal.Short(id))
	case fateOf(&run) == inDoubt:
		e.fate, e.doubt = inDoubt, fmt.Sprintf("run %s: %s", journal.Short(id), run.Reason)
	default:
		e.fate = fateOf(&run)
	}
	return e
}

// maxCancels is how many runs are being canceled at once.
const maxCancels = 64

// cancelRuns cancels runs one by one, and waits for their end. It skips those without an id, and returns the first error.
func cancelRuns(ctx context.Context, c remote.Cluster, all []journal.Run, reason string, kill bool) error {
	var g errgroup.Group
	g.SetLimit(maxCancels)
	why := api.Why{Reason: reason, Kill: kill, Wave: identity.New().String()} // The requests are one cancel.
	for _, run := range all {
		if run.ID != (identity.UUID{}) && ctx.Err() == nil {
			g.Go(func() error { return remote.Cancel(ctx, c, run, why) })
		}
	}
	return cmp.Or(g.Wait(), context.Cause(ctx))
}
