package batches

import (
	"cmp"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/uncertain"
)

// A History is a [Store] that also lists its runs, without asking nodes.
type History interface {
	Store
	Scan(q journal.RunQuery) journal.RunList
}

// IDs tells whose work has an id, or its last digits. Clients choose many ids, so several owners may use one.
type IDs struct{ History History }

// Owns reports whether owner has a run, a failed call or a batch with id, which may be only the last digits. If it
// finds none while the history may lack records, it returns an [*uncertain.Error].
func (x IDs) Owns(id, owner string) (bool, error) {
	has, incomplete := x.hasBatch(id, func(by string) bool { return journal.IsOwnedBy(by, owner) })
	if has {
		return true, nil
	}
	// A batch without runs exists once its client has announced the number of jobs. That lookup needs the whole id.
	if batch, ok := parseID(id); ok {
		size, _, err := x.History.Size(batch, owner)
		if size.Jobs > 0 {
			return true, nil
		}
		incomplete = cmp.Or(incomplete, err)
	}
	found := x.History.Scan(journal.RunQuery{ID: id, By: owner, Calls: true, Limit: 1})
	if len(found.Runs) > 0 {
		return true, nil
	}
	return false, cmp.Or(incomplete, uncertain.Because(found.Doubt))
}

// IsContested reports whether owner and somebody else both have work with id. Callers then show only the work of owner.
// It reports false if either argument is empty. Work that the history cannot read counts as absent. Otherwise an outage
// would hide the work of others from operators.
func (x IDs) IsContested(id, owner string) bool {
	if owner == "" || !journal.IsID(id) {
		return false
	}
	isOther := func(by string) bool { return !journal.IsOwnedBy(by, owner) }
	// id may be only the last digits, and so match several runs or failed calls. Two are read, as one may be owner's.
	found := x.History.Scan(journal.RunQuery{ID: id, Calls: true, Limit: 2}).Runs
	hasOther := slices.ContainsFunc(found, func(r journal.Run) bool { return isOther(r.By) })
	if !hasOther {
		hasOther, _ = x.hasBatch(id, isOther)
	}
	if !hasOther {
		return false
	}
	isOwn, _ := x.Owns(id, owner)
	return isOwn
}

// hasBatch reports whether a batch with id, which may be only the last digits, has a run whose starter satisfies
// selects. incomplete says why false may be wrong.
func (x IDs) hasBatch(id string, selects func(by string) bool) (has bool, incomplete error) {
	q := queue.TallyQuery{Digits: id}
	if batch, ok := parseID(id); ok {
		q = queue.TallyQuery{Batch: batch}
	}
	// A tally is a stored count of similar runs with one starter, which saves reading each run.
	incomplete = x.History.Tallies(q, func(t *queue.Tally) { has = has || selects(t.By) })
	return has, incomplete
}

// parseID reports whether text is a whole id other than zero.
func parseID(text string) (id identity.UUID, ok bool) {
	err := id.UnmarshalText([]byte(strings.ReplaceAll(text, "-", "")))
	return id, err == nil && id != identity.UUID{}
}
