package spread_test

import (
	"container/heap"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/pool/scheduler"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
)

// A world has pools, and nodes whose jobs look for them, in virtual time. The machines on both sides are real.
type world struct {
	*testing.T
	now    time.Time
	events events
	r      *rand.Rand
	lastID uint64

	pools  map[identity.UUID]*simPool
	up     []*simPool
	nodes  []*simNode
	jobs   []*simJob
	oldest int // No job before this index waits.
	subs   int // Contexts that are open.

	sent     int           // Messages, without the pings of links.
	mostSubs int           // The most contexts at once.
	idle     time.Duration // The longest time for which a worker was idle while a job waited.
}

var errFull = errors.New("full")

// A kind says whether an actor lets jobs wait.
type kind int

const (
	withQueue kind = iota
	noQueue
)

type simPool struct {
	id        identity.ActorID
	kind      kind
	machine   *scheduler.Machine
	subs      map[uint64]*simSub
	jobs      map[uint64]*simJob
	due       time.Time
	free      int
	freeSince time.Time
	isDead    bool
}

type simNode struct {
	machine spread.Dispatcher
	due     time.Time
}

type simJob struct {
	spread.Job
	id        uint64 // At its pool.
	mayReturn bool   // A refusal does not count.
	from      *simNode
	length    time.Duration
	began     time.Time // On a worker.
	runs      int
	isOver    bool // It has ended, failed or was canceled.
	err       error
}

// A simSub is the context of a subscription.
type simSub struct {
	id        uint64
	state     *spread.Subscription
	from      *simNode
	pool      *simPool
	caller    spread.Caller
	down, up  time.Time // When the last message in that direction arrives.
	isDue     bool      // The pool has something to tell.
	isInvited bool
}

type event struct {
	at time.Time
	n  uint64
	do func()
}

type events []event

func (h events) Len() int { return len(h) }
func (h events) Less(i, j int) bool {
	return h[i].at.Before(h[j].at) || h[i].at.Equal(h[j].at) && h[i].n < h[j].n
}
func (h events) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *events) Push(x any)   { *h = append(*h, x.(event)) }
func (h *events) Pop() any     { o := *h; e := o[len(o)-1]; *h = o[:len(o)-1]; return e }

func newWorld(t *testing.T, seed uint64) *world {
	return &world{T: t, now: time.Unix(1e9, 0), r: rand.New(rand.NewPCG(seed, 11)), pools: map[identity.UUID]*simPool{}}
}

func (w *world) nextID() uint64 {
	w.lastID++
	return w.lastID
}

func (w *world) newID() (id identity.UUID) {
	binary.BigEndian.PutUint64(id[:], w.r.Uint64())
	return id
}

func (w *world) after(d time.Duration, do func()) {
	heap.Push(&w.events, event{w.now.Add(d), w.nextID(), do})
}

// send delivers a message to another node, not before the time last, which it updates. last may be nil.
func (w *world) send(last *time.Time, do func()) {
	w.sent++
	at := w.now.Add(time.Duration(150+w.r.IntN(200)) * time.Microsecond)
	if last != nil {
		if at.Before(*last) {
			at = *last
		}
		*last = at
	}
	w.after(at.Sub(w.now), do)
}

// run lets the time d pass, or all time until nothing is left to do if d is 0.
func (w *world) run(d time.Duration) {
	end, look := w.now.Add(d), w.now
	for len(w.events) > 0 && (d == 0 || !w.events[0].at.After(end)) {
		e := heap.Pop(&w.events).(event)
		if w.now = e.at; !w.now.Before(look) {
			w.look()
			look = w.now.Add(50 * time.Millisecond)
		}
		e.do()
	}
	if d != 0 {
		w.now = end
		w.look()
	}
}

// look updates w.idle.
func (w *world) look() {
	for w.oldest < len(w.jobs) && (w.jobs[w.oldest].runs > 0 || w.jobs[w.oldest].isOver) {
		w.oldest++
	}
	for _, p := range w.up {
		if p.free > 0 && w.oldest < len(w.jobs) {
			w.idle = max(w.idle, min(w.now.Sub(p.freeSince), w.now.Sub(w.jobs[w.oldest].Since)))
		}
	}
}

// finish runs w to its end, and checks that nothing is left.
func (w *world) finish() {
	w.Helper()
	w.run(0)
	for _, j := range w.jobs {
		if !j.isOver || j.runs > 1 {
			w.Fatalf("a job has run %d times, and has ended: %v", j.runs, j.isOver)
		}
	}
	for _, p := range w.up {
		if n := p.machine.Ahead(0); n > 0 || w.subs > 0 {
			w.Fatalf("%d items are left in a queue, and %d subscriptions are open", n, w.subs)
		}
	}
}

// addPools starts n pools.
func (w *world) addPools(n int, of kind, rules scheduler.Rules) {
	rules.PerJob, rules.Concurrency = true, 1
	for range n {
		p := &simPool{
			id: identity.ActorID{UUID: w.newID(), Node: identity.NodeID{UUID: w.newID()}}, kind: of, machine: scheduler.New(),
			subs: map[uint64]*simSub{}, jobs: map[uint64]*simJob{}, free: rules.Workers, freeSince: w.now,
		}
		p.machine.Step(w.now, scheduler.Input{Event: scheduler.Configured, Rules: &rules})
		w.pools[p.id.UUID], w.up = p, append(w.up, p)
	}
	w.announce(w.nodes...)
}

func (w *world) addNodes(n int) {
	for range n {
		w.nodes = append(w.nodes, &simNode{machine: spread.Dispatcher{Node: w.newID()}})
	}
	w.announce(w.nodes[len(w.nodes)-n:]...)
}

// announce tells nodes which pools there are.
func (w *world) announce(nodes ...*simNode) {
	for _, n := range nodes {
		ids := make([]identity.ActorID, len(w.up))
		for i, k := range w.r.Perm(len(w.up)) {
			ids[i] = w.up[k].id
		}
		w.obey(n, n.machine.SetActors(w.now, ids))
	}
}

// kill ends a pool. Its jobs fail, and others learn of it half a second later.
func (w *world) kill(p *simPool) {
	p.isDead, w.up = true, slices.DeleteFunc(w.up, func(o *simPool) bool { return o == p })
	w.after(500*time.Millisecond, func() {
		w.step(p, scheduler.Input{Event: scheduler.Closed})
		w.announce(w.nodes...)
	})
}

// submit lets a new job look for a pool. Every other job has a caller of its own, as those of a gateway do.
func (w *world) submit(from *simNode, owner string, length time.Duration) *simJob {
	j := &simJob{from: from, length: length}
	j.Job = spread.Job{Caller: spread.Caller{ID: from.machine.Node, Owner: owner}, Since: w.now, Data: j}
	if w.jobs = append(w.jobs, j); len(w.jobs)%2 == 0 {
		j.Caller.ID = w.newID()
	}
	w.obey(from, from.machine.Add(w.now, &j.Job))
	return j
}

// obey carries out the orders of a node.
func (w *world) obey(n *simNode, orders []spread.Order) {
	for _, o := range orders {
		switch o.Act {
		case spread.Open:
			sub := &simSub{id: w.nextID(), state: o.Subscription, from: n, pool: w.pools[o.Actor.UUID], caller: o.Job.Caller}
			o.Subscription.Data = sub
			w.after(0, func() { w.open(sub) })
		case spread.Send:
			w.after(0, func() { w.flush(o.Subscription.Data.(*simSub)) })
		case spread.Close:
			w.leave(o.Subscription.Data.(*simSub))
		case spread.Use, spread.UseCredit, spread.UsePlain:
			j := o.Job.Data.(*simJob)
			j.id, j.mayReturn = w.nextID(), o.Act == spread.UseCredit
			w.send(nil, func() { w.arrive(w.pools[o.Actor.UUID], j) })
		case spread.Revoke:
			j := o.Job.Data.(*simJob)
			in := scheduler.Input{Event: scheduler.Revoked, Job: j.id}
			j.mayReturn = true
			w.sent += 3 // The rest of its context.
			w.send(nil, func() { w.step(w.pools[o.Actor.UUID], in) })
		case spread.Fail:
			j := o.Job.Data.(*simJob)
			j.isOver, j.err = true, o.Err
		case spread.Wait:
		}
	}
	if due := n.machine.Wake(); !due.IsZero() && (n.due.IsZero() || due.Before(n.due)) {
		n.due = due
		w.after(due.Sub(w.now), func() {
			if n.due.Equal(due) {
				n.due = time.Time{}
				w.obey(n, n.machine.Tick(w.now))
			}
		})
	}
}

func (w *world) open(sub *simSub) {
	d, ok := sub.from.machine.Flush(w.now, sub.state)
	if !ok {
		return
	}
	w.subs++
	w.mostSubs = max(w.mostSubs, w.subs)
	w.send(&sub.down, func() {
		p := sub.pool
		in := scheduler.Input{Event: scheduler.Joined, Job: sub.id, Caller: sub.caller, Demand: &d}
		switch {
		case p.kind == noQueue:
			w.end(sub, spread.NoEndpoint, nil)
			return
		case p.isDead:
			w.end(sub, spread.Gone, nil)
			return
		}
		p.subs[sub.id], sub.isDue = sub, true
		w.step(p, in)
		if p.subs[sub.id] == sub {
			w.tell(sub)
			if sub.isInvited && d.Only != nil {
				last := spread.Demand{Replies: []spread.Reply{{Invitation: 1, Caller: d.Only}}, Last: true}
				w.step(p, scheduler.Input{Event: scheduler.Updated, Job: sub.id, Demand: &last})
			}
		}
	})
}

func (w *world) flush(sub *simSub) {
	d, ok := sub.from.machine.Flush(w.now, sub.state)
	if !ok {
		return
	}
	in := scheduler.Input{Event: scheduler.Updated, Job: sub.id, Demand: &d}
	w.send(&sub.down, func() { w.step(sub.pool, in) })
}

func (w *world) leave(sub *simSub) {
	if !sub.down.IsZero() {
		w.send(&sub.down, func() { w.step(sub.pool, scheduler.Input{Event: scheduler.Canceled, Job: sub.id}) })
	}
}

// tell sends the status of sub, if that is due.
func (w *world) tell(sub *simSub) {
	if !sub.isDue || sub.pool.subs[sub.id] != sub || sub.pool.isDead {
		return
	}
	s, _ := sub.pool.machine.Status(w.now, sub.id)
	sub.isDue = false
	w.send(&sub.up, func() { w.obey(sub.from, sub.from.machine.Receive(w.now, sub.state, &s, errFull)) })
}

// end ends the context of sub at its pool.
func (w *world) end(sub *simSub, how spread.End, err error) {
	delete(sub.pool.subs, sub.id)
	w.send(&sub.up, func() {
		w.subs--
		w.obey(sub.from, sub.from.machine.Ended(w.now, sub.state, how, err))
	})
}

func (w *world) arrive(p *simPool, j *simJob) {
	id := j.id
	p.jobs[id] = j
	if p.isDead {
		w.answer(p, id, true)
	} else {
		w.step(p, scheduler.Input{Event: scheduler.Submitted, Job: id, Caller: j.Caller, Node: j.from.machine.Node})
	}
}

// answer sends the result of a job. A job that has not begun looks for another pool.
func (w *world) answer(p *simPool, id uint64, hasFailed bool) {
	j := p.jobs[id]
	delete(p.jobs, id)
	w.send(nil, func() {
		w.obey(j.from, j.from.machine.Done(w.now, &j.Job, hasFailed))
		if j.isOver = j.runs > 0; !j.isOver {
			if !j.mayReturn {
				j.Refused(p.id.UUID, false)
			}
			w.obey(j.from, j.from.machine.Add(w.now, &j.Job))
		}
	})
}

// step passes an event to the machine of a pool, and carries out its orders.
func (w *world) step(p *simPool, in scheduler.Input) {
	for _, o := range p.machine.Step(w.now, in) {
		switch sub := p.subs[o.Job]; {
		case o.Action == scheduler.Start:
			j := p.jobs[o.Job]
			j.runs, j.began = j.runs+1, w.now
			p.free, p.freeSince = p.free-1, w.now
			w.after(j.length, func() {
				if p.free++; p.free == 1 {
					p.freeSince = w.now
				}
				w.step(p, scheduler.Input{Event: scheduler.Exited, Worker: o.Worker, Outcome: scheduler.Success})
			})
		case o.Action == scheduler.Invite || o.Action == scheduler.Tell:
			sub.isDue, sub.isInvited = true, sub.isInvited || o.Action == scheduler.Invite
			w.after(0, func() { w.tell(sub) })
		case o.Action != scheduler.End:
		case sub == nil:
			w.answer(p, o.Job, o.Reason != scheduler.Done)
		case o.Reason == scheduler.Refused || o.Reason == scheduler.OverShare:
			w.end(sub, spread.Gone, errFull)
		default:
			w.end(sub, spread.Gone, nil)
		}
	}
	if due := p.machine.Wake(); !due.IsZero() && (!p.due.After(w.now) || due.Before(p.due)) {
		p.due = due
		w.after(due.Sub(w.now), func() { w.step(p, scheduler.Input{Event: scheduler.Tick}) })
	}
}
