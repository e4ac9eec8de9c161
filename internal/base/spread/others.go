package spread

import "time"

// HasOthers reports whether anything waits whose owner is not the one named.
func (q *Queue) HasOthers(owner string) bool {
	places := q.total.places
	if o := q.owners.byName[owner]; o != nil {
		places -= o.total.places
	}
	return places > 0
}

// NextOfOthers is like [Queue.Next] for free workers that must get no job of one owner. Call it when Next has nothing
// more to do. If others wait, it looks at every place.
func (q *Queue) NextOfOthers(now time.Time, owner string, free int) (id uint64, invite, ok bool) {
	if free <= 0 || !q.HasOthers(owner) {
		return 0, false, false
	}
	for _, p := range q.pending {
		switch {
		case p.caller.Owner == owner:
		case p.due && q.hasRoom(p.owner.running):
			return q.start(p), false, true
		case p.isHeld():
			free--
		}
	}
	if free <= 0 {
		return 0, false, false
	}
	p := q.oldestOfOthers(owner)
	id, invite, ok = q.serve(now, p)
	if ok && p.kind == backlogPlace {
		p.subscriber.nextSince = time.Time{} // It must not decline in favor of that owner.
	}
	return id, invite, ok
}

// oldestOfOthers returns the oldest place of another owner that can use a worker, or nil.
func (q *Queue) oldestOfOthers(owner string) (oldest *place) {
	for _, p := range q.places {
		isReady := p.kind == arrivedJob && !p.isPending() || p.wantsInvitation()
		if isReady && p.caller.Owner != owner && q.hasRoom(p.owner.workers()) {
			oldest = earlier[place, oldestPlace](oldest, p)
		}
	}
	return oldest
}
