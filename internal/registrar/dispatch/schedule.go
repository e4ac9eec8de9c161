package dispatch

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/runproto/cron"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
	"github.com/tandem-actors/tandem/internal/stored/records"
)

// trustClockAfter is how long the clock must be before the start of a schedule until that follows it. So a clock that
// is briefly far behind queues no runs.
const trustClockAfter = time.Minute

// A scheduleTable has the stored schedules, and what nodes have declared in this term. At each tick, it queues a run.
// That happens in the same round as the change of the schedule, so a tick fires exactly once.
type scheduleTable struct {
	cfg      *Config
	round    *round
	pools    *poolTable
	timeline *timeline
	runs     runAdder

	scheduleIndex
	limit, ownLimit int   // maxSchedules and maxOwnSchedules.
	few             int   // fewSchedules.
	lastSecond      int64 // The Unix time of the last round.

	declared           map[identity.NodeID]*declaration
	hasNewDeclarations bool            // A node has declared schedules since the last maintenance.
	removals           []identity.UUID // The ids of the latest requests that have removed one.
	replaced           []*store.Note   // Older notes of the same schedules. There are some only after stores were merged.
	// compared has the actors of each pool when its schedules were last compared with the declarations. It is nil if
	// either of these has changed since.
	compared map[string][]identity.ActorID
}

// A runAdder queues the runs of schedules, and puts them on hold. [queueState] implements it.
type runAdder interface {
	add(*queue.Add) queue.Answer
	holdRun(identity.UUID)
	readHolders(context.Context, ...*schedule) error
	isCanceledHolder(identity.UUID) bool
	replaceRun(identity.UUID, queue.ScheduleKey)
	checkScheduler(context.Context, *queue.ScheduleRequest) (queue.Answer, error)
	awaitsRelease(*store.Entry) bool
}

func newScheduleTable(cfg *Config, rd *round, pools *poolTable, tl *timeline, runs runAdder) *scheduleTable {
	return &scheduleTable{
		cfg: cfg, round: rd, pools: pools, timeline: tl, runs: runs,
		scheduleIndex: newScheduleIndex(), limit: maxSchedules, ownLimit: maxOwnSchedules, few: fewSchedules,
		lastSecond: rd.now.Unix(), declared: make(map[identity.NodeID]*declaration),
	}
}

// A schedule is a stored schedule, with what follows from it.
type schedule struct {
	scheduleData
	note             *store.Note // Without its data.
	size             int64       // Of that data.
	wakeAt           time.Time   // When it needs another look, by the wall clock, or zero.
	mayBeHeld        bool        // One of its runs awaited a release when they were last read.
	expr             *cron.Expr  // Nil if this registrar cannot read it.
	next, asOf       time.Time   // The last result of nextTick, and its argument.
	problem          string      // Why it cannot queue a run.
	warning          string      // Why its expression needs review.
	unconfirmedSince time.Time   // Since when its pool is up, and no node is known to declare it.
	clockBehindSince time.Time   // Since when the clock is before the time at which it was added.
}

// A scheduleData is the data of the note of a schedule.
type scheduleData struct {
	queue.Schedule
	Past     cron.Past     `cbor:"32,keyasint"`
	Declared bool          `cbor:"33,keyasint,omitempty"`
	Paused   string        `cbor:"34,keyasint,omitempty"` // The reason. It is empty unless the schedule is paused.
	LastRun  identity.UUID `cbor:"35,keyasint,omitzero"`
	LastAt   time.Time     `cbor:"36,keyasint,omitzero"`
	Skipped  int           `cbor:"37,keyasint,omitempty"`
	// DaysAccepted is false for an expression that was stored under the rules of robfig/cron, until somebody changes it or resumes the
	// schedule.
	DaysAccepted bool `cbor:"38,keyasint,omitempty"`

	Failures  int             `cbor:"39,keyasint,omitempty"` // Of its runs, since the last success.
	Uncounted []identity.UUID `cbor:"40,keyasint,omitempty"` // The runs whose ends Failures lacks, the oldest first.
}

// adopt loads a schedule from its stored record n, when this registrar becomes the leader and after each change. It
// ignores a damaged record. The cron expression is parsed again only if it changed or is not parsed yet, and the cached
// time of the next run is dropped.
func (st *scheduleTable) adopt(n *store.Note) {
	var d scheduleData
	// Past has the periods for which no further run may be queued. A valid schedule has at least one, from when it was
	// added.
	if queue.Unmarshal(n.Data, &d) != nil || len(d.Past) == 0 {
		return
	}
	records.UpgradeSchedule(&d.Template.Waiting)
	c := st.all[d.ScheduleKey]
	// The records in st.replaced are deleted with the next commit.
	if c == nil {
		c = new(schedule)
	} else if c.note.ID != n.ID { // Merged stores can have two notes for one schedule. The newer one wins.
		if c.note.Changed.After(n.Changed) {
			st.replaced = append(st.replaced, n)
			return
		}
		st.replaced = append(st.replaced, c.note)
	}
	if c.note != nil {
		st.forget(c)
	}
	// The last failure to parse the expression or to queue a run may no longer apply.
	c.problem = ""
	if c.expr == nil || c.Timing != d.Timing {
		c.readExpression(&d, st.cfg.Logger)
	}
	c.scheduleData, c.note = d, new(*n)
	c.size, c.note.Data = int64(len(n.Data)), nil
	c.next = time.Time{}
	if c.Declared {
		st.compared = nil
	}
	st.insert(c)
	st.replan(c)
}

// replan decides when c wakes next, after a change of c or of the clock.
func (st *scheduleTable) replan(c *schedule) {
	now := st.round.now
	at := c.nextTick(now)
	st.classify(c)
	if !at.IsZero() && c.Past.IsAfter(now) { // See followClock.
		at = now
		if !c.clockBehindSince.IsZero() {
			at = now.Add(trustClockAfter - now.Sub(c.clockBehindSince))
		}
	} else if c.problem != "" && c.isDue(now) {
		// The queue has refused its run. The more schedules wait for room, the less often each one tries.
		at = now.Add(time.Duration(1+st.troubled.Len()/roundRuns) * maintainEvery)
	}
	st.byWake.Delete(c)
	c.wakeAt = at.Round(0)
	if !at.IsZero() {
		st.byWake.ReplaceOrInsert(c)
	}
}

// nextWake returns when the schedules need a round, if they do.
func (st *scheduleTable) nextWake() (_ time.Time, ok bool) {
	if len(st.unsaved) > 0 {
		return st.round.now, true
	}
	if c, ok := st.byWake.Min(); ok {
		return c.wakeAt, true
	}
	return time.Time{}, false
}

// readExpression parses the cron expression of d into c. It sets a warning if a new schedule could not use this one
// (Refusal), or if it had other days when it was stored (Change) and the owner did not accept the new ones yet. In both
// cases, c keeps all its ticks.
func (c *schedule) readExpression(d *scheduleData, logger *slog.Logger) {
	stored, err := cron.ParseStored(d.Cron, d.Timezone)
	c.expr, c.warning = stored.Expr, ""
	switch {
	case err != nil:
		c.problem = err.Error()
	case stored.Refusal != nil:
		c.warning = "warning: it ticks as before, but its expression is no longer valid: " + stored.Refusal.Error()
	case stored.Change != "" && !d.DaysAccepted:
		c.expr = stored.Widest
		c.warning = "warning: " + stored.Change + "; change the expression, or resume the schedule to accept the days of a crontab"
	}
	if c.warning != "" {
		// Log: A stored cron expression has a typo, or means other days than when it was stored.
		logger.Warn("schedule needs review", slog.String("schedule", d.Name), slog.String("owner", d.Owner), slog.String("reason", c.warning))
	}
}

// reason returns the status text of c: why it is paused, or else why it cannot queue runs, followed by any warning
// about its cron expression. A pause must not hide the warning, because resuming may clear both.
func (c *schedule) reason() string {
	obstacle := cmp.Or(c.Paused, c.problem)
	if obstacle != "" && c.warning != "" {
		return obstacle + "; " + c.warning
	}
	return cmp.Or(obstacle, c.warning)
}

// save writes c, which the caller has changed.
func (st *scheduleTable) save(c *schedule) {
	st.adopt(st.round.writeNote(c.note, store.NoteSchedule, queue.Marshal(c.scheduleData)))
}

// nextTick returns when c should queue its next run, which may be in the past, or zero if c is paused or its expression
// is unreadable. The result is cached until that time arrives or the wall clock goes back.
func (c *schedule) nextTick(now time.Time) time.Time {
	if c.expr == nil || c.Paused != "" {
		return time.Time{}
	}
	if !now.Before(c.next) || now.Before(c.asOf) {
		// Past has the periods that were already handled, so no scheduled time gets two runs.
		c.next = c.Past.Next(c.expr, now)
		// Round(0) strips the monotonic reading, which would hide that the wall clock was set back.
		c.asOf = now.Round(0)
	}
	return c.next
}

func (c *schedule) isDue(now time.Time) bool {
	tick := c.nextTick(now)
	return !tick.IsZero() && !tick.After(now)
}

// serve does the work on schedules within one transaction of the dispatcher. It deletes the stored duplicates that
// newer versions replaced, and handles calls: a node declares the schedules in its code, the cancel of an owner pauses
// that owner's schedules, or a client manages one. If the periodic timer has fired (isMaintenanceDue), it also applies
// the declarations. It then queues the runs that are due.
func (st *scheduleTable) serve(ctx context.Context, calls []*call, isMaintenanceDue bool) (err error) {
	for _, n := range st.replaced {
		st.round.deleteNote(n)
	}
	st.replaced = nil
	for _, c := range calls {
		switch r := c.request.(type) {
		case queue.Declare:
			// A node may also declare only its pools, which are not handled here.
			if r.Schedules != nil {
				st.noteDeclared(r.Schedules, c.needsProof)
			}
		case queue.DeclareActors:
			c.answer.Receipt = st.noteActors(r.Declaration, c.needsProof)
		case queue.CancelRuns:
			c.answer.More = st.pauseCanceled(r.Cancel)
		case *queue.ScheduleRequest:
			if c.answer, err = st.answer(ctx, r); err != nil {
				return err
			}
		}
	}
	if isMaintenanceDue {
		st.followDeclarations()
	}
	st.checkClock()
	if at, _ := st.nextWake(); !st.round.hasCome(at) {
		return nil
	}
	st.savePauses()
	return st.tickDue(ctx)
}

// checkClock plans all schedules again if the wall clock has been set back, because their next ticks may now be earlier.
func (st *scheduleTable) checkClock() {
	second := st.round.now.Unix()
	if second < st.lastSecond {
		for _, c := range st.all {
			st.replan(c)
		}
	}
	st.lastSecond = second
}

// tickDue queues a run for each schedule whose time has come, the longest overdue first. After roundRuns of them, or
// roundBytes of writes, the rest stay due for the next round, which follows at once.
func (st *scheduleTable) tickDue(ctx context.Context) error {
	var due []*schedule
	st.byWake.Ascend(func(c *schedule) bool {
		if !st.round.hasCome(c.wakeAt) {
			return false
		}
		due = append(due, c)
		return len(due) < roundRuns
	})
	// A schedule may skip its turn while its previous run is unfinished.
	last, err := st.lastRuns(ctx, due...)
	if err != nil {
		return err
	}
	if err := st.runs.readHolders(ctx, due...); err != nil {
		return err
	}
	for i, c := range due {
		if st.round.writtenBytes >= roundBytes {
			break
		}
		// A schedule that was added under a wrong clock may need repair before it can become due.
		st.followClock(c)
		if c.isDue(st.round.now) {
			st.tick(c, last[i])
		} else {
			st.replan(c)
		}
	}
	return nil
}

// followClock repairs a schedule that was added while the clock was far ahead, and so would queue no run for a long
// time. If its start stays in the future for trustClockAfter, the schedule restarts from when that was first noticed.
// The wait keeps a briefly wrong clock from causing runs.
func (st *scheduleTable) followClock(c *schedule) {
	switch {
	// Past has the periods for which no further run may be queued. It begins when the schedule was added.
	case !c.Past.IsAfter(st.round.now):
		c.clockBehindSince = time.Time{}
	case c.clockBehindSince.IsZero():
		c.clockBehindSince = st.round.now
	case st.round.now.Sub(c.clockBehindSince) >= trustClockAfter:
		c.Past = c.Past.Start(c.clockBehindSince)
		c.clockBehindSince = time.Time{}
		st.save(c)
	}
}

// lastRuns returns the entry of each schedule's latest run, or an empty entry if there is none. The copy in the current
// transaction, st.round, takes precedence, because it may have uncommitted changes.
func (st *scheduleTable) lastRuns(ctx context.Context, of ...*schedule) ([]*store.Entry, error) {
	if len(of) == 0 {
		return nil, nil
	}
	ids := make([]identity.UUID, len(of))
	for i, c := range of {
		ids[i] = c.LastRun
	}
	entries, err := st.round.store.Get(ctx, ids, false /* no bodies */)
	for i, e := range entries {
		entries[i] = cmp.Or(st.round.runAt(ids[i]), e, new(store.Entry))
	}
	return entries, err
}

// skipsTick reports whether the overlap policy of c forbids a new run beside last, its previous one.
func (c *schedule) skipsTick(last *store.Entry) bool {
	// A run on hold may have run long ago, so it does not stand for this tick.
	if isHeld(last) {
		return false
	}
	switch c.Overlap {
	case cron.Skip:
		return last.IsOpen()
	case cron.Wait: // One run may wait behind the one that works.
		return last.IsWaiting()
	}
	return false
}

// tick handles a tick of c, a scheduled time that has come. It queues a run, or skips the tick if the overlap policy
// forbids a run beside last, the previous one. If the queue refuses the run, the tick stays due and is tried again.
//
// A tick from before the latest hold may have fired in commits that are lost, so its run goes on hold.
func (st *scheduleTable) tick(c *schedule, last *store.Entry) {
	id := identity.New()
	if c.skipsTick(last) && !st.runs.isCanceledHolder(c.LastRun) {
		c.Skipped++
	} else if refused := st.queueRun(c, last, id, c.next); refused.Refusal != 0 {
		c.problem = refused.Why
		st.replan(c)
		return
	}
	// Mark all ticks up to now as handled, so that those missed while the registrars were down cause only one run.
	handledUntil := st.round.now
	if heldAt := st.timeline.latest().Hold.Since; st.round.hasCome(heldAt) && !c.next.After(heldAt) {
		st.runs.holdRun(id)
		handledUntil = heldAt // Later ticks cannot have fired, so one of them is made up, too.
	}
	c.Past = c.Past.Tick(c.next, handledUntil)
	st.save(c)
}

// queueRun queues a run of the schedule c under id. tick is the time for which the run is scheduled, or zero for a
// manual run. The endpoint was validated when the schedule was stored, and is not checked again. On success, queueRun
// updates c, which the caller must save. last is its previous run, or nil.
//
// If another run has the unique text of c, that becomes its last run instead (S11). The round must have read the holders.
func (st *scheduleTable) queueRun(c *schedule, last *store.Entry, id identity.UUID, tick time.Time) queue.Answer {
	if refused := st.awaitFormerOwner(c, last); refused.Refusal != 0 {
		return refused
	}
	var a queue.Add
	_ = queue.Unmarshal(queue.Marshal(c.Template), &a) // A deep copy, which cannot fail.
	a.Checked = true
	a.Waiting.Kind = runopt.Work // Each tick is new work, whichever release has stored the schedule.
	// The runs of a schedule form a group, and a run with Replace cancels the older ones.
	a.Waiting.Replace = c.Overlap == cron.Replace
	r := &a.Record.Run
	r.ID, r.Since = id, st.round.now.UTC()
	r.Schedule, r.Tick = c.Name, tick
	if r.Unique != "" && a.Waiting.Plan != nil {
		a.Waiting.Plan.Extras.UniqueWhileWaiting = c.Overlap == cron.Wait
	}
	answer := st.runs.add(&a)
	if holder := answer.Run; holder != nil && holder.ID != id {
		if holder.ID != c.LastRun {
			c.LastRun, c.LastAt = holder.ID, holder.Since
			c.Skipped = 0
		}
		if !tick.IsZero() {
			c.Skipped++
		}
	} else if answer.Refusal == 0 {
		c.LastRun, c.LastAt = id, st.round.now
		c.Uncounted = append(c.Uncounted, id)
		c.Uncounted = c.Uncounted[max(0, len(c.Uncounted)-maxUncounted):]
		// Skipped counts the scheduled times that were skipped since the latest run.
		c.Skipped = 0
	}
	return answer
}

// readHolders reads the runs that have the unique texts of these schedules, for holderOf.
func (s *queueState) readHolders(ctx context.Context, of ...*schedule) error {
	var ids []identity.UUID
	for _, c := range of {
		ids = append(ids, s.uniques.runs[uniqueKeyOf(&c.Template.Record.Run)]...)
	}
	return s.round.read(ctx, ids)
}
