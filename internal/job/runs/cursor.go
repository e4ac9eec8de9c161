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
// that are kept, which may overlap. The reader then gets the frames of output after At, up to and including To.
func (v View) Cursor(last uint64, newestFirst iter.Seq[Block]) Cursor {
	// Each attempt has its own range of frame numbers. Skip those of earlier attempts, which would look like a gap.
	v.After = max(v.After, last-last%framesPerAttempt)
	// Keep At below the maximum. Otherwise a reader that follows the run would get the End at once.
	c := Cursor{At: min(v.After, math.MaxUint64-1), To: math.MaxUint64}
	if v.OnlyEnd {
		c.At = c.To - 1 // No frame has such a number, so the reader waits for the end.
	} else if v.Tail != nil {
		// Tail asks for the last lines, which begin skip bytes into the frame with the number c.partial. It never moves
		// the reader backward.
		if after, skip := tail(newestFirst, last, *v.Tail); after >= c.At {
			c.At = after
			c.partial = after + 1
			c.skip = skip
		}
	}
	// The reader wants only the output that exists now.
	if v.NoFollow {
		c.To = last
	}
	return c
}

// tail returns where the last n lines of a run's output begin: skip bytes into the frame with the number after+1.
// Frames are the numbered pieces of the output, and a block holds consecutive ones. Frames beyond last are ignored. A
// frame with a JSON value instead of text counts as one line, and so does a last line without a newline.
func tail(newestFirst iter.Seq[Block], last, n uint64) (after uint64, skip int) {
	after = last
	if n == 0 {
		return after, 0
	}
	isLastLine := true
	for b := range newestFirst {
		for _, f := range slices.Backward(slices.Collect(b.Frames())) {
			// Blocks may overlap, so skip frames that were already counted, or are newer than last.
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
			// The final newline ends the last line, and begins no new one.
			if isLastLine && len(text) > 0 {
				text, isLastLine = bytes.TrimSuffix(text, []byte("\n")), false
			}
			for i := bytes.LastIndexByte(text, '\n'); i >= 0; i = bytes.LastIndexByte(text[:i], '\n') {
				// If the newline is the frame's last byte, the wanted lines begin with the next frame.
				if n--; n == 0 && i+1 == len(f.Data) {
					return f.Seq, 0
				} else if n == 0 {
					return after, i + 1
				}
			}
		}
	}
	// The kept frames have too few lines. Go back one frame for each missing line, so that the reader is told of a gap
	// if older frames were dropped.
	return after - min(after, n), 0
}

// CutFirst removes from b what precedes the reader's first line. A reader of the last lines may begin c.skip bytes into
// the frame numbered c.partial.
func (c *Cursor) CutFirst(b *Block) {
	if f, rest, ok := b.Cut(); ok && c.skip > 0 && f.Seq == c.partial {
		b.Data = append(AppendFrame(nil, f.Kind, f.Data[c.skip:]), rest.Data...)
	}
}
