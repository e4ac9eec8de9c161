package dispatch

import (
	"cmp"
	"slices"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/order"
)

// A pick says for which Want of a call a run was taken.
type pick struct {
	call     *call
	exchange *queue.Exchange // The request of call.
	want     int
	rank     int // Its position among the runs of the round.
}

// take picks runs for the free workers that nodes report in calls, and removes them from the dispatch order. The number
// is limited by the size of an answer, and by how many assignments one commit may have. A node on which runs keep
// failing is throttled (isFree is false), and gets at most one trial run.
//
// Each answer says how many more runs the actor could take. For a throttled node that is zero, so that it stops asking.
func (s *queueState) take(calls []*call) map[identity.UUID]pick {
	taken := make(map[identity.UUID]pick)
	var prefetches []prefetchWant
	room := &budget{runs: roundRuns, bytes: roundAssigned * maxWeight, inAnswer: make(map[*call]int), maxAnswer: s.cfg.Bus.MaxPayload()}
	for c, x := range callsOf[*queue.Exchange](calls) {
		// A want asks for runs from one subqueue, which has the runs of one owner for one actor name.
		for i, w := range x.Wants {
			subqueue := order.Subqueue(w.Subqueue)
			s.offers.noteCode(&w)
			// Include the runs with special requirements, such as a lease, that this actor meets.
			s.addNeeds(&w)
			n, isFree := 0, false
			isNeedlessProxy := x.Node != w.Actor.Node && s.pools.takers[w.Actor.Node]
			if !s.witnesses.isWaiting() && !isNeedlessProxy {
				n, isFree = s.health.Allow(s.round.now, subqueue, w.Actor.Node, w.Workers)
			}
			weight := s.usage.weightIn(w.Subqueue)
			for ; n > 0 && room.fits(c, weight); n-- {
				id, ok := s.takeFor(&w, isFree)
				if !ok {
					break
				}
				// Remember who asked for the run, and the order in which the runs were picked.
				taken[id] = pick{c, x, i, len(taken)}
				room.spend(c, weight)
			}
			// Count the runs that could still start, for the endpoints that this actor serves.
			left := 0
			for endpoint, n := range s.order.Ready(subqueue) {
				if isFree && slices.Contains(w.Endpoints, endpoint) {
					left += n
				}
			}
			c.answer.Left = append(c.answer.Left, left)
			// An actor that emptied the subqueue stops asking, and must be notified again when more runs arrive.
			s.offers.noteWant(&w, isFree && left == 0)
			if w.Prefetch > 0 && left > 0 {
				prefetches = append(prefetches, prefetchWant{pick{call: c, exchange: x, want: i}, w.Endpoints, weight})
			}
		}
	}
	// Recalls come first. Otherwise a new run with a higher priority could be prefetched behind those that it must pass.
	if len(prefetches) > 0 {
		s.prefetch.recall(false /* no maintenance */)
	}
	for _, p := range prefetches {
		s.prefetch.take(p, room, taken)
	}
	return taken
}

// addNeeds extends w, an actor's request for runs, to the runs with special requirements. A retry may have to avoid a
// node, and a run with the option lost-after needs a node that kills it after losing the registrars for that long (a
// lease). Such runs are queued under the endpoint's name plus a suffix, which nodes do not know. A name goes into
// w.Endpoints if the actor can do these runs, and into w.Lacks if it cannot. The actor is then not offered them for a
// while. A retry avoids a node only for a while, so for that node it goes into neither list, unless a job there waits
// for it.
func (s *queueState) addNeeds(w *queue.Want) {
	for name := range s.order.Ready(order.Subqueue(w.Subqueue)) {
		endpoint, needs := order.Split(name)
		// These runs have no further requirements.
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
			w.Why = cmp.Or(w.Why, "only Go actors and pools on Linux enforce lost-after")
		case s.offers.hasMismatched(w.Actor.UUID, needs) && s.offers.awaitsOtherCode(need{order.Subqueue(w.Subqueue), name}, needs):
			w.Lacks = append(w.Lacks, name)
			w.Why = cmp.Or(w.Why, whyMismatched)
		case needs.Avoid == "" || needs.Avoid != w.Actor.Node.Name || w.Run != identity.UUID{}:
			// w.Run is set if the node asks for one particular run, because a job there waits for it.
			w.Endpoints = append(w.Endpoints, name)
		}
	}
}

// takeFor removes a run for w from the dispatch order: the run that w names, or else the next one. If isFree is false,
// runs keep failing on that node. The node then gets a trial run from further back in the queue, in case the inputs at
// the front are at fault. The number of earlier trials varies the position of that run.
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

// assign stores the picked runs as assigned to their nodes, and adds them to the answers in the order in which they
// were picked. The current transaction, s.round, must have read the runs.
//
// A stored entry may disagree with the dispatch order. A run that already started or finished is then tracked as such,
// and a run whose entry is unusable is forgotten. An expired run ends instead of being assigned.
func (s *queueState) assign(taken map[identity.UUID]pick) {
	ids := make([]identity.UUID, len(taken))
	for id, picked := range taken {
		ids[picked.rank] = id
	}
	for _, id := range ids {
		e, picked := s.round.runAt(id), taken[id]
		// The entry is damaged, or the queue was restored from a backup and a node reported the run since.
		if e == nil || !isQueued(e) {
			// Picking the run took a place in its batch and group. Give that back.
			s.order.End(id)
			if e != nil && !e.IsWaiting() {
				s.adopt(e)
			} else {
				s.unindexEndedRun(&journal.Run{ID: id, By: picked.exchange.Wants[picked.want].Subqueue.Owner})
			}
			continue
		}
		// The run may have expired so recently that its alarm was not handled yet.
		if s.round.hasCome(expiryOf(&e.Record.Run)) {
			s.order.End(id)
			s.end(e, expired)
			continue
		}
		if s.putBehindHolder(e) {
			continue
		}
		// The node's copy of the request includes any extra time that the client has to reconnect.
		waiting := s.readers.withReaderTime(e)
		s.dequeue(e)
		// An actor takes the run, which proves that the endpoint exists.
		s.pools.noteEndpoint(subqueueOf(&e.Record.Run).Actor, waiting.Endpoint, true)
		x := picked.exchange
		mayPrefetch := asksForPrefetch(&x.Wants[picked.want], waiting.Endpoint) && canWaitAtNode(e)
		// Change a copy with the next version, which supersedes the stored entry.
		e = revise(e, 1)
		run := &e.Record.Run
		run.Node = x.Node
		// To says where the run may have begun, although it is still stored as queued.
		run.To = x.Node
		// The name stays, because a host takes the runs of its entities.
		taker := x.Wants[picked.want].Actor
		run.Actor.UUID, run.Actor.Node = taker.UUID, taker.Node
		// The retries and time limits are fixed only now, because the function on that node provides their defaults.
		s.retries.prepareAttempt(e, &x.Wants[picked.want], &waiting)
		s.round.write(e)
		// Watch the run, so that it is given up if its node stays silent.
		s.track(e)
		picked.call.answer.Position = s.timeline.advance(x.Node.UUID)
		mismatched, _ := deployNeeds(&waiting)
		isLastTry := isMismatched(mismatched, x.Wants[picked.want].Code())
		// publicRun omits the summary of the arguments, which only the owner may read.
		picked.call.answer.Assigned = append(picked.call.answer.Assigned, queue.Assignment{
			Want: picked.want, Run: *publicRun(e), Waiting: waiting, MayMismatch: !isLastTry, MayPrefetch: mayPrefetch,
		})
	}
}
