package pool

import (
	"github.com/tandem-actors/tandem/internal/codec/value"
	jobs "github.com/tandem-actors/tandem/internal/job"
)

// Time passes between the end of a job's work and its answer: up to a second if a program has left a daemon. A context that
// is canceled meanwhile carries no result, so the tracker keeps it for the manager of the run.

// An OwnEnd is how a job has ended before any stop reached it.
type OwnEnd struct {
	Exit   *jobs.Exit // Nil unless the job is an exec.
	Result value.Data // That of any other job.
}

// OwnEnd returns the answer that the ended job would have sent without a cancel. It is nil if that is an error, if a
// part of the output is missing, or if t is nil.
func (t *Tracker) OwnEnd() *OwnEnd {
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.ownEnd
}

// IsFinishing reports whether the work of the job is over, so that its end is near, and may be its own. t may be nil.
func (t *Tracker) IsFinishing() bool {
	if t == nil {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.isFinishing
}

func (t *Tracker) noteFinishing() {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.isFinishing = true
}

// noteOwnEnd gives the tracker of the ended job j its own end, if it has one. It follows noteEnd.
func (j *job) noteOwnEnd() {
	t := j.tracker
	if t == nil || j.err != nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	// A cancel may cut off the messages of a worker, and a result that travels beside the call.
	hasAllInAnswer := j.answer != nil && j.stream == nil && j.delivery == nil
	if !j.isWhole && (!hasAllInAnswer || !t.facts.IsDone) {
		return
	}
	t.ownEnd = &OwnEnd{Result: j.result}
	if j.program == nil {
		return
	}
	if c, isExec := j.program.client.(*byteClient); isExec {
		t.ownEnd.Exit = new(c.exit)
	}
}
