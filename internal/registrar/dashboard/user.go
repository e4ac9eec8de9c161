package dashboard

import (
	"net/http"
	"time"

	"github.com/tandem-actors/tandem/internal/lookup"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/internal/viewer"
)

// A user is who sent a request, with the rights for its route.
type user = lookup.Rights

// admit checks r against the access rule of its route, and returns the user's rights.
//
// A token with the scope a.all reaches everyone's work. Otherwise, a token with the scope call reaches its owner's
// work, if the route allows that. Such a user must not even learn of other work, unless the token also has the scope
// observe. A read-only dashboard refuses all changes.
func (d *Dashboard) admit(r *http.Request, a access) (u user, err error) {
	if a == anyone {
		return u, nil
	}
	ctx := r.Context()
	if refusal := web.Require(ctx, a.all); refusal != nil {
		// Only limits whose work the request applies to, and Sees whose work it may reveal. Empty means no limit.
		u.Only = web.Owner(ctx)
		if u.Only == "" || !a.own || web.Require(ctx, keys.Call) != nil {
			return u, refusal
		}
		// If the route asks for observe, the refusal above already shows that the token lacks it.
		if a.all == keys.Observe || web.Require(ctx, keys.Observe) != nil {
			u.Sees = u.Only
		}
	}
	if a.changes && d.cfg.Cancel == nil {
		return u, web.Problemf(http.StatusForbidden, "read-only", "this dashboard is read-only").WithHint("start the registrar with --dashboard-actions")
	}
	// The viewer decides which fields of a response the user may read.
	u.Viewer = viewer.Of(ctx)
	// If another owner uses the same id as the user, the request means the user's own work.
	return d.withOwnIDs(r, a, u), nil
}

// resolverFor returns the resolver for the ids in a request of u.
func (d *Dashboard) resolverFor(u user) lookup.Resolver {
	return lookup.Resolver{History: d.cfg.History, Rights: u}
}

// A profile says what the pages can offer to a user.
type profile struct {
	Registrar string    `json:"registrar"`
	Now       time.Time `json:"now"`
	Degraded  string    `json:"degraded,omitempty"`
	Owner     string    `json:"owner"`
	Login     bool      `json:"login"`
	Cluster   bool      `json:"cluster"`
	Machines  bool      `json:"machines"`
	Actions   bool      `json:"actions"`
	MayStop   string    `json:"may_stop"`
	MayRepeat string    `json:"may_repeat"`
	Warnings  []string  `json:"warnings,omitempty"`
}

// me tells the pages who the user is, whose work they may stop or repeat, and what is wrong with the registrar.
func (d *Dashboard) me(r *http.Request, u user) (profile, error) {
	// whose returns whose work the user may change on routes with the rule a, or "" for nobody's.
	whose := func(a access) string {
		switch u, err := d.admit(r, a); {
		case err != nil:
			return ""
		case u.Only != "":
			return "own"
		}
		return "all"
	}
	v, owner := d.cfg.Look(), web.Owner(r.Context())
	// The owner is empty without a token, and u.Only is empty if the user may see the whole cluster.
	return profile{
		Registrar: v.Registrar, Now: time.Now().UTC(), Degraded: v.Degraded, Owner: owner, Login: owner != "", Cluster: u.Only == "",
		Machines: u.Only == "" && d.cfg.HasMachines, Actions: d.cfg.Cancel != nil, MayStop: whose(stoppers), MayRepeat: whose(repeaters), Warnings: d.warningsFor(u),
	}, nil
}

// warningsFor returns the registrar's warnings, unless u may see only one owner's work.
func (d *Dashboard) warningsFor(u user) []string {
	if u.Only != "" || d.cfg.Warnings == nil {
		return nil
	}
	return d.cfg.Warnings()
}
