package spread

import (
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// A Caller identifies the sender of a job.
type Caller struct {
	ID    identity.UUID
	Owner string // Several callers may have the same owner, see [Policy].
}

// An itemKind is what an item stands for.
type itemKind int

const (
	arrivedJob     itemKind = iota // A job that has arrived.
	oneCaller                      // A reservation of one worker.
	backlogItem                    // A backlog, see BacklogEndpoint.
	invitationItem                 // One invitation of a backlog. It has no id of its own.
)

// An item is what waits in a Queue. The queue keeps indexes and sums of its items, so an item may change only between
// unlink and link.
type item struct {
	id     uint64
	kind   itemKind
	caller Caller // An invitation of a backlog has no ID until it is confirmed.
	owner  *owner
	since  time.Time // When it began to wait, perhaps elsewhere.
	grew   time.Time // When its newest job began to wait.
	serial uint64    // Orders items with equal times.

	subscriber *subscriber // For backlogItem and invitationItem.
	number     int         // For invitationItem: see Reply.Invitation.

	invited   time.Time // When the caller was invited; zero: not yet.
	late      bool      // The invitation is older than holdTimeout, so no worker is held any more.
	confirmed bool      // The caller has confirmed the invitation, so its next job replaces this item.
	early     bool      // The job may belong to an invitation that its caller has not confirmed yet.
	due       bool      // The job has taken the place of its invited caller, so it runs next.

	oldest, newest int // Its positions in the heaps of its lane.
}

// isPending reports whether the item is on its way to a worker.
func (it *item) isPending() bool { return !it.invited.IsZero() || it.early || it.due }

// isHeld reports whether a worker is held for the item.
func (it *item) isHeld() bool { return !it.invited.IsZero() && !it.late }

// wantsInvitation reports whether the item is a caller that wants an invitation.
func (it *item) wantsInvitation() bool {
	if it.kind == backlogItem {
		s := it.subscriber
		takesInvitations := !s.usesCredit && !s.last && s.late == 0
		return takesInvitations && s.open < min(max(1, s.jobs), maxOpenInvitations)
	}
	return it.kind == oneCaller && it.invited.IsZero()
}

// usesCredit reports whether the item is a backlog that uses credit.
func (it *item) usesCredit() bool { return it.kind == backlogItem && it.subscriber.usesCredit }

// size returns for how many jobs the item stands.
func (it *item) size() int {
	switch it.kind {
	case backlogItem:
		return max(0, it.subscriber.jobs-it.subscriber.open)
	case invitationItem:
		return 0
	default:
		return 1
	}
}

// weight returns how many jobs the item counts toward the limits of the queue.
func (it *item) weight() int64 {
	if it.isPending() {
		return 0
	}
	return int64(it.size())
}

// A lane holds items that are served in the order of their age.
type lane struct {
	jobs    heap[item, oldestItem] // Jobs that need only a free worker.
	callers heap[item, oldestItem] // Callers that want an invitation.
	counted heap[item, newestItem] // Items that have weight.
}

// first returns the oldest of the jobs and callers, or nil.
func (l *lane) first() *item { return earlier[item, oldestItem](l.jobs.first(), l.callers.first()) }

type oldestItem struct{}

func (oldestItem) position(it *item) *int { return &it.oldest }
func (oldestItem) before(a, b *item) bool {
	return a.since.Before(b.since) || a.since.Equal(b.since) && a.serial < b.serial
}

// newestItem is the order in which items are refused. A backlog that uses credit comes first, because the jobs that
// it sends are older than those that it keeps.
type newestItem struct{}

func (newestItem) position(it *item) *int { return &it.newest }
func (newestItem) before(a, b *item) bool {
	if a.usesCredit() != b.usesCredit() {
		return a.usesCredit()
	}
	return a.grew.After(b.grew) || a.grew.Equal(b.grew) && a.serial > b.serial
}

// totals are sums over items.
type totals struct {
	items   int
	size    int64
	weight  int64
	held    int // Items for which a worker is held.
	arrived int // Jobs.
	callers int // Items that want an invitation.
	waking  int // Backlogs among them for which a sleeping worker should start.
}

// add adds the item to t if sign is 1, and subtracts it if sign is -1.
func (t *totals) add(it *item, sign int) {
	t.items += sign
	t.size += int64(sign) * int64(it.size())
	t.weight += int64(sign) * it.weight()
	switch {
	case it.isHeld():
		t.held += sign
	case it.kind == arrivedJob:
		t.arrived += sign
	case it.wantsInvitation():
		t.callers += sign
		if it.kind == backlogItem && !it.subscriber.noWake {
			t.waking += sign
		}
	}
}

// laneOf returns the lane of the items of o.
func (q *Queue) laneOf(o *owner) *lane {
	if q.ordersByOwner() {
		return &o.lane
	}
	return &q.lane
}

// link enters the item into the indexes and sums.
func (q *Queue) link(it *item) {
	l := q.laneOf(it.owner)
	q.owners.unrank(it.owner)
	switch {
	case it.isPending():
		q.pending = append(q.pending, it)
	case it.kind == arrivedJob:
		l.jobs.add(it)
	case it.wantsInvitation():
		l.callers.add(it)
	}
	if it.weight() > 0 {
		l.counted.add(it)
	}
	q.total.add(it, 1)
	it.owner.total.add(it, 1)
	q.rank(it.owner)
}

// unlink undoes link.
func (q *Queue) unlink(it *item) {
	l := q.laneOf(it.owner)
	q.owners.unrank(it.owner)
	switch {
	case it.isPending():
		i := slices.Index(q.pending, it)
		q.pending = slices.Delete(q.pending, i, i+1)
	case it.kind == arrivedJob:
		l.jobs.remove(it)
	default:
		l.callers.remove(it)
	}
	l.counted.remove(it)
	q.total.add(it, -1)
	it.owner.total.add(it, -1)
	q.rank(it.owner)
}

// change calls edit, which may change the item, and keeps the indexes and sums right.
func (q *Queue) change(it *item, edit func()) {
	q.unlink(it)
	edit()
	q.link(it)
}

// insert adds a new item.
func (q *Queue) insert(it *item) {
	q.serial++
	it.serial = q.serial
	it.grew = it.since
	it.owner = q.owners.get(it.caller.Owner)
	if it.kind != invitationItem {
		if q.items == nil {
			q.items = make(map[uint64]*item)
		}
		q.items[it.id] = it
	}
	q.link(it)
}

// remove undoes insert.
func (q *Queue) remove(it *item) {
	q.unlink(it)
	if it.kind != invitationItem {
		delete(q.items, it.id)
	}
	q.owners.release(it.owner)
}

// findPending returns the first pending item that matches, or nil.
func (q *Queue) findPending(matches func(*item) bool) *item {
	if i := slices.IndexFunc(q.pending, matches); i >= 0 {
		return q.pending[i]
	}
	return nil
}
