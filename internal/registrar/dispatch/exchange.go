package dispatch

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/order"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/journal"
)

// lostPause is how long a group waits after a run of it is lost. Nobody has seen its processes end, but those of a
// dead node are killed at once, and a pool ends work whose caller is gone within its ladder.
const lostPause = 5 * time.Second

// An assignment is a run that a node has.
type assignment struct {
	run     journal.Run // Only what selects it, and its node.
	since   time.Time
	version int                 // Of the run when it was assigned.
	parts   []identity.UUID     // Of its request, until it has begun.
	cancel  *journal.KeptCancel // The node gets it until the run is over.
	sendAt  time.Time           // Until then, the canceller may reach the node itself, and count the run.
	freeAt  time.Time           // When the group of a lost run goes on.
}

// isUnbegun reports whether the run came from the queue, and its node is not known to have begun it.
func (a *assignment) isUnbegun() bool { return a.run.Stored && a.run.State == journal.RunQueued }

// isLost reports whether the run is over, and a only remains to hold up its group until the processes are surely gone.
func (a *assignment) isLost() bool { return !a.freeAt.IsZero() }

// An assignmentTable has the open runs that nodes have, and passes cancels on to these nodes. It also has runs that
// started without the queue, as far as the dispatcher has heard of them. The order does not know those.
type assignmentTable struct {
	round *round

	byRun map[identity.UUID]*assignment
}

func newAssignmentTable(rd *round) *assignmentTable {
	return &assignmentTable{round: rd, byRun: make(map[identity.UUID]*assignment)}
}

// of returns the assignment of a run, or nil if no node has it.
func (at *assignmentTable) of(run identity.UUID) *assignment { return at.byRun[run] }

func (at *assignmentTable) has(run identity.UUID) bool { return at.byRun[run] != nil }

func (at *assignmentTable) all() iter.Seq2[identity.UUID, *assignment] { return maps.All(at.byRun) }

func (at *assignmentTable) ids() []identity.UUID { return slices.Collect(maps.Keys(at.byRun)) }

func (at *assignmentTable) remove(run identity.UUID) { delete(at.byRun, run) }

// addJoined records a run that is about to start without the queue, so that the store does not have it yet.
func (at *assignmentTable) addJoined(r *journal.Run) {
	at.byRun[r.ID] = &assignment{run: *r, since: at.round.now}
}

// unbegunOn returns the runs that node has been given, and is not known to have begun.
func (at *assignmentTable) unbegunOn(node identity.NodeID) (runs []queue.Return) {
	for id, a := range at.byRun {
		if a.run.Node == node && a.isUnbegun() && !a.isLost() {
			runs = append(runs, queue.Return{Run: id, Version: a.version})
		}
	}
	return runs
}

// cancelLater records the first cancel of an assigned run, but does not send it yet. The canceller asks the node itself, and
// could not count the run if the dispatcher had already stopped it.
func (at *assignmentTable) cancelLater(run identity.UUID, c *journal.KeptCancel) {
	if a := at.byRun[run]; a != nil && a.cancel == nil {
		a.cancel, a.sendAt = c, at.round.now.Add(queue.AnswerTimeout)
	}
}

// add records that a node has the run e.
func (at *assignmentTable) add(e *store.Entry) {
	r := &e.Record.Run
	a := &assignment{since: at.round.now, run: journal.Run{ID: r.ID, Actor: r.Actor, By: r.By, Batch: r.Batch, Group: r.Group, Node: r.Node, State: r.State, Stored: r.Stored}}
	if e.Waiting != nil {
		a.parts = e.Waiting.Parts
		a.cancel = e.Waiting.Cancel
		a.version = r.Moves
	}
	if a.cancel != nil {
		a.version -= queue.CancelVersionStep
	}
	at.byRun[r.ID] = a
}

// applyReports stores the ends that a node reports, and takes back the runs that it returns. A node that may have missed an
// answer is also told which of its runs are not known to have begun.
func (s *queueState) applyReports(x *queue.Exchange) (a queue.Answer) {
	for i := range x.Ended {
		record := &x.Ended[i]
		if !record.Run.IsOver() {
			continue
		}
		record.Run.Node = x.Node
		record.Run.Kept = false
		record.Run.Attached = 0
		e := &store.Entry{Record: record, Source: store.FromReport}
		if record.Partial { // The node reports the rest in its own time.
			e.Source = store.FromList
		}
		if s.endAttempt(e) {
			a.Retried = append(a.Retried, e.ID())
		}
	}
	for _, r := range x.Returned {
		s.takeBack(x.Node, r)
	}
	if x.IsUnsure {
		a.Unbegun = s.assigned.unbegunOn(x.Node)
	}
	return a
}

// finish frees what an assigned run has occupied, now that it is over. A lost run occupies its group for lostPause more,
// so maintenance calls finish again for it.
func (s *queueState) finish(a *assignment, end *journal.RunRecord) {
	r := &end.Run
	s.parts.release(slices.Concat(a.parts, s.retries.remove(r.ID)))
	a.parts = nil
	s.detector.Forget(r.ID)
	s.noteHealth(a, end)
	s.closed(&a.run)
	if a.run.Stored && r.State == journal.RunLost && a.run.Group != "" {
		if a.freeAt.IsZero() {
			a.freeAt = s.round.now.Add(lostPause)
		}
		if s.round.now.Before(a.freeAt) {
			return
		}
	}
	s.assigned.remove(r.ID)
	s.order.End(r.ID)
}

// noteHealth records the end of an attempt, if that says something about its node.
func (s *queueState) noteHealth(a *assignment, end *journal.RunRecord) {
	r := &end.Run
	hasFailed := isFailure(r.State) && !end.NoRetry && end.RetryIn == 0
	if !a.run.Stored || !hasFailed && r.State != journal.RunOK {
		return
	}
	outcome := order.Outcome{Began: a.since, HasFailed: hasFailed}
	if earlier := r.Earlier(); len(earlier) > 0 && isFailure(earlier[len(earlier)-1].State) {
		outcome.FailedOn = earlier[len(earlier)-1].Node
	}
	s.health.Ended(s.round.now, order.Subqueue(subqueueOf(&a.run)), a.run.Actor.Node, outcome)
}

func isFailure(state string) bool { return state == journal.RunFailed || state == journal.RunDeadline }

// takeBack lets a run wait again that node has returned.
func (s *queueState) takeBack(node identity.NodeID, r queue.Return) {
	e := s.round.runAt(r.Run)
	if e == nil || !e.IsOpen() || e.Waiting == nil { // It is over, or has begun.
		return
	}
	if e.Record.Run.Node != node {
		return
	}
	since := e.Record.Run.Moves - r.Version
	if since < 0 || since > queue.CancelVersionStep { // It is about an earlier assignment.
		return
	}
	s.requeue(revise(e, queue.ReturnVersionStep-since))
}

// requeue takes the run e from its node, and lets it wait unless it is canceled. It modifies e.
func (s *queueState) requeue(e *store.Entry) {
	run := &e.Record.Run
	run.Node = identity.NodeID{}
	run.To = identity.NodeID{}
	run.Actor = identity.ActorID{Name: run.Actor.Name}
	run.LostAfter, run.KilledAfter = 0, 0
	s.untrack(run.ID)
	s.retries.remove(run.ID)
	s.round.write(e)
	s.enqueue(e) // First, so that its batch keeps its limit.
	s.order.End(run.ID)
	c := e.Waiting.Cancel
	if c == nil && !s.bulk.joinCancel(e) {
		c = s.markers.cancelOf(run)
	}
	if c != nil {
		s.end(e, canceledBy(c))
	}
}

// A pick says for which Want of a call a run was taken.
type pick struct {
	call     *call
	exchange *queue.Exchange // The request of call.
	want     int
	rank     int // Its position among the runs of the round.
}

// take chooses the runs for the Wants of calls, as many as the health of each node allows. It tells each call how many
// runs are left, and notes what its actors refuse.
func (s *queueState) take(calls []*call) map[identity.UUID]pick {
	taken := make(map[identity.UUID]pick)
	for c, x := range callsOf[*queue.Exchange](calls) {
		room := max(1, s.cfg.Bus.MaxPayload()/(2*queue.MaxInline)) // So many fit into the answer.
		for i, w := range x.Wants {
			subqueue := order.Subqueue(w.Subqueue)
			s.addNeeds(&w)
			n, isFree := s.health.Allow(s.round.now, subqueue, w.Actor.Node, w.Workers)
			for ; n > 0 && room > 0 && len(taken) < roundAssigned; n, room = n-1, room-1 {
				id, ok := s.takeFor(&w, isFree)
				if !ok {
					break
				}
				taken[id] = pick{c, x, i, len(taken)}
			}
			left := 0
			for endpoint, n := range s.order.Ready(subqueue) {
				if isFree && slices.Contains(w.Endpoints, endpoint) {
					left += n
				}
			}
			c.answer.Left = append(c.answer.Left, left)
			s.offers.noteWant(&w, isFree && left == 0)
		}
	}
	return taken
}

// addNeeds extends w to the ready runs that need more than their endpoint, such as a lease or another node. The order has them
// under longer names. These go into w.Endpoints if the node can do the runs, and into w.Lacks if it cannot (Q13).
func (s *queueState) addNeeds(w *queue.Want) {
	for name := range s.order.Ready(order.Subqueue(w.Subqueue)) {
		endpoint, needs := order.Split(name)
		if endpoint == name {
			continue
		}
		if slices.Contains(w.Lacks, endpoint) {
			w.Lacks = append(w.Lacks, name)
			continue
		}
		if !slices.Contains(w.Endpoints, endpoint) {
			continue
		}
		switch {
		case needs.Lease && (w.Enforces == nil || !w.Enforces.Leases):
			w.Lacks = append(w.Lacks, name)
			w.Why = cmp.Or(w.Why, "only pools of this release on Linux enforce lost-after")
		case needs.Avoid == "" || needs.Avoid != w.Actor.Node.Name || w.Run != identity.UUID{}:
			w.Endpoints = append(w.Endpoints, name)
		}
	}
}

// takeFor takes a run out of the order: the one that w names, or else the next. Unless isFree, runs keep failing on that
// node, so it gets a trial from elsewhere in the subqueue.
func (s *queueState) takeFor(w *queue.Want, isFree bool) (id identity.UUID, ok bool) {
	subqueue := order.Subqueue(w.Subqueue)
	switch {
	case w.Run != identity.UUID{}:
		return w.Run, s.order.TakeRun(subqueue, w.Endpoints, w.Run)
	case isFree:
		return s.order.Take(subqueue, w.Endpoints)
	default:
		return s.order.TakeTrial(subqueue, w.Endpoints, s.health.Trials(subqueue, w.Actor.Node))
	}
}

// assign writes the runs that take has chosen as those of their nodes, and adds them to the answers. It skips a run that
// no longer waits, and ends one that has expired. The round has read them.
func (s *queueState) assign(taken map[identity.UUID]pick) {
	ids := make([]identity.UUID, len(taken))
	for id, t := range taken {
		ids[t.rank] = id
	}
	for _, id := range ids {
		e, t := s.round.runAt(id), taken[id]
		if e == nil || !isQueued(e) { // Its entry is damaged, or a node had it before a restore.
			s.order.End(id)
			if e != nil && !e.IsWaiting() {
				s.adopt(e)
			} else {
				s.closed(&journal.Run{ID: id, By: t.exchange.Wants[t.want].Subqueue.Owner})
			}
			continue
		}
		if s.round.hasCome(expiryOf(&e.Record.Run)) { // Its alarm has not had its turn.
			s.order.End(id)
			s.end(e, expired)
			continue
		}
		waiting := s.readers.withReaderTime(e)
		waiting.Endpoint = endpointOf(&waiting)
		s.dequeue(e)
		s.pools.noteEndpoint(e.Record.Run.Actor.Name, waiting.Endpoint, true)
		x := t.exchange
		e = revise(e, 1)
		run := &e.Record.Run
		run.Node = x.Node
		run.To = x.Node
		run.Actor = x.Wants[t.want].Actor
		s.retries.prepareAttempt(e, &x.Wants[t.want], &waiting)
		s.round.write(e)
		s.track(e)
		t.call.answer.Assigned = append(t.call.answer.Assigned, queue.Assignment{Want: t.want, Run: *publicRun(e), Waiting: waiting})
	}
}

// checkAssigned learns from the store what has become of the runs that nodes have. entries has their entries. It finishes
// those that are over, reminds nodes of those that have not begun, and repeats cancels.
func (s *queueState) checkAssigned(ids []identity.UUID, entries []*store.Entry) {
	for i, e := range entries {
		a := s.assigned.of(ids[i])
		switch {
		case e == nil && !a.run.Stored && s.round.now.Sub(a.since) < joinWithin:
			continue
		case e == nil || e.Record == nil: // Only runs that are over are removed.
			s.finish(a, &journal.RunRecord{Run: journal.Run{ID: ids[i], State: journal.RunLost}})
			continue
		case !e.IsOpen():
			s.finish(a, e.Record)
			continue
		case e.Waiting == nil:
			s.noteBegun(a)
		case s.round.now.Sub(a.since) >= maintainEvery:
			if n := s.round.noticeFor(a.run.Node); len(n.Unbegun) < roundRuns {
				n.Unbegun = append(n.Unbegun, queue.Return{Run: ids[i], Version: a.version})
			}
		}
		a.run.Node = e.Record.Run.Node
		s.losses.watch(&e.Record.Run)
		if m := s.markers.ofTreeWith(&a.run); m != nil && a.cancel == nil {
			a.cancel = cancelFor(ids[i], &m.Cancel)
		}
		s.assigned.sendCancel(a)
	}
}

// noteBegun records that the run of a has begun, and still works. It removes the parts of the request, unless a retry
// needs them.
func (s *queueState) noteBegun(a *assignment) {
	if !s.retries.of(a.run.ID).mayRetry() {
		s.parts.release(a.parts)
	}
	a.parts, a.run.State = nil, journal.RunRunning
	if a.run.Stored {
		s.health.Works(s.round.now, order.Subqueue(subqueueOf(&a.run)), a.run.Actor.Node, a.since)
	}
}

// sendCancel sends the cancel of a to its node, if it has one.
func (at *assignmentTable) sendCancel(a *assignment) {
	if a.cancel == nil || at.round.now.Before(a.sendAt) {
		return
	}
	if n := at.round.noticeFor(a.run.Node); len(n.Cancels) < journal.MaxCancels {
		n.Cancels = append(n.Cancels, *a.cancel)
	}
}
