package dashboard

import (
	"cmp"
	"context"
	"net/http"
	"slices"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/cancels"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/uncertain"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// A cancelList has the latest cancels, the newest first.
type cancelList struct {
	Cancels []cancelRow `json:"cancels"`
	More    bool        `json:"more,omitempty"`
	Doubt   string      `json:"doubt,omitempty"`
}

// A cancelRow is one cancel.
type cancelRow struct {
	journal.Cancel
	ID     identity.UUID    `json:"id"` // Its explanation has the details.
	Effect cancels.Effect   `json:"effect"`
	Target identity.ActorID `json:"target,omitzero"`
	Others bool             `json:"others,omitempty"`

	owner string // That of the user, if the cancel has stopped some of their work.
}

// OwnerOfParts implements [viewer.Excerpt].
func (r *cancelRow) OwnerOfParts() string { return r.owner }

// listCancels returns the stored cancels of the work that u may see.
func (d *Dashboard) listCancels(r *http.Request, u user) (cancelList, error) {
	return loadCached(r.Context(), d.listCache, cacheKeyOf(r, u, ""), func(context.Context) (cancelList, error) {
		found, more, incomplete := d.cfg.History.Cancels(u.Sees, cancels.MaxListed)
		list := cancelList{Cancels: []cancelRow{}, More: more, Doubt: uncertain.Reason(incomplete)}
		me, own := web.Owner(r.Context()), found
		if u.Sees == "" && !u.Viewer.ReadsAll() {
			own, _, _ = d.cfg.History.Cancels(me, cancels.MaxListed) // The list has its doubt already.
		}
		for _, s := range found {
			cancel := journal.Cancel{Canceller: s.Canceller, Reason: s.Reason, Time: s.Time, Runs: s.OnNodes + s.Waiting}
			row := cancelRow{Cancel: cancel, ID: cmp.Or(s.Wave, s.Work), Effect: s.Effect, Target: s.Target, Others: s.Others}
			if u.Sees != "" { // An owner may ask about their work, but not about the cancel of somebody else.
				row.ID = s.Work
			}
			if slices.ContainsFunc(own, func(o cancels.Summary) bool { return o.Canceller.Name == s.Canceller.Name && o.Reason == s.Reason }) {
				row.owner = me
			}
			list.Cancels = append(list.Cancels, row)
		}
		return list, nil
	})
}
