package shim

import "encoding/binary"

// The kinds of a [DeadlineOrder], and its first byte.
const (
	Add     = 0xFD // Adds a deadline, unless that has passed. The shim answers with [Added].
	Extend  = 0xFC // Moves a deadline to a later time, if the shim still has it.
	Remove  = 0xFB
	Replace = 0xFA // Replaces the deadlines of all jobs by this one, or by none if At is zero.
)

// ProgramID is the ID of [Job].Deadline.
const ProgramID = 0

// A DeadlineOrder changes one deadline of a tree. The shim kills the tree when any of its deadlines passes.
type DeadlineOrder struct {
	Kind byte
	ID   uint64 // With [Job].IsWorker, it is the id of a job in the worker's frames.
	At   int64  // In nanoseconds of CLOCK_BOOTTIME, which runs during suspend.
}

// Encode returns the bytes of o.
func (o DeadlineOrder) Encode() []byte {
	b := binary.LittleEndian.AppendUint64([]byte{o.Kind}, o.ID)
	return binary.LittleEndian.AppendUint64(b, uint64(o.At))
}
