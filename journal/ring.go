package journal

import (
	"slices"
	"sort"
	"sync"
)

// A Ring keeps the newest of the values that were added. Each has a number, starting with 1.
// Routine values have a part of the ring for themselves and can push out only each other. All
// methods may be called at the same time. None waits.
type Ring[T any] struct {
	mu      sync.Mutex // Guards what follows.
	parts   [2]part[T] // First all others, then the routine ones.
	last    uint64     // The number of the newest value.
	lost    uint64     // The number of the newest value that was not routine and is not kept any more.
	changed chan struct{}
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
	r.announce()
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
	r.announce()
}

// Close tells readers that no more values will come. It may be called twice.
func (r *Ring[T]) Close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	r.announce()
}

// announce wakes all waiting readers. r.mu is held.
func (r *Ring[T]) announce() {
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
	Missed  bool            // Some of the next values that are not routine are not kept any more.
	Closed  bool            // There will be no values after Entries.
	Changed <-chan struct{} // If there are no Entries, closed when there may be some.
}

// Since returns the values after number n, in order, at most limit. If any of them that is not
// routine is not kept any more, it returns only that fact.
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

// Digest returns values after number n up to upTo: at most size that are not routine, and the
// newest routine ones among them, at most routine. to is the number up to which nothing but routine
// values is left out.
func (r *Ring[T]) Digest(n, upTo uint64, size, routine int) (entries []Entry[T], to uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	to = min(upTo, r.last)
	matters, rest := r.parts[0].between(n, to), r.parts[1].between(n, to)
	if matters.size() > size {
		matters.end = matters.begin + size
		to = matters.number(matters.end - 1)
		rest = r.parts[1].between(n, to)
	}
	rest.begin = max(rest.begin, rest.end-routine)
	return r.merge(matters, rest, size+routine), to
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

// A part is a ring of one kind of values.
type part[T any] struct {
	max     int
	numbers []uint64   // Grows up to max; then the oldest is at oldest.
	blocks  []block[T] // The values, in the same order.
	oldest  int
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
			b.values = slices.Clone(b.values) // Without the spare room.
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

func (p *part[T]) value(place int) *T { return &p.blocks[place/blockSize].open()[place%blockSize] }

// A span is some entries of a part, counted from its oldest.
type span[T any] struct {
	*part[T]
	begin, end int
}

func (s span[T]) size() int { return s.end - s.begin }

func (p *part[T]) size() int { return len(p.numbers) }

// place returns where entry i is, counted from the oldest.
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

func (p *part[T]) search(n uint64) int {
	return sort.Search(len(p.numbers), func(i int) bool { return p.number(i) > n })
}
