package dispatch

import (
	"cmp"
	"iter"
	"maps"
	"math/rand/v2"
	"strings"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
	"github.com/tandem-actors/tandem/internal/stored/records"
)

const (
	// Limit (runs): Earlier attempts that a run lists: the last {}, each with {maxAttemptReason bytes} of its error. The
	// log of an attempt has its whole error.
	maxAttempts      = 20
	maxAttemptReason = 256

	attemptCost = 128 + maxAttemptReason // Roughly the most bytes that one of them adds to its run.
)

// A retryTemplate is a run as it was assigned, from which its next attempt is made. It is stored as a note of its own,
// because the entry of a run that has begun has no request.
type retryTemplate struct {
	Run     journal.Run    `cbor:"1,keyasint"`
	Waiting *queue.Waiting `cbor:"2,keyasint,omitempty"` // Nil if no retry is left.
	Rules   runopt.Rules   `cbor:"3,keyasint"`
	Cancel  *queue.Cancel  `cbor:"4,keyasint,omitempty"`  // Only in stored templates; see stored_cancels.go.
	IsHeld  bool           `cbor:"16,keyasint,omitempty"` // The next attempt goes on hold.
	// Kept has the request in place of Waiting if only a snooze, a drain or a loss may let the run wait again.
	Kept *queue.Waiting `cbor:"50,keyasint,omitempty"`
	// HasInput says that the attempt may have read input, which the next one would lack.
	HasInput bool `cbor:"51,keyasint,omitempty"`

	note *store.Note // Nil if it is not stored.
}

// mayRetry reports whether the run has a retry left. t may be nil.
func (t *retryTemplate) mayRetry() bool { return t != nil && t.Waiting != nil }

// request returns what the next attempt needs besides the run, or nil. t may be nil.
func (t *retryTemplate) request() *queue.Waiting {
	if t == nil {
		return nil
	}
	return cmp.Or(t.Waiting, t.Kept)
}

// cost returns the bytes that the queue reserves for the run's next attempt, or zero without a request. That attempt
// needs room for the run and its request (Waiting). A nil t stands for a run without retries.
func (t *retryTemplate) cost() int64 {
	if t.request() == nil {
		return 0
	}
	return costOf(&t.Run, t.request())
}

// A retryTable has what the assigned runs need for their next attempts. A retry cannot be refused, so the table also
// keeps room in the queue for them.
type retryTable struct {
	round    *round
	assigned *assignmentTable

	templates map[identity.UUID]*retryTemplate // By run.
	reserved  int64                            // The sum of their costs.
}

func newRetryTable(rd *round, assigned *assignmentTable) *retryTable {
	return &retryTable{round: rd, assigned: assigned, templates: make(map[identity.UUID]*retryTemplate)}
}

// of returns the template of a run, or nil.
func (rt *retryTable) of(run identity.UUID) *retryTemplate { return rt.templates[run] }

func (rt *retryTable) all() iter.Seq2[identity.UUID, *retryTemplate] { return maps.All(rt.templates) }

// reservedBytes returns how much of the queue's room is kept for retries.
func (rt *retryTable) reservedBytes() int64 { return rt.reserved }

// adopt loads from the stored entry n the copy of a run from which its next attempt is made, and reserves room in the
// queue for that attempt. Of two copies of one run, that of the later attempt wins. A damaged entry is ignored.
func (rt *retryTable) adopt(n *store.Note) {
	t := &retryTemplate{note: n}
	if queue.Unmarshal(n.Data, t) != nil {
		return
	}
	records.UpgradeWaiting(t.Waiting)
	records.UpgradeWaiting(t.Kept)
	// Moves is the version of a run, and grows with each attempt. A nil template costs zero.
	if old := rt.templates[t.Run.ID]; old == nil || old.Run.Moves <= t.Run.Moves {
		rt.templates[t.Run.ID] = t
		rt.reserved += t.cost() - old.cost()
	}
}

// remove deletes the stored copy of a run from which its next attempt would be made, if any, and frees the room
// reserved for the retry. It leaves the parts of a large request to the caller.
func (rt *retryTable) remove(run identity.UUID) {
	t := rt.templates[run]
	if t == nil {
		return
	}
	if t.note != nil {
		rt.round.deleteNote(t.note)
	}
	delete(rt.templates, run)
	rt.reserved -= t.cost()
}

// prepareAttempt sets the retries, the timeout and the lease of the run e, which goes to the actor that asked for work
// with want. The lease is how long the run may go on without contact to a registrar. All three are decided only now,
// because the function on that node provides the defaults. given is the copy of the request that the node gets.
//
// The function's timeout applies unless the client set one. A run that is to be retried after the loss of its node
// needs a lease, because a lost attempt is retried only if its work is known to be dead. If another attempt may
// follow, prepareAttempt stores a copy of the run (a template) from which to make that attempt.
func (rt *retryTable) prepareAttempt(e *store.Entry, want *queue.Want, given *queue.Waiting) {
	r, rules := &e.Record.Run, given.Rules(want.Defaults[given.Endpoint])
	r.IsRepeatable = false
	setRetries(r, rules.Retries+given.Requeues)
	if l := given.Limits; l != nil && l.IsDefault && rules.Timeout > 0 {
		given.Limits = &queue.Limits{LostAfter: l.LostAfter, Timeout: rules.Timeout}
	}
	want.Enforces.Apply(r, given, &rules)
	// The template of the previous attempt is outdated.
	rt.remove(r.ID)
	var forRetry, kept *queue.Waiting
	switch {
	case r.MayRetry():
		forRetry = new(*e.Waiting)
	case rules.RequeueOnDrain || given.Losses < rules.Losses:
		r.IsRepeatable, r.Attempt = true, max(r.Attempt, 1)
		kept = new(*e.Waiting)
	// A node gives back only a small request, and drops what it does not know. A run that has snoozed will probably do
	// so again.
	case len(given.Parts) > 0 || given.MinRelease != "" || given.Requeues > 0:
		kept = new(*e.Waiting)
	default:
		return
	}
	t := &retryTemplate{Run: *r, Waiting: forRetry, Kept: kept, Rules: rules}
	rt.templates[r.ID] = t
	rt.reserved += t.cost()
	rt.save(t)
}

// save writes t, which is new or has changed.
func (rt *retryTable) save(t *retryTemplate) {
	written := *rt.round.writeNote(t.note, store.NoteRetryTemplate, queue.Marshal(t))
	written.Data = nil // t has all of that.
	t.note = &written
}

// setRetries sets how often r may be retried. A run with retries numbers its attempts, starting at 1. prepareAttempt
// does the same for one that is repeated only after a drain or a loss.
func setRetries(r *journal.Run, retries int) {
	r.Retries = retries
	if retries > 0 {
		r.Attempt = max(r.Attempt, 1)
	}
}

// hold makes the next attempt of an assigned run wait for an operator, if it has a template.
func (rt *retryTable) hold(run identity.UUID) {
	if t := rt.templates[run]; t.request() != nil && !t.IsHeld {
		t.IsHeld = true
		rt.save(t)
	}
}

// wantsRetry reports whether a run should be retried after the attempt whose final record is end. It does not check
// whether the run was canceled since. t is the copy of the run made when an attempt went to its node, or nil, and end
// must belong to that attempt. The retry policy must cover the outcome, or the job must have asked for a retry itself.
func (t *retryTemplate) wantsRetry(end *journal.RunRecord) bool {
	r := &end.Run
	// Moves is the version. A node reports an attempt exactly ReportVersionStep above its assignment.
	if !t.mayRetry() || !t.allowsRepeat(end) || r.Moves != t.Run.Moves+queue.ReportVersionStep {
		return false
	}
	return queue.Covers(t.Rules.RetryOn, r) || r.State == journal.RunFailed && end.RetryIn > 0
}

// allowsRepeat reports whether nothing about the attempt end forbids another, whatever the options say.
func (t *retryTemplate) allowsRepeat(end *journal.RunRecord) bool {
	// A lost run without an end time is known only from a backup, and may have succeeded since.
	isOfBackup := end.Run.State == journal.RunLost && end.Run.Ended.IsZero()
	return !end.NoRetry && !t.HasInput && !isOfBackup
}

// noteInput stores that the attempt of node gets input, and reports whether node still has that attempt.
func (rt *retryTable) noteInput(node identity.NodeID, in *queue.Input) (isCurrent bool) {
	a, t := rt.assigned.of(in.Run), rt.templates[in.Run]
	if a == nil || a.run.Node != node {
		return false
	}
	if t.request() == nil { // No attempt can follow.
		return true
	}
	if t.Run.Moves != in.Version {
		return false
	}
	if in.IsEmpty {
		t.request().HasNoInput = true
	} else {
		t.HasInput = true
	}
	rt.save(t)
	return true
}

// keepAttempt stores the record of an attempt that will be retried, under an id of its own. It omits the arguments and
// the list of attempts, which the run's own record has.
func (rt *retryTable) keepAttempt(end *journal.RunRecord) {
	record, r := *end, &end.Run
	record.Args, record.NoArgs = nil, true
	record.Run.Attempts = nil
	rt.round.write(&store.Entry{Note: &store.Note{ID: queue.AttemptID(r.ID, r.Attempt), Kind: store.NoteAttempt, Owner: r.By, Data: queue.Marshal(record)}})
}

// nextAttempt returns the entry with which the run of t is queued again after the attempt end. t has the run and its
// request as they were when that attempt went to its node. The retry is delayed by the backoff and avoids the node
// where it failed, unless the job chose the delay itself. After a loss, it waits at least lostPause, for the old
// processes to die. Its version (Moves) exceeds that of any report about the old attempt.
func (rt *retryTable) nextAttempt(t *retryTemplate, end *journal.RunRecord) *store.Entry {
	r, w := t.Run, *t.request()
	w.Deploy = queue.Deploy{} // Each attempt may meet a deploy of its own.
	allowAlarms(&w)
	w.Pause, w.Avoid = t.Rules.Pause(r.Attempt-w.Requeues, rand.Float64()), r.Actor.Node.Name
	switch {
	case end.Run.State == journal.RunLost:
		w.Pause = max(w.Pause, lostPause, min(end.RetryIn, runopt.MaxDelay))
	case end.RetryIn > 0:
		w.Pause, w.Avoid = min(end.RetryIn, runopt.MaxDelay), ""
	}
	w.IsDelayed, r.NotBefore = true, rt.round.timeAfter(w.Pause)
	r.Attempts = rt.listAttempt(&r, attemptOf(end))
	r.Attempt = max(r.Attempt, 1) + 1
	r.Moves += queue.ReturnVersionStep
	// t lacks the rest of the history's record, such as its copy of the arguments. That comes from end, together with
	// the summary of those arguments.
	r.Summary = end.Run.Summary
	record := &journal.RunRecord{Run: r, Args: end.Args, NoArgs: end.NoArgs, Key: end.Key, Request: end.Request, Options: end.Options}
	// FromReport marks a complete record, unlike one that was derived from an event or a list.
	return &store.Entry{Record: record, Source: store.FromReport, Waiting: &w}
}

// attemptOf summarizes a finished attempt for the run's list of attempts. A long error text is cut at a character
// boundary.
func attemptOf(end *journal.RunRecord) journal.Attempt {
	r := &end.Run
	reason := r.Reason
	if len(reason) > maxAttemptReason {
		reason = strings.ToValidUTF8(reason[:maxAttemptReason], "") + "…"
	}
	return journal.Attempt{
		Number: r.Attempt, Node: r.Node, Begun: r.Begun, Ended: r.Ended, State: r.State, Reason: reason,
		Exit: r.Exit, Drained: r.Drained, Frames: end.Frames,
	}
}
