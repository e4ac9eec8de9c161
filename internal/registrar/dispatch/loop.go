package dispatch

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
)

var errTermOver = errors.New("its term is over: it has lost the other registrars or its store")

// run is the dispatcher's event loop, and returns when this registrar stops leading, ctx is done, or a round fails. A
// round handles a set of requests in one commit. One begins whenever requests arrive, maintenance is due, the delay or
// expiry of a run is due (its alarm), or an earlier round left work. A round for leftover work also takes the waiting
// requests.
func (s *queueState) run(ctx context.Context, in *inbox) error {
	maintenanceTimer := time.NewTimer(0)
	defer maintenanceTimer.Stop()
	alarm := time.NewTimer(maintainEvery)
	defer alarm.Stop()
	tick := time.NewTimer(maintainEvery)
	defer tick.Stop()
	for {
		var calls []*call
		isMaintenanceDue := false
		select {
		case c := <-in.calls:
			calls = in.gather(c)
		case <-maintenanceTimer.C:
			isMaintenanceDue = true
		case <-alarm.C:
			// The round below handles the due alarms, even without calls.
		case <-tick.C:
			// It also handles the due schedules.
		case <-s.needsRound():
			if len(in.calls) > 0 {
				calls = in.gather(<-in.calls)
			}
		case <-s.round.store.Done():
			return errTermOver
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		if err := s.step(ctx, calls, isMaintenanceDue); err != nil {
			return err
		}
		// Rearm the timer only if it fired or must fire earlier. Resetting it in every round would starve maintenance.
		if next, isSooner := s.nextMaintenance(); isMaintenanceDue || isSooner {
			maintenanceTimer.Reset(next)
		}
		if at, ok := s.alarms.next(); ok {
			alarm.Reset(time.Until(at))
		}
		if at, ok := s.schedules.nextWake(); ok {
			tick.Reset(time.Until(at))
		}
	}
}

// ready is always ready to receive.
var ready = func() chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}()

// needsRound returns a ready channel if work is left over: a bulk change or a conversion is unfinished, or a dependency of waiting runs
// may have ended. Otherwise it returns nil, which blocks forever in a select.
func (s *queueState) needsRound() <-chan struct{} {
	if s.waits.hasDue() || s.bulk.hasWork() || s.conversions.hasWork() {
		return ready
	}
	return nil
}

// step does one round: it reads what calls need, handles them, assigns runs, commits, and only then answers. An error
// ends the leader term, because the state in memory is then ahead of the store.
//
// A round with calls commits even without writes, to prove that this registrar still leads. Only samples, which are
// queries that tolerate a stale answer, need no such proof.
func (s *queueState) step(ctx context.Context, calls []*call, isMaintenanceDue bool) error {
	s.round.begin(time.Now())
	if err := s.checkPositions(ctx, calls); err != nil {
		return err
	}
	// The detector decides when the runs of silent nodes count as lost.
	s.detector.Advance(s.round.now)
	s.order.Advance(s.round.now)
	var named []identity.UUID
	needsProof := false
	for _, c := range calls {
		named = appendProofs(s.appendIDs(named, c.request), c)
		// senderTime comes from another process's clock, so that a local clock that is far ahead cannot make everything
		// look old. Samples may come from this registrar, so they do not set it.
		if !queue.IsSample(c.request) {
			s.round.senderTime, needsProof = c.sent, true
		}
	}
	// A wait for a new run arrives just before its node asks for it, and must not hold that up.
	for _, a := range callsOf[*queue.Await](calls) {
		s.round.useCached(a.Run)
	}
	if err := s.round.read(ctx, named); err != nil {
		return err
	}
	for _, c := range calls {
		s.checkName(c)
	}
	// Read the other entries that calls refer to, and act on ended dependencies, delays and expiries. With
	// isMaintenanceDue, also do the periodic checks, such as for lost runs.
	if err := s.prepare(ctx, calls, isMaintenanceDue); err != nil {
		return err
	}
	for _, c := range calls {
		s.handle(c)
	}
	if err := s.schedules.serve(ctx, calls, isMaintenanceDue); err != nil {
		return err
	}
	// A tree is a run with its descendants. Record the existing runs that trees now share, and so must wait for.
	if err := s.trees.storeLinks(ctx); err != nil {
		return err
	}
	// Extend the leases that nodes ask for, which keep their runs from being declared lost.
	s.losses.renew(calls)
	// Cancel the runs that a newer run is to replace before picking runs for nodes, so that none of them starts.
	s.replace()
	taken := s.take(calls)
	// One read fetches the picked runs, and those that s.bulk changes below.
	if err := s.round.readTaken(ctx, taken, s.bulk.nextRuns()); err != nil {
		return err
	}
	s.assign(taken)
	// Changes to many runs, such as a large cancel, advance by one portion in each round.
	s.bulk.applyNext()
	s.bulk.reportProgress(calls)
	// Trees are described last, so that their counts include this round's changes.
	for c, t := range callsOf[*queue.Tree](calls) {
		c.answer.Tree = s.describeTree(t, c.roots, c.shared)
		c.answer.Members = s.waits.lists.someOpen(target{ofList, t.Root, s.trees.ownerOf(t)})
	}
	// The store needs its id before a snapshot can have work. Otherwise that would pass for another store.
	if s.timeline.isEmpty() && s.hasWork() {
		s.timeline.begin(identity.UUID{}, 0, queue.Hold{})
	}
	s.losses.saveOverdue(isMaintenanceDue)
	if err := s.round.commit(ctx, needsProof); err != nil {
		return err
	}
	s.sendResults(calls, isMaintenanceDue)
	s.spans.export()
	return s.readAhead(ctx, taken)
}

// prepare runs before the dispatcher handles calls, a set of requests that share one commit. It reads their idempotency
// keys and the other runs that they refer to. It then does the work that no request triggers: it queues runs whose
// dependencies ended, does maintenance, and handles runs whose delay or expiry is due.
//
// Dependencies are checked before anything changes, because they are looked up in the history, which would miss
// uncommitted changes.
func (s *queueState) prepare(ctx context.Context, calls []*call, isMaintenanceDue bool) error {
	if err := s.conversions.work(ctx); err != nil {
		return err
	}
	if err := s.keys.read(ctx, calls); err != nil {
		return err
	}
	if err := s.readRelatives(ctx, calls); err != nil {
		return err
	}
	if err := s.waits.readLists(ctx, calls); err != nil {
		return err
	}
	if err := s.findChains(ctx, calls); err != nil {
		return err
	}
	if err := s.waits.resolveDue(ctx); err != nil {
		return err
	}
	if isMaintenanceDue {
		s.witnesses.poll()
		s.endLeftRequests()
		if err := s.maintain(ctx); err != nil {
			return err
		}
	}
	return s.wakeDue(ctx)
}

// appendIDs appends the ids of the entries that must be read from the store before request is handled. For a new run,
// these include its ancestors. Clients choose the id of a run, and must not hide another owner's failed call by reusing
// its id. So the record of such a call, which is stored under [queue.CallID], is read too.
func (s *queueState) appendIDs(ids []identity.UUID, request queue.Request) []identity.UUID {
	switch r := request.(type) {
	case queue.Fetch:
		// Large requests are stored in parts, each with its own id.
		return append(ids, r.Part)
	case *queue.Add:
		if run := &r.Record.Run; run.Repeats != (identity.UUID{}) {
			ids = append(ids, run.Repeats, queue.RetryID(run.Repeats, run.By))
		}
		return append(append(ids, r.Record.Run.ID, queue.CallID(r.Record.Run.ID)), namedAncestors(&r.Record.Run)...)
	case *queue.Size:
		// This entry says how many jobs the owner has announced for the batch.
		return append(ids, queue.SizeID(r.Batch, r.Owner))
	case *queue.Part:
		return append(ids, r.ID)
	case *queue.Piece:
		return append(ids, r.ID(), r.Content.Run)
	case queue.FetchPiece:
		return append(ids, r.ID())
	case queue.CancelRuns:
		return append(ids, r.Cancel.Run)
	case queue.Release:
		return append(ids, r.Run)
	case *queue.Await:
		return append(ids, r.Run)
	case *queue.Watch:
		return s.round.appendWatched(ids, r)
	case *queue.Tree:
		return append(ids, r.Root)
	case *queue.Share:
		return append(append(ids, r.Run), r.Callers.IDs()...)
	case *queue.Exchange:
		return s.appendReported(ids, r)
	}
	return ids
}

// handle dispatches the request of c by its type, and sets c.answer. It skips a call that was already refused while its
// data was read from the store. Schedules, lease renewals and the requests of nodes for more runs need further reads,
// and are handled afterwards.
func (s *queueState) handle(c *call) {
	if c.answer.Refusal != 0 {
		return
	}
	switch r := c.request.(type) {
	case *queue.Tree:
		// A tree is a run or a job with its descendants. It is canceled only if r asks for that.
		c.answer = s.cancelTree(r, c.roots)
	case *queue.Share:
		s.trees.shareFound(r)
	case *queue.Loss:
		s.loseNode(r)
	case *queue.Add:
		s.addFor(c, r)
	case *queue.Part:
		c.answer = s.parts.upload(r, s.freeBytes())
	case queue.Fetch:
		c.answer = s.parts.fetch(r.Part)
	case *queue.Piece:
		c.answer = s.round.storePiece(r)
	case queue.FetchPiece:
		c.answer = s.fetchPiece(r)
	case *queue.Exchange:
		c.answer = s.applyFacts(r)
	case queue.CancelRuns:
		c.answer = s.cancel(r.Cancel)
	case queue.Release:
		// An operator allows runs that were restored from a backup to start.
		c.answer = s.release(queue.Selection(r))
	case *queue.Await:
		// A long poll may be answered later, so await takes the whole call.
		s.readers.await(c, r)
	case *queue.BatchChange:
		c.answer = s.batches.change(r)
	case *queue.Size:
		// An owner announces how many jobs it will add to a batch in all.
		s.batches.setSize(r)
	case queue.Forecast:
		// The sender asks when these runs will be declared lost if their nodes stay silent.
		c.answer = s.forecast(r)
	case queue.Waiters:
		c.answer.Waits = s.explainWaits(r)
	case queue.StatusQuery:
		// A sample has only the counts of runs, which may be slightly out of date.
		c.answer.Status = s.status(r.IsSample)
	case queue.Declare:
		// A node announces which endpoints and owners its pools accept.
		for _, p := range r.Pools {
			s.pools.declare(p)
			s.offers.noteDeclared(&p)
		}
	}
}

// sendResults sends what a round held back until its commit: the answers to calls and to long polls, and the notices
// for nodes. When maintenance is due, it also answers the polls that timed out, and offers ready runs to all actors
// instead of a few.
func (s *queueState) sendResults(calls []*call, isMaintenanceDue bool) {
	s.watches.serve(calls)
	for _, c := range calls {
		c.send(s.cfg)
	}
	s.readers.wake(isMaintenanceDue)
	// This adds offers of ready runs to the notices, so it must precede their sending.
	if !s.witnesses.isWaiting() {
		s.offers.announce(isMaintenanceDue)
	}
	s.prefetch.recall(isMaintenanceDue)
	for node, n := range s.round.notices {
		n.Split(s.cfg.Bus.MaxPayload(), func(data []byte) {
			// A lost notice does no harm, because maintenance repeats whatever still applies.
			_ = s.cfg.Bus.Publish(queue.NoticeSubject(s.cfg.Realm, node), "", data)
		})
	}
}

func refusal(as queue.Refusal, format string, args ...any) queue.Answer {
	return queue.Answer{Refusal: as, Why: fmt.Sprintf(format, args...)}
}
