package pool

import (
	"context"
	"errors"
	"io"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/pool/scheduler"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/telemetry"
)

// A program is what a job runs in a pool whose program has no protocol.
type program struct {
	args        []string         // Added to those of the command.
	env         []string         // The variables of the caller.
	dir         string           // See [jobs.ExecArgs].
	scratch     *process.Scratch // Set while the job has one.
	client      client
	merge       bool // Standard error goes to standard output.
	sendsStderr bool // The client gets all of standard error.
}

// A client gives a program its input, and gets its output. If a method fails, the job does.
type client interface {
	// started is called first, when the program runs.
	started(ctx context.Context)
	// stdin writes the standard input to in, and returns when it ends or in fails.
	stdin(ctx context.Context, in io.Writer) error
	// stdout and stderr pass on what the program writes. They need not read all of it.
	stdout(ctx context.Context, out io.Reader) error
	stderr(ctx context.Context, errs io.Reader) error
	// ended is called last, with how the program has ended and the end of its standard error.
	ended(exit process.Exit, stderr string) error
}

// runProgram runs the program of j in w, and ends it when ctx is done.
//
// A job that sends or fetches files runs in a scratch directory. If the program cannot start for a reason of this node,
// the job is refused, so that another pool can take it.
func (p *Pool) runProgram(ctx context.Context, w *proc, j *job) {
	// in tells the scheduler how w ended, once w is removed.
	in := scheduler.Input{Event: scheduler.Exited}
	var err error
	// An exec job exchanges raw bytes with its client, as in a shell. Only such a job can transfer files.
	switch c, isExec := j.program.client.(*byteClient); {
	// Check the request again, because the settings may have been reloaded while the job waited.
	case isExec && w.cfg.accepts(c.arg) != nil:
		j.fail(w.cfg.accepts(c.arg))
	case isExec && (c.arg.Files || len(c.arg.Fetch) > 0):
		err = p.runInScratch(ctx, w, j, c)
	default:
		// Start to watch the disk's use now, so that a failure can tell whether other jobs took the room meanwhile.
		use := p.storage.newUsage()
		if err = p.execProgram(ctx, w, j); lacksDirectory(err) && w.cfg.hasTmp() {
			// The job's temporary directory could not be made. true says that the client has sent nothing yet, so the
			// job can go to another pool.
			err = use.failure(err, true)
		}
	}
	if e, ok := errors.AsType[*storageError](err); ok {
		// This fails the job, removes w, and tells the scheduler about the disk.
		p.notStored(w, j, e)
		return
	}
	switch {
	case err == nil:
		in.Outcome = programOutcome(w, j)
	// The arguments are too long, so no other pool could start the program either.
	case errors.Is(err, syscall.E2BIG):
		j.fail(&cluster.BadMessage{What: "argument", Endpoint: j.endpoint, Want: "arguments of a program", Why: err.Error() + "; use stdin"})
	// No other pool may take a job that is canceled, invalid or out of time, or that may have run already.
	case ctx.Err() != nil || isFinalStartError(err):
		j.fail(err)
	default:
		// The scheduler refuses the job, and the error for its caller quotes startFailure.
		in.Event = scheduler.Unstarted
		p.mu.Lock()
		w.failure, w.cfg.startFailure = err, err
		p.mu.Unlock()
	}
	p.removeWorker(w, in)
}

// programOutcome returns what the end of the program of j says about the health of its slot, the position in the pool
// that may have a device such as a GPU. A program that never started, exceeded a limit, ran out of time or met a shutdown
// says nothing.
func programOutcome(w *proc, j *job) scheduler.Outcome {
	switch {
	case w.tree == nil || w.exit.Exceeded != 0 || isExpiry(j.err), w.exit.ShimSignaled:
		return scheduler.Neutral
	case w.exit.Code == 0:
		return scheduler.Success
	}
	return scheduler.Failure
}

// isFinalStartError reports whether a job whose program failed to start with err must not go to another pool, because
// it may have run already, its request is invalid, or its time is up.
func isFinalStartError(err error) bool {
	return errors.Is(err, process.ErrMayHaveRun) || IsBadRequest(err) || isExpiry(err)
}

// execProgram runs the program of j to its end. It returns an error only if the program does not start. A later failure
// is recorded in j.
func (p *Pool) execProgram(ctx context.Context, w *proc, j *job) error {
	// At the end, invalidate the token with which the program calls the cluster, and cancel its unfinished calls. Their
	// cause says that the job failed if the exit status is nonzero and the job was not canceled.
	defer func() { j.revoke(j.ctx.Err() == nil && w.exit.Code != 0) }()
	s, err := p.startProgram(ctx, w, j)
	if err == nil {
		j.fail(p.superviseProgram(ctx, w, j, s))
		s.Close()
	}
	return err
}

// startProgram starts the program of j in its working directory, with variables that describe the job, its token and
// its trace. Unless it fails, the caller must close the returned streams.
func (p *Pool) startProgram(ctx context.Context, w *proc, j *job) (process.Stdio, error) {
	c := w.cfg.workerCommand(w.slot, j.program.args...)
	c.Env = append(c.Env, j.program.env...)
	if err := j.program.setWorkDir(&c); err != nil {
		return process.Stdio{}, err
	}
	// Child processes may briefly outlive the program, to write the rest of their output.
	c.Linger = true
	c.Env = append(c.Env, "TANDEM_JOB_ID="+j.info.ID, "TANDEM_JOB_NODE="+j.info.Node, "TANDEM_JOB_CALLER="+j.info.Caller, "TANDEM_JOB_CALLER_ID="+j.info.CallerID)
	c.Env = append(c.Env, j.attemptEnv()...)
	if url, token, problem := w.cfg.issueAfterToken(j); url != "" {
		c.Env = append(c.Env, "TANDEM_AFTER_URL="+url, "TANDEM_AFTER_TOKEN="+token)
	} else if problem != "" {
		c.Env = append(c.Env, "TANDEM_AFTER_PROBLEM="+problem)
	}
	if token := w.cfg.issueToken(j); token != "" {
		c.Env = append(c.Env, grant.EnvToken+"="+token)
	}
	if t := traceparent(j.ctx); t != "" {
		c.Env = append(c.Env, "TRACEPARENT="+t, "TRACESTATE="+tracestate(j.ctx))
	}
	if b := telemetry.InjectBaggage(j.ctx); b != "" {
		c.Env = append(c.Env, "BAGGAGE="+b)
	}
	var s process.Stdio
	// j.guard enforces the job's time limits. It fails if the time is already up. Otherwise it passes the time at which
	// the program must be killed, or zero for none. With merge, standard error goes to standard output.
	err := j.guard.begin(process.ProgramID, func(kill process.Instant) (_ *process.Tree, err error) {
		c.Deadline = kill
		if s, err = process.NewStdio(&c, j.program.merge); err == nil {
			w.tree, err = p.group.StartTree(ctx, c)
		}
		return w.tree, err
	})
	if err != nil {
		s.Close()
		return s, err
	}
	// The processes serve only this job, so its processor time counts from zero.
	j.cpu.Store(&cpuStart{tree: w.tree})
	return s, nil
}

// superviseProgram connects the streams of the program of j with its client. It returns the error of the job
// when the program has ended and its output has been passed on.
//
// A cancel ends j.activeCtx at once. j.outputCtx lasts a little longer, so that the client gets the last output.
func (p *Pool) superviseProgram(ctx context.Context, w *proc, j *job, s process.Stdio) error {
	to := j.program.client
	to.started(j.activeCtx)
	// The output is scanned for lines that report progress or ask for a retry.
	stdout, stderr := j.watchReports(s.Out, s.Errs)

	failed := make(chan error, 4) // There is room for each stream, and for the program.
	// check cancels the job if a stream has failed, unless the job is canceled already.
	check := func(err error) (ok bool) {
		if err != nil && j.activeCtx.Err() == nil {
			failed <- err
			p.cancelJob(j)
		}
		return err == nil
	}
	var lacksOutput atomic.Bool
	pass := func(from io.Reader, to func(context.Context, io.Reader) error) {
		if !check(to(j.outputCtx, from)) {
			lacksOutput.Store(true)
		}
		_, _ = io.Copy(io.Discard, from) // So that the program is not blocked and can end.
	}
	feeding, stopFeeding := context.WithCancel(j.activeCtx)
	defer stopFeeding()
	var wg sync.WaitGroup
	var unlimit func() bool
	var hasEndedFirst bool // The program has ended by itself, before any stop.
	wg.Go(func() {         // Ends when the program ends or closes its input.
		err := to.stdin(feeding, s.In)
		// Close the input only if it is complete. Otherwise the program would take a part for the whole.
		if feeding.Err() == nil && check(err) {
			_ = s.In.Close()
		}
	})
	wg.Go(func() { // Ends with the program, which is killed if it does not stop in time.
		w.exit, hasEndedFirst = awaitProgram(ctx, w, j, s)
		j.isCutShort = w.exit.ShimSignaled
		// Leftovers are processes that outlived the program and were killed. With a full pipe, they probably had more
		// to write.
		if w.exit.Leftovers > 0 && (process.IsFull(s.Out) || process.IsFull(s.Errs)) {
			failed <- errors.New("its output is incomplete: processes of the job still waited for a slow reader after the program had ended, and were killed; have the program wait for them")
		} else {
			p.noteDone(j, hasEndedFirst && w.exit.Code == 0)
		}
		// The program is gone. Bound how long the caller of a canceled job may read, and interrupt the input.
		unlimit = j.limitOutput(outputWait)
		stopFeeding()
		_ = s.In.SetWriteDeadline(time.Unix(1, 0))
		// A surviving process may hold the pipes open, and only Linux can tell that there is none.
		if w.exit.Survivors > 0 || runtime.GOOS != "linux" {
			_ = s.Out.SetReadDeadline(time.Now().Add(orphanWait))
			_ = s.Errs.SetReadDeadline(time.Now().Add(orphanWait))
		}
	})
	wg.Go(func() { // Ends with the program, too.
		log, flush := process.ByLine(p.echo(w, "stderr"))
		pass(io.TeeReader(stderr, log), to.stderr)
		flush()
	})
	pass(stdout, to.stdout)
	wg.Wait()
	unlimit() // All output has been passed on.
	// A kill for a deadline or a resource limit explains the end better than a failed stream or the exit status.
	if err := j.guard.deadlineError(w); err != nil {
		return err
	}
	if w.exit.Exceeded != 0 {
		err := w.limitError(w.exit.Exceeded)
		if j.program.sendsStderr {
			// The caller already received all of standard error.
			err.Stderr = ""
		}
		return err
	}
	select {
	case err := <-failed:
		return err
	default:
		j.isWhole = hasEndedFirst && !lacksOutput.Load()
		return to.ended(w.exit, w.stderr.String())
	}
}

// isUndisturbed reports whether a program has ended by itself, and within its limits.
func isUndisturbed(exit process.Exit) bool {
	isWithinLimits := exit.Exceeded == 0 && !exit.Expired
	isShimWell := !exit.ShimSignaled && !exit.ShimDied
	return exit.Rung == process.Running && isWithinLimits && isShimWell
}

// resultMargin is how long before its deadline a job stops waiting for the processes that its program has left
// behind, so that the job's result is not late.
const resultMargin = 100 * time.Millisecond

// awaitProgram waits until the program of j and all its processes are gone, and stops them when ctx is done. Processes
// that outlive the program are killed shortly before the job's deadline or the end of its lease, so that the result is
// not late. They are reported as left behind only if the program ended by itself. hasEndedFirst says that it did so
// before any stop.
func awaitProgram(ctx context.Context, w *proc, j *job, s process.Stdio) (exit process.Exit, hasEndedFirst bool) {
	select {
	case <-ctx.Done():
	case <-w.tree.Exited():
	}
	// A cancel reaches the calls of a program before any signal does, and may make it exit early.
	if hasEndedFirst = ctx.Err() == nil && j.activeCtx.Err() == nil; hasEndedFirst {
		j.tracker.noteFinishing()
	}
	select {
	case <-w.tree.Done():
		return w.tree.Exit(), hasEndedFirst && isUndisturbed(w.tree.Exit())
	// Enlarge the pipes, so that a slow reader does not keep the remaining processes from ending in time.
	default:
		process.Widen(s.Out)
		process.Widen(s.Errs)
	}
	var due <-chan time.Time
	if deadline, ok := j.cancelTime(); ok {
		due = time.After(time.Until(deadline) - resultMargin)
	}
	select {
	case <-w.tree.Done():
	case <-ctx.Done():
	case <-due:
		// Without a cancel, the program itself has exited, so this kills only what it left behind.
		if ctx.Err() == nil {
			w.kill()
		}
	}
	// Stop what still runs. nil skips the request to exit and begins with signals. The end of killCtx kills at once.
	exit = w.tree.Stop(w.killCtx, nil)
	hasEndedFirst = hasEndedFirst && isUndisturbed(exit)
	if !hasEndedFirst {
		exit.Leftovers = 0
	}
	return exit, hasEndedFirst
}
