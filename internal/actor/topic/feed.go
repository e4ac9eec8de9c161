package topic

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/driver"
)

// A feed is what a publisher keeps for one reader. Its methods need the mutex.
type feed struct {
	publisher  *publisher
	node       identity.NodeID
	id, source identity.UUID
	routes     map[uint64]*route // By the reader's id of the key.
	changed    map[*route]bool   // Their keyState is due.

	queue []queued // The values that are not confirmed.
	usage usage
	// These count the feed's values: those before the queue, those that this task has sent, and those that have arrived.
	first, sent, confirmed uint64
	// These are requests for a mark: the newest, the one whose answer is due when sent reaches answerAt, and the last answered.
	requested, answering, answered uint64
	answerAt                       uint64

	task     *driver.Child // nil while the reader is away.
	stopTask context.CancelFunc
	lostAt   time.Time // When the last task ended.
	hasKeys  bool      // This task has got all keys.
	hasEnded bool      // It has sent its last record.
	hasLeft  bool      // The reader has ended.
	isSilent bool      // A flush has waited in vain, and nothing has come since.

	hasNews  signal // There may be something to send.
	progress signal // first or task has changed.
}

// A route leads the values of one key into one feed.
type route struct {
	feed          *feed
	id            uint64
	key           string
	last, dropped uint64    // The numbers of the newest value, and of the newest dropped one.
	missedAt      time.Time // When the key was last published before the route began, or zero.
	isStale       bool      // The reader has not named it to this task.
}

// A queued value waits in a feed.
type queued struct {
	route  *route
	number uint64
	value  *payload
}

// serveFeed sends the values of the publisher target to the opener of s.
func (h *Hub) serveFeed(ctx context.Context, s *driver.Child, topic string, target, source identity.UUID) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	h.mu.Lock()
	p := h.publishers[topic]
	if p == nil || p.id.UUID != target {
		h.mu.Unlock()
		return fmt.Errorf("%w: the node no longer publishes the topic %q", fault.ErrNotFound, topic)
	}
	f := p.feedFor(s.Peer().Node, source)
	f.attach(s, stop)
	h.mu.Unlock()

	err := s.Send(ctx, actorcontext.Started, f.id[:])
	if err == nil {
		err = h.exchange(ctx, &s.Side, f)
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	if f.task == s {
		f.detach(err)
	}
	if errors.Is(err, errStreamEnded) {
		return nil
	}
	return err
}

// feedFor returns the feed of a source. It replaces that of an earlier source on the same node.
func (p *publisher) feedFor(node identity.NodeID, source identity.UUID) *feed {
	if f := p.feeds[node.UUID]; f != nil {
		if f.source == source {
			return f
		}
		f.remove()
	}
	f := &feed{publisher: p, node: node, id: identity.New(), source: source, routes: make(map[uint64]*route), changed: make(map[*route]bool)}
	p.feeds[node.UUID] = f
	return f
}

// attach hands f to a new task, which sends all unconfirmed values again.
func (f *feed) attach(task *driver.Child, stop context.CancelFunc) {
	if f.task != nil {
		f.stopTask()
	}
	f.task, f.stopTask = task, stop
	f.sent, f.hasKeys = f.first, false
	f.answering, f.answered = 0, 0
	for _, r := range f.routes {
		r.isStale = true
	}
}

// detach records that the task has ended with err.
func (f *feed) detach(err error) {
	f.task, f.lostAt = nil, time.Now()
	f.hasLeft = errors.Is(err, errStreamEnded) || errors.Is(err, fault.ErrClosed)
	if f.hasLeft || f.publisher.isEnding {
		f.remove()
	}
	f.progress.notify()
}

// remove forgets the reader.
func (f *feed) remove() {
	f.stopTask()
	f.task = nil
	for _, r := range f.routes {
		f.removeRoute(r)
	}
	f.release(f.end())
	delete(f.publisher.feeds, f.node.UUID)
}

// end counts all values that f has had.
func (f *feed) end() uint64 { return f.first + uint64(len(f.queue)) }

func (f *feed) push(r *route, value *payload) {
	r.last++
	f.queue = append(f.queue, queued{r, r.last, value})
	f.publisher.hub.budget.add(f, &f.usage, value)
	f.hasNews.notify()
}

// release removes the values before the position end from the queue.
func (f *feed) release(end uint64) {
	for ; f.first < end; f.first++ {
		f.publisher.hub.budget.remove(&f.usage, f.queue[0].value)
		f.queue = withoutFirst(f.queue)
	}
	f.progress.notify()
}

// dropOldest implements backlog.
func (f *feed) dropOldest() {
	if q := f.queue[0]; f.routes[q.route.id] != nil {
		q.route.dropped, f.changed[q.route] = q.number, true
	}
	f.release(f.first + 1)
}

func (f *feed) addRoute(id uint64, key string) {
	p, r := f.publisher, f.routes[id]
	if r == nil {
		r = &route{feed: f, id: id, key: key, missedAt: p.latestOf[slotOf(key)]}
		f.routes[id], p.routes[key] = r, append(p.routes[key], r)
	}
	r.isStale, f.changed[r] = false, true
}

func (f *feed) removeRoute(r *route) {
	delete(f.routes, r.id)
	delete(f.changed, r)
	all := f.publisher.routes
	if all[r.key] = slices.DeleteFunc(all[r.key], func(other *route) bool { return other == r }); len(all[r.key]) == 0 {
		delete(all, r.key)
	}
}

// apply implements party.
func (f *feed) apply(_ context.Context, r *record) error {
	switch r.kind {
	case addKey:
		// New keys may come before the removal of as many old ones.
		if r.isTooLarge || len(r.data) > maxKey || len(f.routes) > 2*maxSubscriptions {
			return errMalformed
		}
		f.addRoute(r.id, string(r.data))
	case removeKey:
		if known := f.routes[r.id]; known != nil {
			f.removeRoute(known)
		}
	case mark:
		if r.number > f.end() {
			return errMalformed
		}
		f.requested, f.confirmed = r.id, r.number
		f.isSilent = false
		f.release(r.number)
		f.completeKeys()
		f.hasNews.notify()
	default: // It is from a later release.
	}
	return nil
}

// completeKeys removes the routes that the reader has given up while it was away. Its first mark follows all its keys.
func (f *feed) completeKeys() {
	if f.hasKeys {
		return
	}
	for _, r := range f.routes {
		if r.isStale {
			f.removeRoute(r)
		}
	}
	f.hasKeys = true
	delete(f.publisher.unheard, f.node)
	f.publisher.gotKeys.notify()
}

// isDue reports whether f has something to send.
func (f *feed) isDue() bool {
	hasNews := f.sent < f.end() || f.answered != f.requested || f.publisher.isEnding
	return hasNews && f.hasKeys && !f.hasEnded
}

// maxBatch bounds the bytes that a blocked task holds beyond the budget, unless one value is larger.
const maxBatch = 128 << 10

// outgoing implements party.
func (f *feed) outgoing(ctx context.Context, into []record) []record {
	if !f.publisher.hub.await(ctx, &f.hasNews, f.isDue) || ctx.Err() != nil {
		return into
	}
	for r := range f.changed { // Dropped values are older than all in the queue, so their numbers go first.
		into = append(into, record{kind: keyState, id: r.id, number: r.dropped, age: time.Since(r.missedAt)})
	}
	if len(f.changed) > 0 {
		f.changed = make(map[*route]bool) // A map that was large stays slow.
	}
	if f.answering == f.answered {
		f.answering, f.answerAt = f.requested, f.end()
	}
	f.sent = max(f.sent, f.first)
	for size := 0; f.sent < f.end() && size < maxBatch; f.sent++ {
		q := f.queue[f.sent-f.first]
		into = append(into, record{kind: keyValue, id: q.route.id, number: q.number, author: q.value.author, data: q.value.data})
		size += len(q.value.data) + valueOverhead
	}
	if f.sent >= f.answerAt {
		f.answered = f.answering
	}
	if f.hasEnded = f.publisher.isEnding && f.sent == f.end(); f.hasEnded {
		return append(into, record{kind: lastRecord, age: time.Since(f.publisher.latest)})
	}
	return append(into, record{kind: mark, id: f.answered, number: f.sent})
}
