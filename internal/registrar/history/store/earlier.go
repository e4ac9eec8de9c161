package store

import (
	"crypto/sha256"
	"strings"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

// Release 0.6.0 never removes a note whose kind it does not know, does not list it, and drops its Expiry. So failed calls
// and summaries of cancels are still written in the forms that it knows. A store keeps each entry in the form in which it
// came, and reads both through [Entry.AsNote].
//
// When release 0.6.0 no longer has to read what is written, delete the two functions whose names begin with toEarlier.
// The others stay, because stored data of every release must open.

// earlierExpiry returns how a note without an Expiry expires.
func earlierExpiry(kind NoteKind) Expiry {
	if kind == NoteSize || kind == NoteAttempt {
		return ExpiresAsRun
	}
	return ExpiresOnRelease
}

// toEarlierCall returns a [NoteCall] as the size of a batch, which ages. The account in place of its owner tells it apart.
func toEarlierCall(e *Entry) *Entry {
	n := e.Note
	return &Entry{Note: &Note{ID: n.ID, Kind: NoteSize, Owner: callPrefix + n.Owner, Data: n.Data}}
}

func isEarlierCall(e *Entry) bool {
	return e.Note != nil && e.Note.Expiry == ExpiresOnRelease && strings.HasPrefix(e.Note.Owner, callPrefix)
}

// fromEarlierCall is the reverse of toEarlierCall.
func fromEarlierCall(e *Entry) *Note {
	return callNote(e.Note.ID, strings.TrimPrefix(e.Note.Owner, callPrefix), e.Note.Data)
}

// earlierSummaryKind is the kind of the events that stand for summaries.
const earlierSummaryKind journal.Kind = "cancel_summary"

// toEarlierSummary returns a [NoteCancelSummary] as an event that has the id of its list in place of a trace.
func toEarlierSummary(e *Entry) *Entry {
	n := e.Note
	// The id of an event follows from its node, so equal summaries of several registrars are stored once.
	sum := sha256.Sum256(n.Data)
	node := identity.NodeID{Name: "history", UUID: identity.UUID(sum[:])}
	event := &journal.Event{Kind: earlierSummaryKind, Time: n.Changed, Trace: n.List, Cause: string(n.Data)}
	// That makes it a routine end, which a full store evicts before anything of a run.
	event.Canceller, event.Reason = identity.ActorID{Name: node.Name, UUID: node.UUID, Node: node}, "it was idle"
	return &Entry{Event: event, Node: node}
}

func isEarlierSummary(e *Entry) bool {
	return e.Event != nil && e.Event.Kind == earlierSummaryKind && e.Event.IsRoutineEnd()
}

// fromEarlierSummary is the reverse of toEarlierSummary, except for the id.
func fromEarlierSummary(e *Entry) *Note {
	return summaryNote(e.ID(), e.Event.Trace, e.Event.Time, []byte(e.Event.Cause))
}
