package process

import "errors"

// ErrCannotTell is matched by the error of [Tree.StartedSince] and [Lineage.End] when processes cannot be listed
// reliably. Some may then run that were not found.
var ErrCannotTell = errors.New("cannot tell which processes are running")

// A Mark is a moment in the life of a [Tree]. It separates the processes that started before it from those that
// started after it. The zero Mark is earlier than every process.
//
// The kernel reports start times in ticks of 10 ms, which is too coarse. But it assigns process IDs in cyclic
// order, so the IDs order the processes that started within one tick.
type Mark struct {
	tick    int64 // The time since boot, in ticks.
	lastPID int   // The ID that the kernel had assigned last, or 0 if that is unknown.
}

// precedes reports whether m is earlier than the start of the process that got pid in the given tick. IDs wrap
// around at pidMax. In doubt it reports true, so that no new process is missed.
func (m Mark) precedes(pid int, tick int64, pidMax int) bool {
	if tick != m.tick {
		return tick > m.tick
	}
	if m.lastPID == 0 || pidMax == 0 {
		return true
	}
	// No machine uses half of its IDs in one tick.
	ahead := (pid - m.lastPID + pidMax) % pidMax
	return ahead > 0 && ahead < pidMax/2
}
