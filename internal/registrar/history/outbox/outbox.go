// Package outbox holds the entries of a registrar on their way to the log or the database.
package outbox

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// Limits of a box, besides its own.
const (
	maxEvents    = 12 << 20 // Beyond that many bytes, events are refused.
	routineShare = 12       // Beyond that part of its limit, routine ends are left out.
	maxWaiters   = 1 << 16  // How many callers wait. Further ones are refused.
)

// A Box has at most one entry for each id. Anybody may put entries, and one goroutine delivers them in rounds.
type Box struct {
	Wake   chan struct{} // Signals that something waits.
	Urgent chan struct{} // Signals that it is urgent.
	limit  int

	mu      sync.Mutex // Guards what follows.
	waiting map[identity.UUID]*store.Entry
	waiters []func(error)
	usage   Usage
}

// New returns a box that refuses entries while it has limit bytes.
func New(limit int) *Box {
	return &Box{Wake: make(chan struct{}, 1), Urgent: make(chan struct{}, 1), limit: limit, waiting: make(map[identity.UUID]*store.Entry)}
}

// Put adds entries and wakes the goroutine that delivers them; isUrgent asks it to deliver at once. Unless done is nil,
// it gets [store.ErrBusy] if the box is full, or else the result of a delivery that begins after the call.
func (b *Box) Put(entries []*store.Entry, isUrgent bool, done func(error)) {
	if !b.add(entries, done) && done != nil {
		done(store.ErrBusy)
	}
	chans.Signal(b.Wake)
	if isUrgent {
		chans.Signal(b.Urgent)
	}
}

// add merges entries into the box, and reports whether all fit. If so, done, which may be nil, later gets the result of
// their delivery. add also reports false if too many such callbacks are already waiting.
//
// As the box fills, the least valuable entries go first. Events of routine ends, such as that of an idle actor, may
// come by the million, and are skipped unless done waits for them. Then all events are refused, and at the limit the
// records of runs are, too.
func (b *Box) add(entries []*store.Entry, done func(error)) (fits bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	fits = len(b.waiters) < maxWaiters
	for _, e := range entries {
		isExpendable := done == nil && e.IsRoutine()
		if isExpendable && b.usage.Bytes >= b.limit/routineShare {
			continue
		}
		switch {
		case b.usage.Bytes >= b.limit || e.Event != nil && b.usage.Bytes >= maxEvents:
			fits = false
			// Dropped counts only silent losses. A caller with done gets an error instead.
			if done == nil {
				b.usage.Dropped++
			}
			// Until its node repeats a refused run, reads of the store may be incomplete.
			if e.Record != nil {
				b.usage.RefusedAt = time.Now()
			}
		default:
			b.usage.Bytes += Merge(b.waiting, e)
		}
	}
	if fits && done != nil {
		b.waiters = append(b.waiters, done)
	}
	return fits
}

// Merge merges e into entries, and returns by how many bytes they have grown.
func Merge(entries map[identity.UUID]*store.Entry, e *store.Entry) (grown int) {
	if old := entries[e.ID()]; old != nil {
		grown -= old.Size()
		e = store.Merge(old, e)
	}
	entries[e.ID()] = e
	return grown + e.Size()
}

// Await adds entries, asks for delivery at once, and waits for the result or the end of ctx.
func (b *Box) Await(ctx context.Context, entries []*store.Entry) error {
	done := make(chan error, 1)
	b.Put(entries, true, func(err error) { done <- err })
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Round begins a delivery, and returns the waiting entries. They stay in the box until [Box.Remove]. finish passes the
// result to the callers that were waiting when Round was called. Without finish, they get that of a later delivery.
func (b *Box) Round() (entries []*store.Entry, finish func(error)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	waiters := slices.Clone(b.waiters)
	return slices.Collect(maps.Values(b.waiting)), func(err error) {
		b.mu.Lock()
		// New waiters are appended, and only one goroutine delivers, so these are still the first.
		b.waiters = slices.Delete(b.waiters, 0, len(waiters))
		b.mu.Unlock()
		for _, done := range waiters {
			done(err)
		}
	}
}

// Entries returns the entries that are not delivered yet.
func (b *Box) Entries() []*store.Entry {
	entries, _ := b.Round()
	return entries
}

// Remove removes entries that are delivered, unless later ones have taken their place.
func (b *Box) Remove(entries []*store.Entry) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, e := range entries {
		if id := e.ID(); b.waiting[id] == e {
			delete(b.waiting, id)
			b.usage.Bytes -= e.Size()
		}
	}
}

// A Usage says what a box has, and what it has refused.
type Usage struct {
	Bytes     int
	Dropped   uint64    // Entries that have found no room, and whose senders were not told.
	RefusedAt time.Time // When a run has last found no room.
}

// Usage describes b.
func (b *Box) Usage() Usage {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.usage
}
