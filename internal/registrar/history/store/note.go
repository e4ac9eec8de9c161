package store

import (
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// A Note is something that the queue keeps besides its runs. It stays until it is released, and then has no data.
type Note struct {
	ID       identity.UUID `cbor:"1,keyasint"`
	Kind     NoteKind      `cbor:"2,keyasint"`
	Revision uint32        `cbor:"3,keyasint,omitempty"` // Of two notes with one id, the higher revision wins.
	Data     []byte        `cbor:"4,keyasint,omitempty"`
	Changed  time.Time     `cbor:"5,keyasint,omitzero"`
	Owner    string        `cbor:"6,keyasint,omitempty"` // Whom it counts against.
}

// A NoteKind says what the data of a note is.
type NoteKind uint8

// The kinds of notes.
const (
	NotePart          NoteKind = iota + 1 // A piece of a large request.
	NotePool                              // A name for which runs are accepted.
	NoteBatch                             // The limit or the pause of a batch.
	NoteSize                              // The size of a batch. It is never released, and ages as a run that has ended does. See also call.go and links.go.
	NoteCheckpoint                        // How long runs have worked, and nodes have been silent.
	NoteRetryTemplate                     // A run as it was assigned, with the request for its next attempt.
	NoteAttempt                           // The record of an attempt that was not the last, or one that names the retry of a run. It ages as a size does.
	NoteCancelMarker                      // The cancel of a tree, a batch or an owner.
	NoteSchedule                          // A schedule.
	NoteMachine                           // The record of a machine. Registrars write it, and the dispatcher ignores it.
	NoteSegment                           // A series of commits that have assigned runs.
	NoteHold                              // A hold that the next dispatcher must finish.
	NoteStreaks                           // The latest failures of functions. Registrars write it, and the dispatcher ignores it.
)

// ages reports whether notes of this kind are removed by the limits of the history, and never released.
func (k NoteKind) ages() bool { return k == NoteSize || k == NoteAttempt }

// IsWaiting reports whether e is a run that waits in the queue of the store. No node has it.
func (e *Entry) IsWaiting() bool {
	return e.IsOpen() && e.Record.Run.Stored && e.Record.Run.Node == identity.NodeID{}
}
