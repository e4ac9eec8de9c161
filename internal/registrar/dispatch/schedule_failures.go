package dispatch

import (
	"context"
	"slices"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/journal"
)

// maxUncounted is how many runs of a schedule may await their count. Older ones are left out. It is reached only by runs
// that replace each other, or are started by hand within a second.
const maxUncounted = 64

// countEnds adds the runs that have ended to the failures of their schedules. It reads the store, because nodes also
// report there while no dispatcher serves. One call looks at about roundRuns runs, which the order of the map varies.
func (st *scheduleTable) countEnds(ctx context.Context) error {
	var some []*schedule
	var ids []identity.UUID
	for _, c := range st.all {
		if len(c.Uncounted) > 0 && len(ids) < roundRuns {
			some, ids = append(some, c), append(ids, c.Uncounted...)
		}
	}
	if len(ids) == 0 {
		return nil
	}
	entries, err := st.round.store.Get(ctx, ids, false /* no bodies */)
	if err != nil {
		return err
	}
	for _, c := range some {
		if st.round.writtenBytes >= roundBytes/2 { // Ticks need the rest.
			break
		}
		n := len(c.Uncounted)
		c.count(entries[:n])
		entries = entries[n:]
		if len(c.Uncounted) < n {
			st.save(c)
		}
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

// failing returns the schedules that keep failing.
func (st *scheduleTable) failing() *queue.FailingSchedules {
	var all []queue.ScheduleState
	for key, c := range st.all {
		if s := (queue.ScheduleState{ScheduleKey: key, Paused: c.Paused != "", Failures: c.Failures}); s.KeepsFailing() {
			all = append(all, s)
		}
	}
	slices.SortFunc(all, func(a, b queue.ScheduleState) int { return compareScheduleKeys(a.ScheduleKey, b.ScheduleKey) })
	return &queue.FailingSchedules{Count: len(all), Named: all[:min(len(all), maxFailingSchedules)]}
}
