package store

import (
	"crypto/sha256"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

// SummaryEntry returns the entry for one version of the summary of a cancel that began at that time. [Store.Events]
// finds it under the id of its list.
func SummaryEntry(list journal.TraceID, at time.Time, data []byte) *Entry {
	// Equal summaries of several registrars get one id, which sorts by the time.
	id, sum := FirstID(at), sha256.Sum256(data)
	copy(id[6:], sum[:])
	return &Entry{Note: summaryNote(id, list, at, data)}
}

func summaryNote(id identity.UUID, list journal.TraceID, at time.Time, data []byte) *Note {
	return &Note{ID: id, Kind: NoteCancelSummary, Expiry: ExpiresFirst, List: list, Changed: at, Data: data}
}

// IsSummary reports whether e is the summary of a cancel. e may be nil.
func (e *Entry) IsSummary() bool {
	return e != nil && e.hasKind(NoteCancelSummary)
}
