package history

import (
	"cmp"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/uncertain"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// Scan returns the first runs that q selects. Unlike [History.Page], it takes any limit, and asks no nodes. So it is
// quick, and may lag behind. Summaries of arguments are left out unless q may see private data.
func (h *History) Scan(q journal.RunQuery) journal.RunList {
	list, _ := h.ScanSorted(q)
	return list
}

// ScanSorted scans the store, and also returns the sort ids of the runs, which tell when these were queued.
func (h *History) ScanSorted(q journal.RunQuery) (journal.RunList, queue.SortIDs) {
	return runFinder(scanRuns).answer(h, q)
}

// scanRuns is the [runFinder] that reads only the store.
func scanRuns(h *History, q journal.RunQuery) (journal.RunList, queue.SortIDs) {
	c := h.snapshotOf(everyNode)
	f, _ := h.readRuns(q, c) // f.Incomplete has the error.
	list := journal.RunList{Runs: make([]journal.Run, len(f.Entries)), More: f.More, Doubt: uncertain.Reason(f.Incomplete), Oldest: f.Oldest.UTC(), Trimmed: f.Trimmed}
	for i, e := range f.Entries {
		// A run whose node does not answer is shown as unknown.
		list.Runs[i] = c.displayedRun(e)
		if !q.Private {
			list.Runs[i].Summary = ""
		}
	}
	return list, sortIDsOf(f.Entries)
}

// ScanCalls returns the first failed calls that q selects, without any runs.
func (h *History) ScanCalls(q journal.RunQuery) journal.RunList {
	if q.Before == (identity.UUID{}) { // Only the first page can lack calls that have just arrived.
		h.awaitCalls()
	}
	calls, more, err := h.entries.Calls(h.lifetime, q)
	list := journal.RunList{Runs: calls, More: more, Doubt: uncertain.Reason(h.uncertainAfter(err))}
	if err == nil && len(calls) > 0 && h.droppedCalls() > 0 {
		list.Doubt = "the history has not kept every failed call"
	}
	for i := 0; !q.Private && i < len(calls); i++ {
		calls[i].Summary = ""
	}
	return list
}

// Records reads the records of many runs, failed calls or earlier attempts at once, and skips unknown ids. They are as the
// store has them: the caller must neither modify them nor show them to users.
func (h *History) Records(ids []identity.UUID) (found map[identity.UUID]*journal.RunRecord, incomplete error) {
	entries, err := h.entries.Get(h.lifetime, ids, true /* with bodies */)
	found = make(map[identity.UUID]*journal.RunRecord)
	for _, e := range entries {
		if e == nil {
			continue
		}
		if e.Record != nil {
			found[e.ID()] = e.Record
		} else if e.IsCall() || e.Note != nil && e.Note.Kind == store.NoteAttempt {
			found[e.ID()] = new(journal.RunRecord)
			err = cmp.Or(err, store.Unmarshal(e.Note.Data, found[e.ID()]))
		}
	}
	return found, h.uncertainAfter(err)
}
