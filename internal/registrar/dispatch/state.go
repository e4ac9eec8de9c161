package dispatch

import (
	"context"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/detector"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/order"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/tree"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// A queueState is what the dispatcher knows during one leader term. It belongs to one goroutine.
//
// Its own methods move runs between waiting, assigned and over. Each other subject has a table that owns its state. A
// table sees only what newQueueState passes to it, and reads and writes the store through the round.
type queueState struct {
	cfg   *Config
	round *round

	// Pure state machines, which the tables share.
	order    *order.Machine    // Which run is next.
	detector *detector.Machine // When a run on a silent node is lost.
	ancestry *tree.Index       // Which open runs descend from which.
	health   order.Health      // On which nodes runs keep failing.

	usage       usage
	uniques     uniques
	maintenance maintenance
	warned      bool           // The log has said that the queue is in temporary storage.
	holdNotes   []*store.Note  // The holds that the store had for this term to finish.
	keptCancels []*store.Entry // The cancels that it had for this term to move into their runs.
	// longerWaits has the new ends of the deploy waits that would end too soon after the start of this term, by run.
	longerWaits map[identity.UUID]time.Time

	keys        *keyTable        // Idempotency keys.
	pools       *poolTable       // Which actors take which runs.
	offers      *offerTable      // What actors have been offered.
	prefetch    *prefetchTable   // Runs that wait at nodes.
	batches     *batchTable      // Pauses and limits of batches.
	parts       *partTable       // Pieces of large requests.
	conversions *conversionTable // Requests that become arguments.
	schedules   *scheduleTable   // Runs that are queued at regular times.
	readers     *readerTable     // Clients that wait for runs to begin.
	watches     *watchTable      // Nodes that wait for runs to end.
	alarms      *alarmTable      // Delays and expiries.
	assigned    *assignmentTable // The runs that nodes have.
	contacts    contactTable     // When these nodes were last heard.
	losses      *lossMonitor     // Leases and silent nodes.
	retries     *retryTable      // Templates for the next attempts.
	markers     *markerTable     // Cancels that forbid new runs.
	spans       *cancelSpans
	trees       *treeTable    // Where new runs belong.
	waits       *waitTable    // Runs that wait for other work.
	bulk        *bulkTable    // Changes that take several rounds.
	timeline    *timeline     // Which commits the store has.
	witnesses   *witnessTable // Which nodes have said what they have seen.
}

// newQueueState returns the empty state for a new term, the period in which this registrar leads the queue. The caller
// must load it from the store. Each table owns one subject, and sees only what is passed to it here. All share s.round,
// which collects their writes for one commit.
func newQueueState(cfg *Config, term LeaderTerm) *queueState {
	now := time.Now()
	s := &queueState{
		cfg: cfg, round: &round{store: term, now: now},
		order: order.New(), detector: detector.New(now), ancestry: tree.New(), usage: newUsage(), uniques: newUniques(),
		longerWaits: make(map[identity.UUID]time.Time), contacts: make(contactTable),
	}
	s.round.ahead = newPrefetchCache(s.order)
	s.round.atNodes.entries = make(map[identity.UUID]*store.Entry)
	s.spans = newCancelSpans(cfg)
	s.keys = newKeyTable(cfg, s.round, s.order, s.ancestry)
	s.pools = newPoolTable(cfg, s.round, s.order)
	s.offers = newOfferTable(s.round, s.order, &s.health, s.pools)
	s.prefetch = newPrefetchTable(s.round, s.order, &s.health, s.pools, s.offers)
	s.batches = newBatchTable(s.round, s.order)
	s.parts = newPartTable(s.round)
	s.timeline = &timeline{round: s.round}
	s.witnesses = newWitnessTable(cfg, s.round)
	s.schedules = newScheduleTable(cfg, s.round, s.pools, s.timeline, s)
	s.alarms = newAlarmTable(s.round)
	s.assigned = newAssignmentTable(s.round)
	s.readers = newReaderTable(cfg, s.round)
	s.watches = newWatchTable(cfg, s.round)
	s.losses = newLossMonitor(cfg, s.round, s.order, s.detector, s.assigned, s.timeline)
	s.retries = newRetryTable(s.round, s.assigned)
	s.markers = newMarkerTable(s.round, s.ancestry, s.assigned)
	s.trees = newTreeTable(s.round, s.ancestry, s.markers, cfg.Logger)
	s.waits = newWaitTable(cfg, s.round, s.order, s.ancestry, s.assigned, s.markers, s.trees, s)
	s.waits.uniques = &s.uniques
	s.conversions = newConversionTable(s.round, s.parts)
	s.bulk = newBulkTable(s.round, s.order)
	return s
}

// load rebuilds the state from the store when this registrar becomes the leader, and resumes the work that the previous
// leader left unfinished.
func (s *queueState) load(ctx context.Context) error {
	ahead := make(map[identity.UUID]identity.UUID)
	err := s.readOpen(ctx, func(e *store.Entry) {
		s.adopt(e)
		if isQueued(e) && e.Waiting.Ahead != nil {
			ahead[e.ID()] = *e.Waiting.Ahead
		}
	})
	// The runs arrived unsorted. After an error, the caller discards the whole state.
	s.order.Loaded()
	if len(s.holdNotes) > 0 || !s.timeline.hasChangedSince(s.cfg.started) {
		s.witnesses.rollback = s.round.now.UnixNano()
	}
	if err == nil {
		err = s.beginHolds(ctx)
	}
	// The store may be from a snapshot, unless it has been in use since this registrar started.
	if s.hasWork() && !s.timeline.isEmpty() && !s.timeline.hasChangedSince(s.cfg.started) {
		s.witnesses.await()
	}
	// A stored checkpoint says how long nodes were already silent under the previous leader.
	s.losses.loadCheckpoint()
	s.resumeRetries()
	s.resumeTrees()
	s.offers.codes.load()
	// Clients that were attached to waiting runs get time to reconnect.
	s.readers.grantGrace()
	if err == nil {
		err = s.moveKeptCancels(ctx)
	}
	if err != nil {
		return err
	}
	return s.pauseDoubtfulGroups(ctx, ahead)
}

// readOpen yields all unfinished runs and the rest of the queue's stored state. Large requests are stored in separate
// parts; readOpen also tells the part table which are in use, so that only orphaned ones expire.
func (s *queueState) readOpen(ctx context.Context, yield func(*store.Entry)) error {
	// Parts are used by waiting runs, and by the copies of assigned runs that are kept for retries.
	var used []identity.UUID
	use := func(w *queue.Waiting) {
		if w != nil {
			used = append(used, w.Parts...)
		}
	}
	err := s.round.store.Open(ctx, func(e *store.Entry) {
		yield(e)
		use(e.Waiting)
	})
	for _, t := range s.retries.all() {
		use(t.request())
	}
	s.parts.attach(used)
	s.conversions.attachParts()
	return err
}

// adopt adds a stored entry that the dispatcher does not know yet. It takes runs (Record) and the queue's other state
// (Note), such as schedules, and ignores all other entries.
func (s *queueState) adopt(e *store.Entry) {
	if e.Note != nil {
		s.adoptNote(e)
		return
	}
	if e.KeptCancel != nil {
		s.keptCancels = append(s.keptCancels, e)
	}
	if e.Record == nil {
		return
	}
	switch {
	// A finished run only frees what waited for it.
	case !e.IsOpen():
		s.unindexEndedRun(&e.Record.Run)
	// The run started without the queue, so the order does not know it.
	case !e.Record.Run.Stored:
		s.track(e)
	// The queue gave the run to a node. It counts against the limit of its batch, and blocks its group, whose runs go
	// one at a time.
	case !e.IsWaiting():
		o := orderOf(e)
		o.Endpoint = e.Record.Run.Endpoint // The request may be gone.
		s.order.Work(o)
		s.track(e)
	// Waiting holds the request, without which no node could start the run.
	case e.Waiting != nil:
		s.noteLoadedWait(e)
		s.enqueue(e)
	}
}

// adoptNote passes a note, a stored piece of the queue's state other than a run, to the table that owns its kind. A
// released note is a deleted one.
func (s *queueState) adoptNote(e *store.Entry) {
	if e.Released {
		return
	}
	switch n := e.Note; n.Kind {
	case store.NotePart:
		s.parts.adopt(n)
	case store.NoteConversion:
		s.conversions.adopt(n)
	case store.NoteCheckpoint:
		s.losses.adopt(n)
	case store.NoteRetryTemplate:
		s.retries.adopt(n)
	case store.NoteCancelMarker:
		s.markers.adopt(n)
	case store.NoteSchedule:
		s.schedules.adopt(n)
	case store.NotePool:
		s.pools.adopt(n)
	case store.NoteBatch:
		s.batches.adopt(n)
	case store.NoteSegment:
		s.timeline.adopt(n)
	case store.NoteHold:
		s.holdNotes = append(s.holdNotes, n)
	default: // The other kinds are read when a request needs them.
	}
}

// enqueue registers the waiting run e in memory: its place in the dispatch order, its bytes, the timeout for a client
// to attach, its delay or expiry, its dependency, and its deduplication key and ancestors. It does not write e.
func (s *queueState) enqueue(e *store.Entry) {
	s.order.Add(orderOf(e))
	s.usage.count(e, +1)
	s.readers.expect(e)
	s.alarms.set(e)
	s.waits.add(e)
	s.addFollower(e)
	s.indexOpenRun(&e.Record.Run)
}

// dequeue unregisters the waiting run e: its place in the dispatch order, its bytes, the timeout for a client to
// attach, its delay or expiry, and its dependency. It is fine if the order already handed e out.
func (s *queueState) dequeue(e *store.Entry) {
	s.order.Remove(orderOf(e))
	s.usage.count(e, -1)
	s.readers.forget(e.ID())
	s.alarms.remove(e)
	s.waits.remove(e)
	delete(s.uniques.followers, e.Waiting.Follows)
}

// track follows the run e, which a node has, until it is over or waits again.
func (s *queueState) track(e *store.Entry) {
	s.assigned.add(e)
	s.losses.watch(&e.Record.Run)
	s.indexOpenRun(&e.Record.Run)
}

// untrack forgets that a node has the run, so that the silence of that node can no longer make it lost.
func (s *queueState) untrack(run identity.UUID) {
	s.assigned.remove(run)
	s.detector.Forget(run)
}

// indexOpenRun lets the open run r hold its unique text, and count for the trees of its ancestors. It may be repeated.
func (s *queueState) indexOpenRun(r *journal.Run) {
	s.uniques.add(r)
	s.ancestry.Add(r.ID, spread.OwnerOf(r.By), r.Ancestors)
	if r.After != (identity.UUID{}) {
		s.waits.steps[r.ID] = step{r.After, spread.OwnerOf(r.By)}
	}
}

// unindexEndedRun frees the unique text of the ended run r, and removes r from its trees. Runs that wait for it are
// looked at in the next round. r needs only its id, owner, batch and schedule.
func (s *queueState) unindexEndedRun(r *journal.Run) {
	s.freeUnique(r.ID)
	s.schedules.noteEnd(r)
	s.waits.noteEnd(r, s.ancestry.Remove(r.ID))
}

// isQueued reports whether e is a waiting run that still has the request which a node needs to do it.
func isQueued(e *store.Entry) bool { return e.IsWaiting() && e.Waiting != nil }

// stillWaits reports whether e is a run that waits, and that no bulk change is about to end. e may be nil.
func (s *queueState) stillWaits(e *store.Entry) bool {
	return e != nil && isQueued(e) && s.order.Has(orderOf(e))
}

// revise returns a copy of the run e that may be changed. Its version, the field Moves, is higher by step, so the copy
// replaces e in every store. step is 1, except for a cancel of an assigned run and for a return to the queue, which
// have steps of their own.
func revise(e *store.Entry, step int) *store.Entry {
	next := *e
	// Age is the time since the entry last changed.
	next.Record, next.Age = new(*e.Record), 0
	if e.Waiting != nil {
		next.Waiting = new(*e.Waiting)
	}
	next.Record.Run.Moves += step
	return &next
}

// orderOf returns the facts by which the dispatch order ranks the run e. Those from e.Waiting exist only until the run
// starts. If a run became due later than its id says, its age counts from that time instead.
func orderOf(e *store.Entry) *order.Run {
	r := &e.Record.Run
	// A run restored from a backup is held until an operator releases it, because it may have run already.
	o := &order.Run{ID: r.ID, SortID: e.SortID, Group: r.Group, Kind: order.Kind{Actor: actorname.Queue(r.Actor.Name), By: r.By, Batch: r.Batch, Priority: r.Priority, IsOnHold: e.Restored}}
	if w := e.Waiting; w != nil {
		o.Endpoint = w.Endpoint
		// Order is the position in its group, Replace cancels the group's older runs, and AtOnce limits its batch.
		o.Order = w.Order
		o.Replace, o.Reach = w.Replace, w.Extras().Reach
		o.AtOnce = w.AtOnce
		o.WasOnHold = w.Released
		// The run may need a node that stops work when cut off from the registrars (Lease). Plan says that it has
		// options such as retries. Avoid names a node that must not get it.
		o.Needs = order.Needs{Lease: w.Limits.NeedsLease(), Plan: w.Plan != nil, Avoid: w.Avoid}
		o.Needs.Mismatched, o.Needs.Deploy = deployNeeds(w)
		o.CanWaitAtNode = canWaitAtNode(e)
		o.IsNotDue = isLater(e)
		// Ids begin with a timestamp, so the time is given as an id. Runs with equal facts share one list (lane), and
		// rounding to the minute keeps the lists few.
		if !o.IsNotDue && !w.Due.IsZero() {
			o.Due = store.FirstID(w.Due.Truncate(time.Minute))
		}
	}
	return o
}

func subqueueOf(r *journal.Run) queue.Subqueue {
	return queue.Subqueue{Actor: actorname.Queue(r.Actor.Name), Owner: spread.OwnerOf(r.By)}
}

// publicRun returns a copy of the run e for an answer, with times in UTC and without the summary of its arguments,
// which only the owner may read. Kept, which says that the run's output is available, is set only while the run is
// open.
func publicRun(e *store.Entry) *journal.Run {
	r := e.Record.Run
	r.Summary, r.Kept = "", !r.IsOver()
	// Stored times are decoded in the local zone.
	r.InUTC()
	return &r
}
