package store

import (
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/stored/records"
)

// Upgrade brings e into today's form. Each reader calls it for a valid entry that it has just decoded.
func (e *Entry) Upgrade() {
	switch {
	case e.Record != nil:
		records.UpgradeRun(&e.Record.Run)
		records.UpgradeWaiting(e.Waiting)
		if w := e.Waiting; w != nil && w.Cancel != nil {
			e.Cancel, w.Cancel = w.Cancel, nil
		}
	case e.Note != nil && e.Note.Expiry == ExpiresOnRelease:
		if owner, isCall := records.CallOwner(e.Note.Owner); isCall {
			e.Note = callNote(e.Note.ID, owner, e.Note.Data)
		}
	case e.KeptCancel != nil && e.CancelSpan != [25]byte{}:
		e.KeptCancel.Span, e.CancelSpan = e.CancelSpan, [25]byte{}
	case e.Event != nil:
		if list, data, isSummary := records.Summary(e.Event); isSummary {
			e.Note = summaryNote(e.ID(), list, e.Event.Time, data)
			e.Event, e.Node = nil, identity.NodeID{}
		}
	}
}
