package remote

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/codec/tagged"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

// An execution is a job in progress.
type execution struct {
	Job
	Result
	cluster   Cluster
	files     fileStreams
	placement placement
	input     jobInput
	out       *bufio.Writer // buffers Stdout
	spec      job.Spec      // what the actor was last asked to do
	run       journal.Run   // the run that has started, if the job is one
	askedID   identity.UUID // the id with which a queued run was last sent

	deadline    time.Time // when the timeout ends, once it counts
	hasBegun    bool      // a worker has the job
	moves       int       // How often a server in trouble has ended the wait for a worker.
	printFailed bool      // a gateway's output is dropped, because it cannot be printed
}

// Exec runs j on c, and returns when it has ended. When ctx is done, Exec cancels the job, and still waits for its
// last output. A program's exit status is not an error; see [ExitStatus].
func Exec(ctx context.Context, c Cluster, j Job) (Result, error) {
	e := &execution{Job: j, cluster: c, out: bufio.NewWriter(j.Stdout)}
	err := e.prepareFiles(ctx)
	if err == nil {
		err = e.finishFiles(e.attemptUntilStored(ctx))
	}
	return e.Result, err
}

// attempt gives the job to one node, and waits for its end.
func (e *execution) attempt(ctx context.Context) error {
	limited, stop := e.limit(ctx)
	defer stop()
	err := e.cluster.execute(limited, e)
	if err == nil && e.Unattended > 0 {
		e.ID = e.run.ID
		e.RunID = identity.UUID{} // A further attempt is another run.
		if e.OnRun != nil {
			e.OnRun()
		}
		return e.superviseRun(ctx)
	}
	if failure := e.out.Flush(); !errors.Is(err, failure) { // Do not repeat a write error that has ended the work.
		err = errors.Join(err, failure)
	}
	// Before the timeout has passed, the deadline was the endpoint's own.
	if !e.deadline.IsZero() && errors.Is(err, context.DeadlineExceeded) && !time.Now().Before(e.deadline) {
		return cli.Errorf(cli.Timeout, "the work was canceled; give it more time with --timeout", "%s: not done within %v", e.Actor, e.Timeout)
	}
	return err
}

// limit returns the ctx of the work, which is done when ctx is, or after the timeout. The timeout of a queued run is
// left to the cluster.
func (e *execution) limit(ctx context.Context) (context.Context, context.CancelFunc) {
	unwatch, release := func() bool { return false }, context.CancelFunc(func() {})
	if e.Kill { // The cause must change on its way.
		outer := ctx
		var cancel context.CancelCauseFunc
		ctx, cancel = context.WithCancelCause(context.WithoutCancel(outer))
		unwatch = context.AfterFunc(outer, func() { cancel(e.because(context.Cause(outer))) })
	}
	if !e.InBatch && !e.Queue {
		ctx, release = e.withTimeout(ctx)
	}
	return ctx, func() { unwatch(); release() }
}

// withTimeout returns a ctx that is also done when the timeout of the job has passed, from now on.
func (e *execution) withTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if e.Timeout == 0 {
		return ctx, func() {}
	}
	if e.deadline.IsZero() || !e.attemptsShareTimeout() {
		e.deadline = time.Now().Add(e.Timeout)
	}
	return context.WithDeadlineCause(ctx, e.deadline, e.because(context.DeadlineExceeded))
}

// attemptsShareTimeout reports whether the timeout keeps running when the job moves to another node. That is so for a
// single call. A run, or a job of a batch, gets the full time for each attempt.
func (e *execution) attemptsShareTimeout() bool { return !e.InBatch && e.Unattended == 0 }

// timeProgram starts the timeout of a program in a batch, which has just begun. Unless stop is called first, it then
// calls cancel.
func (e *execution) timeProgram(cancel context.CancelCauseFunc) (stop func() bool) {
	if !e.InBatch || e.Timeout == 0 || e.spec.Program == nil {
		return func() bool { return false }
	}
	e.deadline = time.Now().Add(e.Timeout)
	return time.AfterFunc(e.Timeout, func() { cancel(e.because(context.DeadlineExceeded)) }).Stop
}

// because returns the cause with which to cancel the work.
func (e *execution) because(cause error) error {
	if e.Kill {
		return cluster.Kill(cause)
	}
	return cause
}

// wantsProgram reports whether j asks for a program first, because it has no argument or input for an endpoint.
func (j *Job) wantsProgram() bool { return j.Program || j.JSON == nil && j.Stdin == nil }

// work describes the job.
func (e *execution) work() job.Work {
	w := job.Work{Actor: e.Actor, Spec: job.Spec{
		Endpoint: e.Endpoint, Format: tagged.FormatPlain, Avoid: e.placement.avoid(), Options: e.Options,
		Unattended: e.Unattended, IsCall: e.IsTied, Kill: e.Kill, Batch: e.Batch, AtOnce: e.AtOnce, Repeats: e.Repeats,
	}}
	if e.Logs {
		w.Logs = e.writeLog
	}
	if !e.wantsProgram() {
		w.Arg = e.JSON
		w.NoInput = isEmptyInput(e.Stdin)
		return w
	}
	w.Program = e.programArgs()
	w.NoInput = isEmptyInput(e.Stdin) && len(e.Send) == 0
	if !e.NeedsPool() {
		w.Instead = e.argument
	}
	return w
}

// programArgs returns the argument for a pool of programs.
func (e *execution) programArgs() *job.ExecArgs {
	args := make([][]byte, len(e.Args))
	for i, a := range e.Args {
		args[i] = []byte(a)
	}
	return &job.ExecArgs{Args: args, Merge: e.Merge, Env: e.Env, Dir: e.Dir, Files: len(e.Send) > 0, Fetch: e.Fetch}
}

// write prints output of a program, or stores its results.
func (e *execution) write(o job.Output) (err error) {
	if len(o.Files) > 0 {
		return e.files.receive(o.Files)
	}
	e.files.progress.hide()
	if len(o.Stderr) > 0 {
		_, err = e.Stderr.Write(o.Stderr)
	}
	if err == nil && len(o.Stdout) > 0 {
		_, err = e.Stdout.Write(o.Stdout)
	}
	if err != nil {
		return fmt.Errorf("print: %w", err)
	}
	return nil
}

// writeLog prints what a function has printed. Standard output stays free for its values.
func (e *execution) writeLog(o job.Output) {
	_, _ = e.Stderr.Write(slices.Concat(o.Stdout, o.Stderr)) // A failure is no reason to lose the result.
}

// print prints a string as it is and other values as JSON. Empty values print nothing. Unless more values wait to be
// printed, it flushes the output.
func (e *execution) print(v value.JSON, more bool) error {
	_, err := e.out.Write(job.Line(v))
	if err == nil && !more {
		err = e.out.Flush()
	}
	if err != nil {
		return fmt.Errorf("print: %w", err)
	}
	return nil
}

// noteAfter is how long a job waits for a worker before the user is told.
const noteAfter = time.Second

// noteWait tells the user that the work has not begun because no worker is free.
func (e *execution) noteWait(w work.Waiting) {
	line := job.DescribeWait(w)
	if w.Workers == 0 {
		line += e.queueHint()
	}
	e.note(line + "\n")
}

// queueHint returns the end of a hint for a detached run that finds no worker, or "" if --queue is of no use.
func (e *execution) queueHint() string {
	if !e.Detach || e.Queue || len(e.Send) > 0 {
		return ""
	}
	return "; with --queue, the run waits in the cluster until its pool is back"
}

func (e *execution) note(line string) {
	if e.Note != nil {
		e.Note(line)
	}
}

// begin records that a worker has the job.
func (e *execution) begin() {
	e.hasBegun = true
	e.assign(e.Node)
}

// assign records that the job was sent to a worker on node, which may still refuse it.
func (e *execution) assign(node string) {
	e.Node = node
	if e.OnBegin != nil {
		e.OnBegin()
	}
}

// ExitStatus returns the error that gives this process the exit status of an actor's program. It
// writes a warning to w if processes had to be killed after the program.
func ExitStatus(w io.Writer, actor string, exit job.Exit) error {
	if warning := exit.Warning(); warning != "" {
		fmt.Fprint(w, cli.Text(fmt.Sprintf("warning: %s: %s\n  hint: have the program wait for its child processes", actor, warning)))
	}
	code := cli.Code(exit.Status)
	if exit.Signal != "" { // A shell also reports the signal.
		return cli.Errorf(code, "", "%s: the program was ended by a signal: %s", actor, exit.Signal)
	}
	return cli.Silent(code)
}
