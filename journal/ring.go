package journal

import (
	"slices"
	"sort"
	"sync"
)

// A Ring keeps the newest of the values that were added. It numbers them from 1. Routine values are stored
// separately and can evict only each other. A Ring is safe for concurrent use, and no method waits for
// readers or writers.
type Ring[T any] struct {
	mu      sync.Mutex    // Guards what follows.
	parts   [2]part[T]    // Index 0 has the important values, index 1 the routine ones.
	last    uint64        // The number of the newest value.
	lost    uint64        // The number of the newest important value that was evicted.
	changed chan struct{} // Closed at the next change. Nil until a reader asks for it.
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
	return &Ring[T]{parts: [2]part[T]{{max: size}, {max: routine}}}
}

// Add adds a copy of value.
func (r *Ring[T]) Add(value *T, routine bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.last++
	if routine {
		r.parts[1].add(r.last, value)
	} else {
		r.lost = max(r.lost, r.parts[0].add(r.last, value))
	}
	r.notify()
}

// Skip records that all values up to number n were missed. The ring drops older values, so that a
// reader that is behind learns of the gap.
func (r *Ring[T]) Skip(n uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.last, r.lost = n, n
	for i := range r.parts {
		r.parts[i] = part[T]{max: r.parts[i].max}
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
		news.Entries = r.merge(r.parts[0].after(n), r.parts[1].after(n), limit)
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
	return r.merge(r.parts[0].after(0), r.parts[1].after(0), r.parts[0].size()+r.parts[1].size())
}

// Digest returns values with numbers above n and up to upTo: the first size values that are not routine, and
// the newest routine values in the same range, at most routine of them. The result to is the end of the range
// that the entries cover. Within that range, Digest skips only routine values.
func (r *Ring[T]) Digest(n, upTo uint64, size, routine int) (entries []Entry[T], to uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	to = min(upTo, r.last)
	important, rest := r.parts[0].between(n, to), r.parts[1].between(n, to)
	if important.size() > size {
		important.end = important.begin + size
		to = important.number(important.end - 1)
		rest = r.parts[1].between(n, to)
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
		if next := &b; a.size() == 0 || b.size() > 0 && b.number(b.begin) < a.number(a.begin) {
			all = append(all, next.at(next.begin))
			next.begin++
			continue
		}
		all = append(all, a.at(a.begin))
		a.begin++
	}
	return all
}

// A part is the circular buffer for either the routine or the important values.
type part[T any] struct {
	max     int
	numbers []uint64   // The number of each value. It grows to max and then wraps around.
	blocks  []block[T] // The values, in the same order.
	oldest  int        // The index of the oldest value in numbers.
}

// add adds value n. It returns the number of the value that this pushed out, or 0.
func (p *part[T]) add(n uint64, value *T) (lost uint64) {
	if i := len(p.numbers); i < p.max {
		if i%blockSize == 0 {
			p.blocks = append(p.blocks, block[T]{})
		}
		b := &p.blocks[i/blockSize]
		p.numbers, b.values = append(p.numbers, n), append(b.open(), *value)
		if len(b.values) == blockSize {
			b.values = slices.Clone(b.values) // Release the spare capacity.
		}
		return 0
	}
	if p.max == 0 {
		return n
	}
	lost, p.numbers[p.oldest], *p.value(p.oldest) = p.numbers[p.oldest], n, *value
	p.oldest = (p.oldest + 1) % p.max
	return lost
}

// value returns the value at an index of numbers. It decompresses the block if necessary.
func (p *part[T]) value(place int) *T { return &p.blocks[place/blockSize].open()[place%blockSize] }

// A span is the entries of a part from begin up to but not including end, counted from the oldest.
type span[T any] struct {
	*part[T]
	begin, end int
}

func (s span[T]) size() int { return s.end - s.begin }

func (p *part[T]) size() int { return len(p.numbers) }

// place returns the index in numbers of the entry that is i positions after the oldest.
func (p *part[T]) place(i int) int { return (p.oldest + i) % len(p.numbers) }

func (p *part[T]) number(i int) uint64 { return p.numbers[p.place(i)] }

func (p *part[T]) at(i int) Entry[T] { return Entry[T]{p.number(i), *p.value(p.place(i))} }

// after returns the values after number n.
func (p *part[T]) after(n uint64) span[T] { return span[T]{p, p.search(n), len(p.numbers)} }

// between returns the values after number n, up to to.
func (p *part[T]) between(n, to uint64) span[T] {
	begin := p.search(n)
	return span[T]{p, begin, max(begin, p.search(to))}
}

// search returns the position, counted from the oldest, of the first entry with a number above n.
func (p *part[T]) search(n uint64) int {
	return sort.Search(len(p.numbers), func(i int) bool { return p.number(i) > n })
}
