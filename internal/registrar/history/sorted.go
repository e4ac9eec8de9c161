package history

import (
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/uncertain"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// A runFinder returns the runs for a query whose cursor is a sort key, and their sort ids. It finds no calls.
type runFinder func(*History, journal.RunQuery) (journal.RunList, queue.SortIDs)

// answer answers the query of a client, whose cursor is the id of the last run that it has got.
func (find runFinder) answer(h *History, q journal.RunQuery) (journal.RunList, queue.SortIDs) {
	if q.Before != (identity.UUID{}) {
		e, err := h.get(q.Before, false /* no body */)
		switch {
		case e != nil:
			q.Before = e.SortKey()
		case q.Before.Version() != 7: // To go on would repeat or skip runs.
			doubt := "the history does not have the run after which this page begins; list the runs from the start"
			if err != nil {
				doubt = uncertain.Reason(h.uncertainAfter(err))
			}
			return journal.RunList{Doubt: doubt, Oldest: time.Now().UTC()}, nil
		}
	}
	if q.Calls {
		return find.withCalls(h, q)
	}
	return find(h, q)
}

func sortIDsOf(entries []*store.Entry) queue.SortIDs {
	all := make(queue.SortIDs)
	for _, e := range entries {
		if e.SortID != (identity.UUID{}) {
			all[e.ID()] = e.SortID
		}
	}
	return all
}
