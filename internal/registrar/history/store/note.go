package store

import (
	"cmp"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

// A Note is something that the history keeps besides runs and events. A released note has no data.
type Note struct {
	ID       identity.UUID   `cbor:"1,keyasint"`
	Kind     NoteKind        `cbor:"2,keyasint"`
	Revision uint32          `cbor:"3,keyasint,omitempty"` // Of two notes with one id, the higher revision wins.
	Data     []byte          `cbor:"4,keyasint,omitempty"`
	Changed  time.Time       `cbor:"5,keyasint,omitzero"`
	Owner    string          `cbor:"6,keyasint,omitempty"` // Whom it counts against.
	Expiry   Expiry          `cbor:"7,keyasint,omitempty"` // Read it with [Entry.Expiry].
	List     journal.TraceID `cbor:"8,keyasint,omitzero"`  // The id under which the summary of a cancel is found.
	// ResultOf is set for a piece of a large result, which stays while a step needs that run.
	ResultOf *Lineage `cbor:"9,keyasint,omitempty"`
}

// A NoteKind says what the data of a note is.
type NoteKind uint8

// The kinds of notes.
const (
	NotePart          NoteKind = iota + 1 // A piece of a large request.
	NotePool                              // A name for which runs are accepted.
	NoteBatch                             // The limit or the pause of a batch.
	NoteSize                              // The size of a batch. It is never released, and ages as a run that has ended does. See also links.go.
	NoteCheckpoint                        // How long runs have worked, and nodes have been silent.
	NoteRetryTemplate                     // A run as it was assigned, with the request for its next attempt.
	NoteAttempt                           // The record of an attempt that was not the last, or one that names the retry of a run. It ages as a size does.
	NoteCancelMarker                      // The cancel of a tree, a batch or an owner.
	NoteSchedule                          // A schedule.
	NoteMachine                           // The record of a machine. Registrars write it, and the dispatcher ignores it.
	NoteSegment                           // A series of commits that have assigned runs.
	NoteHold                              // A hold that the next dispatcher must finish.
	NoteStreaks                           // The latest failures of functions. Registrars write it, and the dispatcher ignores it.
	NoteCall                              // The record of a failed call.
	NoteCancelSummary                     // One version of the summary of a cancel.
	NoteConversion                        // It names parts that are about to become pieces. It stays until it is released.
	NotePiece                             // A piece of a result, or of arguments, that a record has no room for.
	NoteWithdrawal                        // It has the id of a run that has never begun; see withdrawal.go. It is always released.
)

// An Expiry says when the limits of the history remove a note. So a store also handles kinds that it does not know.
type Expiry uint8

// The expiries. One of a later release counts as ExpiresAsRun.
const (
	ExpiresOnRelease Expiry = iota // No limit removes it until it is released.
	ExpiresAsRun                   // It ages as a run that has ended does.
	ExpiresFirst                   // It also ages, and a full store removes it before anything of a run.
	ExpiresAsCall                  // It also ages, and takes its room from [CallShare].
	ExpiresAsContent               // It also ages, and a full store removes it with the arguments, results and output of runs.
)

// Expiry returns how the note e expires. It is zero if e is no note.
func (e *Entry) Expiry() Expiry {
	switch {
	case e.Note == nil:
		return ExpiresOnRelease
	case e.hasKind(NoteSize), e.hasKind(NoteAttempt): // Their kind says it.
		return cmp.Or(e.Note.Expiry, ExpiresAsRun)
	}
	return e.Note.Expiry
}

// hasKind reports whether e is a note of that kind.
func (e *Entry) hasKind(kind NoteKind) bool { return e.Note != nil && e.Note.Kind == kind }

// IsRoutine reports whether e is among the least valuable entries, such as the event that an idle actor has stopped.
func (e *Entry) IsRoutine() bool {
	return e.Event != nil && e.Event.IsRoutineEnd() || e.Expiry() == ExpiresFirst
}

// IsWaiting reports whether e is a run that waits in the queue of the store. No node has it.
func (e *Entry) IsWaiting() bool {
	return e.IsOpen() && e.Record.Run.Stored && e.Record.Run.Node == identity.NodeID{}
}
