package spread

import (
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// fullWeight is the weight of a job that counts in this queue only. A caller in n queues weighs fullWeight/n in
// each. The value is divisible by all numbers from 1 to Fanout, so sums are exact.
const fullWeight = 720720

// A Caller identifies the sender of a job.
type Caller struct {
	ID    identity.UUID
	Owner string // Several callers may have the same owner, see [Policy].
}

// A placeKind is what a place stands for.
type placeKind int

const (
	arrivedJob      placeKind = iota // A job that has arrived.
	oneCaller                        // A caller with one job, see Endpoint.
	backlogPlace                     // A backlog, see BacklogEndpoint.
	invitationPlace                  // One invitation of a backlog. It has no id of its own.
)

// A place is an entry of a Queue. The queue keeps indexes and sums of its places, so a place may change only between
// unlink and link.
type place struct {
	id     uint64
	kind   placeKind
	caller Caller // An invitation of a backlog has no ID until it is confirmed.
	owner  *owner
	since  time.Time // When it began to wait, perhaps elsewhere.
	grew   time.Time // When its newest job began to wait.
	serial uint64    // Orders places with equal times.

	queues     int         // For oneCaller: in how many queues it waits.
	subscriber *subscriber // For backlogPlace and invitationPlace.
	number     int         // For invitationPlace: see Reply.Invitation.

	invited   time.Time // When the caller was invited; zero: not yet.
	late      bool      // The invitation is older than holdTimeout, so no worker is held any more.
	confirmed bool      // The caller has confirmed the invitation, so its next job takes this place.
	early     bool      // The job may belong to an invitation that its caller has not confirmed yet.
	due       bool      // The job has taken the place of its invited caller, so it runs next.

	oldest, newest int // Its positions in the heaps of its lane.
}

// isPending reports whether p is on its way to a worker.
func (p *place) isPending() bool { return !p.invited.IsZero() || p.early || p.due }

// isHeld reports whether a worker is held for p.
func (p *place) isHeld() bool { return !p.invited.IsZero() && !p.late }

// wantsInvitation reports whether p is a caller that wants an invitation.
func (p *place) wantsInvitation() bool {
	if p.kind == backlogPlace {
		s := p.subscriber
		return !s.usesCredit && !s.last && s.late == 0 && s.open < min(max(1, s.jobs), maxOpenInvitations)
	}
	return p.kind == oneCaller && p.invited.IsZero()
}

// usesCredit reports whether p is a backlog that uses credit.
func (p *place) usesCredit() bool { return p.kind == backlogPlace && p.subscriber.usesCredit }

// size returns for how many jobs p stands.
func (p *place) size() int {
	switch p.kind {
	case backlogPlace:
		return max(0, p.subscriber.jobs-p.subscriber.open)
	case invitationPlace:
		return 0
	default:
		return 1
	}
}

// weight returns how much p counts toward the limits of the queue; see fullWeight.
func (p *place) weight() int64 {
	if p.isPending() {
		return 0
	}
	return int64(p.size()) * fullWeight / int64(max(1, p.queues))
}

// A lane holds places that are served in the order of their age.
type lane struct {
	jobs    heap[place, oldestPlace] // Jobs that need only a free worker.
	callers heap[place, oldestPlace] // Callers that want an invitation.
	counted heap[place, newestPlace] // Places that have weight.
}

// first returns the oldest of the jobs and callers, or nil.
func (l *lane) first() *place { return earlier[place, oldestPlace](l.jobs.first(), l.callers.first()) }

type oldestPlace struct{}

func (oldestPlace) position(p *place) *int { return &p.oldest }
func (oldestPlace) before(a, b *place) bool {
	return a.since.Before(b.since) || a.since.Equal(b.since) && a.serial < b.serial
}

// newestPlace is the order in which places are refused. A backlog that uses credit comes first, because the jobs that
// it sends are older than those that it keeps.
type newestPlace struct{}

func (newestPlace) position(p *place) *int { return &p.newest }
func (newestPlace) before(a, b *place) bool {
	if a.usesCredit() != b.usesCredit() {
		return a.usesCredit()
	}
	return a.grew.After(b.grew) || a.grew.Equal(b.grew) && a.serial > b.serial
}

// totals are sums over places.
type totals struct {
	places  int
	size    int64
	weight  int64
	held    int // Places for which a worker is held.
	arrived int // Jobs.
	callers int // Places that want an invitation.
	waking  int // Backlogs among them for which a sleeping worker should start.
}

// add adds p to t if sign is 1, and subtracts it if sign is -1.
func (t *totals) add(p *place, sign int) {
	t.places += sign
	t.size += int64(sign) * int64(p.size())
	t.weight += int64(sign) * p.weight()
	switch {
	case p.isHeld():
		t.held += sign
	case p.kind == arrivedJob:
		t.arrived += sign
	case p.wantsInvitation():
		t.callers += sign
		if p.kind == backlogPlace && !p.subscriber.noWake {
			t.waking += sign
		}
	}
}

// laneOf returns the lane of the places of o.
func (q *Queue) laneOf(o *owner) *lane {
	if q.ordersByOwner() {
		return &o.lane
	}
	return &q.lane
}

// link enters p into the indexes and sums.
func (q *Queue) link(p *place) {
	l := q.laneOf(p.owner)
	q.owners.unrank(p.owner)
	switch {
	case p.isPending():
		q.pending = append(q.pending, p)
	case p.kind == arrivedJob:
		l.jobs.add(p)
	case p.wantsInvitation():
		l.callers.add(p)
	}
	if p.weight() > 0 {
		l.counted.add(p)
	}
	q.total.add(p, 1)
	p.owner.total.add(p, 1)
	q.rank(p.owner)
}

// unlink undoes link.
func (q *Queue) unlink(p *place) {
	l := q.laneOf(p.owner)
	q.owners.unrank(p.owner)
	switch {
	case p.isPending():
		i := slices.Index(q.pending, p)
		q.pending = slices.Delete(q.pending, i, i+1)
	case p.kind == arrivedJob:
		l.jobs.remove(p)
	default:
		l.callers.remove(p)
	}
	l.counted.remove(p)
	q.total.add(p, -1)
	p.owner.total.add(p, -1)
	q.rank(p.owner)
}

// change lets edit change p.
func (q *Queue) change(p *place, edit func()) {
	q.unlink(p)
	edit()
	q.link(p)
}

// insert adds a new place.
func (q *Queue) insert(p *place) {
	q.serial++
	p.serial = q.serial
	p.grew = p.since
	p.owner = q.owners.get(p.caller.Owner)
	if p.kind != invitationPlace {
		if q.places == nil {
			q.places = make(map[uint64]*place)
		}
		q.places[p.id] = p
	}
	q.link(p)
}

// remove undoes insert.
func (q *Queue) remove(p *place) {
	q.unlink(p)
	if p.kind != invitationPlace {
		delete(q.places, p.id)
	}
	q.owners.release(p.owner)
}

// findPending returns the first pending place that matches, or nil.
func (q *Queue) findPending(matches func(*place) bool) *place {
	if i := slices.IndexFunc(q.pending, matches); i >= 0 {
		return q.pending[i]
	}
	return nil
}
