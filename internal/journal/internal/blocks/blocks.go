// Package blocks has a circular buffer of numbered values, which can compress those that are not in use.
package blocks

import (
	"slices"
	"sort"
)

// Size is how many values are compressed together.
const Size = 256

// A Buffer keeps the newest Max values. Their numbers must rise. Positions count from the oldest value. A Buffer is not
// safe for concurrent use.
type Buffer[T any] struct {
	Max     int
	Blocks  []Block[T] // The values, in the same order as numbers.
	numbers []uint64   // The number of each value. It grows to Max and then wraps around.
	oldest  int        // The index of the oldest value in numbers.
}

// Add adds value n. It returns the number of the value that this pushed out, or 0.
func (p *Buffer[T]) Add(n uint64, value *T) (lost uint64) {
	if i := len(p.numbers); i < p.Max {
		if i%Size == 0 {
			p.Blocks = append(p.Blocks, Block[T]{})
		}
		b := &p.Blocks[i/Size]
		p.numbers, b.Values = append(p.numbers, n), append(b.open(), *value)
		if len(b.Values) == Size {
			b.Values = slices.Clone(b.Values) // Release the spare capacity.
		}
		return 0
	}
	if p.Max == 0 {
		return n
	}
	lost = p.numbers[p.oldest]
	p.numbers[p.oldest] = n
	*p.Value(0) = *value
	p.oldest = (p.oldest + 1) % p.Max
	return lost
}

// Len returns how many values the buffer has.
func (p *Buffer[T]) Len() int { return len(p.numbers) }

// index returns the index in numbers of position i.
func (p *Buffer[T]) index(i int) int { return (p.oldest + i) % len(p.numbers) }

// Number returns the number of the value at position i.
func (p *Buffer[T]) Number(i int) uint64 { return p.numbers[p.index(i)] }

// Value returns the value at position i. It decompresses the block if necessary.
func (p *Buffer[T]) Value(i int) *T {
	at := p.index(i)
	return &p.Blocks[at/Size].open()[at%Size]
}

// Search returns the position of the first value with a number above n.
func (p *Buffer[T]) Search(n uint64) int {
	return sort.Search(len(p.numbers), func(i int) bool { return p.Number(i) > n })
}

// A Block holds consecutive values.
type Block[T any] struct {
	Values []T        // Nil while they are compressed.
	unpack func() []T // Not nil while the values are compressed.
	used   bool       // Whether the block was read or written since the last call of Pack.
}

// open decompresses the block if necessary, marks it as used, and returns its values. The caller may change
// them.
func (b *Block[T]) open() []T {
	if b.unpack != nil {
		b.Values, b.unpack = b.unpack(), nil
	}
	b.used = true
	return b.Values
}

// A Packer compresses values, and returns a function that restores them.
type Packer[T any] func(values []T) (unpack func() []T)

// Pack compresses the block if it is full, and has not been used since the last call.
func (b *Block[T]) Pack(with Packer[T]) {
	if !b.used && len(b.Values) == Size {
		b.Values, b.unpack = nil, with(b.Values)
	}
	b.used = false
}
