package journal

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/fairbox"
	"github.com/tandem-actors/tandem/internal/base/idtext"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/link/lag"
	"github.com/tandem-actors/tandem/internal/link/oversize"
	"github.com/tandem-actors/tandem/internal/protocol/calls"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

// Interval is the shortest time between two batches of a node.
const Interval = 50 * time.Millisecond

// maxRoutine is how many routine events a published batch may have. The others are only counted, because a
// busy node opens thousands of contexts in one Interval.
const maxRoutine = 32

// How many events a node keeps.
const (
	nodeSize    = 2048
	nodeRoutine = 1024
)

// A Node is the journal of one node.
type Node struct {
	// Direct returns the nodes to which this one has a direct connection. It may be nil, and must be set
	// before Serve is called.
	Direct func() []identity.UUID
	// Requests returns an event for each request that can be canceled at this node. Its Actor is the request,
	// and it has no Context. If the request has a context open, Opener is set, and Peer and Endpoint are those
	// of that context. Otherwise Peer is the request, too. Requests is set like Direct.
	Requests func() []Event
	// Callees returns the nodes with which this one has opened a context that has the id, or whose opener has it. It is
	// set like Direct.
	Callees func(id identity.UUID) []identity.UUID
	// IsService reports whether an id is that of a service of the node, or of anything else that lists of work leave
	// out. It is set like Direct.
	IsService func(identity.ActorID) bool
	// Waiting lists the jobs that wait for a worker. It is set like Direct.
	Waiting func() []work.Item
	// Entity returns the node's live entity with an id, or zero. It is set like Direct.
	Entity func(identity.UUID) identity.ActorID
	// Callers says who has called an actor. It is set like Direct.
	Callers func(actor string) *calls.Counts
	// Work counts the work of the node's actors. It may be nil, and must be set before a pool is added.
	Work WorkSource

	id        identity.NodeID
	bus       Bus
	realm     string
	subjects  subjects
	ring      eventRing
	search    Search
	published atomic.Uint64 // The number of the last published event. Only Publish sets it.
	unflushed atomic.Int64  // Bytes that may not have reached the broker.
	polled    chan struct{} // Signals that a collector has polled for that number.

	takes         atomic.Bool // The keeper takes runs from the queue of the registrars.
	hasMetHistory atomic.Bool // A registrar that keeps a history has answered a question.

	calls     *fairbox.Box[*RunRecord]                    // The failed calls that no registrar has yet.
	isPrivate atomic.Pointer[func(identity.ActorID) bool] // Whether an actor keeps its jobs out of the history.

	mu    sync.Mutex // Guards what follows.
	pools map[identity.UUID]poolSource
	runs  RunKeeper // Nil if the node keeps no runs.
	queue any       // The client of the queue, whose package imports this one.
}

// An eventRing is a [Ring] of events. The interface saves each package that uses a [Node] from compiling that generic type.
type eventRing interface {
	All() []Entry[Event]
	Digest(n, upTo uint64, size, routine int) (entries []Entry[Event], to uint64)
	Last() uint64
	Since(n uint64, limit int) News[Event]
	addValue(e Event, routine bool)
	importantAfter(n uint64) int
}

// NewNode returns the empty journal of a node.
func NewNode(id identity.NodeID) *Node {
	return &Node{
		id: id, ring: NewRing[Event](nodeSize, nodeRoutine), polled: make(chan struct{}, 1),
		calls: fairbox.New[*RunRecord](maxCallBytes),
	}
}

// NodeID returns the id of the node.
func (n *Node) NodeID() identity.UUID { return n.id.UUID }

// Queue returns the client with which the node reaches the queue of the registrars. The first call makes it with create.
// The node must be served.
func (n *Node) Queue(create func(bus Bus, realm string) any) any {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.queue == nil {
		n.queue = create(n.bus, n.realm)
	}
	return n.queue
}

// Add records a copy of e. If e has no time, it happened now. Add does not wait, and allocates only
// memory of the ring.
func (n *Node) Add(e *Event) {
	if e.Time.IsZero() {
		e.Time = time.Now()
	}
	e.Reason = clip(e.Reason)
	e.Cause = clip(e.Cause)
	e.OriginReason = clip(e.OriginReason)
	n.ring.addValue(*e, e.isRoutine() || n.isExcess(e))
}

// Events returns the events that are kept, in order.
func (n *Node) Events() []Event { return n.events(n.ring.All()) }

// events returns the events of entries, with Seq and Node filled in.
func (n *Node) events(entries []Entry[Event]) []Event {
	events := make([]Event, len(entries))
	for i, entry := range entries {
		events[i] = entry.Value
		events[i].Seq, events[i].Node = entry.N, n.id
	}
	return events
}

// Serve answers questions for the node's events, and for what runs now, until bus is closed.
func (n *Node) Serve(bus Bus, realm string, search Search) error {
	n.bus = bus
	n.realm = realm
	n.subjects = newSubjects(realm)
	n.search = search
	_, err := bus.Subscribe(n.subjects.fetch(n.id.UUID), "", n.answer)
	if err == nil {
		_, err = bus.Subscribe(n.subjects.poll(), "", func(_, _ string, _ []byte) {
			select {
			case n.polled <- struct{}{}:
			default: // A poll is already pending, and one answer serves both.
			}
		})
	}
	if err != nil {
		return fmt.Errorf("serve events: %w", err)
	}
	return nil
}

// Publish publishes new events in batches until ctx is done, and then flushes the remaining ones. While the
// node has no connection, it keeps the events and retries. It also delivers the reports of failed calls.
func (n *Node) Publish(ctx context.Context) {
	var reporting sync.WaitGroup
	defer reporting.Wait()
	reporting.Go(func() { n.deliverCalls(ctx) })
	pause := time.NewTimer(0)
	defer pause.Stop()
	for {
		wait := Interval
		if next := n.ring.Since(n.published.Load(), 1); next.Missed || len(next.Entries) > 0 {
			if err := n.publishBatch(); err != nil {
				if ctx.Err() != nil {
					return // The node is closing, so do not wait for a reconnect.
				}
				wait = retryInterval
			}
			n.awaitBroker(ctx)
		} else {
			select {
			case <-next.Changed:
				continue
			case <-n.polled:
				n.sendState()
			case <-ctx.Done():
				return
			}
		}
		pause.Reset(wait)
		select {
		case <-pause.C:
		case <-ctx.Done():
		}
	}
}

// awaitBroker keeps events from piling up on a slow link. They wait in the ring instead.
func (n *Node) awaitBroker(ctx context.Context) {
	bus, canFlush := n.bus.(interface{ Flush(context.Context) error })
	if canFlush && n.unflushed.Load() > lag.Small {
		_ = bus.Flush(ctx) // It has a timeout of its own. Collectors ask for what is lost.
		n.unflushed.Store(0)
	}
}

// retryInterval is how long Publish waits after a batch could not be published.
const retryInterval = 500 * time.Millisecond

// publishBatch publishes the next batch of events.
func (n *Node) publishBatch() error {
	entries, to := n.ring.Digest(n.published.Load(), n.ring.Last(), maxBatch-maxRoutine, maxRoutine)
	b := &batch{After: n.published.Load(), To: to, Events: n.events(entries)}
	err := n.send(b)
	if err == nil {
		n.published.Store(b.To)
	}
	return err
}

// answer replies to a registrar's question: for running work, for runs, or for missed events that the node
// still has.
func (n *Node) answer(_, reply string, data []byte) {
	var q question
	if err := decoder.Unmarshal(data, &q); err != nil || reply == "" {
		return
	}
	q.room = oversize.Room(reply, n.bus.MaxPayload())
	b := &batch{After: q.After}
	switch {
	case q.Public != nil:
		b.Public = n.publicAmong(q.Public)
	case q.CallersOf != "" && n.Callers != nil:
		b.Callers = n.Callers(q.CallersOf)
	case q.Running:
		n.answerRunning(&q, b)
	case q.Runs != nil || q.Output != identity.UUID{}:
		n.answerRuns(&q, b)
	default:
		entries, to := n.ring.Digest(q.After, q.To, maxBatch/2, maxBatch/2)
		b.To, b.Events = to, n.events(entries)
	}
	_ = n.bus.Publish(reply, "", n.encodeWithin(b, q.room)) // If it is lost, the registrar asks again.
}

// answerRunning fills b with the work that runs now: all contexts, or the contexts and requests that match
// the owner or the id in q.
func (n *Node) answerRunning(q *question, b *batch) {
	switch {
	case q.Pools:
		n.answerPools(q, b)
	case q.Work:
		n.answerWork(q.Owner, q.room, b)
	case q.Owner != "":
		owned, omitted := n.ownedBy(q.Owner)
		b.Events = owned[:min(len(owned), maxBatch)]
		b.Running = len(owned) + omitted
	case q.ID == "":
		b.Events, b.Running = n.search(maxBatch, func(work.Context) bool { return true })
		b.Pools = n.poolStates()
		if n.Direct != nil {
			b.Direct = n.Direct()
		}
	default:
		digits := idtext.Digits(q.ID) // A full node has thousands of contexts, so convert the id once.
		found, omitted := n.cancelable(func(c work.Context) bool { return matchesWork(c.ID, c.Opener, digits) })
		b.Events, b.Running = found, len(found)+omitted
		if id := wholeID(q.ID); n.Callees != nil && id != (identity.UUID{}) {
			if callees := n.Callees(id); len(callees) <= maxBatch {
				b.Callees = callees
				b.IsOpener = len(callees) > 0 || slices.ContainsFunc(b.Events, func(e Event) bool { return e.Actor.UUID == id })
			}
		}
		if n.Entity != nil {
			b.Entity = n.Entity(wholeID(q.ID))
		}
		b.Events = b.Events[:min(len(b.Events), maxBatch)]
	}
	// These events are not from the ring. Number them, because batch.check requires rising numbers.
	for i := range b.Events {
		b.Events[i].Seq = uint64(i + 1)
	}
	b.To = uint64(len(b.Events))
}

// send publishes b to all collectors.
func (n *Node) send(b *batch) error {
	data := n.encode(b)
	n.unflushed.Add(int64(len(data)))
	return n.bus.Publish(n.subjects.batches(n.id.UUID.String()), "", data)
}

// encode encodes b, or as many of its first events or runs as fit into a message.
func (n *Node) encode(b *batch) []byte { return n.encodeWithin(b, n.bus.MaxPayload()) }

// encodeWithin is like encode for a message of room bytes.
func (n *Node) encodeWithin(b *batch, room int) []byte {
	b.Version, b.Node = wireVersion, n.id
	for {
		data := must.Get(encoder.Marshal(b))
		if len(data) <= room {
			return data
		}
		if b.Runs.halve() || b.halveActors() || b.halvePoolWork() {
			continue
		}
		if len(b.Events) == 0 {
			return data
		}
		half := len(b.Events) / 2
		b.To = b.Events[max(half, 1)-1].Seq // An event that is too large by itself counts as missed.
		b.Events = b.Events[:half]
	}
}
