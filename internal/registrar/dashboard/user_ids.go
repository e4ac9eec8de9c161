package dashboard

import (
	"cmp"
	"net/http"

	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// withOwnIDs confines u to its own work if r names an id that both u and another owner use. A user who may change the work
// of all still reaches all of it.
func (d *Dashboard) withOwnIDs(r *http.Request, a access, u user) user {
	if u.Sees != "" || a.changes && u.Only == "" {
		return u
	}
	id, me := r.PathValue("id"), web.Owner(r.Context())
	if p := r.URL.Query(); p.Get("by") == "" {
		id = cmp.Or(id, p.Get("batch"), p.Get("tree"))
	}
	if (batches.IDs{History: d.cfg.History}).IsContested(id, me) {
		u.Only, u.Sees = me, me
	}
	return u
}
