package runs

import (
	"encoding/binary"
	"iter"
	"slices"
	"sort"

	"github.com/tandem-actors/tandem/internal/job"
)

// A Kind says what the data of a frame is.
type Kind byte

// The kinds of frames.
const (
	Value  Kind = iota + 1 // A message of an endpoint, as JSON.
	Stdout                 // Bytes of a program's standard output.
	Stderr                 // Bytes of a program's standard error.
)

// A Frame is a piece of the output of a run.
type Frame struct {
	Seq  uint64 // The first one is 1.
	Kind Kind
	Data []byte
}

// Text returns the frame for people. A value becomes a line: a string as it is, other values as JSON.
func (f Frame) Text() []byte {
	if f.Kind != Value {
		return f.Data
	}
	return job.Line(f.Data)
}

// A block holds frames in a row, each as its kind, its length and its data. Bytes of a block never
// change, so readers share them.
type block struct {
	First uint64 // The number of its first frame.
	Data  []byte
}

// blockSize is how many bytes of small frames share a block.
const blockSize = 16 << 10

// cut returns the first frame of b and the rest. ok is false if b has no whole frame.
func (b block) cut() (f Frame, rest block, ok bool) {
	if len(b.Data) == 0 {
		return f, b, false
	}
	size, n := binary.Uvarint(b.Data[1:])
	if n <= 0 || size > uint64(len(b.Data)-1-n) {
		return f, b, false
	}
	data := b.Data[1+n:]
	return Frame{b.First, Kind(b.Data[0]), data[:size:size]}, block{b.First + 1, data[size:]}, true
}

// appendFrame appends a frame to the data of a block.
func appendFrame(to []byte, kind Kind, data []byte) []byte {
	return append(binary.AppendUvarint(append(to, byte(kind)), uint64(len(data))), data...)
}

// after returns the frames of b whose numbers are higher than seq. Its Data is empty if there are none.
func (b block) after(seq uint64) block {
	for ok := true; ok; {
		var rest block
		if _, rest, ok = b.cut(); ok && b.First > seq {
			return b
		}
		b = rest
	}
	return block{First: b.First}
}

// frames yields the frames of b.
func (b block) frames() iter.Seq[Frame] {
	return func(yield func(Frame) bool) {
		for f, rest, ok := b.cut(); ok && yield(f); {
			f, rest, ok = rest.cut()
		}
	}
}

// An output is what is kept of one run: its latest frames, and its result.
type output struct {
	blocks []block
	last   uint64 // The number of the newest frame that there was.
	result []byte
	length int // Bytes in blocks.
	memory int // Bytes allocated for blocks and result.
	ended  bool
}

// read returns the frames that follow number after, up to the end of their block, and the number of the last of
// them. If the next frames were dropped, b begins later. If all were, b is empty. after must be less than
// o.last.
func (o *output) read(after uint64) (b block, last uint64) {
	if len(o.blocks) == 0 {
		return block{First: o.last + 1}, o.last
	}
	// next is the block after the one with frame after+1. If that frame was dropped, the oldest block takes its place.
	next := max(1, sort.Search(len(o.blocks), func(i int) bool { return o.blocks[i].First > after+1 }))
	b = o.blocks[next-1].after(after)
	if next < len(o.blocks) {
		return b, o.blocks[next].First - 1
	}
	return b, o.last
}

// A store bounds the output of all runs of a node. When a run has more than its limit, it loses its
// oldest frames, but never the newest. When all together have too much, see victim.
type store struct {
	each, total int // The limits for one run and for all runs, in bytes.
	used        int
	all         []*output // Those that have ended are in the order of their ends.
}

// open returns a new output, which counts toward the total limit until remove is called.
func (s *store) open() *output {
	s.all = append(s.all, new(output))
	return s.all[len(s.all)-1]
}

// remove drops all of o.
func (s *store) remove(o *output) {
	s.all = slices.DeleteFunc(s.all, func(other *output) bool { return other == o })
	s.used -= o.memory
	*o = output{last: o.last} // A reader that is still attached can then tell how many frames it has missed.
}

// add adds a copy of data to o, as its next frame.
func (s *store) add(o *output, kind Kind, data []byte) {
	var room [1 + binary.MaxVarintLen64]byte
	head := binary.AppendUvarint(append(room[:0], byte(kind)), uint64(len(data)))
	size := len(head) + len(data)
	o.last++
	if len(o.blocks) == 0 || len(o.blocks[len(o.blocks)-1].Data)+size > blockSize {
		o.blocks = append(o.blocks, block{First: o.last})
	}
	b := &o.blocks[len(o.blocks)-1]
	before := cap(b.Data)
	b.Data = append(append(slices.Grow(b.Data, size), head...), data...)
	o.length += size
	s.count(o, cap(b.Data)-before)
	// Drop a block only if the rest still reaches the limit, so that a run keeps at least that much.
	for len(o.blocks) > 1 && o.length-len(o.blocks[0].Data) >= s.each {
		s.drop(o)
	}
	s.trim()
}

// finish gives o its result. That is dropped at once only if it is larger than the total limit.
func (s *store) finish(o *output, result []byte) {
	s.all = append(slices.DeleteFunc(s.all, func(other *output) bool { return other == o }), o)
	o.ended = true
	if cap(result) <= s.total {
		o.result = result
		s.count(o, cap(result))
		s.trim()
	}
}

// count adds memory, which may be negative, to the bytes that o and the store use.
func (s *store) count(o *output, memory int) {
	o.memory += memory
	s.used += memory
}

// trim drops output until all of it fits.
func (s *store) trim() {
	for s.used > s.total {
		s.drop(s.victim())
	}
}

// victim returns the output that loses something because all together have too much. Runs that ended long ago lose
// first, because their readers have had the most time. But no run pushes out one that has said little, and running ones
// push out results only to get half of the memory.
func (s *store) victim() *output {
	var loudest, newest *output
	running := 0
	for _, o := range s.all {
		if o.ended {
			newest = o
		} else {
			running += o.memory
		}
		if len(o.blocks) > 0 && (loudest == nil || o.length > loudest.length) {
			loudest = o
		}
	}
	little := s.total / (4 * len(s.all))
	for _, o := range s.all {
		if o.ended && o != newest && o.memory > little && (len(o.blocks) > 0 || running <= s.total/2) {
			return o
		}
	}
	if loudest != nil {
		return loudest
	}
	return s.all[slices.IndexFunc(s.all, func(o *output) bool { return o.memory > 0 })] // The oldest result.
}

// drop drops the oldest block of o or, if there is none, its result.
func (s *store) drop(o *output) {
	if len(o.blocks) == 0 {
		s.count(o, -cap(o.result))
		o.result = nil
		return
	}
	o.length -= len(o.blocks[0].Data)
	s.count(o, -cap(o.blocks[0].Data))
	o.blocks[0] = block{} // Let the garbage collector free the data.
	o.blocks = o.blocks[1:]
}
