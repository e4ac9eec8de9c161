package topic

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
)

// endMemory is how long a reader remembers a publisher that has ended, and that the registry may still list.
const endMemory = time.Minute

// A reader receives the values of one topic for the subscriptions of a node. Except for run, its methods need the mutex.
type reader struct {
	member
	keys    map[string]*inbox
	byID    map[uint64]*inbox
	lastID  uint64
	tally   tally
	sources map[identity.UUID]*source   // By publisher.
	ended   map[identity.UUID]time.Time // By publisher.
}

// readerOf returns the reader of a topic when it is ready. h.mu is held, and released during a wait.
func (h *Hub) readerOf(ctx context.Context, topic, key string) (*reader, error) {
	for {
		if err := h.check(ctx, key); err != nil {
			return nil, err
		}
		switch r := h.readers[topic]; {
		case r == nil:
			m, err := h.newMember(readerPrefix, topic, len(h.readers))
			if err != nil {
				return nil, err
			}
			r = &reader{
				member: m, keys: make(map[string]*inbox), byID: make(map[uint64]*inbox),
				sources: make(map[identity.UUID]*source), ended: make(map[identity.UUID]time.Time),
			}
			h.readers[topic] = r
			h.running.Go(r.run)
		case r.isReady:
			return r, nil
		default:
			if err := r.awaitStart(ctx); err != nil {
				return nil, err
			}
		}
	}
}

// run starts r, and follows the publishers of its topic until r ends.
func (r *reader) run() {
	defer r.leave()
	h := r.hub
	publishers, err := r.join(publisherPrefix)
	h.mu.Lock()
	for _, p := range publishers {
		r.follow(p)
	}
	if err != nil {
		r.end()
	}
	r.endStart(err)
	h.mu.Unlock()
	changes, _ := h.node.Registry.Watch(r.ctx, publisherPrefix+r.topic) // The name is valid.
	for p, isUp := range changes {
		h.mu.Lock()
		if isUp {
			r.follow(p)
		}
		if s := r.sources[p.UUID]; s != nil {
			s.isListed = isUp
			s.progress.notify()
		}
		h.mu.Unlock()
	}
}

// follow adds a source for a publisher, unless r knows it.
func (r *reader) follow(publisher identity.ActorID) {
	_, hasEnded := r.ended[publisher.UUID]
	if hasEnded || r.sources[publisher.UUID] != nil || r.hub.isClosed {
		return
	}
	s := &source{reader: r, publisher: publisher, id: identity.New(), lostAt: time.Now()}
	ctx, stop := context.WithCancelCause(r.ctx)
	s.stop, r.sources[publisher.UUID] = stop, s
	r.hub.running.Go(func() { s.run(ctx) })
}

// expire applies the timeouts of the sources, and ends r if nobody needs it.
func (r *reader) expire() {
	for _, s := range r.sources {
		s.expire()
	}
	maps.DeleteFunc(r.ended, func(_ identity.UUID, at time.Time) bool { return time.Since(at) > endMemory })
	if r.isReady && len(r.keys) == 0 && time.Since(r.used) > idleTimeout {
		r.end()
	}
}

func (r *reader) end() {
	delete(r.hub.readers, r.topic)
	r.stop(fault.ErrClosed)
}

// doubtAll tells all subscriptions that they may have missed values.
func (r *reader) doubtAll() {
	for _, k := range r.keys {
		k.doubt(0)
	}
}

// acquire returns the inbox of a key, which lasts until the matching release.
func (r *reader) acquire(key string) *inbox {
	k := r.keys[key]
	if k == nil {
		r.lastID++
		k = &inbox{budget: &r.hub.budget, tally: &r.tally, id: r.lastID, key: key}
		r.keys[key], r.byID[k.id] = k, k
		for _, s := range r.sources {
			s.toggle(k)
		}
	}
	k.users++
	r.hub.subscriptions++
	return k
}

func (r *reader) release(k *inbox) {
	r.hub.subscriptions--
	if k.users--; k.users > 0 {
		return
	}
	r.used = time.Now()
	delete(r.keys, k.key)
	delete(r.byID, k.id)
	for _, s := range r.sources {
		delete(s.positions, k.id)
		s.toggle(k)
	}
}

// catchUp waits until the publishers have all keys, and r has all that they have published so far. It gives up when ctx
// is done, or silenceWait after begun. It releases the mutex during the wait.
func (r *reader) catchUp(ctx context.Context, begun time.Time) {
	if begun.Before(r.waitBegan) {
		begun = r.waitBegan
	}
	limited, cancel := context.WithDeadline(ctx, begun.Add(silenceWait))
	defer cancel()
	sources := slices.Collect(maps.Values(r.sources))
	requests := make([]uint64, len(sources))
	for i, s := range sources {
		requests[i] = s.requestMark()
	}
	for i, s := range sources {
		if !s.awaitMark(limited, requests[i]) && ctx.Err() == nil {
			s.isSilent = true
		}
	}
}
