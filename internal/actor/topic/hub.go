package topic

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/actor/engine"
	"github.com/tandem-actors/tandem/internal/actor/observe"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

const (
	// Limit (go): Name of a topic: {bytes}, and its keys {maxKey bytes}. The call returns `ErrMisuse`.
	maxName = 200
	maxKey  = 4 << 10

	// Limit (go): Topics that a node publishes, and that it reads: {} each, with any number of keys. The call returns
	// `ErrBusy`, until one has been unused for {idleTimeout}.
	maxTopics = 1024

	// Limit (go): Subscriptions of topics: {} on each node. The loop gets `ErrBusy`.
	maxSubscriptions = 1_000_000
)

const (
	silenceWait = 2 * time.Second         // How long a call waits for a node that does not answer.
	lookupWait  = 1200 * time.Millisecond // The part of it for asking the registry.
	flushWait   = time.Second             // How long the move of a name waits for readers.
	doubtAfter  = 30 * time.Second        // Until a source that cannot be reached causes a doubt.
	idleTimeout = 10 * time.Minute        // Until an unused topic, or an absent node, is forgotten.
	tick        = 500 * time.Millisecond  // How often the last two are checked.
)

// These begin the names of topics in the registry.
const (
	publisherPrefix = "topic-publisher:"
	readerPrefix    = work.ReaderPrefix
)

// A Hub holds all topics of a node.
type Hub struct {
	node    *engine.Node
	lister  Lister
	ctx     context.Context // Done when the hub is closed.
	stop    context.CancelFunc
	running sync.WaitGroup // All its goroutines. maintain waits for them, and the node for maintain.
	entries sync.Map       // The names that the hub has registered, by UUID.

	mu            sync.Mutex // Guards what follows, and all that it leads to.
	isClosed      bool
	publishers    map[string]*publisher // By topic.
	readers       map[string]*reader    // By topic.
	subscriptions int
	budget        budget
}

// Of returns the hub of n, which it starts at the first call.
func Of(n *engine.Node, lister Lister) *Hub {
	if h, ok := n.Topics.Get().(*Hub); ok {
		return h
	}
	h := &Hub{
		node: n, lister: lister, publishers: make(map[string]*publisher), readers: make(map[string]*reader),
		budget: budget{limit: max(maxTotal, 4*int64(n.Cfg.MaxMessage)), filled: make(map[*usage]backlog)},
	}
	h.ctx, h.stop = context.WithCancel(n.Closing)
	if !n.Topics.Set(h) {
		h.stop()
		return Of(n, lister)
	}
	n.Go(func(context.Context) { h.maintain() })
	return h
}

// maintain applies the timeouts until the hub is closed.
func (h *Hub) maintain() {
	defer h.running.Wait()
	known := h.node.Registry.Internal(door.Key{}).Incarnation()
	for sleep.For(h.ctx, tick) == nil && !h.node.IsClosed() {
		incarnation := h.node.Registry.Internal(door.Key{}).Incarnation()
		h.mu.Lock()
		for _, p := range h.publishers {
			p.expire()
		}
		for _, r := range h.readers {
			if incarnation != known { // During its eviction, a publisher may have come and gone unseen.
				r.doubtAll()
			}
			r.expire()
		}
		h.mu.Unlock()
		known = incarnation
	}
	<-h.ctx.Done()
}

// EntryName implements [engine.Topics].
func (h *Hub) EntryName(id identity.UUID) string {
	entry, _ := h.entries.Load(id)
	name, _ := entry.(string)
	return name
}

// Serve implements [engine.Topics].
func (h *Hub) Serve(ctx context.Context, s *driver.Child, arg []byte) error {
	const size = len(identity.UUID{})
	const head = 1 + 2*size
	// Only a node may open this endpoint, and not an actor or a client for which it acts.
	if len(arg) > head && s.Peer().UUID == s.Peer().Node.UUID {
		target, id := identity.UUID(arg[1:]), identity.UUID(arg[1+size:])
		name := string(arg[head:])
		switch arg[0] {
		case openFeed:
			return h.serveFeed(ctx, s, name, target, id)
		case announce:
			h.mu.Lock()
			if r := h.readers[name]; r != nil {
				r.follow(identity.ActorID{Name: publisherPrefix + name, UUID: id, Node: s.Peer().Node})
			}
			h.mu.Unlock()
			return s.Send(ctx, actorcontext.Started, nil)
		}
	}
	return fmt.Errorf("%w: %q is only for topics", fault.ErrMisuse, observe.TopicEndpoint)
}

// check returns why a call with this key cannot begin, or nil. h.mu is held.
func (h *Hub) check(ctx context.Context, key string) error {
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case h.isClosed:
		return fault.ErrClosed
	case len(key) > maxKey:
		return fmt.Errorf("%w: the key has %d bytes, and the limit is %d", fault.ErrMisuse, len(key), maxKey)
	}
	return nil
}

// A member is what publishers and readers have in common: an entry in the registry, and a start that callers share.
type member struct {
	hub   *Hub
	topic string
	id    identity.ActorID
	ctx   context.Context // Done when it has ended.
	stop  context.CancelCauseFunc
	used  time.Time

	waitBegan time.Time // When the silenceWait of its start began. A slow registrar does not use it up.
	isReady   bool
	failure   error  // Why it could not start.
	started   signal // For isReady and failure.
}

// newMember returns a member that is not registered yet. others is the number of those with that prefix.
func (h *Hub) newMember(prefix, topic string, others int) (m member, err error) {
	switch err := identity.CheckNewName(topic); {
	case len(topic) > maxName:
		return m, fmt.Errorf("%w: the name has %d bytes, and the limit is %d", fault.ErrMisuse, len(topic), maxName)
	case err != nil:
		return m, fmt.Errorf("%w: %w", fault.ErrMisuse, err)
	case h.node.IsClosed():
		return m, fault.ErrClosed
	case others >= maxTopics:
		return m, fmt.Errorf("%w: the node has reached its limit of %d topics: use one topic with many keys", fault.ErrBusy, maxTopics)
	}
	m = member{hub: h, topic: topic, used: time.Now(), id: identity.ActorID{Name: prefix + topic, UUID: identity.New(), Node: h.node.ID.Node}}
	m.ctx, m.stop = context.WithCancelCause(h.ctx)
	return m, nil
}

// join registers m, and returns the members of its topic that have the other prefix. The caller must call leave.
func (m *member) join(otherPrefix string) ([]identity.ActorID, error) {
	h := m.hub
	h.entries.Store(m.id.UUID, m.id.Name)
	if err := h.node.Registry.Register(m.ctx, m.id, nil); err != nil {
		return nil, err
	}
	begun := time.Now()
	others, err := h.lookUp(m.ctx, otherPrefix+m.topic)
	if h.node.IsClosed() {
		return nil, fault.ErrClosed
	}
	m.waitBegan = time.Now().Add(-min(time.Since(begun), lookupWait))
	return others, err
}

// leave undoes join.
func (m *member) leave() {
	m.stop(fault.ErrClosed)
	m.hub.node.Registry.Deregister(m.id.UUID, discovery.Why{Reason: "the node no longer uses the topic"})
	m.hub.entries.Delete(m.id.UUID)
}

// endStart records the outcome of the start. The mutex is held.
func (m *member) endStart(failure error) {
	m.isReady, m.failure = failure == nil, failure
	m.started.notify()
}

// awaitStart waits until the start is over or ctx is done, and returns why the start has failed, if it has. The mutex is
// held, and released during the wait.
func (m *member) awaitStart(ctx context.Context) error {
	m.hub.await(ctx, &m.started, func() bool { return m.isReady || m.failure != nil })
	return m.failure
}

// open runs a task of that kind at the node of another member.
func (m *member) open(ctx context.Context, other identity.ActorID, kind byte, id identity.UUID, body func(context.Context, *driver.Parent) error) error {
	_, _, err := m.hub.node.Open(ctx, &engine.Call{
		Actor: other, Endpoint: observe.TopicEndpoint, Arg: slices.Concat([]byte{kind}, other.UUID[:], id[:], []byte(m.topic)),
		Buffer: actorcontext.Buffer{Overrun: actorcontext.OverrunAdapts},
	}, body)
	return err
}
