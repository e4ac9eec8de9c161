package dispatch

import (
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
	run    journal.Run // Only what selects it, and its node.
	since  time.Time
	moves  int                 // Of the run when it was assigned.
	parts  []identity.UUID     // Of its request, until it has begun.
	cancel *journal.KeptCancel // The node gets it until the run is over.
	sendAt time.Time           // Until then, the canceller may reach the node itself, and count the run.
	freeAt time.Time           // When the group of a lost run goes on.
}

func (s *session) assignmentOf(e *store.Entry) *assignment {
	r := &e.Record.Run
	a := &assignment{since: s.now, run: journal.Run{ID: r.ID, Actor: r.Actor, By: r.By, Batch: r.Batch, Group: r.Group, Node: r.Node, State: r.State}}
	if e.Waiting != nil {
		a.parts = e.Waiting.Parts
		a.cancel = e.Waiting.Cancel
		a.moves = r.Moves
	}
	if a.cancel != nil {
		a.moves -= queue.CancelMoves
	}
	return a
}

// settle takes what a node says about the runs that it was given.
func (s *session) settle(x *queue.Exchange) (a queue.Answer) {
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
		s.write(store.Merge(s.entries[e.ID()], e)) // The answers of this round must agree with the store.
		s.finish(&record.Run)
	}
	for _, r := range x.Returned {
		s.takeBack(x.Node, r)
	}
	if x.IsUnsure {
		for id, given := range s.assigned {
			if given.run.Node == x.Node && given.run.State == journal.RunQueued {
				a.Unbegun = append(a.Unbegun, queue.Return{Run: id, Moves: given.moves})
			}
		}
	}
	return a
}

// finish frees what an assigned run has occupied, now that it is over.
func (s *session) finish(r *journal.Run) {
	a := s.assigned[r.ID]
	if a == nil {
		return
	}
	s.releaseParts(a.parts)
	a.parts = nil
	switch {
	case r.State == journal.RunOK, r.State == journal.RunFailed, r.State == journal.RunDeadline:
		s.health.Ended(a.run.Actor.Name, a.run.Actor.Node, r.State != journal.RunOK)
	case r.State != journal.RunLost || a.run.Group == "":
	case a.freeAt.IsZero():
		a.freeAt = s.now.Add(lostPause)
		return
	case s.now.Before(a.freeAt):
		return
	}
	delete(s.assigned, r.ID)
	s.order.End(r.ID)
}

// takeBack lets a run wait again that node has returned.
func (s *session) takeBack(node identity.NodeID, r queue.Return) {
	e := s.runAt(r.Run)
	if e == nil || !e.IsOpen() || e.Waiting == nil || e.Record.Run.Node != node {
		return
	}
	since := e.Record.Run.Moves - r.Moves
	if since < 0 || since > queue.CancelMoves { // It is about an earlier assignment.
		return
	}
	e = revise(e, queue.ReturnMoves-since)
	run := &e.Record.Run
	run.Node = identity.NodeID{}
	run.To = identity.NodeID{}
	run.Actor = identity.ActorID{Name: run.Actor.Name}
	delete(s.assigned, r.Run)
	s.write(e)
	s.wait(e) // First, so that its batch keeps its limit.
	s.order.End(r.Run)
	if c := e.Waiting.Cancel; c != nil {
		s.end(e, canceledBy(c))
	} else {
		s.joinSweeps(e)
	}
}

// A taking says for which Want of a call a run was taken.
type taking struct {
	call *call
	want int
	rank int // Its position among the runs of the round.
}

// take chooses the runs for the Wants of calls.
func (s *session) take(calls []*call) map[identity.UUID]taking {
	taken := make(map[identity.UUID]taking)
	for _, c := range calls {
		if c.Exchange == nil {
			continue
		}
		room := max(1, s.cfg.Bus.MaxPayload()/(2*queue.MaxInline)) // So many fit into the answer.
		for i, w := range c.Exchange.Wants {
			line := order.Line(w.Line)
			n, isFree := s.health.Allow(s.now, line.Actor, w.Actor.Node, w.Workers)
			for ; n > 0 && room > 0 && len(taken) < roundAssigned; n, room = n-1, room-1 {
				id, ok := s.takeFor(&w)
				if !ok {
					break
				}
				taken[id] = taking{c, i, len(taken)}
			}
			left := 0
			for endpoint, n := range s.order.Ready(line) {
				if isFree && slices.Contains(w.Endpoints, endpoint) {
					left += n
				}
			}
			c.answer.Left = append(c.answer.Left, left)
			s.noteWant(&w, isFree && left == 0)
		}
	}
	return taken
}

// takeFor takes the next run for w out of the order.
func (s *session) takeFor(w *queue.Want) (id identity.UUID, ok bool) {
	if w.Run != (identity.UUID{}) {
		return w.Run, s.order.TakeRun(order.Line(w.Line), w.Endpoints, w.Run)
	}
	return s.order.Take(order.Line(w.Line), w.Endpoints)
}

// assign assigns the runs that take has chosen. The round has read them.
func (s *session) assign(taken map[identity.UUID]taking) {
	ids := make([]identity.UUID, len(taken))
	for id, t := range taken {
		ids[t.rank] = id
	}
	for _, id := range ids {
		e, t := s.runAt(id), taken[id]
		if e == nil || !isQueued(e) { // Its entry is damaged, or a node had it before a restore.
			s.order.End(id)
			if e != nil && !e.IsWaiting() {
				s.adopt(e)
			}
			continue
		}
		s.unwait(e)
		s.noteEndpoint(e.Record.Run.Actor.Name, e.Waiting.Endpoint, true)
		x := t.call.Exchange
		e = revise(e, 1)
		run := &e.Record.Run
		run.Node = x.Node
		run.To = x.Node
		run.Actor = x.Wants[t.want].Actor
		s.write(e)
		s.assigned[id] = s.assignmentOf(e)
		t.call.answer.Assigned = append(t.call.answer.Assigned, queue.Assignment{Want: t.want, Run: *publicRun(e), Waiting: *e.Waiting})
	}
}

// checkAssigned learns from the store what has become of the runs that nodes have. entries has their entries.
func (s *session) checkAssigned(ids []identity.UUID, entries []*store.Entry) {
	for i, e := range entries {
		a := s.assigned[ids[i]]
		switch {
		case e == nil || e.Record == nil: // Only runs that are over are removed.
			s.finish(&journal.Run{ID: ids[i], State: journal.RunLost})
			continue
		case !e.IsOpen():
			s.finish(&e.Record.Run)
			continue
		case e.Waiting == nil:
			s.releaseParts(a.parts)
			a.parts, a.run.State = nil, journal.RunRunning
		case s.now.Sub(a.since) >= choresEvery:
			if n := s.noticeFor(a.run.Node); len(n.Unbegun) < roundRuns {
				n.Unbegun = append(n.Unbegun, queue.Return{Run: ids[i], Moves: a.moves})
			}
		}
		s.passCancel(a)
	}
}

// passCancel sends the cancel of a to its node, if it has one.
func (s *session) passCancel(a *assignment) {
	if a.cancel == nil || s.now.Before(a.sendAt) {
		return
	}
	if n := s.noticeFor(a.run.Node); len(n.Cancels) < journal.MaxCancels {
		n.Cancels = append(n.Cancels, *a.cancel)
	}
}
