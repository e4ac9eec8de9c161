package batch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/remote"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

// An attempt takes the step of one job. Only a job that has certainly not begun gets a second one.
type attempt struct {
	task
	position int    // In plan.todo.
	group    string // The group for which no other run may be queued now, or "". It belongs to the goroutine of runner.run.

	stdout, stderr output
	begun          time.Time
	result         remote.Result
	err            error
	isCanceled     bool  // The job has ended because the batch was stopped.
	isDue          bool  // The progress says that its output has not been printed.
	lost           error // Why the output of a job that has succeeded is not whole.
	broken         error // The logs could not be written.
}

// attempt takes the step of a, and records how it has ended. Several goroutines call it at once.
func (r *runner) attempt(ctx context.Context, a *attempt) {
	if r.cfg.Job.Detach {
		r.queue(ctx, a)
		return
	}
	path := r.logPath(a.task)
	a.stdout.path, a.stderr.path = path+".out", path+".err"
	switch a.step {
	case toRun:
		r.execute(ctx, a)
	case toAwait:
		r.await(ctx, a)
	case toCopy:
		r.copyOutput(ctx, a)
	case toPrint:
		_ = a.stderr.load() // Most jobs have none.
		a.lost, a.isDue = a.stdout.load(), r.before.unprinted[a.key] != printed
	}
}

// execute runs the job of a.
func (r *runner) execute(ctx context.Context, a *attempt) {
	job := r.job(a.task)
	job.FetchLog, job.Key = r.before.fetchLog, a.key
	job.Filled = slices.DeleteFunc(slices.Clone(job.Send), func(path string) bool { return slices.Contains(r.cfg.Job.Send, path) })
	job.Stdout = &a.stdout
	job.Stderr = &a.stderr
	job.InBatch = true
	isWaiting := false
	stopWaiting := func() {
		if isWaiting {
			isWaiting = false
			r.change(func(w *window) { w.waiting-- })
		}
	}
	job.OnOutage = r.tryNote
	job.OnWait = func(position work.Waiting) {
		stopWaiting()
		isWaiting = true
		r.change(func(w *window) { w.waits(position.Workers, position.Ahead) })
	}
	job.OnBegin = func() { stopWaiting(); a.begun = time.Now() }
	job.OnRetry = a.stdout.reset // Only the last attempt has the result.
	job.OnRun = func() { r.queued <- a }
	a.run(ctx, r.cluster, job)
	stopWaiting()
	if job.Queue { // The time in the queue does not count.
		a.begun = time.Now().Add(-a.result.Took)
	}
	if a.result.Refusal == remote.NotRefused && (!a.isCanceled || a.result.ID != identity.UUID{}) {
		s := success{row: r.rowOf(a.task)}
		if r.hasFiles() {
			s.inputs = &a.result.Inputs
		}
		a.broken = errors.Join(r.recordIfInDoubt(ctx, a), a.record(r.files, r.cfg.describe(&job), s))
	} else {
		_ = a.stderr.close() // It has only warnings about the files to send, which the next attempt repeats.
	}
}

func (a *attempt) run(ctx context.Context, c remote.Cluster, job remote.Job) {
	a.begun = time.Now()
	a.result, a.err = remote.Exec(ctx, c, job)
	a.isCanceled = a.err != nil && ctx.Err() != nil
}

// record completes the logs of a job that has ended. Its success comes last, so a job that is skipped has its logs.
func (a *attempt) record(files *results, command string, s success) error {
	if a.result.Stack != "" {
		fmt.Fprint(&a.stderr, cli.Text(a.result.Stack))
	}
	if problem := a.problem(); problem != "" { // The log gets it here, and the user from runner.print.
		size, held := a.stderr.size, a.stderr.held
		fmt.Fprint(&a.stderr, cli.Text("tandem: "+problem))
		a.stderr.size, a.stderr.held = size, held
	}
	if err := a.closeLogs(files); err != nil {
		return err
	}
	// As in GNU parallel, a signal has a column of its own, and -1 stands for a job without an exit status.
	status, signal := int(a.result.Exit.Status), 0
	switch {
	case a.err != nil:
		status = -1
	case a.result.Exit.Signal != "":
		status, signal = 0, status-128
	}
	_, err := fmt.Fprintf(files.joblog, "%d\t%s\t%.3f\t%10.3f\t0\t%d\t%d\t%d\t%s\n", a.index+1, cli.Quote(cmp.Or(a.result.Node, ":")),
		float64(a.begun.UnixMilli())/1000, time.Since(a.begun).Seconds(), a.stdout.size, status, signal, command)
	if err != nil || a.status() != cli.OK {
		return err
	}
	a.isDue = a.stdout.size+a.stderr.size > 0 || a.lost != nil
	if a.lost != nil {
		s.output = atRun
	} else if a.isDue {
		s.output = inLogs
	}
	return files.recordSuccess(a.key, s)
}

// closeLogs closes the files with the output of a.
func (a *attempt) closeLogs(files *results) error {
	if a.stderr.file == nil && !files.isNew { // An earlier command may have left one.
		if err := os.Remove(a.stderr.path); !errors.Is(err, fs.ErrNotExist) {
			a.stderr.err = cmp.Or(a.stderr.err, err)
		}
	}
	a.stdout.create()
	return errors.Join(a.stdout.close(), a.stderr.close())
}

// status returns the exit code that node exec would have had for the job.
func (a *attempt) status() cli.Code {
	if a.err != nil {
		return cli.CodeOf(a.err)
	}
	return cli.Code(a.result.Exit.Status)
}

// problem says what went wrong with the job, or returns "".
func (a *attempt) problem() string {
	switch exit := a.result.Exit; {
	case a.err != nil:
		return a.err.Error()
	case exit.Signal != "":
		return "ended by a signal: " + exit.Signal
	case exit.Status != 0:
		return fmt.Sprintf("exit status %d", exit.Status)
	default:
		return exit.Warning()
	}
}
