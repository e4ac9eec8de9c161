package dashboard

import (
	"cmp"
	"context"
	"net/http"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/cancels"
	"github.com/tandem-actors/tandem/internal/protocol/uncertain"
	"github.com/tandem-actors/tandem/journal"
)

// A cancelList has the latest cancels, the newest first.
type cancelList struct {
	Cancels []cancelRow `json:"cancels"`
	More    bool        `json:"more,omitempty"`
	Doubt   string      `json:"doubt,omitempty"`

	owner string // If not empty, the list covers only the work of this owner.
}

// OwnerOfParts implements [viewer.Excerpt].
func (l *cancelList) OwnerOfParts() string { return l.owner }

// A cancelRow is one cancel.
type cancelRow struct {
	journal.Cancel
	ID     identity.UUID    `json:"id"` // Its explanation has the details.
	Effect cancels.Effect   `json:"effect"`
	Target identity.ActorID `json:"target,omitzero"`
	Others bool             `json:"others,omitempty"`
}

// listCancels returns the stored cancels of the work that u may see.
func (d *Dashboard) listCancels(r *http.Request, u user) (cancelList, error) {
	return loadCached(r.Context(), d.listCache, cacheKeyOf(r, u, ""), func(context.Context) (cancelList, error) {
		found, more, incomplete := d.cfg.History.Cancels(u.Sees, cancels.MaxListed)
		list := cancelList{Cancels: []cancelRow{}, More: more, Doubt: uncertain.Reason(incomplete), owner: u.Sees}
		for _, s := range found {
			id := cmp.Or(s.Wave, s.Work)
			if u.Sees != "" { // An owner may ask about their work, but not about the cancel of somebody else.
				id = s.Work
			}
			cancel := journal.Cancel{Canceller: s.Canceller, Reason: s.Reason, Time: s.Time, Runs: s.OnNodes + s.Waiting}
			list.Cancels = append(list.Cancels, cancelRow{cancel, id, s.Effect, s.Target, s.Others})
		}
		return list, nil
	})
}
