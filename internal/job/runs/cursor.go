package runs

import (
	"bytes"
	"iter"
	"math"
	"slices"
)

// A cursor is the position of a reader in the output of a run.
type cursor struct {
	wasQueued bool // The reader was told that the run, which is from the queue of the registrars, has not begun.

	at, to  uint64  // The reader has the frames up to at, and wants those up to to.
	partial uint64  // The number of the frame in which the reader's first line begins, if it begins within one.
	skip    int     // The bytes of that frame before that line.
	pieces  []piece // The unread parts of the segment of the log that was loaded last.
}

// cursor returns the position at which v begins. last is the number of the newest frame. newestFirst yields the blocks
// that are kept, which may overlap.
func (v View) cursor(last uint64, newestFirst iter.Seq[block]) cursor {
	// Keep at below the maximum. Otherwise a reader that follows the run would get the End at once.
	c := cursor{at: min(v.After, math.MaxUint64-1), to: math.MaxUint64}
	if v.OnlyEnd {
		c.at = c.to - 1 // No frame has such a number, so the reader waits for the end.
	} else if v.Tail != nil {
		if after, skip := tail(newestFirst, last, *v.Tail); after >= c.at {
			c.at = after
			c.partial = after + 1
			c.skip = skip
		}
	}
	if v.NoFollow {
		c.to = last
	}
	return c
}

// tail returns where the last n lines of the frames up to last begin: skip bytes into the frame that follows after. A
// value counts as one line, and so does a last line without a newline.
func tail(newestFirst iter.Seq[block], last, n uint64) (after uint64, skip int) {
	after = last
	if n == 0 {
		return after, 0
	}
	isLastLine := true
	for b := range newestFirst {
		for _, f := range slices.Backward(slices.Collect(b.frames())) {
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

// cutFirst removes from b what precedes the reader's first line.
func (c *cursor) cutFirst(b *block) {
	if f, rest, ok := b.cut(); ok && c.skip > 0 && f.Seq == c.partial {
		b.Data = append(appendFrame(nil, f.Kind, f.Data[c.skip:]), rest.Data...)
	}
}
