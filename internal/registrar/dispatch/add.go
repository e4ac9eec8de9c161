package dispatch

import (
	"fmt"
	"log/slog"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
	"github.com/tandem-actors/tandem/internal/stored/records"
)

// add validates a new run and queues it. If an earlier start has the same idempotency key, id or deduplication key, add
// answers with the existing run or a refusal. A wait for the descendants of the calling job, or of its ancestors, then
// includes the existing run, and so does a wait for the batch of the start.
//
// The arguments stay private if the client, the matching pool or the pool of that name that last declared its settings
// says so. If the run is not queued, the uploaded parts of its request are deleted.
func (s *queueState) add(a *queue.Add) queue.Answer {
	// Queuing the run attaches its parts, and this then deletes nothing.
	defer s.parts.releaseLoose(a.Waiting.Parts...)
	r := &a.Record.Run
	if answer, isRepeat := s.answerRepeat(a); isRepeat {
		return answer
	}
	if refused := s.cfg.checkServers(&a.Waiting); refused.Refusal != 0 {
		return refused
	}
	if refused := s.trees.setAncestors(r); refused.Refusal != 0 {
		return refused
	}
	// A run that ends with its calling job remembers that job's batch, whose cancel covers it.
	r.CallerBatch = s.trees.callerBatch(a)
	// An owner can have only one open run with a given deduplication key, and one that follows it.
	holder := s.holderOf(a)
	if holder != nil && isSameFunction(&holder.Record.Run, r) {
		s.trees.share(r, holder.ID())
		s.trees.shareWithBatch(r, &holder.Record.Run)
		return queue.Answer{Run: publicRun(holder)}
	}
	// Turn the run's delay and expiry into absolute times, and refuse a run that could never start.
	if refused := s.alarms.setTimes(r, &a.Waiting); refused.Refusal != 0 {
		return refused
	}
	// Validate the run's dependency, and refuse a deadlock.
	if refused := s.waits.check(r, &a.Waiting); refused.Refusal != 0 {
		return refused
	}
	// The client passes on what a live actor of that name declares.
	if a.Pool != nil {
		s.pools.declare(*a.Pool)
	}
	subqueue := subqueueOf(r)
	known := s.pools.lookup(subqueue.Actor)
	pool, isDeclared := known.poolFor(subqueue.Owner, a.Waiting.Endpoint)
	s.pools.noteGoActor(a)
	a.Checked = a.Checked || s.hasGoActor(a) && !needsOwnCheck(&a.Waiting)
	// Refuse a run that is malformed, that no actor would accept, or for which the queue has no room.
	if refused := s.check(a, &pool, isDeclared); refused.Refusal != 0 {
		return refused
	}
	// This refusal comes last, because a client that names no endpoint tries the next one only if the actor lacks this one.
	if holder != nil {
		return refuseHeldText(a, &holder.Record.Run)
	}
	// Record whether the endpoint is known to exist, which later tells a mistyped name from a pool that is merely down.
	// Checked says that the client verified it, but is also set if no node answered. So it counts only for actors whose
	// pools never declared their endpoints (Variants is nil). With a deploy wait, no node has checked the endpoint.
	isVerified := a.Checked && known.Variants == nil && a.Waiting.DeployWait() <= 0
	s.pools.noteEndpoint(subqueue.Actor, a.Waiting.Endpoint, isDeclared || isVerified || s.hasGoActor(a))
	a.Waiting.Private = a.Waiting.Private || pool.Private || known.Private
	return s.accept(a)
}

// answerRepeat answers a if an earlier start has its key or its id. The trees and the batch of a then share the run of that.
func (s *queueState) answerRepeat(a *queue.Add) (_ queue.Answer, isRepeat bool) {
	answer, isRepeat := s.keys.findEarlier(a)
	if answer.Run == nil {
		return answer, isRepeat
	}
	if at := s.assigned.of(answer.Run.ID); at != nil && at.mayBeWithdrawn() {
		if _, isSilent := s.detector.SilentFor(at.run.Node.UUID); !isSilent {
			return refusal(queue.Starting, "run %v is just starting", at.run.ID), true
		}
		s.markShown(s.round.runAt(at.run.ID))

	}
	s.trees.shareEarlier(&a.Record.Run, answer.Run.ID)
	s.trees.shareWithBatch(&a.Record.Run, answer.Run)
	return answer, true
}

// accept stores a validated run and queues it. It resets the fields that only the queue may set, and keeps private
// arguments out of the record. Once per leader term, it warns if the storage is temporary.
//
// The timestamp in the sort key of a run gives it its position (Q32). A run in a group goes behind the group's other runs.
func (s *queueState) accept(a *queue.Add) queue.Answer {
	r := &a.Record.Run
	r.State = journal.RunQueued
	// The run waits at the registrars (Stored). No node has it or its output (Kept), has been offered it (To), or
	// enforces time limits on it yet.
	r.Stored = true
	r.Kept = false
	r.Node = identity.NodeID{}
	r.To = identity.NodeID{}
	r.LostAfter, r.KilledAfter = 0, 0
	a.Waiting.Cancel = nil
	a.Waiting.LaterOptions = nil // checkServers has refused each run that needs them.
	r.Moves = s.round.entries[r.ID].FirstMoves()
	// Standard input must not enter the history, whatever the request has.
	a.Record.HideStdin()
	// FromReport marks a full record, as opposed to the public part that a list of runs has.
	e := &store.Entry{Record: &a.Record, Source: store.FromReport, Waiting: &a.Waiting, SortID: queue.NewSortID(r.ID, s.round.now)}
	s.round.checkRepeats(e)
	if a.Waiting.Private {
		a.Record.Args = nil
		a.Record.NoArgs = true
		r.Summary = ""
	}
	// A client may have chosen an endpoint that looks marked. The run must be the same now as when it is loaded.
	records.UpgradeWaiting(&a.Waiting)
	if a.Waiting.Plan != nil {
		// Only the client's retries are known so far. The function's own policy is added when the run is assigned.
		setRetries(r, a.Waiting.Rules(runopt.Policy{}).Retries)
	}
	if r.Group != "" {
		a.Waiting.Order = s.order.NextOrder(orderOf(e), s.round.now.UnixMicro())
	}
	s.noteAhead(e)
	// A large request was uploaded in parts, which must no longer expire.
	s.parts.attach(a.Waiting.Parts)
	// A repeat with the same idempotency key must find this run even before the write is committed.
	s.keys.markKeyTaken(&a.Record)
	s.round.write(e)
	s.round.ahead.keepNew(e)
	s.round.noteRetry(r)
	s.enqueue(e)
	// A cancel of the run's batch or owner that is still under way takes this run, too.
	s.bulk.joinCancel(e)
	if _, lasts := s.cfg.Room(); !lasts && !s.warned {
		s.warned = true
		// Log: The [queue](queue.md) is in temporary storage, such as a pod without a volume. See
		// [what it outlasts](guarantees.md#what-is-stored).
		s.cfg.Logger.Warn("queued runs end with the last registrar", slog.String("reason", "give the registrars --state-dir or --database"))
	}
	return queue.Answer{Run: publicRun(e)}
}

// checkRepeats drops the claim of the new run e to repeat a run that does not exist, unless their ids tell which is the
// earlier one. Two runs could otherwise repeat each other, and hide their failures from their batch.
func (rd *round) checkRepeats(e *store.Entry) {
	r := &e.Record.Run
	if r.Repeats == (identity.UUID{}) || rd.runAt(r.Repeats) != nil {
		return
	}
	if e.SortKey() != r.ID || !queue.HasPastTime(r.Repeats) {
		r.Repeats = identity.UUID{}
	}
}

// noteRetry records that r repeats an earlier run, if it is the first to do so. The record of an ended run never changes,
// so this takes a note. It has the kind of an attempt, which the history serves as a record and lets expire.
func (rd *round) noteRetry(r *journal.Run) {
	if r.Repeats == (identity.UUID{}) || r.Repeats == r.ID {
		return
	}
	if record := queue.RetryRecord(r); rd.entries[record.Run.ID] == nil {
		rd.write(&store.Entry{Note: &store.Note{ID: record.Run.ID, Kind: store.NoteAttempt, Owner: r.By, Data: queue.Marshal(record)}})
	}
}

// check returns the reason to refuse the new run, or the zero Answer to accept it. isDeclared says that pool declared
// the run's endpoint and allows its owner. a.Checked is the client's word that a node verified the same. If the queue
// is full and the run descends from a job with many open descendants, the refusal names that job as a likely cause.
func (s *queueState) check(a *queue.Add, pool *queue.Pool, isDeclared bool) (refused queue.Answer) {
	switch r := &a.Record.Run; {
	case r.ID == identity.UUID{} || r.Actor.Name == "":
		return refusal(queue.Invalid, "a queued run needs an id, and the name of an actor")
	case !s.parts.areLoose(a.Waiting.Parts):
		// A large request is uploaded in parts before its run is added, and some of these no longer wait for it,
		// because they expired.
		return refusal(queue.Full, "the request of the run has taken more than %v to arrive; start it again", keepLoose)
	case !s.keys.hasRoomFor(&a.Record):
		// The owner has too many idempotency keys.
		return s.keys.refuseKey()
	case lease.IsEntity(r.Actor.Name):
		refused = s.pools.checkKind(a)
	case !a.Checked && !isDeclared && !s.pools.mayAwaitEndpoint(a):
		// Nothing vouches for the run. Refuse it if the actor is unknown, or if its last declaration rules the run out.
		// If the actor is alive, the refusal tells the client to ask its node.
		refused = s.pools.checkName(subqueueOf(r), a.Waiting.Endpoint)
	}
	if refused.Refusal != 0 {
		return refused
	}
	refused = s.checkRoom(a, pool)
	if refused.Refusal == 0 {
		return refused
	}
	if root, open := s.trees.sizeOf(&a.Record.Run); open >= smallTree {
		refused.Why += fmt.Sprintf("; the tree of %v has %d open runs", root, open)
	}
	return refused
}
