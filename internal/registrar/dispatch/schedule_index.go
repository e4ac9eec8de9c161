package dispatch

import (
	"cmp"
	"iter"

	"github.com/google/btree"

	"github.com/tandem-actors/tandem/internal/job/queue"
)

// A scheduleIndex has all schedules, and finds those that need work without looking at the others (S9).
type scheduleIndex struct {
	all    map[queue.ScheduleKey]*schedule
	inCode map[queue.ScheduleKey]*schedule // The declared ones.
	counts map[scheduleQuota]int
	bytes  int64 // Of all notes.

	byKey    *scheduleTree
	failing  *scheduleTree // Those that keep failing, by key.
	troubled *scheduleTree // Those that may have a reason other than a pause, by key.
	byWake   *scheduleTree // Those that have a time to wake, by that.

	toCount map[*schedule]bool // One of their runs may have ended.
	unsaved map[*schedule]bool // A cancel has paused them, which the store does not have yet.
}

type scheduleTree = btree.BTreeG[*schedule]

// A scheduleQuota names the schedules that share a limit. Those that users add cannot keep out those of the code.
type scheduleQuota struct {
	owner      string
	isDeclared bool
}

func newScheduleIndex() scheduleIndex {
	const degree = 16
	byKey := func(a, b *schedule) bool {
		return cmp.Or(cmp.Compare(a.Owner, b.Owner), cmp.Compare(a.Name, b.Name)) < 0
	}
	byWake := func(a, b *schedule) bool {
		return a.wakeAt.Before(b.wakeAt) || a.wakeAt.Equal(b.wakeAt) && byKey(a, b)
	}
	return scheduleIndex{
		all: make(map[queue.ScheduleKey]*schedule), inCode: make(map[queue.ScheduleKey]*schedule), counts: make(map[scheduleQuota]int),
		byKey: btree.NewG(degree, byKey), failing: btree.NewG(degree, byKey), troubled: btree.NewG(degree, byKey), byWake: btree.NewG(degree, byWake),
		toCount: make(map[*schedule]bool), unsaved: make(map[*schedule]bool),
	}
}

// insert adds c. Its key and size must not change until forget.
func (x *scheduleIndex) insert(c *schedule) {
	x.all[c.ScheduleKey] = c
	if c.Declared {
		x.inCode[c.ScheduleKey] = c
	}
	x.counts[scheduleQuota{c.Owner, c.Declared}]++
	x.bytes += c.size
	x.byKey.ReplaceOrInsert(c)
	if len(c.Uncounted) > 0 {
		x.toCount[c] = true
	}
}

// forget removes c from x, and leaves its note in the store.
func (x *scheduleIndex) forget(c *schedule) {
	quota := scheduleQuota{c.Owner, x.inCode[c.ScheduleKey] != nil}
	if x.counts[quota]--; x.counts[quota] == 0 {
		delete(x.counts, quota)
	}
	x.bytes -= c.size
	delete(x.all, c.ScheduleKey)
	delete(x.inCode, c.ScheduleKey)
	delete(x.toCount, c)
	delete(x.unsaved, c)
	for _, tree := range []*scheduleTree{x.byKey, x.failing, x.troubled, x.byWake} {
		tree.Delete(c)
	}
}

// classify records whether c needs attention.
func (x *scheduleIndex) classify(c *schedule) {
	state := queue.ScheduleState{Paused: c.Paused != "", Failures: c.Failures}
	setMember(x.failing, c, state.KeepsFailing())
	setMember(x.troubled, c, !state.Paused && (c.reason() != "" || c.mayBeHeld))
}

func setMember(tree *scheduleTree, c *schedule, isMember bool) {
	if isMember {
		tree.ReplaceOrInsert(c)
	} else {
		tree.Delete(c)
	}
}

// schedulesFrom yields the schedules of owner, or of all if that is empty, from the key first on. tree is ordered by key,
// and must not change meanwhile.
func schedulesFrom(tree *scheduleTree, owner string, first queue.ScheduleKey) iter.Seq[*schedule] {
	pivot := new(schedule)
	pivot.Owner = owner
	if first.Owner >= owner {
		pivot.ScheduleKey = first
	}
	return func(yield func(*schedule) bool) {
		tree.AscendGreaterOrEqual(pivot, func(c *schedule) bool { return (owner == "" || c.Owner == owner) && yield(c) })
	}
}
