package manager

import (
	"maps"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/process"
)

// This file builds the request of an exchange from the consumer's state, and settles it after the answer.

// A request is an exchange with what it was made of.
type request struct {
	queue.Exchange
	reservers    []*reserver           // For each Want that asks for runs.
	reservations [][]*reservation      // For each Want.
	offers       []int                 // For each Want, how many offers its reserver had got.
	changes      map[identity.UUID]int // For each of States, the count in consumer.changed.
	ownReturns   int                   // How many of Returned are from consumer.returned. The others are from consumer.early.
	sent         process.Instant
	laneBytes    int // The estimated size of the Wants for lanes.
}

// wantOf returns the index of the Want of s, which it adds if necessary. That may move other Wants. The manager's lock is
// held.
//
// A dispatcher serves the Wants in order until its answer is full. So the reserver whose last run came longest ago goes
// first, and no backlog starves the others.
func (req *request) wantOf(s *reserver) int {
	if i := slices.Index(req.reservers, s); i >= 0 {
		return i
	}
	w := queue.Want{Subqueue: s.key.Subqueue, Actor: s.actor.ID(), Endpoints: s.serves, Run: s.lentTo}
	w.Enforces, w.Defaults = s.terms()
	s.describeCode(&w)
	i := len(req.reservers)
	for i > 0 && req.reservers[i-1].lastTurn > s.lastTurn {
		i--
	}
	req.Wants, req.reservers = slices.Insert(req.Wants, i, w), slices.Insert(req.reservers, i, s)
	// The number of offers so far later shows whether another offer overtook the answer.
	req.reservations, req.offers = slices.Insert(req.reservations, i, nil), slices.Insert(req.offers, i, s.offerCount)
	return i
}

// workers returns for how many reserved workers req asks for runs.
func (req *request) workers() (n int) {
	for _, reserved := range req.reservations {
		n += len(reserved)
	}
	return n
}

// nextRequest builds the next request to the dispatcher, or returns nil if there is nothing to send. The request has as
// many records of ended runs as fit into room bytes, but at least one if any waits. If the last answer was lost, it may
// have assigned runs, so the request asks about these and wants no new ones. c.mu is held.
func (c *consumer) nextRequest(room int) *request {
	c.checkExpected()
	req := &request{Exchange: queue.Exchange{Node: c.node.ID().Node, Returned: c.nextReturns(room / 2), IsUnsure: c.hasLostAnswer}}
	req.ownReturns, req.Returned = len(req.Returned), append(req.Returned, c.early...)
	// busy counts the runs that each pool will have once this request has delivered its ends.
	busy := maps.Clone(c.busy)
	req.Ended = slices.Grow(req.Ended, min(len(c.ended), maxPresized))
	for i := range c.ended {
		e := &c.ended[i]
		if room -= queue.EndSize(&e.record, e.requeue); room < 0 && len(req.Ended) > 0 {
			break
		}
		req.AddEnd(e.record, e.requeue)
		if e.reserver != nil {
			busy[e.reserver.pool]--
		}
	}
	c.addStates(req, room)
	if !c.hasLostAnswer {
		// Ask for runs for the workers that are reserved, and list those workers in req.reservations.
		c.addWants(req, busy)
		c.prefetch.addWants(req)
	}
	// These Wants ask for nothing. They tell the dispatcher why offered runs are not taken.
	for _, w := range c.declined {
		req.Wants = append(req.Wants, w)
	}
	clear(c.declined)
	if len(req.Wants)+len(req.States)+len(req.Ended)+len(req.Returned) == 0 && !req.IsUnsure && !c.owesPosition {
		return nil
	}
	seen := c.position.latest.Load()
	req.Seen, req.SeenElsewhere = &seen.Position, seen.Elsewhere
	c.owesPosition = false
	if len(req.reservations) > 0 {
		// The answer may bring runs. Cancels and readers of runs that are still unknown wait on this channel.
		c.pending = make(chan struct{})
	}
	return req
}

// checkExpected answers for the runs that the dispatcher has asked about. No request is under way, so one that the node
// lacks will never arrive. It stays in c.held until its return is confirmed. c.mu is held.
func (c *consumer) checkExpected() {
	for id, version := range c.expected {
		state, isKnown := c.host.stateOf(id)
		isLater := isKnown && state.Run.Moves > version
		switch {
		case c.held[id]:
			if isKnown && !isLater {
				c.returnEarly(id, version)
			}
		case isLater: // The store has lost that end.
			c.changed[id]++
		default:
			c.held[id] = true
			c.returned = append(c.returned, queue.Return{Run: id, Version: version, IsBlameless: true, IsMissing: true})
		}
	}
	clear(c.expected)
}

// returnEarly returns a retry that has come while the node still has an earlier attempt, which the dispatcher has called
// lost. Nothing would renew the lease of that retry. c.mu is held.
func (c *consumer) returnEarly(id identity.UUID, version int) {
	if r := (queue.Return{Run: id, Version: version, IsEarly: true}); !slices.Contains(c.early, r) {
		c.early = append(c.early, r)
	}
}

// addStates adds as many changed states to req as fit into room bytes, but at least one if it has no end. c.mu is held.
func (c *consumer) addStates(req *request, room int) {
	for id, count := range c.changed {
		state, ok := c.host.stateOf(id)
		if !ok {
			delete(c.changed, id)
			continue
		}
		state.Trim()
		room -= state.Size()
		if room < 0 && len(req.States)+len(req.Ended) > 0 || len(req.States) == journal.MaxPage {
			return
		}
		if req.changes == nil {
			req.changes = make(map[identity.UUID]int)
		}
		req.States, req.changes[id] = append(req.States, state), count
	}
}

// settleStates forgets the states that the dispatcher has confirmed, and has all sent again if session is new. c.mu is held.
func (c *consumer) settleStates(req *request, session queue.Session) {
	for id, count := range req.changes {
		if c.changed[id] == count {
			delete(c.changed, id)
		}
	}
	if session != c.session {
		c.host.restate(session.Rollback != 0 && session.Rollback != c.session.Rollback)
		c.session = session
	}
	c.isUnheard = false
	if c.answered != nil {
		close(c.answered)
		c.answered = nil
	}
}

// addWants moves the usable reservations of workers into req, as requests for runs (Wants). A reserver finds workers
// for one set of runs that the dispatcher offered, and all of its workers share a Want. addWants releases a reservation
// if the node drains, the pool no longer holds the worker, or no runs are left. A reservation waits while its pool is
// full of runs whose ends are not sent yet, so that a crash loses no more runs than there are workers.
//
// busy counts the runs of each pool, without those that req ends. c.mu is held.
func (c *consumer) addWants(req *request, busy map[*pool.Pool]int) {
	c.reservations = slices.DeleteFunc(c.reservations, func(p *reservation) bool {
		s := p.reserver
		// A job that waits for a run (s.lentTo) may lend that run its place in the pool. The run then needs no capacity
		// of its own, and starts even in a drain, which waits for that job.
		isDraining := c.isClosed.Load() && !s.isLent()
		switch {
		case isDraining || time.Since(p.since) >= holdLasts || s.demand() == 0:
			p.giveUp()
			return true
		case len(s.prefetched.runs) > 0: // These come first.
			return false
		// s.pool is nil unless the actor is a pool of this node.
		case s.pool != nil && !s.isLent() && busy[s.pool] >= s.pool.Capacity():
			return false
		case !req.reserveRoom(s):
			return false
		}
		i := req.wantOf(s)
		req.Wants[i].Workers++
		req.reservations[i] = append(req.reservations[i], p)
		busy[s.pool]++
		return true
	})
}

// settleRequest applies the dispatcher's answer a to req. It forgets the ended runs and those given back to the queue,
// which are now stored, passes on the decisions about retries, starts the leases of the new runs, and updates how many
// more runs the node could get. A lease is how long a run may work without contact to the registrars. If only a part of
// an ended run's record was sent, c.outbox keeps the record until all of it is stored. c.mu is held.
func (c *consumer) settleRequest(req *request, a *queue.Answer) {
	c.settleStates(req, a.Session)
	for i := range a.Crossed {
		c.host.adoptCancel(&a.Crossed[i])
	}
	for i := range req.Ended {
		e := &c.ended[i]
		if sent := &req.Ended[i].Run; sent.Canceller.Name != "" {
			c.host.adoptCancel(sent)
		}
		delete(c.held, e.record.Run.ID)
		if e.reserver != nil {
			c.decrementBusy(e.reserver.pool)
		}
		c.outbox.confirm(e.record.Run.ID)
		c.host.decide(e.record.Run.ID, slices.Contains(a.Retried, e.record.Run.ID))
	}
	for _, r := range req.Returned[:req.ownReturns] {
		delete(c.held, r.Run)
		c.mismatched = slices.DeleteFunc(c.mismatched, func(run journal.Run) bool { return run.ID == r.Run })
	}
	// The dispatcher has not seen these assigned runs begin. The next request returns those that never arrived.
	for _, r := range a.Unbegun {
		c.expected[r.Run] = r.Version
	}
	c.early = slices.Delete(c.early, 0, len(req.Returned)-req.ownReturns)
	a.Assigned = slices.DeleteFunc(a.Assigned, func(next queue.Assignment) bool {
		isEarly := next.Run.Attempt > 1 && c.held[next.Run.ID]
		if isEarly {
			c.returnEarly(next.Run.ID, next.Run.Moves)
		}
		return isEarly
	})
	// Renew the leases from now on, because downloading a run's request may take longer than its lease.
	for i := range a.Assigned {
		c.leases.add(&a.Assigned[i].Run, req.sent)
	}
	// If an earlier answer was lost, a.Unbegun included the runs that it assigned, so the node need not ask again.
	c.hasLostAnswer = false
	c.ended, c.returned = slices.Delete(c.ended, 0, len(req.Ended)), slices.Delete(c.returned, 0, req.ownReturns)
	// req.reservations groups the free workers by the set of queued runs that they asked for, and a.Left says in the
	// same order how many of these runs still wait. The workers of a group share a reserver, which keeps that number.
	// The dispatcher also sends the number unasked, as an offer. If one arrived during the request, it is unknown which
	// is newer, so the larger one counts.
	for i, left := range a.Left[:min(len(a.Left), len(req.reservations))] {
		s := req.reservers[i]
		if s.offerCount != req.offers[i] {
			left = max(left, s.offer.Runs)
		}
		s.offer.Runs, s.offeredAt = left, time.Now()
	}
}

// endRequest releases the workers of req that got no run, and wakes those who wait for the answer. If a request for
// runs failed, the dispatcher may still have assigned some, so the next request must ask about them. c.mu is held.
func (c *consumer) endRequest(req *request, hasFailed bool) {
	c.owesPosition = c.owesPosition || hasFailed // The answer may have had a new session.
	c.hasLostAnswer = c.hasLostAnswer || hasFailed && len(req.reservations) > 0
	for _, reservations := range req.reservations {
		for _, p := range reservations {
			// Stop reserving until the dispatcher next says that runs wait, so that other work gets the workers.
			if hasFailed {
				p.reserver.offer.Runs = 0
			}
			p.giveUp()
		}
	}
	if c.pending != nil {
		close(c.pending)
		c.pending = nil
	}
}
