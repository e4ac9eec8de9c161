package spread

import "time"

// nextArrived is [Queue.Next] for a paused queue: it starts the oldest job that has arrived, if a worker is free.
func (q *Queue) nextArrived(now time.Time, free int) (id uint64, invite, ok bool) {
	if free <= 0 || q.total.arrived == 0 {
		return 0, false, false
	}
	var oldest *item
	for _, it := range q.items {
		if it.kind == arrivedJob && !it.isPending() && q.hasRoom(it.owner.workers()) {
			oldest = earlier[item, oldestItem](oldest, it)
		}
	}
	return q.serve(now, oldest)
}

// WasInvited reports whether the job id, which has just been added, answers an invitation or may do so.
func (q *Queue) WasInvited(id uint64) bool {
	it := q.items[id]
	return it != nil && (it.due || it.early)
}
