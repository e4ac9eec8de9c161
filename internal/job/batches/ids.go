package batches

import (
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/journal"
)

// A History is a [Store] that also lists its runs, without asking nodes.
type History interface {
	Store
	Scan(q journal.RunQuery) journal.RunList
}

// IDs tells whose work has an id, or its last digits. Clients choose many ids, so several owners may use one. What the
// history cannot read counts as absent, and the lookup that follows reports that doubt.
type IDs struct{ History History }

// Owns reports whether owner has a run, a failed call or a batch with id. A batch exists once it has a size.
func (x IDs) Owns(id, owner string) bool {
	isOwn := func(by string) bool { return journal.IsOwnedBy(by, owner) }
	if x.hasBatch(id, isOwn) {
		return true
	}
	if batch, ok := parseID(id); ok {
		if size, _, _ := x.History.Size(batch, owner); size.Jobs > 0 {
			return true
		}
	}
	return len(x.History.Scan(journal.RunQuery{ID: id, By: owner, Calls: true, Limit: 1}).Runs) > 0
}

// IsContested reports whether owner and somebody else both have work with id. Either argument may be empty.
func (x IDs) IsContested(id, owner string) bool {
	if owner == "" || !journal.IsID(id) {
		return false
	}
	isOther := func(by string) bool { return !journal.IsOwnedBy(by, owner) }
	found := x.History.Scan(journal.RunQuery{ID: id, Calls: true, Limit: 2}).Runs
	hasOther := slices.ContainsFunc(found, func(r journal.Run) bool { return isOther(r.By) }) || x.hasBatch(id, isOther)
	return hasOther && x.Owns(id, owner)
}

// hasBatch reports whether a batch with id has a run whose caller selects accepts.
func (x IDs) hasBatch(id string, selects func(by string) bool) (has bool) {
	q := queue.TallyQuery{Digits: id}
	if batch, ok := parseID(id); ok {
		q = queue.TallyQuery{Batch: batch}
	}
	_ = x.History.Tallies(q, func(t *queue.Tally) { has = has || selects(t.By) })
	return has
}

// parseID reports whether text is a whole id other than zero.
func parseID(text string) (id identity.UUID, ok bool) {
	err := id.UnmarshalText([]byte(strings.ReplaceAll(text, "-", "")))
	return id, err == nil && id != identity.UUID{}
}
