package runs

import (
	"github.com/tandem-actors/tandem/internal/base/tagged"
	"github.com/tandem-actors/tandem/journal"
)

// MayBeTagged reports whether a run may answer in the format of package tagged. Only its arguments tell, and they are
// not always kept. record may be nil.
func MayBeTagged(record *journal.RunRecord) bool {
	if record == nil {
		return true
	}
	lacksArgs := record.Args == nil && (record.NoArgs || record.Partial)
	return lacksArgs || tagged.IsArguments(record.Args)
}

// Shown returns f with its value as view shows it.
func (f Frame) Shown(view tagged.View) Frame {
	if f.Kind == Value {
		f.Data = view(f.Data)
	}
	return f
}
