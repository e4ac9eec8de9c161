package batch

import (
	"context"
	"fmt"
	"sync"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/cli"
	"github.com/tandem-actors/tandem/internal/node/remote"
	"github.com/tandem-actors/tandem/internal/node/runs"
	"github.com/tandem-actors/tandem/journal"
)

// This file finds out what has become of the runs that earlier commands have queued.

const hintUnknown = "repeat the command when node runs shows how they have ended; or add --rerun-unknown, and these jobs may run twice"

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

// settle asks how the earlier runs are doing, and records those that have succeeded.
func (p progress) settle(ctx context.Context, c remote.Cluster, files *results) (map[key]earlierRun, error) {
	lists := make(map[identity.UUID]map[identity.UUID]journal.Run)
	earlier := make(map[key]earlierRun, len(p.submitted))
	for k, s := range p.submitted {
		list, isAsked := lists[s.batch]
		if !isAsked {
			all, err := remote.BatchRuns(ctx, c, s.batch)
			if err != nil {
				return nil, cli.WithHint(fmt.Errorf("ask which runs of batch %v have succeeded: %w", s.batch, err), "--again runs all jobs without asking")
			}
			list = make(map[identity.UUID]journal.Run, len(all))
			for _, run := range all {
				list[run.ID] = run
			}
			lists[s.batch] = list
		}
		if earlier[k] = judge(s.run, list); earlier[k].fate == succeeded {
			p.succeeded[k] = true
			if err := files.recordSuccess(k); err != nil {
				return nil, err
			}
		}
	}
	return earlier, nil
}

// judge returns what the run with that id means for its job. id is zero if the command has not learned it. batch has
// the runs of its batch.
func judge(id identity.UUID, batch map[identity.UUID]journal.Run) (e earlierRun) {
	run, isFound := batch[id]
	switch e.run, e.isListed = run, len(batch) > 0; {
	case id == identity.UUID{}:
		e.fate, e.doubt = inDoubt, "an earlier command has not learned whether its run was queued"
	case !isFound:
		e.fate, e.doubt = inDoubt, fmt.Sprintf("the history does not have run %s", journal.Short(id))
	case run.State == journal.RunOK:
		e.fate = succeeded
	case runs.IsInDoubt(&run):
		e.fate, e.doubt = inDoubt, fmt.Sprintf("run %s: %s", journal.Short(id), run.Reason)
	case !run.IsOver():
		e.fate = goesOn
	}
	return e
}

// maxCancels is how many earlier runs are being canceled at once.
const maxCancels = 64

// cancelEarlier cancels runs that are in doubt, so that they do not begin when their node is back.
func cancelEarlier(ctx context.Context, c remote.Cluster, all []earlierRun) {
	slots := make(chan struct{}, maxCancels)
	var wg sync.WaitGroup
	for _, e := range all {
		if e.run.ID == (identity.UUID{}) || ctx.Err() != nil {
			continue
		}
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			// It fails while the node is silent. The user has accepted that the job may run twice.
			_ = remote.Cancel(ctx, c, e.run, "its job runs again")
		})
	}
	wg.Wait()
}
