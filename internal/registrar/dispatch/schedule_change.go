package dispatch

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/link/oversize"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/runproto/cron"
)

const (
	// Limit (runs): Schedules: {}, and {maxOwnSchedules} of one owner besides those in its code. Status 429; the last
	// eighth is kept for those in code.
	maxSchedules    = 120_000
	maxOwnSchedules = 10_000
	// Limit (runs): Size of all schedules, if there are more than {fewSchedules}: a quarter of the history, and at most
	// {bytes}. Status 429. Setting: `--history-size`.
	maxScheduleBytes = 256 << 20
	fewSchedules     = 4096

	schedulePage   = 256  // How many schedules an answer has at most.
	roundSchedules = 1024 // How many a round pauses for a cancel, or checks for ended runs.
)

// answer carries out a request about schedules, and answers with their state. Pools can declare schedules in their
// code, and pending changes to those are applied first. A repeated removal is recognized by its request id, and
// succeeds although the schedule is gone. An error comes from the store, and ends the leader term.
func (st *scheduleTable) answer(ctx context.Context, r *queue.ScheduleRequest) (queue.Answer, error) {
	// The client may just have started the declaring pool, so the cached list of live actors is dropped.
	if st.hasNewDeclarations {
		st.pools.invalidateActors()
		st.followDeclarations()
	}
	refused, err := st.runs.checkScheduler(ctx, r)
	if err != nil || refused.Refusal != 0 {
		return refused, err
	}
	c := st.find(r.Key)
	switch {
	case r.Action == queue.ListSchedules:
		return st.list(ctx, r)
	case r.Action == queue.PauseOwner && journal.IsOwnedBy(r.OnlyBy, r.Key.Owner):
		return queue.Answer{More: st.pauseOwner(r.OnlyBy, r.By, r.Reach)}, nil
	case !isReached(r, c), r.Put != nil && !isReached(r, st.all[r.Put.ScheduleKey]):
		refused = refusal(queue.NotAllowed, "%s", queue.ErrOutOfReach.Why)
	case r.Action == queue.PutSchedule && r.Put != nil:
		// Some actor must accept the schedule's runs. The schedule comes from a client, so isDeclared is false.
		if refused = st.pools.checkTemplate(&r.Put.Template); refused.Refusal == 0 {
			refused = st.put(r.Put, false)
		}
		c = st.all[r.Put.ScheduleKey]
	case slices.Contains(st.removals, r.ID):
		return queue.Answer{Schedules: []queue.ScheduleState{{ScheduleKey: r.Key}}}, nil
	case c == nil:
		refused = refusal(queue.Unknown, "%.255q has no schedule %.255q", r.Key.Owner, r.Key.Name)
	case r.Action == queue.RunSchedule:
		// The request's id becomes that of the run. runNow needs both runs to avoid queuing a duplicate.
		if err := st.round.read(ctx, []identity.UUID{r.ID, c.LastRun}); err != nil {
			return refused, err
		}
		if err := st.runs.readHolders(ctx, c); err != nil {
			return refused, err
		}
		refused = st.runNow(c, r.ID)
	default:
		refused = st.change(c, r)
	}
	if refused.Refusal != 0 {
		return refused, nil
	}
	return st.describe(ctx, c)
}

// isReached reports whether r may use c, which is nil if there is no such schedule yet (Q33).
func isReached(r *queue.ScheduleRequest, c *schedule) bool {
	return c == nil || r.Reach.Has(c.Template.Record.Run.Actor.Name)
}

// put adds a schedule or replaces its settings, and returns a refusal, or the zero Answer on success. isDeclared says
// that the schedule comes from a pool's code. An existing schedule keeps its pause and its last run. It fires only for
// times from now on, except that a run which is already due is kept if the timing is unchanged.
func (st *scheduleTable) put(next *queue.Schedule, isDeclared bool) (refused queue.Answer) {
	c := st.all[next.ScheduleKey]
	if c == nil {
		c = new(schedule)
		refused = st.checkRoom(next.Owner, isDeclared)
	}
	if refused.Refusal == 0 && !isDeclared {
		refused = st.checkGrowth(int64(len(queue.Marshal(next))) - c.size)
	}
	if refused.Refusal != 0 {
		return refused
	}
	check := cron.Check
	if c.Cron == next.Cron { // A program may add its schedules at each start, and this one is stored already.
		check = cron.CheckLenient
	}
	if err := check(next.Cron, next.Timezone, next.Overlap); err != nil {
		return refusal(queue.Invalid, "%v", err)
	}
	if !c.isDue(st.round.now) || c.Timing != withDefaults(next.Timing) {
		// Mark the times up to now as used, so that no run is made up for them.
		c.Past = c.Past.Start(st.round.now)
	}
	// A stored expression may now match other days. It keeps its old ones until DaysAccepted is set.
	// Only a new expression sets it, because a program may add its schedules again at each start, before anyone reads
	// the warning.
	if c.Cron != next.Cron {
		c.DaysAccepted = true
	}
	c.Schedule, c.Declared = *next, isDeclared
	// With a nil expr, save parses the expression again.
	c.Timing, c.expr = withDefaults(next.Timing), nil
	st.save(c)
	return refused
}

func withDefaults(t queue.Timing) queue.Timing {
	return queue.Timing{Cron: t.Cron, Timezone: cron.ZoneName(cmp.Or(t.Timezone, "UTC")), Overlap: cmp.Or(t.Overlap, cron.Skip)}
}

// checkRoom returns a refusal if the cluster or owner is at its limit of schedules, and the zero Answer if one more
// fits. The last eighth of the cluster's limit is reserved for schedules that pools declare in code.
func (st *scheduleTable) checkRoom(owner string, isDeclared bool) (refused queue.Answer) {
	if n := len(st.all); n >= st.limit || !isDeclared && n >= st.limit-st.limit/8 {
		return refusal(queue.Full, "the cluster has %d schedules, which is the limit; remove some", n)
	}
	if own := st.counts[scheduleQuota{owner, isDeclared}]; own >= st.ownLimit {
		return refusal(queue.Full, "%q has %d schedules, which is the limit; remove some", owner, own)
	}
	return refused
}

// checkGrowth returns a refusal unless the schedules may take so many more bytes. They have the part of the history that
// queued runs cannot take.
func (st *scheduleTable) checkGrowth(bytes int64) (refused queue.Answer) {
	if bytes <= 0 || len(st.all) < st.few {
		return refused
	}
	room, _ := st.cfg.Room()
	if limit := min(room/3, maxScheduleBytes); st.bytes+bytes > limit {
		return refusal(queue.Full, "the cluster's schedules take %d of %d bytes; remove some, shorten their arguments, or raise --history-size of the registrars if it is below 1GiB", st.bytes, limit)
	}
	return refused
}

// runNow queues a run of c with that id, apart from the scheduled times. If the previous run is still waiting, that run
// serves the purpose, unless the schedule's policy is to replace it. The current transaction (st.round) must have read
// id and the previous run. If no new run is needed, runNow returns the zero Answer, which means success.
func (st *scheduleTable) runNow(c *schedule, id identity.UUID) queue.Answer {
	if st.round.runAt(id) != nil { // The request is a repeat.
		return queue.Answer{}
	}
	if last := st.round.runAt(c.LastRun); last != nil && last.IsWaiting() && c.Overlap != cron.Replace {
		return queue.Answer{}
	}
	// The zero scheduled time marks the run as manual.
	answer := st.queueRun(c, st.round.runAt(c.LastRun), id, time.Time{})
	if answer.Refusal == 0 {
		st.save(c)
	}
	return answer
}

// change pauses, resumes or removes c, and returns a refusal, or the zero Answer on success. A resumed schedule fires
// only for times from now on, so the runs missed in the pause are not made up. One that was not paused keeps a run that
// is due. Resuming also accepts the days of a crontab for an expression that had other days when it was stored.
//
// A schedule that a live pool may still declare in its code cannot be removed, because it would come back. The ids of
// recent removals are kept, so that a repeated request succeeds.
func (st *scheduleTable) change(c *schedule, r *queue.ScheduleRequest) (refused queue.Answer) {
	switch r.Action {
	case queue.PauseSchedule:
		st.pause(c, "paused by "+r.By)
	case queue.ResumeSchedule:
		// A paused schedule is never due. Start marks the times up to now as used.
		if !c.isDue(st.round.now) {
			c.Paused, c.Past = "", c.Past.Start(st.round.now)
		}
		c.DaysAccepted, c.expr = true, nil // Saving reads the expression again.
		st.save(c)
	case queue.RemoveSchedule:
		if c.Declared && st.compareDeclarations(c).mayDeclare() {
			return refusal(queue.Invalid, "a Go actor or a pool that is up declares the schedule %q; pause it, or take it out of the code", c.Name)
		}
		st.remove(c)
		// Only about as many ids are kept as the dispatcher handles requests in one commit.
		ids := st.removals
		st.removals = append(ids[max(0, len(ids)-roundCalls):], r.ID)
	default:
		return refusal(queue.Invalid, "%.40q is no action for a schedule", r.Action)
	}
	return refused
}

// pause pauses c and stores the reason. A schedule that is already paused keeps its first reason.
func (st *scheduleTable) pause(c *schedule, reason string) {
	if c.Paused == "" || st.unsaved[c] {
		c.Paused = cmp.Or(c.Paused, reason)
		st.save(c)
	}
}

func (st *scheduleTable) remove(c *schedule) {
	st.round.deleteNote(c.note)
	st.forget(c)
	c.expr = nil // The answer names no next tick.
}

// pauseCanceled pauses the schedules of an owner, if cancel is for all of that owner's work. They stop at once, but
// storing that may take several rounds. pauseCanceled reports whether it does, so that the client asks again (S10).
func (st *scheduleTable) pauseCanceled(cancel *queue.Cancel) (hasMore bool) {
	if cancel.Owner == "" || cancel.Run != (identity.UUID{}) || cancel.Batch != (identity.UUID{}) {
		return false
	}
	return st.pauseOwner(cancel.Owner, cancel.By.Name, "")
}

// pauseOwner pauses the schedules that owner has at the actors in reach, and reports whether some are not stored yet.
func (st *scheduleTable) pauseOwner(owner, canceller string, reach actorname.Set) (hasMore bool) {
	reason := "paused when " + canceller + " canceled all work of " + owner
	for c := range schedulesFrom(st.byKey, spread.OwnerOf(owner), queue.ScheduleKey{}) {
		run := &c.Template.Record.Run
		if c.Paused == "" && journal.IsOwnedBy(run.By, owner) && reach.Has(run.Actor.Name) {
			c.Paused, st.unsaved[c] = reason, true
		}
	}
	st.savePauses()
	return len(st.unsaved) > 0
}

// savePauses stores as many of the pauses from cancels as fit into this round.
func (st *scheduleTable) savePauses() {
	for c := range st.unsaved {
		if len(st.round.writes) >= roundSchedules || st.round.writtenBytes >= roundBytes {
			return
		}
		st.save(c)
	}
}

// list answers with the page of schedules that follows r.After, sorted by owner and name. An empty r.Key.Owner selects
// all owners.
func (st *scheduleTable) list(ctx context.Context, r *queue.ScheduleRequest) (queue.Answer, error) {
	size := min(max(1, cmp.Or(r.Limit, schedulePage)), schedulePage)
	var found []*schedule
	for c := range st.candidates(r) {
		if c.ScheduleKey != r.After && r.Only.SelectsNames(c.Name, c.Template.Record.Run.Actor.Name) && isReached(r, c) {
			found = append(found, c)
		}
		if len(found) > size {
			break
		}
	}
	a, err := st.describe(ctx, found[:min(len(found), size)]...)
	for len(a.Schedules) > 1 && len(queue.Marshal(a)) > oversize.Page/2 {
		a.Schedules = a.Schedules[:len(a.Schedules)/2]
	}
	a.More = len(found) > len(a.Schedules)
	return a, err
}

// candidates yields the schedules that the list r may have, from the smallest index that has them all.
func (st *scheduleTable) candidates(r *queue.ScheduleRequest) iter.Seq[*schedule] {
	tree := st.byKey
	switch {
	case r.Only.Failing:
		tree = st.failing
	case r.Only.Troubled:
		tree = st.troubled
	case r.Only.Name != "" && r.Key.Owner != "" && r.After.Owner == "":
		return func(yield func(*schedule) bool) {
			if c := st.all[queue.ScheduleKey{Owner: r.Key.Owner, Name: r.Only.Name}]; c != nil {
				yield(c)
			}
		}
	}
	return schedulesFrom(tree, r.Key.Owner, r.After)
}

// describe answers with the state of each schedule, including the state of its latest run if the store still has that
// run.
func (st *scheduleTable) describe(ctx context.Context, some ...*schedule) (a queue.Answer, _ error) {
	last, err := st.lastRuns(ctx, some...)
	if err != nil {
		return a, err
	}
	for i, c := range some {
		run := &c.Template.Record.Run
		state := queue.ScheduleState{
			ScheduleKey: c.ScheduleKey, Timing: c.Timing, Actor: run.Actor.Name, Endpoint: run.Endpoint, Declared: c.Declared,
			Paused: c.Paused != "", Reason: c.reason(), Next: c.nextTick(st.round.now),
			LastRun: c.LastRun, LastAt: c.LastAt, Skipped: c.Skipped, Failures: c.Failures, Options: c.Options(),
		}
		if last[i].Record != nil {
			state.LastState = last[i].State()
		}
		if state.Reason == "" && st.runs.awaitsRelease(last[i]) {
			state.Reason = "a run of it is on hold; cancel that if it has run already, or let it begin with: tandem queue release"
		}
		a.Schedules = append(a.Schedules, state)
	}
	return a, nil
}
