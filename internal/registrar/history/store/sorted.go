package store

import (
	"bytes"
	"cmp"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

// SortKey returns what gives e its position in lists. It begins with a time, whatever id a client has chosen.
func (e *Entry) SortKey() identity.UUID { return cmp.Or(e.SortID, e.ID()) }

// withSortID returns e with a sort id, unless it has one. Nodes do not know it, so their reports lack it.
func (e *Entry) withSortID(id identity.UUID) *Entry {
	if cmp.Or(e.SortID, id) == e.SortID {
		return e
	}
	sorted := *e
	sorted.SortID = id
	return &sorted
}

// IsSelected reports whether q selects r, which is the run of e as users see it. The times and the cursor of q apply to
// the sort key.
func (e *Entry) IsSelected(q *journal.RunQuery, r *journal.Run) bool {
	if e.SortID == (identity.UUID{}) {
		return q.Selects(r)
	}
	var byAge journal.RunQuery
	rest := *q
	byAge.Since, rest.Since = rest.Since, byAge.Since
	byAge.Until, rest.Until = rest.Until, byAge.Until
	byAge.Before, rest.Before = rest.Before, byAge.Before
	return rest.Selects(r) && byAge.Selects(&journal.Run{ID: e.SortID})
}

// sortedKeywords returns the keywords that put the run e into lists at its sort key.
//
// A run with a low id also has the plain rows, as it does in stored files. The plain rows of a
// high id would stand before the newest run, and each list would have to skip them.
func (e *Entry) sortedKeywords(lists []keyword) []keyword {
	if e.SortID == (identity.UUID{}) {
		return lists
	}
	id, key := e.ID(), keyword(e.SortID[:])
	all := []keyword{byChosen + keyword(id[:]) + key}
	for _, of := range lists {
		all = append(all, bySortID+of+key)
	}
	if isOlder(id, e.SortID) {
		return append(all, lists...)
	}
	if e.IsOpen() {
		all = append(all, hashedKeyword(byOpen, e.State()))
	}
	return all
}

// openKeywords returns the keywords that have each open run in these states once, in the order of ids.
func openKeywords(states ...string) (all []keyword) {
	for _, state := range states {
		all = append(all, hashedKeyword(byState, state), hashedKeyword(byOpen, state))
	}
	return all
}

// sortKeyOf returns the key under which the indexes have id. It decodes no entry.
func (t *txn) sortKeyOf(id identity.UUID) identity.UUID {
	if t.Tx == nil {
		return id
	}
	prefix := indexRow(byChosen, id)
	k, _ := t.index(byChosen).Cursor().Seek(prefix)
	if rest, ok := bytes.CutPrefix(k, prefix); ok && len(rest) == 2*len(id) {
		return identity.UUID(rest)
	}
	return id
}

// A runIndex searches for runs in one transaction. Its seekers take and return sort keys.
type runIndex struct {
	*txn
	ids map[identity.UUID]identity.UUID // For the sort ids that its seekers have met.
}

func (t *txn) runIndex() runIndex { return runIndex{t, make(map[identity.UUID]identity.UUID)} }

// listed returns the seeker for the runs of a keyword.
func (x runIndex) listed(of keyword) seeker {
	if x.Tx == nil {
		return anyOf()
	}
	rowBefore := x.rowsOf(bySortID + of)
	return anyOf(x.seeker(of), func(before identity.UUID) (key identity.UUID, ok bool) {
		row := rowBefore(before)
		if len(row) != 2*len(key) {
			return key, false
		}
		key = identity.UUID(row)
		x.ids[key] = identity.UUID(row[len(key):])
		return key, true
	})
}

// sorted returns the seeker for the sort keys of a small set of ids.
func (x runIndex) sorted(ids seeker) seeker {
	var keys []identity.UUID
	for id, ok := ids(maxID); ok; id, ok = ids(id) {
		key := x.sortKeyOf(id)
		x.ids[key], keys = id, append(keys, key)
	}
	return among(keys)
}

// read returns the entry at a key, without its body, or nil. It skips the plain row of a run that has a sorted one.
func (x runIndex) read(key identity.UUID) *Entry {
	e := x.get(cmp.Or(x.ids[key], key), headOnly)
	if e != nil && e.SortKey() != key && x.sortKeyOf(e.ID()) != key {
		return nil
	}
	return e
}
