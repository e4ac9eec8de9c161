package manager

import (
	"encoding/binary"
	"slices"
	"sort"

	"github.com/tandem-actors/tandem/internal/job/runs"
)

// blockSize is how many bytes of small frames share a block.
const blockSize = 16 << 10

// A numbering says which frames a reader gets, and counts only these. Readers who have not asked for the text that a
// function prints must not notice it, by the numbers of frames or by messages that it has pushed out. Both numberings
// agree up to the first text, so the positions of readers stay valid.
type numbering bool

const (
	withoutText numbering = false
	withText    numbering = true
)

// count returns how many frames n counts, if there are so many messages and frames of printed text.
func (n numbering) count(messages, printed uint64) uint64 {
	if n == withText {
		return messages + printed
	}
	return messages
}

// A block holds frames in a row, in the encoding of a [runs.Block]. Its bytes never change, so readers share them.
type block struct {
	last, printed uint64 // The counters of the output before its first frame.
	hasText       bool
	data          []byte
}

// first returns the number of the first frame of b that n counts.
func (b block) first(n numbering) uint64 { return n.count(b.last, b.printed) + 1 }

// view returns the frames of b that n counts.
func (b block) view(n numbering) runs.Block {
	view := runs.Block{First: b.first(n), Data: b.data}
	if n == withText || !b.hasText {
		return view
	}
	view.Data = nil
	for f := range (runs.Block{Data: b.data}).Frames() {
		if f.Kind == runs.Value { // All messages of a function are values, so its other frames are printed text.
			view.Data = runs.AppendFrame(view.Data, f.Kind, f.Data)
		}
	}
	return view
}

// An output is what is kept of one run: its latest frames, and its result. An old block first loses its printed text.
// It is then stripped, and serves only the readers of messages until it is dropped.
type output struct {
	blocks   []block
	stripped int    // How many of the first blocks are stripped.
	last     uint64 // The number of the newest frame that there was, without printed text.
	printed  uint64 // How many frames of printed text there were.
	result   []byte
	ended    bool

	length         int // Bytes in blocks.
	textLength     int // The part of length that is printed text.
	strippedLength int // The part of length that is in stripped blocks.
	memory         int // Bytes allocated for blocks and result.
}

// numberingFor returns the numbering for a reader with or without [runs.View].Logs.
func (o *output) numberingFor(wantsLogs bool) numbering { return numbering(wantsLogs && o.printed > 0) }

// newest returns the number of the newest frame that there was.
func (o *output) newest(n numbering) uint64 { return n.count(o.last, o.printed) }

// kept returns the blocks that lack none of the frames that n counts.
func (o *output) kept(n numbering) []block {
	if n == withText {
		return o.blocks[o.stripped:]
	}
	return o.blocks
}

// read returns the frames that follow number after, up to the end of their block, and the number of the last of
// them. If the next frames were dropped, b begins later. If all were, b is empty. after must be less than the number of
// the newest frame.
func (o *output) read(n numbering, after uint64) (b runs.Block, last uint64) {
	blocks, last := o.kept(n), o.newest(n)
	if len(blocks) == 0 {
		return runs.Block{First: last + 1}, last
	}
	wanted := max(after+1, blocks[0].first(n))
	// A block in which n counts no frame begins at the same number as its successor, so the search passes it.
	next := sort.Search(len(blocks), func(i int) bool { return blocks[i].first(n) > wanted })
	if next < len(blocks) {
		last = blocks[next].first(n) - 1
	}
	return blocks[next-1].view(n).After(after), last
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

// remove takes o out of the cache, and frees its frames and its result.
func (c *outputCache) remove(o *output) {
	c.all = without(c.all, o)
	c.used -= o.memory
	// A reader that is still attached can then tell how many frames it has missed.
	*o = output{last: o.last, printed: o.printed}
}

// add adds a copy of data to o, as its next frame. Small frames share a block. add then drops old blocks to keep the
// limits for one run (c.each) and for the whole cache. isText says that a function has printed data.
func (c *outputCache) add(o *output, kind runs.Kind, data []byte, isText bool) {
	// A frame is its kind in one byte, the length of its data as a varint, and the data.
	var room [1 + binary.MaxVarintLen64]byte
	head := binary.AppendUvarint(append(room[:0], byte(kind)), uint64(len(data)))
	size := len(head) + len(data)
	if len(o.blocks) == o.stripped || len(o.blocks[len(o.blocks)-1].data)+size > blockSize {
		o.blocks = append(o.blocks, block{last: o.last, printed: o.printed})
	}
	b := &o.blocks[len(o.blocks)-1]
	if isText {
		b.hasText = true
		o.printed++
		o.textLength += size
	} else {
		o.last++
	}
	before := cap(b.data)
	b.data = append(append(slices.Grow(b.data, size), head...), data...)
	o.length += size
	// The cache counts allocated memory, so only growth of the capacity adds to it.
	c.addMemory(o, cap(b.data)-before)
	// Readers lose a block only if the rest still reaches the limit, so that each kind of reader has at least that much.
	for len(o.blocks) > o.stripped+1 && o.length-o.strippedLength-len(o.blocks[o.stripped].data) >= c.each {
		c.strip(o)
	}
	for o.stripped > 0 && o.length-o.textLength-len(o.blocks[0].data) >= c.each {
		c.dropStripped(o)
	}
	c.trim()
}

// finish marks o as the most recently ended output, and stores its result. A result that exceeds the whole cache is not
// kept.
func (c *outputCache) finish(o *output, result []byte) {
	c.all = append(without(c.all, o), o)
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
		c.shrink(c.victim())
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

// shrink takes a step toward freeing the memory of o. Its old messages or its text go first, whichever is larger, and its
// result goes last.
func (c *outputCache) shrink(o *output) {
	switch {
	case len(o.blocks) == 0:
		c.addMemory(o, -cap(o.result))
		o.result = nil
	case o.strippedLength > o.textLength:
		c.dropStripped(o)
	default:
		c.strip(o)
	}
}

// strip removes the printed text from the oldest block of o that is not stripped.
func (c *outputCache) strip(o *output) {
	i := o.stripped
	old := o.blocks[i]
	messages := old.view(withoutText).Data
	text := len(old.data) - len(messages)
	o.length, o.textLength = o.length-text, o.textLength-text
	o.strippedLength += len(messages)
	c.addMemory(o, -cap(old.data))
	switch {
	case len(messages) == 0:
		o.blocks = slices.Delete(o.blocks, i, i+1)
	// Rare messages between much text would otherwise have a block each.
	case i > 0 && len(o.blocks[i-1].data)+len(messages) <= blockSize:
		before := o.blocks[i-1].data
		o.blocks[i-1].data = append(o.blocks[i-1].data, messages...)
		c.addMemory(o, cap(o.blocks[i-1].data)-cap(before))
		o.blocks = slices.Delete(o.blocks, i, i+1)
	default:
		o.blocks[i] = block{last: old.last, data: messages}
		c.addMemory(o, cap(messages))
		o.stripped++
	}
}

// dropStripped drops the oldest block of o, which must be stripped.
func (c *outputCache) dropStripped(o *output) {
	data := o.blocks[0].data
	o.length, o.strippedLength = o.length-len(data), o.strippedLength-len(data)
	c.addMemory(o, -cap(data))
	o.blocks[0] = block{} // Let the garbage collector free the data.
	o.blocks, o.stripped = o.blocks[1:], o.stripped-1
}
