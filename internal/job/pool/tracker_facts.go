package pool

import (
	"errors"

	"github.com/tandem-actors/tandem/internal/runproto/attempt"
)

// Facts returns what is known of the end of the job. A cancel that was aimed at the job itself forbids a retry, and a
// move to other code. A nil t knows nothing.
func (t *Tracker) Facts() attempt.Facts {
	if t == nil {
		return attempt.Facts{}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	f := t.facts
	if t.isCanceledByID() {
		f.NoRetry, f.IsMismatch = true, false
	}
	return f
}

// noteEnd gives the tracker of the ended job j the facts about that end. err is what the caller of j gets.
func (j *job) noteEnd(err error) {
	t := j.tracker
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.facts.IsDone = j.isDone
	t.facts.IsInterrupted = errors.As(err, new(*ReplacedError)) || errors.Is(err, errWorkerExpired)
	a := j.answer
	if a == nil {
		return
	}
	t.facts.IsMismatch = a.isMismatch
	t.facts.IsLate = a.isLate && j.isTimedOut() // The worker may see the deadline before the cancel arrives.
	if j.answeredBeforeStop && !t.facts.IsLate {
		// A job that has hit a limit may have lost a part of its work, whatever it answers.
		t.facts.IsDone = a.isDone && !errors.As(err, new(*LimitError))
		t.facts.HasFailed = a.err != nil && !a.isDone
		t.facts.IsInterrupted = t.facts.HasFailed && a.isInterrupted
	}
}
