package pool

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/tandem-actors/tandem/internal/base/process"
	"github.com/tandem-actors/tandem/internal/job/pool/output"
	"github.com/tandem-actors/tandem/internal/job/pool/scheduler"
	"github.com/tandem-actors/tandem/worker"
)

// An answer is what the frame that ends a job has said.
type answer struct {
	result payload
	err    error
	stack  string       // Where the job was when it was canceled.
	clean  bool         // See [worker.Frame].
	left   string       // See [worker.Frame].
	others []int        // The child processes that belong to other jobs of the worker, or to none.
	mark   process.Mark // When the answer arrived; only set if the worker runs several jobs at once.

	isExpected  bool         // See [worker.CodeExpected].
	interrupted bool         // The cancel may have reached the job where its code did not expect one.
	cleaned     chan *answer // Gets the worker's later report that the job has become clean. It is nil if none will come.
}

// outcome returns what the answer says about the health of the worker.
func (a *answer) outcome() scheduler.Outcome {
	switch {
	case a.err == nil:
		return scheduler.Success
	case a.isExpected || IsBadRequest(a.err):
		return scheduler.Neutral
	}
	return scheduler.Failure
}

// read passes the frames of w to its jobs and to the machine, until w closes its pipe or violates the protocol.
// It goes on while w is being stopped, so that openers get the last messages of their jobs.
func (p *Pool) read(w *proc) {
	p.setFetchLimit(w)
	f := new(worker.Frame)
	divert := func(raw io.Reader, size int) bool { return p.divertResult(w, f, raw, size) }
	for {
		size, err := w.conn.ReadDiverting(f, divert)
		if err == nil {
			w.widenFor(size)
			err = p.route(w, f, size)
		}
		if err != nil {
			p.broken(w, err)
			return
		}
	}
}

// route handles one frame of w. An error means that w has violated the protocol.
//
// Credit, progress and messages are passed on. A result, an error or a confirmed cancel becomes the job's answer, which
// counts as complete only if it came before the pool canceled the job or stopped the worker. A shared worker may report
// later that the job's cleanup has finished.
func (p *Pool) route(w *proc, f *worker.Frame, size int) error {
	j := p.recipient(w, f)
	if j == nil {
		return nil
	}
	// A value that is not valid JSON leaves the connection intact. So it need not end the other jobs of a worker.
	isShared := w.cfg.Concurrency > 1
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
		v, err := w.valueOf(j, f)
		if err != nil && !isShared {
			return err
		}
		j.stream.put(message{v, err, size}, isShared)
		return nil
	case worker.KindResult:
		if a.result, a.err = w.valueOf(j, f); a.err != nil && !isShared {
			return a.err
		}
	case worker.KindError:
		a.err = &JobError{Type: f.Type, Message: f.Message, Stack: f.Trace}
		a.isExpected = f.Code == worker.CodeExpected || f.NoRetry || f.RetryMS > 0
		j.tracker.readError(f)
		if f.Code == worker.CodeBadRequest { // The message is for the caller, to whom a traceback says nothing.
			a.err = &JobError{Type: f.Type, Message: f.Message, BadRequest: true}
		}
	case worker.KindCanceled:
		a.stack, a.err = f.Trace, errors.New("the worker reports the job as canceled, but the pool has not canceled it")
		a.interrupted = !f.Safe && w.cfg.Protocol == Worker // A server only sees that its client leaves.
	default:
		return &worker.BadFrame{Why: fmt.Sprintf("a worker may not send %q here", f.Kind)}
	}
	w.noteProcesses(&a, f)
	if isShared && !a.clean && w.has(worker.FeatureSettle) {
		a.cleaned = make(chan *answer, 1)
	}
	p.mu.Lock()
	j.answer, j.complete = new(a), j.askedAt.IsZero() && w.cause == 0
	if w.cause != 0 {
		p.count.Late++
	}
	p.mu.Unlock()
	j.closeAnswered()
	return nil
}

// noteProcesses records in a which processes do not belong to the job that f is about.
func (w *proc) noteProcesses(a *answer, f *worker.Frame) {
	a.others = f.Helpers
	// Otherwise every new process is the job's, even below that of an earlier job.
	if w.cfg.Concurrency > 1 && w.checksProcesses {
		a.others, a.mark = slices.Concat(f.Others, f.Helpers), w.tree.Mark()
	}
}

// recipient returns the unanswered job that the frame f is about. It handles all other frames itself, and returns nil:
// pongs, the worker's retirement, and the report that an answered job has finished its cleanup. Other frames for
// finished jobs are counted as late.
func (p *Pool) recipient(w *proc, f *worker.Frame) *job {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch j := w.jobs[f.ID]; {
	case f.Kind == worker.KindPong:
		p.advance(scheduler.Input{Event: scheduler.Ponged, Worker: w.id})
	case f.Kind == worker.KindRetire:
		w.retired = fmt.Sprintf("it has retired: %.*s", output.MaxTail, f.Reason)
		p.advance(scheduler.Input{Event: scheduler.Retired, Worker: w.id, Job: f.ID})
	case j != nil && j.answer == nil:
		return j
	case j != nil && f.Kind == worker.KindClean:
		a := &answer{clean: true}
		w.noteProcesses(a, f)
		select {
		case j.answer.cleaned <- a:
		default: // The worker repeats itself, or nobody waits for the report.
		}
	case f.Kind != worker.KindCredit: // Credit may cross the end of its job.
		p.count.Late++
	}
	return nil
}

// broken reports to the machine that w cannot be used any more, unless w is being stopped already.
func (p *Pool) broken(w *proc, why error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if w.cause == 0 {
		w.failure = why
		p.advance(scheduler.Input{Event: scheduler.Broken, Worker: w.id})
	}
}
