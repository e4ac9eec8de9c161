package history

import (
	"cmp"

	"github.com/tandem-actors/tandem/journal"
)

// Scan returns the first runs that q selects. Unlike [History.Page], it takes any limit, and asks neither nodes nor other
// registrars. So it is quick, and may lag behind.
func (h *History) Scan(q journal.RunQuery) journal.RunList {
	c := h.census()
	f := h.coverage(q)
	entries, more, err := h.entries.Runs(h.done, q, c.selector(&q))
	list := journal.RunList{Runs: make([]journal.Run, len(entries)), More: more, Doubt: cmp.Or(h.doubtOf(err), f.Doubt), Oldest: f.Oldest.UTC(), Trimmed: f.Trimmed}
	for i, e := range entries {
		list.Runs[i] = c.judge(e)
		if !q.Private {
			list.Runs[i].Summary = ""
		}
	}
	return list
}
