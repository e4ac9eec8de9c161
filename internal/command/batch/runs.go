package batch

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/remote"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

// This file has the steps for jobs that are runs.

// queue queues the job of a as a run. It records the run's id before the request and the outcome after it, so that the
// next command can tell whether the job has a run.
func (r *runner) queue(ctx context.Context, a *attempt) {
	job := r.job(a.task)
	job.Queue = true
	job.Batch = r.id
	job.Stdout = io.Discard
	job.Stderr = io.Discard
	job.AtOnce = r.cfg.Jobs
	earlier := r.before.submitted[a.key]
	if r.missing[a.key] {
		if r.sameID[a.key] { // The first request may still arrive.
			job.RunID = earlier.run
		}
		earlier.run = r.before.sending[a.key]
	}
	if earlier.batch == r.id {
		job.Repeats = earlier.run
	}
	job.OnQueue = func(id identity.UUID) error { // This command may die before it has the answer.
		a.broken = r.files.recordSending(a.key, submission{id, r.id}, job.Repeats)
		return a.broken
	}
	isConfirmed := false
	job.OnRun = func() { isConfirmed = true }
	a.run(ctx, r.cluster, job)
	if a.broken != nil {
		return
	}
	switch {
	case a.result.ID != identity.UUID{} && isConfirmed:
		a.broken = r.files.recordSubmission(a.key, submission{a.result.ID, r.id})
	case a.result.ID != identity.UUID{}:
		a.broken = r.files.recordSending(a.key, submission{a.result.ID, r.id}, job.Repeats)
	case job.RunID != identity.UUID{} || a.isUnanswered():
		// The job may have a run, so it stays recorded as being sent. If the id was used before, even a refusal says
		// nothing about the first request.
		return
	case job.Repeats != identity.UUID{}:
		a.broken = r.files.recordSubmission(a.key, earlier)
	default:
		a.broken = r.files.recordRefusal(a.key)
	}
}

// isUnanswered reports whether the request of a ended before the cluster had accepted or refused it.
func (a *attempt) isUnanswered() bool {
	if a.result.Refusal != remote.NotRefused {
		return false
	}
	return a.isCanceled || a.status() == cli.Unreachable || a.status() == cli.Timeout
}

// recordIfInDoubt records the run of a, which this command has followed, if it is lost and may have succeeded. The next
// command then asks for its end. Any other end replaces such a record.
func (r *runner) recordIfInDoubt(ctx context.Context, a *attempt) error {
	if r.mayHaveSucceeded(ctx, a) {
		return r.files.recordSubmission(a.key, submission{run: a.result.ID, batch: a.result.ID})
	}
	earlier, isRecorded := r.before.submitted[a.key]
	hasRun := a.result.Refusal == remote.NotRefused && (a.err == nil || a.result.ID != identity.UUID{})
	wasInDoubt := isRecorded && earlier.isAlone()
	if wasInDoubt && hasRun && !a.isCanceled {
		return r.files.recordRefusal(a.key)
	}
	return nil
}

// mayHaveSucceeded reports whether a has followed a run whose true end is not known.
func (r *runner) mayHaveSucceeded(ctx context.Context, a *attempt) bool {
	followedRun := r.cfg.Job.Unattended > 0 && a.result.ID != identity.UUID{}
	if !followedRun || a.err == nil || a.isCanceled {
		return false
	}
	run, err := r.cluster.Find(ctx, a.result.ID.String())
	return err != nil || fateOf(&run) == inDoubt
}

// await waits for the run that an earlier command has queued, and takes its end for that of the job.
func (r *runner) await(ctx context.Context, a *attempt) {
	id := r.runOf(a.key)
	ended, err := remote.Wait(ctx, r.cluster, id.String(), r.tryNote)
	if err == nil {
		a.lost = remote.Attach(ctx, r.cluster, id.String(), runs.View{}, &a.stdout, &a.stderr)
	}
	if a.isCanceled = ctx.Err() != nil; a.isCanceled {
		a.broken = a.closeLogs(r.files)
		return
	}
	a.result.ID = id
	a.begun = time.Now()
	a.err = err
	if err == nil {
		a.takeEnd(&ended[0])
	}
	a.broken = a.record(r.files, r.cfg.describe(new(r.job(a.task))), success{})
}

// tryNote shows the user a line about a run. It drops the line rather than block.
func (r *runner) tryNote(line string) {
	select {
	case r.notes <- line:
	default: // Another run has just said the same.
	}
}

// takeEnd makes the end of run that of a.
func (a *attempt) takeEnd(run *journal.Run) {
	a.result.Node = run.Actor.Node.Name
	if !run.Begun.IsZero() {
		a.begun = a.begun.Add(run.Begun.Sub(run.Ended)) // So the job log has its duration.
	}
	if run.State == journal.RunOK {
		return
	}
	a.lost = nil
	if run.Exit != nil && *run.Exit != 0 {
		a.result.Exit.Status = uint8(*run.Exit)
	} else {
		a.err = cli.Errorf(remote.StatusOf(run), "", "%s", run.Verdict())
	}
}

// copyOutput copies the output of the run with which the job of a has succeeded to its logs.
func (r *runner) copyOutput(ctx context.Context, a *attempt) {
	// Until the logs are complete, the output is that of the run.
	a.broken, a.isDue = r.files.recordOutput(a.key, atRun), true
	if a.broken != nil {
		return
	}
	a.lost = remote.Attach(ctx, r.cluster, r.runOf(a.key).String(), runs.View{}, &a.stdout, &a.stderr)
	a.isCanceled = ctx.Err() != nil
	if a.broken = a.closeLogs(r.files); a.broken == nil && a.lost == nil {
		a.broken = r.files.recordOutput(a.key, inLogs)
	}
}

// cancelTimeout is how long a batch waits for the end of the runs that it has canceled.
const cancelTimeout = time.Minute

// cancelQueued cancels the runs that this command has queued.
func (r *runner) cancelQueued(ctx context.Context) error {
	ctx, stop := context.WithTimeout(context.WithoutCancel(ctx), cancelTimeout)
	defer stop()
	if len(r.openBatches) == 0 {
		_, err := r.cluster.CancelBatch(ctx, r.id, r.failure.Error(), r.cfg.Job.Kill)
		return err
	}
	all, err := remote.BatchRuns(ctx, r.cluster, r.id)
	if err != nil {
		return err
	}
	own := slices.DeleteFunc(all, func(run journal.Run) bool { return run.IsOver() || r.lists[r.id][run.ID].ID == run.ID })
	slices.Reverse(own) // The last ones first, or each cancel would let the next run begin.
	return cancelRuns(ctx, r.cluster, own, r.failure.Error(), r.cfg.Job.Kill)
}

// reportRuns prints the id of the batch whose runs have been queued. If the command was canceled, it cancels them.
func (r *runner) reportRuns(ctx context.Context, isCanceled bool) error {
	t, id := r.tally, r.id
	r.display.hideBar()
	if isCanceled {
		if err := r.cancelQueued(ctx); err != nil && t.succeeded > 0 {
			r.display.say(cli.Text(fmt.Sprintf(cli.Named("runs may go on: %v\nend them with: tandem cancel %v"), err, id)))
		}
		return r.failure
	}
	if t.succeeded == 0 && len(r.openBatches) == 0 {
		id = r.lastBatch
	}
	if r.failure == nil || t.succeeded > 0 {
		r.display.say(fmt.Sprintf("%s: %s\n", jobs(len(r.tasks)), r.counts(fmt.Sprintf("%d queued", t.succeeded), t.total-t.succeeded-t.failed)))
	}
	if id == (identity.UUID{}) || r.failure != nil && t.succeeded == 0 {
		return r.failure
	}
	if _, err := fmt.Fprintln(r.display.stdout, id); err != nil {
		return fmt.Errorf("print the id of batch %v: %w", id, err)
	}
	if link := r.cfg.links().Batch(id); link != "" {
		r.display.say(cli.LinkLine(link))
	}
	if r.failure == nil && r.unknown == 0 && len(r.openBatches) > 1 {
		ids := fmt.Sprint(r.openBatches)
		return cli.Errorf(cli.Failed, "wait for all lines with: tandem wait "+ids[1:len(ids)-1], "this id does not cover all lines: some still have runs in other batches")
	}
	return r.failure
}
