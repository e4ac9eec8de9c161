package spread

import (
	"iter"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// A Dispatcher finds actors for the jobs that one node has for one name. Its methods take events and return orders,
// which are valid until the next event. The zero Dispatcher knows no actor.
type Dispatcher struct {
	Node     identity.UUID               // The node of the callers.
	IsSilent func(identity.ActorID) bool // Reports whether an actor's node may be frozen. It may be nil.

	actors   actors
	backlogs map[backlogKey]*backlog
	all      list[backlog]
	serial   uint64    // That of the latest job.
	waitedAt time.Time // When a pool last said that it had no free worker.
	wake     time.Time // See Wake.
	looked   int       // How many actors pick has looked at, for tests.

	now    time.Time // The time of this event.
	orders []Order
}

// A backlogKey is what the jobs of a backlog have in common: pools treat them all alike.
type backlogKey struct {
	owner, wants string
	refusers     identity.UUID // The exclusive or of the actors that have refused them.
	avoided      identity.UUID // The same for those that they avoid.
}

// A Job is one piece of work. Its driver sets the exported fields.
type Job struct {
	Caller Caller
	Wants  []string  // The endpoints of which it needs one, as far as they are known.
	Since  time.Time // When it began to look for an actor.
	Data   any

	refusedBy map[identity.UUID]bool // The value is true if the actor will never take it.
	refusers  identity.UUID          // See backlogKey.
	avoided   []identity.UUID

	// These fields are set while it waits.
	backlog                     *backlog
	serial                      uint64
	position                    Position
	oldest, newest, unannounced int // Its positions in the heaps of backlog.

	// These fields are set while an actor has it.
	actor      *actor
	began      time.Time
	target     *target       // nil for a plain actor.
	sub        *Subscription // The subscription whose invitation it has taken, or nil.
	invitation int

	revokeAt     time.Time // When it is revoked, if it is in the list prefetched of its backlog.
	inPrefetched link[Job]
}

// Refused records that an actor has refused j, or has ended. Unless that is final, the job tries the actor again if it
// has to wait for others. j must not be in a Dispatcher.
func (j *Job) Refused(actor identity.UUID, isFinal bool) {
	if j.refusedBy == nil {
		j.refusedBy = make(map[identity.UUID]bool)
	}
	if _, has := j.refusedBy[actor]; !has {
		j.refusers = xor(j.refusers, actor)
	}
	j.refusedBy[actor] = isFinal
}

// Avoid keeps j from an actor for good. j must not be in a Dispatcher.
func (j *Job) Avoid(actor identity.UUID) {
	j.avoided = append(j.avoided, actor)
	j.Refused(actor, true)
}

// Forgive undoes all calls of Refused.
func (j *Job) Forgive() {
	j.refusedBy, j.refusers = nil, identity.UUID{}
	for _, actor := range j.avoided {
		j.Refused(actor, true)
	}
}

// xor returns the exclusive or of ids.
func xor(ids ...identity.UUID) (sum identity.UUID) {
	for _, id := range ids {
		for i := range id {
			sum[i] ^= id[i]
		}
	}
	return sum
}

// mayUse reports whether a has not refused j.
func (j *Job) mayUse(a *actor) bool {
	_, hasRefused := j.refusedBy[a.id.UUID]
	return !hasRefused
}

// A Position says how a job waits.
type Position struct {
	Ahead int // How many jobs came before it.
	Busy  int // How many workers are busy, of the pools that have answered.
	Of    int // How many workers those pools have.
}

// An Act is the kind of an [Order].
type Act int

// The acts of orders.
const (
	Open      Act = iota // Subscribe with the Demand from [Dispatcher.Flush], and report the answers and the end.
	Send                 // Send on the subscription what Flush returns, until that is nothing.
	Close                // End the context of the subscription.
	Use                  // Give the job to the actor, which has invited it. [Dispatcher.Done] must follow.
	UseCredit            // Like Use, but the actor has given credit. It may have ended since.
	UsePlain             // Like Use, but the actor was not asked. It may have ended since.
	Revoke               // Ask the actor to refuse the job if that has no worker yet; see [Demand].Revoke.
	Wait                 // Tell the job's caller that the job has to wait.
	Fail                 // Give up: no actor is left for the job.
)

// An Order is an act, with what it is about.
type Order struct {
	Act          Act
	Subscription *Subscription
	Job          *Job             // For Open: any job of the backlog.
	Actor        identity.ActorID // For Open, Revoke, and the three that use an actor.
	IsPrefetch   bool             // For those three: the job may have to wait at the actor, so Revoke may follow.
	Position     Position         // For Wait.
	Err          error            // For Fail: a refusal, or nil if the actors have ended or lack the endpoint.
	Unfit        error            // For Fail: the error of an actor that lacks the endpoint, or nil.
}

func (d *Dispatcher) begin(now time.Time) {
	clear(d.orders)
	d.now, d.orders = now, d.orders[:0]
}

func (d *Dispatcher) order(o Order) { d.orders = append(d.orders, o) }

// SetActors updates the actors that have the name. Of the new ones, the last is asked first.
func (d *Dispatcher) SetActors(now time.Time, ids []identity.ActorID) []Order {
	d.begin(now)
	known := d.actors.byID
	d.actors.byID = make(map[identity.UUID]*actor, len(ids))
	var came, went []*actor
	for _, id := range ids {
		a := known[id.UUID]
		if a == nil {
			a = &actor{id: id}
			d.actors.prefer(a)
			came = append(came, a)
		}
		d.actors.byID[id.UUID] = a
	}
	for a := range d.actors.order.all() {
		if d.actors.byID[a.id.UUID] == nil {
			a.isGone, went = true, append(went, a)
			a.inOrder.remove()
			if a.isPlain {
				d.actors.plain--
			}
		}
	}
	for b := range d.all.all() {
		for _, a := range went {
			b.forget(b.targets[a])
		}
		for _, a := range came[:min(len(came), b.subLimit())] {
			b.trySubscribe(a)
		}
		b.settle()
	}
	return d.orders
}

// Add adds a job. It stays until the order [Fail], one that uses an actor, or a call of Remove.
func (d *Dispatcher) Add(now time.Time, j *Job) []Order {
	d.begin(now)
	key := backlogKey{j.Caller.Owner, strings.Join(j.Wants, "\n"), j.refusers, xor(j.avoided...)}
	b := d.backlogs[key]
	a := d.pick(choices, func(a *actor) bool { return j.mayUse(a) && (b == nil || !b.targets[a].isExcluded()) })
	if a != nil && a.isPlain {
		d.use(UsePlain, j, a, nil, false)
		return d.orders
	}
	if b == nil {
		b = d.newBacklog(key, j.Wants)
	}
	b.usedAt = now
	if t := b.targets[a]; b.jobs.len() == 0 && t.hasRoom() {
		d.use(UseCredit, j, a, t, true)
		return d.orders
	}
	b.add(j, a)
	b.settle()
	return d.orders
}

// Remove removes a job that no longer wants an actor. If one has just got it, Remove stands for Done.
func (d *Dispatcher) Remove(now time.Time, j *Job) []Order {
	if j.actor != nil {
		return d.Done(now, j, false)
	}
	d.begin(now)
	if b := j.backlog; b != nil {
		b.remove(j, nil)
		b.settle()
	}
	return d.orders
}

// use gives j, which does not wait, to a.
func (d *Dispatcher) use(how Act, j *Job, a *actor, t *target, isPrefetch bool) {
	j.actor = a
	j.target = t
	j.began = d.now
	d.actors.begin(a)
	if t != nil {
		t.running++
		if t.isStreaming() {
			t.backlog.stream = t
		}
	}
	if isPrefetch {
		t.backlog.revokeLater(j)
	}
	d.order(Order{Act: how, Job: j, Actor: a.id, IsPrefetch: isPrefetch})
}

// Done records that the actor of j has ended or refused it. After a failure, the actor may be gone.
func (d *Dispatcher) Done(now time.Time, j *Job, hasFailed bool) []Order {
	d.begin(now)
	a := j.actor
	t := j.target
	sub := j.sub
	j.actor = nil
	j.target = nil
	j.sub = nil
	j.inPrefetched.remove()
	d.actors.end(now, a, now.Sub(j.began))
	if t == nil {
		return d.orders
	}
	t.running--
	if hasFailed {
		t.credit = 0
	} else {
		t.workedAt = now
		if now.Sub(d.waitedAt) < scarceFor {
			d.actors.prefer(a)
		}
	}
	if sub != nil {
		sub.release(j.invitation)
	}
	if b := t.backlog; b.jobs.len() > 0 {
		t.useCredit()
		if b.waits && !t.isStreaming() {
			b.trySubscribe(a) // It has a free worker now, unless somebody else waits there.
		}
		b.settle()
	}
	return d.orders
}

// scarceFor is how long after a wait a job first asks the pools that have just ended a job.
const scarceFor = 10 * time.Second

// Wake returns when the Dispatcher needs a [Dispatcher.Tick], or the zero time. An earlier tick does no harm.
func (d *Dispatcher) Wake() time.Time { return d.wake }

// Tick handles the passing of time.
func (d *Dispatcher) Tick(now time.Time) []Order {
	d.begin(now)
	d.wake = time.Time{}
	for b := range d.all.all() {
		if now.Before(b.due) {
			b.wakeAt(b.due)
		} else {
			b.tick()
		}
	}
	return d.orders
}

// HasJobs reports whether any job has no actor yet.
func (d *Dispatcher) HasJobs() bool {
	for b := range d.all.all() {
		if b.jobs.len() > 0 {
			return true
		}
	}
	return false
}

// Waiting returns how many jobs have got the order [Wait] and still wait, and the position that the oldest got then.
func (d *Dispatcher) Waiting() (jobs int, oldest Position) {
	var first *Job
	for b := range d.all.all() {
		if n := b.jobs.len() - b.unannounced.len(); n > 0 {
			jobs, first = jobs+n, earlier[Job, oldestWaiting](first, b.jobs.first())
		}
	}
	if first != nil {
		oldest = first.position
	}
	return jobs, oldest
}

// Jobs returns the jobs that no actor has, in no order.
func (d *Dispatcher) Jobs() iter.Seq[*Job] {
	return func(yield func(*Job) bool) {
		for b := range d.all.all() {
			for _, job := range b.jobs.all {
				if !yield(job) {
					return
				}
			}
		}
	}
}
