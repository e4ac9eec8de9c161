package dispatch

import (
	"fmt"
	"log/slog"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/journal"
)

// add validates a new run and queues it. If an earlier start has the same idempotency key, id or unique text, add
// answers with the existing run or a refusal. The trees of the calling job then share the existing run, so that waits
// for these trees include it.
//
// The arguments stay private if the client, the matching pool or the latest declaration says so. If the run is not
// queued, the uploaded parts of its request are deleted.
func (s *queueState) add(a *queue.Add) queue.Answer {
	defer s.parts.releaseLoose(a.Waiting.Parts...)
	r := &a.Record.Run
	if answer, isRepeat := s.keys.findEarlier(a); isRepeat {
		if answer.Run != nil {
			s.trees.shareEarlier(r, answer.Run.ID)
		}
		return answer
	}
	if refused := s.trees.setAncestors(r); refused.Refusal != 0 {
		return refused
	}
	r.CallerBatch = s.trees.callerBatch(a)
	if e := s.holderOf(r); e != nil {
		s.trees.share(r, e.ID())
		return queue.Answer{Run: publicRun(e)}
	}
	if refused := s.alarms.setTimes(r, &a.Waiting); refused.Refusal != 0 {
		return refused
	}
	if refused := s.waits.check(r, &a.Waiting); refused.Refusal != 0 {
		return refused
	}
	if a.Pool != nil {
		s.pools.declare(*a.Pool)
	}
	subqueue := subqueueOf(r)
	known := s.pools.lookup(subqueue.Actor)
	pool, isDeclared := known.poolFor(subqueue.Owner, a.Waiting.Endpoint)
	if refused := s.check(a, &pool, isDeclared); refused.Refusal != 0 {
		return refused
	}
	// A client also sets Checked if no node answers. So that counts only for actors that declare nothing.
	s.pools.noteEndpoint(subqueue.Actor, a.Waiting.Endpoint, isDeclared || a.Checked && known.Variants == nil)
	a.Waiting.Private = a.Waiting.Private || pool.Private || known.Private
	return s.accept(a)
}

// accept stores a validated run and queues it. It resets the fields that only the queue may set, and keeps private
// arguments out of the record. Once per leader term, it warns if the storage is temporary.
//
// The limit on waiting normally counts from the timestamp in the run's id. A client may bring an old id, so such a run
// records the current time instead. A run in a group goes behind the group's other runs.
func (s *queueState) accept(a *queue.Add) queue.Answer {
	r := &a.Record.Run
	r.State = journal.RunQueued
	r.Stored = true
	r.Kept = false
	r.Node = identity.NodeID{}
	r.To = identity.NodeID{}
	r.LostAfter, r.KilledAfter = 0, 0
	s.untrack(r.ID)      // Its id may have joined a tree for a start that never happened.
	a.Record.HideStdin() // Clients of earlier releases leave it in.
	e := &store.Entry{Record: &a.Record, Source: store.FromReport, Waiting: &a.Waiting}
	if a.Waiting.Private {
		a.Record.Args = nil
		a.Record.NoArgs = true
		r.Summary = ""
	}
	if p := a.Waiting.Plan; p != nil {
		a.Waiting.Endpoint += planSuffix // Hides the run from dispatchers that would ignore its plan.
		setRetries(r, queue.Policy{}.Under(p).Retries)
	}
	if s.round.now.Sub(identity.Born(r.ID)) > oldID {
		a.Waiting.Due = s.round.now.Truncate(time.Second)
	}
	if r.Group != "" {
		a.Waiting.Order = s.order.NextOrder(orderOf(e), s.round.now.UnixMicro())
	}
	s.parts.attach(a.Waiting.Parts)
	s.keys.hold(&a.Record)
	s.round.write(e)
	s.enqueue(e)
	s.bulk.joinCancel(e)
	if _, lasts := s.cfg.Room(); !lasts && !s.warned {
		s.warned = true
		// Log: The [queue](queue.md) is in temporary storage, such as a pod without a volume. See
		// [what it outlasts](guarantees.md#what-is-stored).
		s.cfg.Logger.Warn("queued runs end with the last registrar", slog.String("reason", "give the registrars --state-dir or --database"))
	}
	return queue.Answer{Run: publicRun(e)}
}

// check returns the reason to refuse the new run, or the zero Answer. isDeclared says that pool declared the run's
// endpoint and allows its owner. The actor name is checked only if neither such a declaration nor the client vouches
// for it. If the queue is full and the run belongs to a large tree, the refusal names that tree as a likely cause.
func (s *queueState) check(a *queue.Add, pool *queue.Pool, isDeclared bool) (refused queue.Answer) {
	switch r := &a.Record.Run; {
	case r.ID == identity.UUID{} || r.Actor.Name == "":
		return refusal(queue.Invalid, "a queued run needs an id, and the name of an actor")
	case !s.parts.areLoose(a.Waiting.Parts):
		return refusal(queue.Full, "the request of the run has taken more than %v to arrive; start it again", keepLoose)
	case !s.keys.hasRoomFor(&a.Record):
		return s.keys.refuseKey()
	case !a.Checked && !isDeclared:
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
