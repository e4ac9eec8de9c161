package runapi

import (
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// Limits of a [QueueAll]: the number of its runs, and the sum of their sizes.
const (
	MaxNewRuns  = 256
	MaxNewBytes = 64 << 10
)

// A NewRun has what differs between the runs of a [QueueAll].
type NewRun struct {
	ID      identity.UUID
	Arg     []byte       `cbor:",omitempty"`
	Command *Command     `cbor:",omitempty"`
	Options runopt.Plain `cbor:",omitzero"`
}

// Size returns the bytes of the argument of r, and of the ids for which it waits.
func (r *NewRun) Size() int {
	size := len(r.Arg) + len(r.Options.After)*len(r.ID)
	if r.Command == nil {
		return size
	}
	for _, arg := range r.Command.Args {
		size += len(arg)
	}
	for name, text := range r.Command.Env {
		size += len(name) + len(text)
	}
	return size + len(r.Command.Dir)
}
