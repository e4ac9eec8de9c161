package pool

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/internal/job/pool/output"
	"github.com/tandem-actors/tandem/internal/job/pool/scheduler"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/worker"
)

// An answer is what the frame that ends a job has said.
type answer struct {
	result        payload
	err           error
	stack         string       // What the job adds to its cancel, if one has ended it: where it was, and its own error.
	clean         bool         // See [worker.Frame].
	isInterrupted bool         // Likewise.
	left          string       // See [worker.Frame].
	others        []int        // The child processes that belong to other jobs of the worker, or to none.
	mark          process.Mark // When the answer arrived; only set if the worker runs several jobs at once.

	isDone     bool // The handler has succeeded, even if err is set.
	isLate     bool // See [worker.Frame].
	isMismatch bool // See [worker.Frame].

	errorType   string       // The start of [JobError].Type. It is short, because the scheduler keeps it.
	isExpected  bool         // See [worker.CodeExpected].
	interrupted bool         // The cancel may have reached the job where its code did not expect one.
	cleaned     chan *answer // Gets the worker's later report that the job has become clean. It is nil if none will come.
}

// outcome returns what the answer says about the health of the worker. An error that the handler declared as a regular
// answer, or blamed on the caller, says nothing.
func (a *answer) outcome() scheduler.Outcome {
	switch {
	case a.err == nil:
		return scheduler.Success
	case a.isExpected || IsBadRequest(a.err):
		return scheduler.Neutral
	}
	return scheduler.Failure
}

// read passes the frames of w to its jobs and to the scheduler, until w closes its pipe or violates the protocol.
// It goes on while w is being stopped, so that callers get the last messages of their jobs.
func (p *Pool) read(w *proc) {
	// The features of w decide whether callers may stream large arguments to the pool.
	p.setFetchLimit(w)
	f := new(worker.Frame)
	// A large result goes straight from the pipe to its caller.
	divert := func(raw io.Reader, size int) bool { return p.divertResult(w, f, raw, size) }
	for {
		size, err := w.conn.ReadDiverting(f, divert)
		if err == nil {
			// Enlarge the pipes once a large frame shows the need. They start small, because Linux limits the total
			// size of a user's pipes.
			w.widenPipesFor(size)
			err = p.route(w, f, size)
		}
		if err != nil {
			p.reportBroken(w, err)
			return
		}
	}
}

// route handles one frame of w, which is size bytes long. An error means that w has violated the protocol.
//
// Progress, messages and credit, which permits the pool to send more input, are passed on. A result, an error or a
// confirmed cancel becomes the job's answer, and answeredBeforeStop records whether it came before the pool canceled
// the job or stopped the worker. A worker that runs several jobs at once, and has FeatureSettle, may report later that
// the job's cleanup has finished.
func (p *Pool) route(w *proc, f *worker.Frame, size int) error {
	j := p.recipient(w, f)
	// The frame is not about an unanswered job, and was handled already.
	if j == nil {
		return nil
	}
	// A value that is not valid JSON leaves the connection intact. So it need not end the other jobs of a worker.
	isShared := w.cfg.Concurrency > 1
	// Clean says that the job left nothing running. Otherwise Left may name what remains.
	a := answer{clean: f.Clean, left: f.Left}
	switch f.Kind {
	case worker.KindCredit:
		if j.stream != nil {
			j.stream.addCredit(f.Credit)
		}
		return nil
	case worker.KindProgress:
		if progress, err := ParseProgress(f); err == nil { // A wrong report is no reason to end a job.
			j.tracker.setProgress(progress)
		}
		return nil
	case worker.KindMessage:
		if j.stream == nil {
			return &worker.BadFrame{Why: fmt.Sprintf("a message of %q, which was not declared to stream", j.endpoint)}
		}
		v, err := w.valueOf(f)
		if err != nil && !isShared {
			return err
		}
		// put waits if the buffer is full. With isShared, it drops the excess of a canceled job instead, so that the
		// other jobs do not stall.
		j.stream.put(message{v, err, size}, isShared)
		return nil
	case worker.KindResult:
		a.isDone = true
		if a.result, a.err = w.valueOf(f); a.err != nil && !isShared {
			p.noteDone(j, true) // The result breaks the protocol, so j ends with its worker.
			return a.err
		}
	case worker.KindError:
		a.err = &JobError{Type: f.Type, Message: f.Message, Stack: f.Trace}
		a.errorType, a.stack = fmt.Sprintf("%.200s", f.Type), detailOf(f)
		a.isDone, a.isLate = f.Done, f.Late
		a.isMismatch, a.isInterrupted = f.Mismatch, f.Interrupted
		// An error that the handler declared, or gave a retry hint for, does not count against the worker's health.
		a.isExpected = f.Code == worker.CodeExpected || f.NoRetry || f.RetryMS > 0
		a.isExpected = a.isExpected || f.Mismatch
		j.tracker.readRetryHint(f)
		if f.Code == worker.CodeBadRequest { // The message is for the caller, to whom a traceback says nothing.
			a.err = &JobError{Type: f.Type, Message: f.Message, BadRequest: true}
		}
	case worker.KindCanceled:
		// The caller sees this error only if there was no cancel, whose cause would take precedence.
		a.stack, a.err = detailOf(f), errors.New("the worker reports the job as canceled, but the pool has not canceled it")
		// Unless the worker calls it safe, the cancel may have hit code that did not expect it, and damaged the worker.
		// An HTTP or MCP server is not interrupted: it only sees its client leave.
		a.interrupted = !f.Safe && w.cfg.Protocol == Worker
	default:
		return &worker.BadFrame{Why: fmt.Sprintf("a worker may not send %q here", f.Kind)}
	}
	// f lists the worker's own helper processes and those of other jobs. They must not count as left behind by j.
	w.noteProcesses(&a, f)
	if isShared && !a.clean && w.has(worker.FeatureSettle) {
		a.cleaned = make(chan *answer, 1)
	}
	p.mu.Lock()
	j.answer, j.answeredBeforeStop = new(a), j.cancelSentAt.IsZero() && w.stopCause == 0
	if j.answeredBeforeStop {
		j.tracker.noteFinishing()
	}
	// The statistics count an answer as late if the pool is already stopping the worker.
	if w.stopCause != 0 {
		p.count.Late++
	}
	p.mu.Unlock()
	j.closeAnswered()
	return nil
}

// detailOf returns what the frame f says about the error of a canceled job.
func detailOf(f *worker.Frame) string {
	if f.Message == "" || strings.Contains(f.Trace, f.Message) {
		return f.Trace
	}
	return f.Type + ": " + f.Message + "\n" + f.Trace
}

// noteDone records whether the work of j has succeeded before any stop, although no answer will say so.
func (p *Pool) noteDone(j *job, isSuccess bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	j.isDone = isSuccess && j.cancelSentAt.IsZero()
}

// noteProcesses copies from the frame f to a which child processes do not belong to the answered job, so that the
// search for its leftovers skips them. Helpers belong to no job, and Others to other jobs. w.checksProcesses says
// whether the pool makes that search at all.
func (w *proc) noteProcesses(a *answer, f *worker.Frame) {
	a.others = f.Helpers
	// With concurrent jobs, also note the time, because the others may start more processes after this answer. With one
	// job at a time, every new process is that job's, even below a process of an earlier job.
	if w.cfg.Concurrency > 1 && w.checksProcesses {
		a.others, a.mark = slices.Concat(f.Others, f.Helpers), w.tree.Mark()
	}
}

// recipient returns the unanswered job that the frame f is about. It handles all other frames itself, and returns nil:
// pongs, the worker's notice that it takes no more jobs, and the report that an answered job has finished its cleanup.
// Other frames for finished jobs are counted as late.
func (p *Pool) recipient(w *proc, f *worker.Frame) *job {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch j := w.jobs[f.ID]; {
	case f.Kind == worker.KindPong:
		p.tellSchedulerLocked(scheduler.Input{Event: scheduler.Ponged, Worker: w.id})
	case f.Kind == worker.KindRetire:
		w.retireReason = fmt.Sprintf("it has retired: %.*s", output.MaxTail, f.Reason)
		p.tellSchedulerLocked(scheduler.Input{Event: scheduler.Retired, Worker: w.id, Job: f.ID})
	case j != nil && j.answer == nil:
		return j
	case j != nil && f.Kind == worker.KindClean:
		a := &answer{clean: true}
		// f lists the worker's own helper processes and those of other jobs. They must not count as left behind by j.
		w.noteProcesses(a, f)
		select {
		case j.answer.cleaned <- a:
		default: // The worker repeats itself, or nobody waits for the report.
		}
	// Flow-control credit may still be in flight when its job ends, so it does not count as late.
	case f.Kind != worker.KindCredit:
		p.count.Late++
	}
	return nil
}

// reportBroken reports to the scheduler that w cannot be used any more, unless w is being stopped already.
func (p *Pool) reportBroken(w *proc, why error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if w.stopCause == 0 {
		w.failure = why
		p.tellSchedulerLocked(scheduler.Input{Event: scheduler.Broken, Worker: w.id})
	}
}
