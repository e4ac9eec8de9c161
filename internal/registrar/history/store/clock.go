package store

import (
	"slices"
	"time"
)

// A moment is a time of one file, in milliseconds. It passes only while the file is open, with the monotonic clock.
type moment int64

const (
	firstMoment moment = 1 << 42 // That of a new file. It leaves room for entries that are older.
	neverAges   moment = 1 << 62 // The moment of an entry that does not age.

	maxJumps = 128
)

func (m moment) minus(d time.Duration) moment { return m - moment(d.Milliseconds()) }

// since returns how long after earlier m is, between zero and a century.
func (m moment) since(earlier moment) time.Duration {
	return time.Duration(min(max(m-earlier, 0), 100*365*24*3600e3)) * time.Millisecond
}

// A clock relates the time of a file to the wall clock, which may be wrong. It is a value, and does no I/O.
//
// The wall clock jumps when it is set, and when the file was closed or the machine asleep. Nothing tells these apart.
// So only a small jump counts as time that has passed, and a jump back undoes it.
type clock struct {
	Now    moment `cbor:"1,keyasint"`
	Offset int64  `cbor:"2,keyasint"`           // The wall clock in Unix milliseconds, minus Now.
	Jumps  []jump `cbor:"3,keyasint,omitempty"` // The oldest first. Forgetting one only makes entries seem younger.
}

// A jump is a change of [clock.Offset].
type jump struct {
	_      struct{} `cbor:",toarray"`
	At     moment
	By     int64
	Counts bool // Toward the age of entries.
}

// isCorrectedBy reports whether a later jump of the wall clock, by so many milliseconds, undoes j at least in part. Any
// backward jump corrects a forward one. Forward jumps also come from ordinary downtime, so one corrects a backward jump
// only if it is at least half as large.
func (j *jump) isCorrectedBy(by int64) bool {
	if j.By > 0 {
		return by < 0
	}
	return j.By < 0 && by > 0 && by >= -j.By/2
}

// advance returns c after elapsed monotonic time, when the wall clock says wall. A difference of a second or more
// between the two is a jump. It first cancels earlier jumps in the other direction, because the clock was probably
// corrected, and the rest is recorded. A forward jump of at most trusted counts toward the age of the history's
// entries. A larger one does not, so that a wrong clock cannot expire them.
func (c clock) advance(elapsed moment, wall time.Time, trusted time.Duration) clock {
	c.Now += elapsed
	// Offset is the wall clock minus Now as of the last jump, in milliseconds.
	by := wall.UnixMilli() - int64(c.Now) - c.Offset
	if -1000 < by && by < 1000 {
		return c
	}
	// Other copies of the clock share the slice.
	c.Offset, c.Jumps = c.Offset+by, slices.Clone(c.Jumps)
	// Backward jumps pass this test too, but never age an entry.
	isTrusted := by <= trusted.Milliseconds()
	for i := len(c.Jumps) - 1; i >= 0; i-- {
		// Downtime also causes forward jumps, so one corrects a backward jump only if it is at least half as large.
		if j := &c.Jumps[i]; j.isCorrectedBy(by) {
			// The smaller of the two magnitudes cancels out.
			undone := min(max(by, -by), max(j.By, -j.By))
			if by < 0 {
				undone = -undone
			}
			j.By, by = j.By+undone, by-undone
		}
	}
	c.Jumps = slices.DeleteFunc(append(c.Jumps, jump{At: c.Now, By: by, Counts: isTrusted}), func(j jump) bool { return j.By == 0 })
	// Forgetting the oldest jumps is safe, because it only makes entries seem younger.
	c.Jumps = c.Jumps[max(0, len(c.Jumps)-maxJumps):]
	return c
}

// ago returns what c.Now was d ago. c.Now stands still while the history file is closed, so downtime appears as a
// forward jump of the wall clock. Small jumps (Counts) are taken for elapsed time. Large ones are not, because the wall
// clock may be wrong. c.Jumps has the oldest first.
func (c clock) ago(d time.Duration) moment {
	m := c.Now.minus(d)
	for _, j := range slices.Backward(c.Jumps) {
		if j.Counts && j.By > 0 && j.At > m {
			// A jump after m uses up a part of d. If d ends within the jump, the result is the time of the jump.
			m = min(m+moment(j.By), j.At)
		}
	}
	return m
}

// wall converts m, a reading of a clock that runs only while the history file is open, to the range of wall-clock times
// that it may stand for. Each forward jump of the wall clock since m was either downtime, which puts m earlier, or a
// correction of the clock, which does not. earliest takes all jumps for downtime, and latest only the small, trusted
// ones (Counts).
func (c clock) wall(m moment) (earliest, latest time.Time) {
	// Offset is the wall clock minus c.Now, in milliseconds.
	first := int64(min(m, c.Now)) + c.Offset
	last := first
	for _, j := range c.Jumps {
		if j.By > 0 && j.At > m {
			first -= j.By
			if j.Counts {
				last -= j.By
			}
		}
	}
	return time.UnixMilli(first).UTC(), time.UnixMilli(last).UTC()
}
