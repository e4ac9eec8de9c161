package runs

import (
	"bytes"
	"iter"
	"math"
	"slices"
)

// A Cursor is the position of a reader in the output of a run.
type Cursor struct {
	At, To  uint64 // The reader has the frames up to At, and wants those up to To.
	partial uint64 // The number of the frame in which the reader's first line begins, if it begins within one.
	skip    int    // The bytes of that frame before that line.
}

// Cursor returns the position at which v begins. last is the number of the newest frame. newestFirst yields the blocks
// that are kept, which may overlap.
func (v View) Cursor(last uint64, newestFirst iter.Seq[Block]) Cursor {
	v.After = max(v.After, last-last%framesPerAttempt) // The numbers of earlier attempts are no gap.
	// Keep At below the maximum. Otherwise a reader that follows the run would get the End at once.
	c := Cursor{At: min(v.After, math.MaxUint64-1), To: math.MaxUint64}
	if v.OnlyEnd {
		c.At = c.To - 1 // No frame has such a number, so the reader waits for the end.
	} else if v.Tail != nil {
		if after, skip := tail(newestFirst, last, *v.Tail); after >= c.At {
			c.At = after
			c.partial = after + 1
			c.skip = skip
		}
	}
	if v.NoFollow {
		c.To = last
	}
	return c
}

// tail returns where the last n lines of the frames up to last begin: skip bytes into the frame that follows after. A
// value counts as one line, and so does a last line without a newline.
func tail(newestFirst iter.Seq[Block], last, n uint64) (after uint64, skip int) {
	after = last
	if n == 0 {
		return after, 0
	}
	isLastLine := true
	for b := range newestFirst {
		for _, f := range slices.Backward(slices.Collect(b.Frames())) {
			if f.Seq > after {
				continue
			}
			after = f.Seq - 1
			if f.Kind == Value {
				if n--; n == 0 {
					return after, 0
				}
				continue
			}
			text := f.Text()
			if isLastLine && len(text) > 0 {
				text, isLastLine = bytes.TrimSuffix(text, []byte("\n")), false
			}
			for i := bytes.LastIndexByte(text, '\n'); i >= 0; i = bytes.LastIndexByte(text[:i], '\n') {
				if n--; n == 0 && i+1 == len(f.Data) {
					return f.Seq, 0
				} else if n == 0 {
					return after, i + 1
				}
			}
		}
	}
	return after - min(after, n), 0 // If frames are missing there, the reader is told.
}

// CutFirst removes from b what precedes the reader's first line.
func (c *Cursor) CutFirst(b *Block) {
	if f, rest, ok := b.Cut(); ok && c.skip > 0 && f.Seq == c.partial {
		b.Data = append(AppendFrame(nil, f.Kind, f.Data[c.skip:]), rest.Data...)
	}
}
