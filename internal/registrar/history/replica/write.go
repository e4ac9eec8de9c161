package replica

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// Limits and intervals of writing.
const (
	maxWaiting = 12 << 20  // Bytes of entries in an outbox. Further ones are refused.
	maxRoutine = 1 << 20   // Beyond that many, routine ends are left out.
	maxWaiters = 1 << 16   // How many callers wait for an outbox. Further ones are refused.
	maxBytes   = 512 << 10 // Of the entries in one message, unless the last one has more.
	// gatherTime is how long entries wait for others at the leader, unless somebody waits for them. Nodes send theirs to
	// all registrars. So a follower waits three times as long, and then mostly finds them in its file.
	gatherTime     = 50 * time.Millisecond
	retryPause     = 100 * time.Millisecond
	forwardTimeout = 2 * time.Second
	// patience is how long reads and writes wait for an election. If there is still no leader, they fail at once.
	patience = 3 * time.Second
)

// errFollowing says that entries are in the file, and that reads are right, but that nothing can be confirmed.
var errFollowing = errors.New("the registrars of the previous release still keep the history; finish the upgrade")

// isReadable reports whether the file is current after a round that has ended with err.
func isReadable(err error) bool {
	return err == nil || errors.Is(err, errFollowing) || errors.Is(err, store.ErrNotSaved)
}

// An outbox has entries on their way to the log. Events have one of their own, so that they hold up nothing else.
type outbox struct {
	wake  chan struct{} // Signals that something waits.
	hurry chan struct{} // Signals that it is urgent.

	mu      sync.Mutex // Guards what follows.
	waiting map[identity.UUID]*store.Entry
	size    int
	waiters []func(error)
	health
}

// health says how the rounds of an outbox have gone.
type health struct {
	failure   error     // Of the last one.
	since     time.Time // When they last began or ceased to fail.
	hasServed bool      // One has succeeded.
	dropped   uint64    // Entries that have found no room, and whose senders were not told.
}

// isDown reports whether rounds have failed for longer than an election takes.
func (h health) isDown() bool { return !isReadable(h.failure) && time.Since(h.since) >= patience }

func newOutbox() *outbox {
	return &outbox{
		wake: make(chan struct{}, 1), hurry: make(chan struct{}, 1), waiting: make(map[identity.UUID]*store.Entry),
		health: health{failure: errNoLeader, since: time.Now()},
	}
}

// put adds entries. Unless done is nil, it gets the result of a round that begins after the call.
func (o *outbox) put(entries []*store.Entry, isUrgent bool, done func(error)) {
	o.mu.Lock()
	fits := len(o.waiters) < maxWaiters && (o.size < maxWaiting || len(entries) == 0)
	for _, e := range entries {
		switch {
		case done == nil && e.Event != nil && e.Event.IsRoutineEnd() && o.size >= maxRoutine:
		case fits:
			o.add(e)
		case done == nil:
			o.dropped++
		}
	}
	if fits && done != nil {
		o.waiters = append(o.waiters, done)
	}
	o.mu.Unlock()
	if !fits && done != nil {
		done(store.ErrBusy)
	}
	offer(o.wake, struct{}{})
	if isUrgent {
		offer(o.hurry, struct{}{})
	}
}

// add merges e with what waits. o.mu is held.
func (o *outbox) add(e *store.Entry) {
	id := e.ID()
	if old := o.waiting[id]; old != nil {
		o.size -= old.Size()
		e = store.Merge(old, e)
	}
	o.waiting[id] = e
	o.size += e.Size()
}

// await is put that waits for the result.
func (o *outbox) await(ctx context.Context, entries []*store.Entry) error {
	done := make(chan error, 1)
	o.put(entries, true, func(err error) { done <- err })
	result, err := receive(ctx, done)
	return cmp.Or(result, err)
}

func (o *outbox) entries() []*store.Entry {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Collect(maps.Values(o.waiting))
}

// remove removes entries that are delivered, unless later ones have taken their place.
func (o *outbox) remove(entries []*store.Entry) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, e := range entries {
		if id := e.ID(); o.waiting[id] == e {
			delete(o.waiting, id)
			o.size -= e.Size()
		}
	}
}

func (o *outbox) state() health {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.health
}

// round calls flush, and gives its result to those who have waited before. During an election, they go on waiting.
func (o *outbox) round(flush func(*outbox) error) error {
	o.mu.Lock()
	n := len(o.waiters)
	o.mu.Unlock()
	err := flush(o)
	o.mu.Lock()
	if isReadable(err) != isReadable(o.failure) {
		o.since = time.Now()
	}
	o.failure = err
	o.hasServed = o.hasServed || err == nil
	if !isReadable(err) && !o.isDown() {
		n = 0
	}
	waiters := slices.Clone(o.waiters[:n])
	o.waiters = slices.Delete(o.waiters, 0, n)
	o.mu.Unlock()
	for _, done := range waiters {
		done(err)
	}
	return err
}

// deliver does the rounds of o, until the store closes.
func (s *Store) deliver(o *outbox) {
	for s.life.Err() == nil {
		change := s.changed.next()
		if !isReadable(o.round(s.flush)) {
			pause(s.life, retryPause, change)
			continue
		}
		_, _ = receive(s.life, o.wake) // The loop ends if the store closes.
		if s.leads() {
			pause(s.life, gatherTime, o.hurry)
		} else {
			pause(s.life, 3*gatherTime, o.hurry)
		}
	}
}

func (s *Store) leads() bool {
	n := s.member()
	return n != nil && n.state().leads()
}

// flush commits the entries of o. If it succeeds, the file has all that was committed before the call (L1).
func (s *Store) flush(o *outbox) error {
	n := s.member()
	switch {
	case s.file.Failure() != nil && s.isAlone(): // Work without a key goes on, and the file gets its records when it can.
		entries := o.entries()
		s.file.Put(entries, nil)
		o.remove(entries)
		return store.ErrNotSaved
	case n == nil:
		return s.flushBesideOld(o)
	case n.state().leader == 0:
		return s.unavailable()
	}
	for entries := o.entries(); ; {
		var news []*store.Entry
		taken := 0
		for size := 0; taken < len(entries) && size < maxBytes; taken++ {
			if e := entries[taken]; !s.file.Has(e.ID(), e.Version()) {
				news = append(news, e)
				size += e.Size()
			}
		}
		if s.submit(s.life, n, store.Command{Entries: news}) != nil {
			return s.unavailable()
		}
		o.remove(entries[:taken])
		if entries = entries[taken:]; len(entries) == 0 {
			return nil
		}
	}
}

// isAlone reports whether no other registrar has a part in the history.
func (s *Store) isAlone() bool {
	state := s.nodeState()
	return s.cfg.Group().needed() == 1 && (state.IsAlone() || state.Generation == 0) && !s.file.Status().IsUnreadable
}

// submit has the leader commit c, and waits until n has applied that. Without entries, it needs no disk.
func (s *Store) submit(ctx context.Context, n *node, c store.Command) error {
	state := n.state()
	switch {
	case state.leads() && len(c.Entries) == 0:
		return n.commit(ctx, state.epoch, nil)
	case state.leads():
		return n.commit(ctx, state.epoch, &c)
	}
	ctx, stop := within(ctx, state.epoch)
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, forwardTimeout)
	defer cancel()
	a, err := s.link.ask(ctx, addressOf(state.leader), question{Member: state.leader, Commit: &c})
	if err != nil {
		return err
	}
	return n.awaitApplied(ctx, a.Applied)
}

// outboxFor returns the outbox for entries that belong together.
func (s *Store) outboxFor(entries []*store.Entry) *outbox {
	if len(entries) > 0 && entries[0].Event != nil {
		return s.events
	}
	return s.records
}

// Put adds entries without waiting. Unless done is nil, it is called with nil once they are committed, or with an error.
// It must not block, and may never be called if the store closes. After an error, the entries may still be written.
func (s *Store) Put(entries []*store.Entry, done func(error)) {
	s.outboxFor(entries).put(entries, done != nil, done)
}

// PutReport is Put that also calls lost for each open run among entries that was declared lost. With isQuick, done does
// not wait for the log.
func (s *Store) PutReport(entries []*store.Entry, isQuick bool, lost func(*store.Entry), done func(error)) {
	for _, e := range entries {
		if !e.IsOpen() {
			continue
		}
		if stored := s.file.Head(e.ID()); stored != nil && stored.Source == store.Declared {
			lost(stored)
		}
	}
	if isQuick {
		s.records.put(entries, false, nil)
		done(nil)
		return
	}
	s.records.put(entries, s.leads(), done)
}

// Write is [Store.Put] that waits.
func (s *Store) Write(ctx context.Context, entries []*store.Entry) error {
	return s.outboxFor(entries).await(ctx, entries)
}

// Declare writes entries that declare runs lost, each only if its run still has its version in compared. It returns
// those that it has surely written.
func (s *Store) Declare(ctx context.Context, lost []*store.Entry, compared map[identity.UUID]uint32) ([]*store.Entry, error) {
	c := store.Command{Entries: lost}
	for id, version := range compared {
		c.Compared = append(c.Compared, store.Change{ID: id, Version: version})
	}
	if n := s.member(); n == nil || s.submit(ctx, n, c) != nil {
		return nil, s.unavailable()
	}
	return slices.DeleteFunc(slices.Clone(lost), func(e *store.Entry) bool { return !s.file.Has(e.ID(), e.Version()) }), nil
}
