package runs

import (
	"github.com/tandem-actors/tandem/internal/codec/tagged"
	"github.com/tandem-actors/tandem/journal"
)

// MayBeTagged reports whether the values of a run may be JSON with type tags (package tagged). A run answers in that
// format if its arguments had it. If the record is nil, or lacks the arguments because they were dropped or never
// reported, the format cannot be ruled out.
func MayBeTagged(record *journal.RunRecord) bool {
	if record == nil {
		return true
	}
	lacksArgs := record.Args == nil && (record.NoArgs || record.Partial)
	return lacksArgs || tagged.IsArguments(record.Args)
}

// Shown returns f with its JSON value formatted for people by view. Frames of standard output or error are unchanged.
func (f Frame) Shown(view tagged.View) Frame {
	if f.Kind == Value {
		f.Data = view(f.Data)
	}
	return f
}
