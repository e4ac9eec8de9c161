package history

import (
	"github.com/tandem-actors/tandem/internal/base/uncertain"
	"github.com/tandem-actors/tandem/journal"
)

// Scan returns the first runs that q selects. Unlike [History.Page], it takes any limit, and asks no nodes. So it is
// quick, and may lag behind. Summaries of arguments are left out unless q may see private data.
func (h *History) Scan(q journal.RunQuery) journal.RunList {
	// The query wants failed calls too. withCalls clears the flag, and calls Scan again for the runs.
	if q.Calls {
		return h.withCalls(q, h.Scan)
	}
	c := h.nodeSnapshot()
	f, _ := h.readRuns(q, c) // f.Incomplete has the error.
	list := journal.RunList{Runs: make([]journal.Run, len(f.Entries)), More: f.More, Doubt: uncertain.Reason(f.Incomplete), Oldest: f.Oldest.UTC(), Trimmed: f.Trimmed}
	for i, e := range f.Entries {
		// A run whose node does not answer is shown as unknown.
		list.Runs[i] = c.displayedRun(e)
		if !q.Private {
			list.Runs[i].Summary = ""
		}
	}
	return list
}
