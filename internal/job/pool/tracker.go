package pool

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	jobs "github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/attempt"
	"github.com/tandem-actors/tandem/worker"
)

// An Attempt is what a job learns about its run.
type Attempt struct {
	Number   int          // From 1.
	Retries  int          // How often the run may be repeated.
	Tick     time.Time    // Zero unless a tick of a schedule has queued the run.
	Due      time.Time    // Since when the attempt has waited.
	MayMove  bool         // A mismatch returns the run to the queue.
	IsStrict bool         // See [worker.Frame].
	After    worker.After // Zero unless the run has waited for other work.
	// Awaited names that work, or is nil.
	Awaited *attempt.Awaited
	// OnProgress gets each report of the job. It must not block, and may be nil.
	OnProgress func(journal.Progress)
	// OnOutput gets what a function prints, like To of a job of package output. It may be nil.
	OnOutput func(jobs.Output)
}

// A Tracker collects what the job of one run reports. It is safe for concurrent use. A nil Tracker collects nothing.
type Tracker struct {
	pool    *Pool
	caller  sender
	attempt Attempt

	mu      sync.Mutex      // Guards what follows.
	ctx     context.Context // That of the job; nil until it has arrived.
	began   time.Time
	facts   attempt.Facts
	snoozes bool // The job wants to run again after facts.RetryIn, without a retry.

	isFinishing bool
	ownEnd      *OwnEnd
}

// A sender is the caller of a job. Its id is not enough, because another owner may choose that for a run.
type sender struct {
	owner string
	id    identity.UUID
}

// Track applies a to the job that the caller with that name and id sends next. The tracker must be closed.
func (p *Pool) Track(name string, id identity.UUID, a Attempt) *Tracker {
	t := &Tracker{pool: p, caller: sender{jobs.Owner(name), id}, attempt: a}
	p.trackers.Store(t.caller, t)
	return t
}

// Began returns when a worker took the job. It is zero if none has, or if t is nil.
func (t *Tracker) Began() time.Time {
	if t == nil {
		return time.Time{}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.began
}

// begin records that a worker takes j now. The pool's mu is held.
func (j *job) begin() {
	j.began = time.Now()
	if t := j.tracker; t != nil {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.began = j.began
	}
}

// watch records the ctx of the job.
func (t *Tracker) watch(ctx context.Context) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.ctx = ctx
}

// isCanceledByID reports whether a third party canceled the job, and not its own run, the pool's actor or the node. If
// the job fails at the same time, its run sees only the failure, and would otherwise retry. t.mu is held.
func (t *Tracker) isCanceledByID() bool {
	// The job has not arrived at the pool.
	if t.ctx == nil {
		return false
	}
	state, _ := cluster.Current(t.ctx)
	c, ok := errors.AsType[*cluster.Canceled](context.Cause(t.ctx))
	return ok && !slices.Contains([]identity.UUID{t.caller.id, state.Me.UUID, state.Me.Node.UUID}, c.Canceller.UUID)
}

// Close releases t. Progress and Facts still work.
func (t *Tracker) Close() {
	if t != nil {
		t.pool.trackers.CompareAndDelete(t.caller, t)
	}
}

// addAttempt adds to a call frame what the job learns about its run: the number of the attempt, the allowed retries,
// and the work that the run waited for, if any. t is nil for an ordinary call.
func (t *Tracker) addAttempt(call *worker.Frame) {
	if t == nil {
		return
	}
	if !t.attempt.Tick.IsZero() {
		call.TickMS = t.attempt.Tick.UnixMilli()
	}
	call.Attempt, call.Retries = t.attempt.Number, t.attempt.Retries
	call.Strict, call.MayMove = t.attempt.IsStrict, t.attempt.MayMove
	if t.attempt.After != (worker.After{}) {
		call.After = &t.attempt.After
	}
}

// setRetryHint records the job's wish about a retry: none at all, or one after delay. A zero delay leaves the pause to
// the run. t is nil for an ordinary call, which has no retries.
func (t *Tracker) setRetryHint(noRetry bool, delay time.Duration) {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.facts.NoRetry, t.facts.RetryIn = noRetry, delay
	t.snoozes = false
}

// readRetryHint takes the hint about a retry from an error frame. A declared error wants no retry, unless it names a
// pause.
func (t *Tracker) readRetryHint(f *worker.Frame) {
	delay := time.Duration(min(max(0, f.RetryMS), math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
	t.setRetryHint(f.NoRetry || f.Code == worker.CodeExpected && delay == 0, delay)
	if f.Snooze {
		t.snooze(delay)
	}
}

// ParseProgress returns the value of a progress frame.
func ParseProgress(f *worker.Frame) (p worker.Progress, err error) {
	if json.Unmarshal(f.Value, &p) != nil || p.Done < 0 || p.Total < 0 {
		return p, &worker.BadFrame{Why: fmt.Sprintf("progress needs a value with the whole numbers done and total, unlike %.80q", f.Value)}
	}
	return p, nil
}

// maxProgressText is in characters.
//
// Limit (runs): Characters in the text of a job's progress: {}. The rest is cut off.
const maxProgressText = 200

// setProgress passes p to OnProgress, with its text shortened. t is nil for an ordinary call, whose progress is dropped.
func (t *Tracker) setProgress(p worker.Progress) {
	if t != nil && t.attempt.OnProgress != nil {
		t.attempt.OnProgress(ProgressOf(p))
	}
}

// ProgressOf returns p as a run shows it.
func ProgressOf(p worker.Progress) journal.Progress {
	return journal.Progress{Done: max(0, p.Done), Total: max(0, p.Total), Text: cutText(p.Text, maxProgressText)}
}

// cutText returns the first n characters of text as valid UTF-8. It replaces zero bytes, which no variable can hold.
func cutText(text string, n int) string {
	return strings.ReplaceAll(strings.ToValidUTF8(fmt.Sprintf("%.*s", n, text), "\uFFFD"), "\x00", "\uFFFD")
}
