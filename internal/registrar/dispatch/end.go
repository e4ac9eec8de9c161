package dispatch

import (
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/order"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/telemetry"
)

// An ending is how a run ends that has not begun.
type ending struct {
	state  string
	reason string
	cancel *queue.Cancel // Nil unless the run is canceled.
	after  string        // The kind of the awaited work whose end has canceled it, if any.
}

func canceledBy(c *queue.Cancel) ending {
	return ending{state: journal.RunCanceled, reason: c.Reason, cancel: c}
}

// end finishes the waiting run e without starting it. It stores the final state, deletes the run's request, and frees
// whatever waited for the run.
func (s *queueState) end(e *store.Entry, how ending) {
	s.dequeue(e)
	// A large request is stored apart from the entry, in parts.
	s.conversions.endRequest(e.ID(), how.state, e.Waiting)
	// Change a copy with the next version, which supersedes the stored entry.
	e = revise(e, 1)
	r := &e.Record.Run
	r.State = how.state
	r.Reason, r.CanceledAfter = how.reason, how.after
	if c := how.cancel; c != nil {
		r.Canceller, r.Replaced = c.By, c.Replaces
		s.spans.add(e.Record, c)
	}
	r.Ended = s.round.now.UTC()
	e.Waiting = nil
	// Restored makes a run from a backup wait for an operator's approval, which an ended run does not need.
	e.Restored = false
	s.round.write(e)
	s.uniques.noteGone(r.ID, s.round.now)
	s.unindexEndedRun(r)
}

// endAll starts to end the runs ids, a portion in each of the next commits. It returns that pending change, or nil if
// ids is empty. The caller already removed the runs from the dispatch order. A run that stops waiting before its turn
// is left alone.
func (s *queueState) endAll(ids []identity.UUID, how ending) *bulkChange {
	if len(ids) == 0 {
		return nil
	}
	return s.bulk.start(&bulkChange{ids: ids, apply: func(e *store.Entry) bool {
		if isQueued(e) {
			s.end(e, how)
		}
		// The result only feeds the count of changed runs, which no client reads for this change.
		return true
	}})
}

// cancel cancels the runs that c selects. One run is canceled in the next commit. The
// cancel of a batch or an owner may take several commits.
func (s *queueState) cancel(c *queue.Cancel) queue.Answer {
	switch e := s.round.runAt(c.Run); {
	case c.Run == identity.UUID{} && c.Batch == identity.UUID{} && c.Owner == "":
		return refusal(queue.Invalid, "a cancel needs a run, a batch or an owner")
	case c.Run == identity.UUID{}:
		return s.cancelMany(c)
	case e == nil || !c.Selects(&e.Record.Run):
		return refusal(queue.Unknown, "the queue has no run %v", c.Run)
	case s.cancelOne(e, c):
		// The run was waiting, and the call ended it. Read the entry again, because e has the old state.
		return queue.Answer{Run: publicRun(s.round.runAt(c.Run)), Count: 1}
	default:
		// The run is on a node or already over, so it does not count as canceled here.
		return queue.Answer{Run: publicRun(s.round.runAt(c.Run))}
	}
}

// cancelMany starts the cancel of a batch or an owner, or just accepts c with the zero Answer if it is a repeat. It
// stores the cancel, so that jobs which have not heard of it yet cannot start further runs. The runs
// may be too many for one commit, so s.bulk cancels them in portions.
func (s *queueState) cancelMany(c *queue.Cancel) queue.Answer {
	if s.bulk.find(c.ID) != nil {
		return queue.Answer{}
	}
	s.prefetch.noteCancel(c)
	var onNodes, recalled []identity.UUID
	for id, a := range s.assigned.all() {
		if !c.Selects(&a.run) {
			continue
		}
		onNodes = append(onNodes, id)
		a.cancelSoon(c, s.round.now)
		mayBePrefetched := a.isUnbegun() && s.prefetch.isRecalled(a.run.Node, subqueueOf(&a.run))
		if mayBePrefetched && len(recalled) < maxChanged {
			recalled = append(recalled, id)
		}
	}
	// Store the cancel with the runs that must start no others. false says that onNodes lists the selected runs
	// themselves, and not the roots of a tree of runs to cancel.
	s.markers.add(c, false, onNodes)
	// Take the waiting runs out of the dispatch order, so that none starts before its turn to be canceled.
	ids := slices.Concat(onNodes, s.order.Extract(func(k *order.Kind) bool { return c.Selects(&journal.Run{By: k.By, Batch: k.Batch}) }))
	s.bulk.start(&bulkChange{ids: ids, key: c.ID, cancel: c, apply: func(e *store.Entry) bool { return s.cancelOne(e, c) }})
	return queue.Answer{Recalled: recalled}
}

// cancelOne cancels the run e, and reports whether that has ended it. A waiting run ends at once. One that a node has
// keeps the cancel in its entry (W11).
func (s *queueState) cancelOne(e *store.Entry, c *queue.Cancel) bool {
	if isQueued(e) {
		s.end(e, canceledBy(c))
		return true
	}
	a := s.assigned.of(e.ID())
	if a == nil || !e.IsOpen() {
		return false
	}
	a.cancelSoon(c, s.round.now)
	step := 0
	if e.IsAssigned() && e.Cancel == nil {
		step = queue.CancelVersionStep
	}
	canceled := revise(e, step)
	canceled.Cancel = a.cancel
	if canceled.Version() > e.Version() {
		s.round.write(canceled)
	}
	return false
}

// cancelSoon gives a the cancel c, which its node gets only after a while. The canceller calls that node itself, and
// would not count a run that the dispatcher has canceled first.
func (a *assignment) cancelSoon(c *queue.Cancel, now time.Time) {
	if a.noteCancel(c) {
		a.sendCancelAt = now.Add(queue.AnswerTimeout)
	}
}

// stopLater sends c to the nodes of assigned runs, and stores it in these as soon as the rounds have room.
func (s *queueState) stopLater(ids []identity.UUID, c *queue.Cancel) {
	for _, id := range ids {
		s.assigned.cancelNow(s.assigned.of(id), c)
	}
	s.bulk.start(&bulkChange{ids: ids, isInOrder: true, apply: func(e *store.Entry) bool { return s.cancelOne(e, c) }})
}

// cancelFor returns c as the cancel of one run.
func cancelFor(run identity.UUID, c *queue.Cancel) *queue.Cancel {
	return &queue.Cancel{ID: c.ID, Run: run, By: c.By, Reason: c.Reason, Kill: c.Kill, Wave: c.Wave, Span: c.Span, Replaces: c.Replaces}
}

// stopRun cancels the run e in any state: a waiting run ends, and the node of an assigned run gets the cancel after the
// next commit.
func (s *queueState) stopRun(e *store.Entry, c *queue.Cancel) {
	s.cancelOne(e, c)
	if a := s.assigned.of(e.ID()); a != nil && e.IsOpen() {
		s.assigned.cancelNow(a, c)
	}
}

// replace cancels the runs that a newer run of the same group supersedes. A group is a name under which clients submit
// runs that must take turns. Its waiting runs may take several commits to end, and it starts no run until that is done.
// For a running run, the node gets a cancel, unless one is already pending.
func (s *queueState) replace() {
	for _, r := range s.order.Replacements() {
		working := slices.DeleteFunc(slices.Clone(r.Working), func(id identity.UUID) bool {
			return !s.assigned.has(id) || s.assigned.of(id).cancel != nil
		})
		if len(r.Waiting)+len(working) == 0 {
			continue
		}
		// The canceller is the newer run, under its owner's name.
		c := queue.Cancel{By: identity.ActorID{Name: r.By, UUID: r.Run}, Reason: "replaced by run " + journal.Short(r.Run), Replaces: true}
		var client telemetry.Carrier // A new leader that resumes a replacement has not read the newer run.
		if e := s.round.runAt(r.Run); e != nil && e.Waiting != nil {
			client = e.Waiting.Span
		}
		s.spans.begin(&c, client, telemetry.ScopeGroup)
		// The change is nil if no waiting run is superseded.
		if change := s.endAll(r.Waiting, canceledBy(&c)); change != nil {
			change.done = func() { s.order.Replaced(r) }
		}
		atNodes := c
		atNodes.ID = identity.New()
		s.stopLater(working, &atNodes)
	}
}
