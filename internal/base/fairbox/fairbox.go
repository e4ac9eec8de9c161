// Package fairbox holds values on their way to a slow receiver, so that a source with very many does not displace or delay
// those of other sources.
package fairbox

import (
	"context"
	"slices"
	"sync"
)

// A Box holds values up to a size. Beyond that, it drops the oldest value of the source that uses most. Anybody may add
// values, and one goroutine delivers them.
type Box[T any] struct {
	limit int
	wake  chan struct{}

	mu      sync.Mutex // Guards what follows.
	byName  map[string]*source[T]
	turns   []*source[T] // The sources that have values. The first one is next.
	size    int
	taken   int // How many values are being delivered.
	dropped uint64
	emptied chan struct{} // Closed when nothing is left to deliver. Nil while nobody waits for that.
}

type source[T any] struct {
	name  string
	items []item[T] // The oldest first.
	size  int
}

type item[T any] struct {
	value T
	size  int
}

// New returns an empty box for limit bytes.
func New[T any](limit int) *Box[T] {
	return &Box[T]{limit: limit, wake: make(chan struct{}, 1), byName: make(map[string]*source[T])}
}

// Add adds a value of size bytes from a source. It does not wait.
func (b *Box[T]) Add(from string, v T, size int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.byName[from]
	if s == nil {
		s = &source[T]{name: from}
		b.byName[from], b.turns = s, append(b.turns, s)
	}
	s.items = append(s.items, item[T]{v, size})
	s.size += size
	b.size += size
	b.shrink(b.limit)
	b.signal()
}

// Drop counts a value as dropped that was never added.
func (b *Box[T]) Drop() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.dropped++
	b.signal()
}

// Shrink drops values as a full box does, until at most size bytes are left.
func (b *Box[T]) Shrink(size int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.shrink(size)
}

// shrink is Shrink while b.mu is held.
func (b *Box[T]) shrink(size int) {
	for b.size > size {
		largest := slices.MaxFunc(b.turns, func(x, y *source[T]) int { return x.size - y.size })
		b.remove(largest, 0)
		b.dropped++
	}
}

func (b *Box[T]) signal() {
	select {
	case b.wake <- struct{}{}:
	default:
	}
}

// remove removes the value i of s. b.mu is held.
func (b *Box[T]) remove(s *source[T], i int) item[T] {
	gone := s.items[i]
	if i == 0 { // Each Add to a full box gets here, so it must not move the other values.
		s.items[0] = item[T]{}
		s.items = s.items[1:]
	} else {
		s.items = slices.Delete(s.items, i, i+1)
	}
	s.size -= gone.size
	b.size -= gone.size
	if len(s.items) == 0 {
		delete(b.byName, s.name)
		b.turns = slices.DeleteFunc(b.turns, func(other *source[T]) bool { return other == s })
	}
	return gone
}

// Woken returns the channel that gets a signal after each Add and Drop.
func (b *Box[T]) Woken() <-chan struct{} { return b.wake }

// Take removes at most n values, and stops once they have size bytes. The sources take turns, each with its newest value.
// The caller must call [Box.Done] before it takes more.
func (b *Box[T]) Take(n, size int) (values []T) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for len(b.turns) > 0 && len(values) < n && size > 0 {
		s := b.turns[0]
		b.turns = append(slices.Delete(b.turns, 0, 1), s)
		next := b.remove(s, len(s.items)-1)
		values = append(values, next.value)
		size -= next.size
	}
	b.taken = len(values)
	return values
}

// Done says that the values from Take are delivered, except for so many that were dropped.
func (b *Box[T]) Done(dropped int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.taken = 0
	b.dropped += uint64(dropped)
	if len(b.turns) == 0 && b.emptied != nil {
		close(b.emptied)
		b.emptied = nil
	}
}

// Dropped returns how many values have been dropped so far.
func (b *Box[T]) Dropped() uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.dropped
}

// Await waits until all values are delivered, or ctx is done. It does not wait if more than size bytes have yet to be taken.
func (b *Box[T]) Await(ctx context.Context, size int) {
	b.mu.Lock()
	if b.size > size || len(b.turns)+b.taken == 0 {
		b.mu.Unlock()
		return
	}
	if b.emptied == nil {
		b.emptied = make(chan struct{})
	}
	emptied := b.emptied
	b.mu.Unlock()
	select {
	case <-emptied:
	case <-ctx.Done():
	}
}
