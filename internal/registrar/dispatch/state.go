package dispatch

import (
	"cmp"
	"context"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/spread"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/detector"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/order"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/tree"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/journal"
)

// A queueState is what the dispatcher knows during one term. It belongs to one goroutine.
type queueState struct {
	cfg   *Config
	round *round

	order       *order.Machine
	detector    *detector.Machine
	health      order.Health
	usage       usage
	maintenance maintenance
	warned      bool // It has said that the queue does not last.

	uniques   uniques
	ancestry  *tree.Index
	keys      *keyTable        // Idempotency keys.
	pools     *poolTable       // Which actors take which runs.
	offers    *offerTable      // What actors have been offered.
	batches   *batchTable      // Pauses and limits of batches.
	parts     *partTable       // Pieces of large requests.
	schedules *scheduleTable   // Runs that are queued at regular times.
	readers   *readerTable     // Clients that wait for runs to begin.
	alarms    *alarmTable      // Delays and expiries.
	assigned  *assignmentTable // The runs that nodes have.
	losses    *lossMonitor     // Leases and silent nodes.
	retries   *retryTable      // Templates for the next attempts.
	markers   *markerTable     // Cancels that forbid new runs.
	trees     *treeTable       // Where new runs belong.
	waits     *waitTable       // Runs that wait for other work.
	bulk      *bulkTable       // Changes that take several rounds.
}

func newQueueState(cfg *Config, term LeaderTerm) *queueState {
	now := time.Now()
	s := &queueState{
		cfg: cfg, round: &round{term: term, now: now},
		order: order.New(), detector: detector.New(now), ancestry: tree.New(), usage: newUsage(), uniques: newUniques(),
	}
	s.keys = newKeyTable(cfg, s.round, s.order, s.ancestry)
	s.pools = newPoolTable(cfg, s.round, s.order)
	s.offers = newOfferTable(s.round, s.order, &s.health, s.pools)
	s.batches = newBatchTable(s.round, s.order)
	s.parts = newPartTable(s.round)
	s.schedules = newScheduleTable(cfg, s.round, s.pools, s.add)
	s.readers = newReaderTable(cfg, s.round)
	s.alarms = newAlarmTable(s.round)
	s.assigned = newAssignmentTable(s.round)
	s.losses = newLossMonitor(s.round, s.order, s.detector, s.assigned)
	s.retries = newRetryTable(s.round, s.assigned)
	s.markers = newMarkerTable(s.round, s.ancestry, s.assigned)
	s.trees = newTreeTable(s.round, s.ancestry, s.markers)
	s.waits = newWaitTable(cfg, s.round, s.order, s.ancestry, s.assigned, s.markers, s.trees, s)
	s.bulk = newBulkTable(s.round, s.order)
	return s
}

// load reads all that is open from the store.
func (s *queueState) load(ctx context.Context) error {
	err := s.readOpen(ctx, s.adopt)
	s.order.Loaded()
	s.losses.loadCheckpoint()
	s.resumeRetries()
	s.resumeTrees()
	s.readers.grantGrace()
	// A run of a group may just have been lost, and its pause is not stored (Q8).
	s.maintenance.resumeGroups = s.order.PauseGroups()
	s.maintenance.resumeAt = s.round.now.Add(lostPause)
	return err
}

// readOpen yields all that is open. The parts that its runs name are not loose afterwards.
func (s *queueState) readOpen(ctx context.Context, yield func(*store.Entry)) error {
	var used []identity.UUID // The parts of requests.
	use := func(w *queue.Waiting) {
		if w != nil {
			used = append(used, w.Parts...)
		}
	}
	err := s.round.term.Open(ctx, func(e *store.Entry) {
		yield(e)
		use(e.Waiting)
	})
	for _, t := range s.retries.all() {
		use(t.Waiting)
	}
	for _, e := range s.round.writes {
		use(e.Waiting)
	}
	s.parts.attach(used)
	return err
}

// adopt adds an entry of the store that s does not have.
func (s *queueState) adopt(e *store.Entry) {
	if e.Note != nil {
		s.adoptNote(e)
		return
	}
	if e.Record == nil {
		return
	}
	switch {
	case !e.IsOpen():
		s.closed(&e.Record.Run)
	case !e.Record.Run.Stored:
		s.track(e)
	case !e.IsWaiting():
		s.order.Work(orderOf(e))
		s.track(e)
	case e.Waiting != nil:
		s.enqueue(e)
	}
}

// adoptNote adds a note of the store.
func (s *queueState) adoptNote(e *store.Entry) {
	if e.Released {
		return
	}
	switch n := e.Note; n.Kind {
	case store.NotePart:
		s.parts.adopt(n)
	case store.NoteProgress:
		s.losses.adopt(n)
	case store.NoteOriginal:
		s.retries.adopt(n)
	case store.NoteMark:
		s.markers.adopt(n)
	case store.NoteSchedule:
		s.schedules.adopt(n)
	case store.NotePool:
		s.pools.adopt(n)
	case store.NoteBatch:
		s.batches.adopt(n)
	default: // The other kinds are read when a request needs them.
	}
}

// resumeRetries gives the assigned runs of a new term what only their retry templates have.
func (s *queueState) resumeRetries() {
	for id, t := range s.retries.all() {
		if a := s.assigned.of(id); a != nil {
			a.cancel = cmp.Or(a.cancel, t.Cancel)
			s.opened(&t.Run)
		}
	}
}

// enqueue enters the queued run e into the order, the usage and all else in memory that follows waiting runs. The caller has
// written it, or read it.
func (s *queueState) enqueue(e *store.Entry) {
	s.order.Add(orderOf(e))
	s.usage.count(e, +1)
	s.readers.expect(e)
	s.alarms.set(e)
	s.waits.add(e)
	s.opened(&e.Record.Run)
}

// dequeue undoes wait. The order may have given up e already.
func (s *queueState) dequeue(e *store.Entry) {
	s.order.Remove(orderOf(e))
	s.usage.count(e, -1)
	s.readers.forget(e.ID())
	s.alarms.remove(e)
	s.waits.remove(e)
}

// track follows the run e, which a node has, until it is over or waits again.
func (s *queueState) track(e *store.Entry) {
	s.assigned.add(e)
	s.losses.watch(&e.Record.Run)
	s.opened(&e.Record.Run)
}

// untrack undoes track.
func (s *queueState) untrack(run identity.UUID) {
	s.assigned.remove(run)
	s.detector.Forget(run)
}

// discover follows the run e if it is new to s. It was never queued, or the store has lost its assignment in a
// restore or a failover. e may be nil.
func (s *queueState) discover(e *store.Entry) {
	if e == nil || !e.IsOpen() || e.IsUnbegun() {
		return
	}
	if !s.assigned.has(e.ID()) {
		s.track(e)
	}
}

// opened records that r is open. It may be repeated.
func (s *queueState) opened(r *journal.Run) {
	s.uniques.add(r)
	s.ancestry.Add(r.ID, spread.OwnerOf(r.By), r.Ancestors)
}

// closed records that r is over. It needs only its id, owner and batch. The targets that may have ended with it become
// due.
func (s *queueState) closed(r *journal.Run) {
	s.uniques.remove(r.ID)
	s.waits.noteEnd(r, s.ancestry.Remove(r.ID))
}

// isQueued reports whether e is a whole run that waits.
func isQueued(e *store.Entry) bool { return e.IsWaiting() && e.Waiting != nil }

// stillWaits reports whether e is a run that waits, and that no bulk change is about to end. e may be nil.
func (s *queueState) stillWaits(e *store.Entry) bool {
	return e != nil && isQueued(e) && s.order.Has(orderOf(e))
}

// revise returns a copy of the run e that may be changed, and whose Moves are higher by moves.
func revise(e *store.Entry, step int) *store.Entry {
	next := *e
	next.Record, next.Age = new(*e.Record), 0
	if e.Waiting != nil {
		next.Waiting = new(*e.Waiting)
	}
	next.Record.Run.Moves += step
	return &next
}

// orderOf returns what the order needs to know about the run e.
func orderOf(e *store.Entry) *order.Run {
	r := &e.Record.Run
	o := &order.Run{ID: r.ID, Group: r.Group, Kind: order.Kind{Actor: r.Actor.Name, By: r.By, Batch: r.Batch, Priority: r.Priority, Held: e.Restored}}
	if w := e.Waiting; w != nil {
		o.Endpoint = endpointOf(w)
		o.Order = w.Order
		o.Replace = w.Replace
		o.AtOnce = w.AtOnce
		o.Lasts = w.Released
		o.Needs = order.Needs{Lease: w.Limits.NeedsLease(), Plan: w.Plan != nil, Avoid: w.Avoid}
		o.Later = isLater(e)
		if !o.Later && !w.Due.IsZero() { // The runs of one minute share a lane.
			o.Due = store.FirstID(w.Due.Truncate(time.Minute))
		}
	}
	return o
}

func subqueueOf(r *journal.Run) queue.Subqueue {
	return queue.Subqueue{Actor: r.Actor.Name, Owner: spread.OwnerOf(r.By)}
}

// publicRun returns the run of e without what only its owner may read.
func publicRun(e *store.Entry) *journal.Run {
	r := e.Record.Run
	r.Summary, r.Kept = "", !r.IsOver()
	r.InUTC()
	return &r
}
