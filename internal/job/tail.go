package job

import (
	"slices"
	"sync"
)

// MaxTail is how many bytes of its last output the end of a job has.
const MaxTail = 8 << 10

// A tail keeps the last output of a program. The zero value is empty.
type tail struct {
	mu     sync.Mutex // Guards what follows.
	pieces []Output   // Each has either Stdout or Stderr.
	size   int
	isCut  bool
}

// maxPieces limits a tail whose program changes between its two outputs all the time.
const maxPieces = 256

// add appends a copy of o, and drops the oldest output beyond MaxTail bytes or maxPieces pieces. A piece is consecutive
// output of either stdout or stderr, never both.
func (t *tail) add(o Output) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.extend(o.Stdout, func(piece *Output) *[]byte { return &piece.Stdout })
	t.extend(o.Stderr, func(piece *Output) *[]byte { return &piece.Stderr })
	for t.size > MaxTail || len(t.pieces) > maxPieces {
		first := &t.pieces[0].Stdout
		if len(*first) == 0 {
			first = &t.pieces[0].Stderr
		}
		// With too many pieces, the oldest is dropped whole. Otherwise only the excess bytes are.
		n := len(*first)
		if len(t.pieces) <= maxPieces {
			n = min(n, t.size-MaxTail)
		}
		t.size, t.isCut = t.size-n, true
		if *first = (*first)[n:]; len(*first) == 0 {
			t.pieces = slices.Delete(t.pieces, 0, 1)
		}
	}
}

// extend appends data to the last piece if that is of the same stream, and otherwise to a new one. of selects Stdout or
// Stderr. t.mu is held. Only the last MaxTail bytes of data are kept, and isCut records the loss.
func (t *tail) extend(data []byte, of func(*Output) *[]byte) {
	if len(data) == 0 {
		return
	}
	if len(data) > MaxTail {
		data, t.isCut = data[len(data)-MaxTail:], true
	}
	if len(t.pieces) == 0 || len(*of(&t.pieces[len(t.pieces)-1])) == 0 {
		t.pieces = append(t.pieces, Output{})
	}
	last := of(&t.pieces[len(t.pieces)-1])
	*last, t.size = append(*last, data...), t.size+len(data)
}

// LastOutput returns the end of what the program of j has printed, and whether it has printed more. It is empty unless
// j runs a program.
func (j *Job) LastOutput() (pieces []Output, isCut bool) {
	j.mu.Lock()
	s := j.started
	j.mu.Unlock()
	if s == nil {
		return nil, false
	}
	s.tail.mu.Lock()
	defer s.tail.mu.Unlock()
	return slices.Clone(s.tail.pieces), s.tail.isCut
}
