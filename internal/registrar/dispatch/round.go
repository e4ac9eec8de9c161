package dispatch

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/detector"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/order"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/tree"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// Limits of one round.
const (
	roundCalls    = 256
	roundBytes    = 2 << 20 // Of the requests.
	roundRuns     = 256     // How many runs it ends.
	roundAssigned = 96      // How many it assigns. Each may have 80 KB.
	// roundWritten is the bytes of writes after which bulk changes wait for the next round.
	roundWritten = 4 << 20
)

var errTermOver = errors.New("its term is over: it has lost the other registrars or its store")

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

// A round is the transaction in which the dispatcher handles a batch of requests. It reads entries once, collects all
// writes for one commit, and holds back the notices for nodes until that has succeeded. Reads see the round's own writes.
// A leader term reuses one value for all of its rounds.
type round struct {
	term       LeaderTerm
	ahead      prefetchCache // It outlasts the round.
	senderTime time.Time     // When the latest request was sent, by the clock of its sender.

	now     time.Time                      // When the round began.
	entries map[identity.UUID]*store.Entry // Those that were read or written; nil for an id that has none.
	writes  map[identity.UUID]*store.Entry
	written int                             // Bytes of the writes.
	notices map[identity.UUID]*queue.Notice // By node.
}

// begin starts the next round.
func (rd *round) begin(now time.Time) {
	rd.now, rd.written = now, 0
	rd.entries = make(map[identity.UUID]*store.Entry)
	rd.writes = make(map[identity.UUID]*store.Entry)
	rd.notices = make(map[identity.UUID]*queue.Notice)
	rd.ahead.expire(now)
}

// isFull reports whether the commit is so large that work which can wait should be left to the next round.
func (rd *round) isFull() bool { return rd.written >= roundWritten }

// confirmedTime returns the latest time that both this clock and that of another process have reached. So one clock that
// is far ahead cannot make everything look old.
func (rd *round) confirmedTime() time.Time {
	return slices.MinFunc([]time.Time{rd.now, rd.senderTime}, time.Time.Compare)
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

// run does one round after the other, until the term is over.
func (s *queueState) run(ctx context.Context, in *inbox) error {
	timer := time.NewTimer(0)
	defer timer.Stop()
	alarm := time.NewTimer(maintainEvery)
	defer alarm.Stop()
	for {
		var calls []*call
		isMaintenanceDue := false
		select {
		case c := <-in.calls:
			calls = in.gather(c)
		case v := <-in.reports:
			s.applyNodeReport(v)
			continue
		case <-timer.C:
			isMaintenanceDue = true
		case <-alarm.C:
		case <-s.needsRound():
			if len(in.calls) > 0 {
				calls = in.gather(<-in.calls)
			}
		case <-s.round.term.Done():
			return errTermOver
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		if err := s.step(ctx, calls, isMaintenanceDue); err != nil {
			return err
		}
		if next, isSooner := s.nextMaintenance(); isMaintenanceDue || isSooner {
			timer.Reset(next)
		}
		if at, ok := s.alarms.next(); ok {
			alarm.Reset(time.Until(at))
		}
	}
}

// gather returns first, and the calls that wait and fit into its round.
func (in *inbox) gather(first *call) []*call {
	calls, size := []*call{first}, first.size
	for len(in.calls) > 0 && len(calls) < roundCalls && size < roundBytes {
		c := <-in.calls
		calls, size = append(calls, c), size+c.size
	}
	in.bytes.Add(int64(-size))
	return calls
}

// step does one round: it reads what calls need, handles them, assigns runs, commits, and only then answers. isMaintenanceDue says
// that the timer of the maintenance has fired. An error ends the term.
func (s *queueState) step(ctx context.Context, calls []*call, isMaintenanceDue bool) error {
	s.round.begin(time.Now())
	s.detector.Advance(s.round.now)
	var named []identity.UUID
	needsProof := false
	for _, c := range calls {
		named = s.appendIDs(named, c.request)
		if !queue.IsSample(c.request) { // This registrar asks for samples, too, so their time may not be that of another clock.
			s.round.senderTime, needsProof = c.sent, true
		}
	}
	if err := s.round.read(ctx, named); err != nil {
		return err
	}
	if err := s.prepare(ctx, calls, isMaintenanceDue); err != nil {
		return err
	}
	for _, c := range calls {
		s.handle(c)
	}
	if err := s.schedules.serve(ctx, calls, isMaintenanceDue); err != nil {
		return err
	}
	if err := s.trees.storeLinks(ctx); err != nil {
		return err
	}
	if err := s.losses.renew(ctx, calls); err != nil {
		return err
	}
	s.replace()
	taken := s.take(calls)
	if err := s.round.readTaken(ctx, s.order, taken, s.bulk.nextRuns()); err != nil {
		return err
	}
	s.assign(taken)
	s.bulk.applyNext()
	s.bulk.reportProgress(calls)
	for c, t := range callsOf[*queue.Tree](calls) {
		c.answer.Tree = s.describeTree(t, c.roots, c.shared)
	}
	if err := s.round.commit(ctx, needsProof); err != nil {
		return err
	}
	s.sendResults(calls, isMaintenanceDue)
	return nil
}

// prepare reads what else calls need, and does what is due without them.
func (s *queueState) prepare(ctx context.Context, calls []*call, isMaintenanceDue bool) error {
	if err := s.keys.read(ctx, calls); err != nil {
		return err
	}
	if err := s.readRelatives(ctx, calls); err != nil {
		return err
	}
	if err := s.waits.resolveDue(ctx); err != nil {
		return err
	}
	if isMaintenanceDue {
		if err := s.maintain(ctx); err != nil {
			return err
		}
	}
	return s.wakeDue(ctx)
}

// appendIDs appends the ids of the entries that the round must read before it handles request.
func (s *queueState) appendIDs(ids []identity.UUID, request queue.Request) []identity.UUID {
	switch r := request.(type) {
	case queue.Fetch:
		return append(ids, r.Part)
	case queue.Forecast:
		return append(ids, s.assigned.missing(r)...)
	case *queue.Add:
		return append(append(ids, r.Record.Run.ID, queue.CallID(r.Record.Run.ID)), namedAncestors(&r.Record.Run)...)
	case queue.ClaimKey:
		return append(ids, r.Claim.Attempt, r.Claim.Run, queue.CallID(r.Claim.Run))
	case *queue.Size:
		return append(ids, queue.SizeID(r.Batch, r.Owner))
	case *queue.Part:
		return append(ids, r.ID)
	case queue.CancelRuns:
		return append(ids, r.Cancel.Run)
	case queue.Release:
		return append(ids, r.Run)
	case *queue.Await:
		return append(ids, r.Run)
	case *queue.Tree:
		return append(ids, r.Root)
	case queue.Join:
		return append(append(ids, r.Run.ID), namedAncestors(r.Run)...)
	case *queue.Loss:
		return append(ids, r.Runs...)
	case *queue.Exchange:
		for i := range r.Ended {
			if run := &r.Ended[i].Run; run.MayRetry() {
				ids = append(ids, run.ID)
			}
		}
		for _, returned := range r.Returned {
			ids = append(ids, returned.Run)
		}
	}
	return ids
}

// handle does for c all that needs no further entries.
func (s *queueState) handle(c *call) {
	if c.answer.Refusal != 0 {
		return
	}
	switch r := c.request.(type) {
	case *queue.Tree:
		c.answer = s.cancelTree(r, c.roots)
	case queue.Join:
		c.answer = s.join(r.Run)
	case *queue.Loss:
		c.answer = s.lose(r)
	case *queue.Add:
		c.answer = s.add(r)
	case queue.ClaimKey:
		c.answer = s.keys.claim(r.Claim)
	case *queue.Part:
		room, _ := s.cfg.Room()
		c.answer = s.parts.upload(r, room-s.bytes())
	case queue.Fetch:
		c.answer = s.parts.fetch(r.Part)
	case *queue.Exchange:
		c.answer = s.applyReports(r)
	case queue.CancelRuns:
		c.answer = s.cancel(r.Cancel)
	case queue.Release:
		c.answer = s.release(queue.Selection(r))
	case *queue.Await:
		s.readers.await(c, r)
	case *queue.BatchChange:
		c.answer = s.batches.change(r)
	case *queue.Size:
		s.batches.setSize(r)
	case queue.Forecast:
		c.answer = s.forecast(r)
	case queue.Waiters:
		c.answer.Waits = s.explainWaits(r)
	case queue.StatusQuery:
		c.answer.Status = s.status(r.IsSample)
	case queue.Declare:
		for _, p := range r.Pools {
			s.pools.declare(p)
		}
	}
}

// read adds the entries with those ids to the round.
func (rd *round) read(ctx context.Context, ids []identity.UUID) error {
	ids = slices.DeleteFunc(ids, func(id identity.UUID) bool {
		_, isRead := rd.entries[id]
		return isRead || id == identity.UUID{}
	})
	if len(ids) == 0 {
		return nil
	}
	found, err := rd.term.Get(ctx, ids, true)
	for i, e := range found {
		rd.entries[ids[i]] = e
	}
	return err
}

// runAt returns the entry of a run that the round has read, or nil.
func (rd *round) runAt(id identity.UUID) *store.Entry {
	if e := rd.entries[id]; e != nil && e.Record != nil {
		return e
	}
	return nil
}

// write adds e to the commit of the round, in place of an earlier entry with its id.
func (rd *round) write(e *store.Entry) {
	rd.entries[e.ID()] = e
	rd.writes[e.ID()] = e
	rd.written += e.Size()
	delete(rd.ahead.entries, e.ID())
}

// commit commits the round. Even without changes, an answer needs the proof that the term is not over.
func (rd *round) commit(ctx context.Context, hasAnswers bool) error {
	if !hasAnswers && len(rd.writes) == 0 {
		return nil
	}
	return rd.term.Commit(ctx, slices.Collect(maps.Values(rd.writes)))
}

// sendResults sends the answers and the notices of a round that is committed.
func (s *queueState) sendResults(calls []*call, isMaintenanceDue bool) {
	for _, c := range calls {
		if c.reply != "" {
			s.cfg.answer(c.reply, c.answer)
		}
	}
	s.readers.wake(isMaintenanceDue)
	s.offers.announce(isMaintenanceDue)
	for node, n := range s.round.notices {
		_ = s.cfg.Bus.Publish(queue.NoticeSubject(s.cfg.Realm, node), "", queue.Marshal(n)) // A notice is repeated while it holds.
	}
}

// noticeFor returns the notice that a node gets after this round.
func (rd *round) noticeFor(node identity.NodeID) *queue.Notice {
	if rd.notices[node.UUID] == nil {
		rd.notices[node.UUID] = new(queue.Notice)
	}
	return rd.notices[node.UUID]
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

func refusal(as queue.Refusal, format string, args ...any) queue.Answer {
	return queue.Answer{Refusal: as, Why: fmt.Sprintf(format, args...)}
}
