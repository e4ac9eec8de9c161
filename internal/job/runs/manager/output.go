package manager

import (
	"encoding/binary"
	"slices"
	"sort"

	"github.com/tandem-actors/tandem/internal/job/runs"
)

// blockSize is how many bytes of small frames share a block.
const blockSize = 16 << 10

// An output is what is kept of one run: its latest frames, and its result.
type output struct {
	blocks []runs.Block
	last   uint64 // The number of the newest frame that there was.
	result []byte
	length int // Bytes in blocks.
	memory int // Bytes allocated for blocks and result.
	ended  bool
}

// read returns the frames that follow number after, up to the end of their block, and the number of the last of
// them. If the next frames were dropped, b begins later. If all were, b is empty. after must be less than
// o.last.
func (o *output) read(after uint64) (b runs.Block, last uint64) {
	if len(o.blocks) == 0 {
		return runs.Block{First: o.last + 1}, o.last
	}
	// next is the block after the one with frame after+1. If that frame was dropped, the oldest block takes its place.
	next := max(1, sort.Search(len(o.blocks), func(i int) bool { return o.blocks[i].First > after+1 }))
	b = o.blocks[next-1].After(after)
	if next < len(o.blocks) {
		return b, o.blocks[next].First - 1
	}
	return b, o.last
}

// An outputCache bounds the output of all runs of a node. When a run has more than its limit, it loses its
// oldest frames, but never the newest. When all together have too much, see victim.
type outputCache struct {
	each, total int // The limits for one run and for all runs, in bytes.
	used        int
	all         []*output // Those that have ended are in the order of their ends.
}

// open returns a new output, which counts toward the total limit until remove is called.
func (c *outputCache) open() *output {
	c.all = append(c.all, new(output))
	return c.all[len(c.all)-1]
}

// copy returns a new output that begins with the frames of from. The two share their bytes, and the slices are clipped
// so that later appends do not collide.
func (c *outputCache) copy(from *output) *output {
	o := c.open()
	o.last, o.length = from.last, from.length
	for _, b := range from.blocks {
		o.blocks = append(o.blocks, runs.Block{First: b.First, Data: slices.Clip(b.Data)})
	}
	c.addMemory(o, o.length)
	return o
}

// remove takes o out of the cache, and frees its frames and its result.
func (c *outputCache) remove(o *output) {
	c.all = slices.DeleteFunc(c.all, func(other *output) bool { return other == o })
	c.used -= o.memory
	*o = output{last: o.last} // A reader that is still attached can then tell how many frames it has missed.
}

// add adds a copy of data to o, as its next frame. Small frames share a block. add then drops old blocks to keep the
// limits for one run (c.each) and for the whole cache.
func (c *outputCache) add(o *output, kind runs.Kind, data []byte) {
	// A frame is its kind in one byte, the length of its data as a varint, and the data.
	var room [1 + binary.MaxVarintLen64]byte
	head := binary.AppendUvarint(append(room[:0], byte(kind)), uint64(len(data)))
	size := len(head) + len(data)
	o.last++
	if len(o.blocks) == 0 || len(o.blocks[len(o.blocks)-1].Data)+size > blockSize {
		o.blocks = append(o.blocks, runs.Block{First: o.last})
	}
	b := &o.blocks[len(o.blocks)-1]
	before := cap(b.Data)
	b.Data = append(append(slices.Grow(b.Data, size), head...), data...)
	o.length += size
	// The cache counts allocated memory, so only growth of the capacity adds to it.
	c.addMemory(o, cap(b.Data)-before)
	// Drop a block only if the rest still reaches the limit, so that a run keeps at least that much.
	for len(o.blocks) > 1 && o.length-len(o.blocks[0].Data) >= c.each {
		c.dropOldest(o)
	}
	c.trim()
}

// finish marks o as the most recently ended output, and stores its result. A result that exceeds the whole cache is not
// kept.
func (c *outputCache) finish(o *output, result []byte) {
	c.all = append(slices.DeleteFunc(c.all, func(other *output) bool { return other == o }), o)
	o.ended = true
	if cap(result) <= c.total {
		o.result = result
		c.addMemory(o, cap(result))
		c.trim()
	}
}

// addMemory adds memory, which may be negative, to the bytes that o and the cache use.
func (c *outputCache) addMemory(o *output, memory int) {
	o.memory += memory
	c.used += memory
}

// trim drops output until all of it fits.
func (c *outputCache) trim() {
	for c.used > c.total {
		c.dropOldest(c.victim())
	}
}

// victim chooses the output to shrink when the cache is full. It prefers the run that ended first, because its readers
// had the most time. It spares the run that ended last, whose readers had the least, and runs that would free little
// memory. Once running work has half of the cache, it spares results too, so that output does not push them all out.
// The next choice is the run with the most output. c.all has the ended runs in the order of their ends.
func (c *outputCache) victim() *output {
	var largest, newest *output
	running := 0
	for _, o := range c.all {
		if o.ended {
			newest = o
		} else {
			running += o.memory
		}
		if len(o.blocks) > 0 && (largest == nil || o.length > largest.length) {
			largest = o
		}
	}
	// Little means at most a quarter of an equal share of the cache.
	little := c.total / (4 * len(c.all))
	for _, o := range c.all {
		isOld := o.ended && o != newest
		// An output without blocks has only its result left.
		keepsResult := len(o.blocks) == 0 && running > c.total/2
		if isOld && o.memory > little && !keepsResult {
			return o
		}
	}
	if largest != nil {
		return largest
	}
	// Only results are left, so the oldest one goes.
	return c.all[slices.IndexFunc(c.all, func(o *output) bool { return o.memory > 0 })]
}

// dropOldest drops the oldest block of o or, if there is none, its result.
func (c *outputCache) dropOldest(o *output) {
	if len(o.blocks) == 0 {
		c.addMemory(o, -cap(o.result))
		o.result = nil
		return
	}
	o.length -= len(o.blocks[0].Data)
	c.addMemory(o, -cap(o.blocks[0].Data))
	o.blocks[0] = runs.Block{} // Let the garbage collector free the data.
	o.blocks = o.blocks[1:]
}
