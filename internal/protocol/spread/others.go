package spread

import "time"

// HasOthers reports whether anything waits whose owner is not the one named.
func (q *Queue) HasOthers(owner string) bool {
	items := q.total.items
	if o := q.owners.byName[owner]; o != nil {
		items -= o.total.items
	}
	return items > 0
}

// NextOfOthers returns what the pool does next with free workers that must get no job of owner; see [Queue.Next]. Call
// it when Next has nothing more to do. If others wait, it looks at every item.
func (q *Queue) NextOfOthers(now time.Time, owner string, free int) (id uint64, invite, ok bool) {
	if free <= 0 || !q.HasOthers(owner) {
		return 0, false, false
	}
	for _, it := range q.pending {
		if it.caller.Owner == owner {
			continue
		}
		switch {
		case it.due && q.hasRoom(it.owner.running):
			return q.start(it), false, true
		case it.isHeld():
			free--
		}
	}
	if free <= 0 {
		return 0, false, false
	}
	it := q.oldestOfOthers(owner)
	id, invite, ok = q.serve(now, it)
	if ok && it.kind == backlogItem {
		it.subscriber.nextSince = time.Time{} // It must not decline in favor of that owner.
	}
	return id, invite, ok
}

// oldestOfOthers returns the oldest item of another owner that can use a worker, or nil.
func (q *Queue) oldestOfOthers(owner string) (oldest *item) {
	for _, it := range q.items {
		mayBeInvited := it.wantsInvitation() && !q.IsPaused
		isReady := it.kind == arrivedJob && !it.isPending() || mayBeInvited
		if isReady && it.caller.Owner != owner && q.hasRoom(it.owner.workers()) {
			oldest = earlier[item, oldestItem](oldest, it)
		}
	}
	return oldest
}
