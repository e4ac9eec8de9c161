package runs

import (
	"encoding/binary"
	"iter"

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
	// InLog says that the run is of a function that has printed, and that the reader has [View].Logs. Only a [Reader]
	// gets it.
	InLog bool
}

// Text returns the frame for people. A value becomes a line: a string as it is, other values as JSON.
func (f Frame) Text() []byte {
	if f.Kind != Value {
		return f.Data
	}
	return job.Line(f.Data)
}

// A Block holds frames in a row, each as its kind, its length and its data. Bytes of a block never
// change, so readers share them.
type Block struct {
	First uint64 // The number of its first frame.
	Data  []byte
}

// Cut returns the first frame of b and the rest. ok is false if b has no whole frame. A frame is encoded as one byte
// for its kind, its length as a varint, and its data. b.First is its number.
func (b Block) Cut() (f Frame, rest Block, ok bool) {
	if len(b.Data) == 0 {
		return f, b, false
	}
	size, n := binary.Uvarint(b.Data[1:])
	if n <= 0 || size > uint64(len(b.Data)-1-n) {
		return f, b, false
	}
	data := b.Data[1+n:]
	return Frame{Seq: b.First, Kind: Kind(b.Data[0]), Data: data[:size:size]}, Block{b.First + 1, data[size:]}, true
}

// AppendFrame appends a frame to the data of a block.
func AppendFrame(to []byte, kind Kind, data []byte) []byte {
	return append(binary.AppendUvarint(append(to, byte(kind)), uint64(len(data))), data...)
}

// After returns the frames of b whose numbers are higher than seq. Its Data is empty if there are none. Cut splits off
// the first frame, whose number is b.First, and fails if no whole frame is left.
func (b Block) After(seq uint64) Block {
	for ok := true; ok; {
		var rest Block
		if _, rest, ok = b.Cut(); ok && b.First > seq {
			return b
		}
		b = rest
	}
	return Block{First: b.First}
}

// Frames yields the frames of b.
func (b Block) Frames() iter.Seq[Frame] {
	return func(yield func(Frame) bool) {
		for f, rest, ok := b.Cut(); ok && yield(f); {
			f, rest, ok = rest.Cut()
		}
	}
}
