package topic

import (
	"context"
	"hash/fnv"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/actor/engine"
)

// timeSlots is how many times of publication a publisher remembers. Keys that share one may cause a needless doubt.
const timeSlots = 4096

// A publisher sends the values that a node publishes in one topic.
type publisher struct {
	member
	feeds    map[identity.UUID]*feed  // By the reader's node.
	routes   map[string][]*route      // By key.
	unheard  map[identity.NodeID]bool // The readers that were listed at its start, and have sent no keys.
	gotKeys  signal                   // For unheard.
	latest   time.Time                // Of its last value.
	latestOf map[uint64]time.Time     // The same by the slot of a key.
	isEnding bool
}

func hashOf(text string) uint64 {
	sum := fnv.New64a()
	_, _ = sum.Write([]byte(text)) // It never fails.
	return sum.Sum64()
}

func slotOf(key string) uint64 { return hashOf(key) % timeSlots }

// Publish queues a copy of data for each node that reads the key.
func (h *Hub) Publish(ctx context.Context, topic, key string, data []byte) error {
	if err := h.node.CheckSize(data); err != nil {
		return err
	}
	value, slot := &payload{data: driver.Clone(data)}, slotOf(key)
	if t := engine.TermOf(ctx); t != nil {
		value.author = author{hashOf(t.MarkPublisher()), t.Fence()}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	p, err := h.publisherOf(ctx, topic, key)
	if err != nil {
		return err
	}
	p.latest = time.Now()
	p.used, p.latestOf[slot] = p.latest, p.latest
	for _, r := range p.routes[key] {
		r.feed.push(r, value)
	}
	return nil
}

// publisherOf returns the publisher of a topic when it is ready. h.mu is held, and released during a wait.
func (h *Hub) publisherOf(ctx context.Context, topic, key string) (*publisher, error) {
	for {
		if err := h.check(ctx, key); err != nil {
			return nil, err
		}
		switch p := h.publishers[topic]; {
		case p == nil:
			m, err := h.newMember(publisherPrefix, topic, len(h.publishers))
			if err != nil {
				return nil, err
			}
			p = &publisher{member: m, feeds: make(map[identity.UUID]*feed), routes: make(map[string][]*route), latestOf: make(map[uint64]time.Time)}
			h.publishers[topic] = p
			h.running.Go(p.run)
		case p.isReady:
			return p, nil
		default:
			if err := p.awaitStart(ctx); err != nil {
				return nil, err
			}
		}
	}
}

// run starts p, and keeps it in the registry until it ends.
func (p *publisher) run() {
	defer p.leave()
	readers, err := p.join(readerPrefix)
	p.hub.mu.Lock()
	if err == nil {
		p.awaitKeys(readers)
	} else {
		p.end()
	}
	p.endStart(err)
	p.hub.mu.Unlock()
	<-p.ctx.Done()
}

// awaitKeys waits until these readers have sent their keys, or silenceWait is over. The mutex is held, and released
// during the wait.
func (p *publisher) awaitKeys(readers []identity.ActorID) {
	p.unheard = make(map[identity.NodeID]bool)
	for _, r := range readers {
		if f := p.feeds[r.Node.UUID]; f != nil && f.hasKeys {
			continue
		}
		p.unheard[r.Node] = true
		p.hub.running.Go(func() {
			// The reader also watches the registry, but if it is frozen, p may be gone from there when it wakes.
			_ = p.open(p.ctx, r, announce, p.id.UUID, func(context.Context, *driver.Parent) error { return nil })
		})
	}
	ctx, cancel := context.WithDeadline(p.ctx, p.waitBegan.Add(silenceWait))
	defer cancel()
	p.hub.await(ctx, &p.gotKeys, func() bool { return len(p.unheard) == 0 })
}

// expire forgets readers that have stayed away, and ends p if nobody needs it. The mutex is held.
func (p *publisher) expire() {
	for node := range p.unheard {
		if p.hub.node.Registry.IsGone(node.UUID) { // If it returns, it knows of its eviction.
			delete(p.unheard, node)
			p.gotKeys.notify()
		}
	}
	for _, f := range p.feeds {
		if f.task == nil && time.Since(f.lostAt) > idleTimeout {
			f.remove()
		}
	}
	if p.isReady && len(p.routes) == 0 && time.Since(p.used) > idleTimeout {
		p.end()
	}
}

// end makes the feeds send their last records. The mutex is held.
func (p *publisher) end() {
	delete(p.hub.publishers, p.topic)
	p.isEnding = true
	p.stop(fault.ErrClosed)
	for _, f := range p.feeds {
		f.hasNews.notify()
		if f.task == nil {
			f.remove()
		}
	}
}

// allFeeds returns the feeds of all publishers. h.mu is held.
func (h *Hub) allFeeds() (all []*feed) {
	for _, p := range h.publishers {
		all = slices.AppendSeq(all, maps.Values(p.feeds))
	}
	return all
}

// Flush implements [engine.Topics]. It does not wait again for a node that has not answered since the last time.
func (h *Hub) Flush() {
	if h.node.Bus.Err() != nil {
		return
	}
	ctx, cancel := context.WithTimeout(h.node.Hard, flushWait)
	defer cancel()
	h.mu.Lock()
	defer h.mu.Unlock()
	ends := make(map[*feed]uint64)
	for _, f := range h.allFeeds() {
		if len(f.queue) > 0 {
			ends[f] = f.end()
		}
	}
	for f, end := range ends {
		if !h.await(ctx, &f.progress, func() bool { return f.first >= end || f.isSilent }) {
			f.isSilent = true
		}
	}
}

// Close implements [engine.Topics].
func (h *Hub) Close() {
	defer h.stop()
	ctx, cancel := context.WithTimeout(h.node.Hard, h.node.Cfg.CancelGrace)
	defer cancel()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.isClosed = true
	for _, r := range h.readers {
		for _, k := range r.keys {
			k.grown.notify()
		}
	}
	feeds := h.allFeeds()
	for _, p := range h.publishers {
		for node := range p.unheard {
			p.logUnconfirmed(node)
		}
		p.end()
	}
	for _, f := range feeds {
		h.await(ctx, &f.progress, func() bool { return f.task == nil })
		f.remove()
		if f.confirmed < f.end() && !f.hasLeft {
			f.publisher.logUnconfirmed(f.node)
		}
	}
}

func (p *publisher) logUnconfirmed(peer identity.NodeID) {
	// Log: The node has closed before `peer` confirmed its last values in `topic`. Subscribers there may have missed them.
	p.hub.node.Cfg.Logger.Warn("topic values not confirmed", slog.String("topic", p.topic), slog.String("peer", peer.String()))
}
