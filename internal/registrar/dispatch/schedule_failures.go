package dispatch

import (
	"cmp"
	"context"
	"slices"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// maxUncounted is how many runs of a schedule may await their count. Older ones are left out. It is reached only by runs
// that replace each other, or are started by hand within a second.
const maxUncounted = 64

// noteEnd makes the next maintenance count the end of r, if a schedule has queued it.
func (st *scheduleTable) noteEnd(r *journal.Run) {
	if c := st.all[queue.ScheduleKey{Owner: spread.OwnerOf(r.By), Name: r.Schedule}]; c != nil && len(c.Uncounted) > 0 {
		st.toCount[c] = true
	}
}

// countEnds adds the runs that have ended to the failures of their schedules. It reads the store, because nodes also
// report there while no dispatcher serves. One call looks at about roundSchedules runs.
func (st *scheduleTable) countEnds(ctx context.Context) error {
	var some []*schedule
	var ids []identity.UUID
	for c := range st.toCount {
		if len(ids) >= roundSchedules {
			break
		}
		some, ids = append(some, c), append(ids, c.Uncounted...)
	}
	if len(ids) == 0 {
		return nil
	}
	entries, err := st.round.store.Get(ctx, ids, false /* no bodies */)
	if err != nil {
		return err
	}
	for i, id := range ids {
		entries[i] = cmp.Or(st.round.writes[id], entries[i])
	}
	for _, c := range some {
		if st.round.writtenBytes >= roundBytes/2 { // Ticks need the rest.
			break
		}
		n := len(c.Uncounted)
		c.count(entries[:n])
		c.mayBeHeld = slices.ContainsFunc(entries[:n], func(e *store.Entry) bool { return e != nil && st.runs.awaitsRelease(e) })
		entries = entries[n:]
		if len(c.Uncounted) < n {
			st.save(c)
		}
		st.classify(c)
		delete(st.toCount, c)
	}
	return nil
}

// count takes the entries of the runs in c.Uncounted, and leaves only the open ones there.
func (c *schedule) count(runs []*store.Entry) {
	c.Uncounted = nil
	for _, e := range runs {
		if e == nil || e.Record == nil { // The history has removed it, so its outcome is unknown.
			continue
		}
		switch {
		case e.IsOpen():
			c.Uncounted = append(c.Uncounted, e.ID())
		case e.State() == journal.RunOK:
			c.Failures = 0
		case e.State() != journal.RunCanceled:
			c.Failures++
		}
	}
}

// Limit (cluster): Failing schedules that metrics name: {}. The others are only counted.
const maxFailingSchedules = 256

// failures returns the schedules that keep failing.
func (st *scheduleTable) failures() *queue.FailingSchedules {
	all := &queue.FailingSchedules{Count: st.failing.Len()}
	st.failing.Ascend(func(c *schedule) bool {
		all.Named = append(all.Named, queue.ScheduleState{ScheduleKey: c.ScheduleKey, Failures: c.Failures})
		return len(all.Named) < maxFailingSchedules
	})
	return all
}
