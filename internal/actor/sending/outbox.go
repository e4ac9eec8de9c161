// Package sending delivers messages without an answer; see Func.Send of package cluster.
//
// A node has one queue for each sender and target, while messages are pending. A queue is a list of batches: consecutive
// messages that can share a call. Its goroutine makes one call at a time, so nothing overtakes a message that is refused and
// sent again. A message is pending until its handler has returned.
//
// Each batch has an owner, which waits for it, cancels it, and learns of its failure; see owner.go.
package sending

import (
	"bytes"
	"container/list"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/engine"
	"github.com/tandem-actors/tandem/internal/actor/entity"
	"github.com/tandem-actors/tandem/internal/actor/observe"
)

const (
	// Limit (go): Pending messages of one sender to one actor: {} or {maxQueueBytes bytes}. `Send` waits.
	maxMessages   = 4096
	maxQueueBytes = 1 << 20
	// Limit (go): Pending messages of a node: {bytes}, for as many pairs of sender and actor as `Config.MaxTasks`. `Send` waits.
	maxBytes = 64 << 20

	maxBatchBytes = 60 << 10 // A larger argument would travel in chunks, which takes more round trips.
	batchOverhead = 512      // What a batch counts beyond its messages. It also covers the name of the endpoint in a call.
)

// A Target is the actor that gets a message.
type Target struct {
	Actor   identity.ActorID // It has only a name if Route is set.
	Route   *entity.Route    // nil unless the message follows a name.
	Options *engine.Options  // Usually nil.
}

// String returns the name of the target.
func (t *Target) String() string {
	if t.Route != nil {
		return t.Route.Name
	}
	return t.Actor.String()
}

// isSelf reports whether t leads to the actor me.
func (t *Target) isSelf(me *identity.ActorID) bool {
	return t.Actor.UUID == me.UUID || t.Route != nil && t.Route.Name == me.Name
}

// isLike reports whether t and other, which have the same queue, start and call their actor in the same way.
func (t *Target) isLike(other *Target) bool {
	if t.Route == nil || other.Route == nil {
		return t.Options == other.Options
	}
	return t.Options == other.Options && t.Route.IsEntity == other.Route.IsEntity && bytes.Equal(t.Route.Arg, other.Route.Arg)
}

// A Message is one run of an endpoint.
type Message struct {
	Endpoint string
	Arg      []byte    // The encoded argument. The outbox copies it.
	JSON     *JSONForm // nil unless the argument differs for an endpoint that reads JSON.
}

// A JSONForm is an argument as JSON, or why it has no such form.
type JSONForm struct {
	Arg []byte
	Err error
}

// An Outbox holds the pending messages of a node. Set its exported fields before its first use.
type Outbox struct {
	Node   *engine.Node
	Router *entity.Router

	running sync.WaitGroup // The goroutines of queues and owners.

	mu         sync.Mutex // Guards what follows, and the queues and owners. It is locked before those of scopes and terms.
	queues     map[queueKey]*queue
	owners     map[ownerKey]*owner
	bytes      int
	changed    signal // A batch has ended.
	isClosed   bool
	isStopping bool
	recent     []period // Until the stop, the failures that no nursery has got.
	all        failures // Those that the stop reports.
	unreported failures // Those of them that no drain has returned.

	reportsOnlyDrops bool // See [Outbox.ReportOnlyDrops].
}

type queueKey struct {
	sender, actor identity.UUID
	name          string
}

func keyOf(me *identity.ActorID, to *Target) queueKey {
	return queueKey{me.UUID, to.Actor.UUID, to.Actor.Name}
}

// A queue has the pending messages of one sender to one target. It is in the outbox while it has any.
type queue struct {
	key        queueKey
	sender     identity.ActorID
	batches    list.List // Of *batch. Only the goroutine of the queue removes the first.
	added      uint64    // How many batches it has had.
	messages   int
	bytes      int
	offered    time.Time     // Since when an actor is asked to run the first message. It is zero during the search for one.
	progressed time.Time     // When a message has last ended, other than by maxWait.
	plain      identity.UUID // An actor that takes no batches. Only the goroutine of the queue uses it.
	changed    signal        // Messages have ended.

	// Buffers for reuse.
	arg   []byte // The argument of the last call. Only the goroutine of the queue uses it.
	spare []byte // The list of the last batch that has ended, or nil.
}

// A batch is consecutive messages that can share a call.
type batch struct {
	queue    *queue
	element  *list.Element
	number   uint64
	created  time.Time
	owner    *owner
	to       Target
	endpoint string
	carried  observe.Carried

	isSealed bool              // It takes no more messages. The goroutine of the queue can then read it without the lock.
	list     []byte            // The pending messages; see [engine.AppendItem].
	json     map[int]*JSONForm // By the index of the message.
	next     int               // The index of the first pending message.
	pending  int
	bytes    int // What it counts for the limits.
}

// Send queues m, and waits for room if necessary. After an error, m is not queued.
func (o *Outbox) Send(ctx context.Context, to *Target, m *Message) error {
	if err := o.Node.CheckSize(m.Arg); err != nil {
		return fmt.Errorf("send %q to %s: %w", m.Endpoint, to.String(), err)
	}
	me := o.Node.Caller(ctx)
	key, carried := keyOf(me, to), observe.CarriedBy(ctx)
	by := o.ownerOf(ctx, me, to)
	var w waiter
	for ctx.Err() == nil {
		o.mu.Lock()
		q := o.queues[key]
		if o.isClosed {
			o.mu.Unlock()
			return fault.ErrClosed
		}
		if cause := by.end(); cause != nil { // Either ctx is done by now, or this is cleanup, which sends for the node.
			o.mu.Unlock()
			if by.actor != nil && !isOrderly(cause) && !isCleanup(ctx) {
				return cause
			}
			by = ownerKey{term: by.term}
			continue
		}
		full := o.obstacle(q)
		if full == nil {
			if q == nil {
				q = o.newQueue(key, me)
			}
			o.add(o.batchFor(q, by, to, m, &carried), m)
			o.mu.Unlock()
			return nil
		}
		changed, left := full.next(), w.leftForRoom(q)
		o.mu.Unlock()
		if left <= 0 && mayBeAwaited(ctx) {
			return o.stalled(to)
		}
		pause(ctx, changed, left)
	}
	return context.Cause(ctx)
}

// obstacle returns nil if there is room for a message in q, and otherwise what to wait for. q may be nil. o.mu is held.
func (o *Outbox) obstacle(q *queue) *signal {
	switch {
	case q != nil && (q.messages >= maxMessages || q.bytes >= maxQueueBytes):
		return &q.changed
	case o.bytes >= maxBytes, q == nil && len(o.queues) >= o.Node.Cfg.MaxTasks:
		return &o.changed
	}
	return nil
}

// newQueue adds a queue, to which the caller must add a batch before it unlocks o.mu.
func (o *Outbox) newQueue(key queueKey, sender *identity.ActorID) *queue {
	if o.queues == nil {
		o.queues, o.owners = make(map[queueKey]*queue), make(map[ownerKey]*owner)
	}
	q := &queue{key: key, sender: *sender}
	o.queues[key] = q
	o.Node.Count.Sending.Add(1)
	o.running.Go(func() { o.deliverAll(q) })
	return q
}

// batchFor returns the last batch of q if m fits into it, or else a new one. o.mu is held.
func (o *Outbox) batchFor(q *queue, by ownerKey, to *Target, m *Message, carried *observe.Carried) *batch {
	var buffer []byte
	if last := q.batches.Back(); last != nil {
		b := last.Value.(*batch)
		limit := min(maxBatchBytes, o.Node.Cfg.MaxMessage-batchOverhead)
		isSameCall := b.endpoint == m.Endpoint && b.to.isLike(to) && b.carried.Equal(carried)
		isOpen := b.owner.key == by && !b.isSealed
		if isSameCall && isOpen {
			if len(b.list)+len(m.Arg) <= limit {
				return b
			}
			buffer, q.spare = slices.Grow(q.spare, min(len(b.list), maxBatchBytes)), nil // The next batch will probably fill, too.
		}
	}
	q.added++
	b := &batch{queue: q, number: q.added, to: *to, endpoint: m.Endpoint, carried: *carried, list: buffer}
	b.element, b.created = q.batches.PushBack(b), time.Now()
	o.own(b, by)
	o.charge(b, batchOverhead)
	return b
}

// add appends m to b. o.mu is held.
func (o *Outbox) add(b *batch, m *Message) {
	before := len(b.list)
	if cap(b.list)-before <= len(m.Arg) {
		b.list = slices.Grow(b.list, before) // Doubling copies less than append would.
	}
	b.list = engine.AppendItem(b.list, m.Arg)
	o.charge(b, len(b.list)-before)
	if m.JSON != nil {
		if b.json == nil {
			b.json = make(map[int]*JSONForm)
		}
		b.json[b.pending] = m.JSON
		o.charge(b, len(m.JSON.Arg))
	}
	b.pending++
	b.queue.messages++
}

// charge counts size bytes of b for the limits. o.mu is held.
func (o *Outbox) charge(b *batch, size int) {
	b.bytes += size
	b.queue.bytes += size
	o.bytes += size
}

// remove takes b out of its queue, with the messages that are still pending. o.mu is held.
func (o *Outbox) remove(b *batch) {
	q := b.queue
	q.batches.Remove(b.element)
	q.messages -= b.pending
	o.charge(b, -b.bytes)
	o.disown(b)
	if q.batches.Len() == 0 {
		delete(o.queues, q.key)
		o.Node.Count.Sending.Add(-1)
	}
	q.changed.notify()
	o.changed.notify()
}

// Pending calls add with the messages that wait for each target. The first of a queue does not count while an actor has it.
func (o *Outbox) Pending(add func(target *identity.ActorID, messages int, since time.Time)) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, q := range o.queues {
		waiting := q.messages
		if !q.offered.IsZero() {
			waiting--
		}
		for e := q.batches.Front(); e != nil && waiting > 0; e = e.Next() {
			b := e.Value.(*batch)
			if e.Prev() != nil || b.pending > q.messages-waiting { // b has the oldest that waits.
				add(&b.to.Actor, waiting, b.created)
				break
			}
		}
	}
}
