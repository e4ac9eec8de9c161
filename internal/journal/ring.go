package journal

import (
	"sync"

	"github.com/tandem-actors/tandem/internal/journal/internal/blocks"
)

// A Ring keeps the newest of the values that were added. It numbers them from 1. Routine values are stored
// separately and can evict only each other. A Ring is safe for concurrent use, and no method waits for
// readers or writers.
type Ring[T any] struct {
	mu      sync.Mutex          // Guards what follows.
	parts   [2]blocks.Buffer[T] // Index 0 has the important values, index 1 the routine ones.
	last    uint64              // The number of the newest value.
	lost    uint64              // The number of the newest important value that was evicted.
	changed chan struct{}       // Closed at the next change. Nil until a reader asks for it.
	closed  bool
}

// An Entry is a value of a [Ring].
type Entry[T any] struct {
	N     uint64
	Value T
}

// NewRing returns a ring for size values and routine routine ones. It uses memory only for values
// that were added.
func NewRing[T any](size, routine int) *Ring[T] {
	return &Ring[T]{parts: [2]blocks.Buffer[T]{{Max: size}, {Max: routine}}}
}

// Add adds a copy of value.
func (r *Ring[T]) Add(value *T, routine bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.last++
	if routine {
		r.parts[1].Add(r.last, value)
	} else {
		r.lost = max(r.lost, r.parts[0].Add(r.last, value))
	}
	r.notify()
}

// addValue is Add for calls through an interface, where a pointer would move the caller's value to the heap.
func (r *Ring[T]) addValue(value T, routine bool) { r.Add(&value, routine) }

// Skip records that all values up to number n were missed. The ring drops older values, so that a
// reader that is behind learns of the gap.
func (r *Ring[T]) Skip(n uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.last, r.lost = n, n
	for i := range r.parts {
		r.parts[i] = blocks.Buffer[T]{Max: r.parts[i].Max}
	}
	r.notify()
}

// Close tells readers that no more values will come. It may be called twice.
func (r *Ring[T]) Close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	r.notify()
}

// notify wakes all waiting readers. r.mu must be held.
func (r *Ring[T]) notify() {
	if r.changed != nil {
		close(r.changed)
		r.changed = nil
	}
}

// Last returns the number of the newest value that was ever added.
func (r *Ring[T]) Last() uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.last
}

// importantAfter returns how many of the kept values after number n are not routine.
func (r *Ring[T]) importantAfter(n uint64) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.between(0, n, r.last).size()
}

// News is the result of [Ring.Since].
type News[T any] struct {
	Entries []Entry[T]      // The next values.
	Missed  bool            // Some of the next values were evicted, and not only routine ones.
	Closed  bool            // There will be no values after Entries.
	Changed <-chan struct{} // Set if Entries is empty. It is closed when there may be new values.
}

// Since returns at most limit values after number n, in order. If one of them was evicted and was not
// routine, or if n is beyond the last number, Since sets Missed and returns no values.
func (r *Ring[T]) Since(n uint64, limit int) News[T] {
	r.mu.Lock()
	defer r.mu.Unlock()
	news := News[T]{Closed: r.closed, Missed: n > r.last || n < r.lost}
	if !news.Missed && n < r.last {
		news.Entries = r.merge(r.between(0, n, r.last), r.between(1, n, r.last), limit)
	}
	if len(news.Entries) == 0 {
		if r.changed == nil {
			r.changed = make(chan struct{})
			if r.closed {
				close(r.changed)
			}
		}
		news.Changed = r.changed
	}
	return news
}

// All returns all values that are kept, in order.
func (r *Ring[T]) All() []Entry[T] {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.merge(r.between(0, 0, r.last), r.between(1, 0, r.last), r.parts[0].Len()+r.parts[1].Len())
}

// Digest returns values with numbers above n and up to upTo: the first size values that are not routine, and
// the newest routine values in the same range, at most routine of them. The result to is the end of the range
// that the entries cover. Within that range, Digest skips only routine values.
func (r *Ring[T]) Digest(n, upTo uint64, size, routine int) (entries []Entry[T], to uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	to = min(upTo, r.last)
	important, rest := r.between(0, n, to), r.between(1, n, to)
	if important.size() > size {
		important.end = important.begin + size
		to = important.Number(important.end - 1)
		rest = r.between(1, n, to)
	}
	rest.begin = max(rest.begin, rest.end-routine)
	return r.merge(important, rest, size+routine), to
}

// merge returns the values of a and b in order, at most limit.
func (r *Ring[T]) merge(a, b span[T], limit int) []Entry[T] {
	limit = min(limit, a.size()+b.size())
	if limit == 0 {
		return nil
	}
	all := make([]Entry[T], 0, limit)
	for len(all) < limit {
		if a.size() == 0 || b.size() > 0 && b.Number(b.begin) < a.Number(a.begin) {
			next := &b
			all = append(all, next.at(next.begin))
			next.begin++
			continue
		}
		all = append(all, a.at(a.begin))
		a.begin++
	}
	return all
}

// A span is the entries of a buffer from position begin up to but not including end.
type span[T any] struct {
	*blocks.Buffer[T]
	begin, end int
}

func (s span[T]) size() int { return s.end - s.begin }

func (s span[T]) at(i int) Entry[T] { return Entry[T]{s.Number(i), *s.Value(i)} }

// between returns the values of a part after number n, up to to.
func (r *Ring[T]) between(part int, n, to uint64) span[T] {
	p := &r.parts[part]
	begin := p.Search(n)
	return span[T]{p, begin, max(begin, p.Search(to))}
}
