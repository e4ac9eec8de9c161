package dashboard

import (
	"cmp"
	"net/http"

	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// withOwnIDs limits u to the user's own work if r names an id that another owner uses too. Clients choose ids, and
// another owner's work must not hide the user's.
//
// Nothing changes if u already sees only one owner's work, or if r is an action that u may apply to everyone's work.
// Ids in the filters of a list count only if the list names no owner.
func (d *Dashboard) withOwnIDs(r *http.Request, a access, u user) user {
	// Sees is the one owner whose work u may see, and Only the one whose work u may act on. Empty means all owners.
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
