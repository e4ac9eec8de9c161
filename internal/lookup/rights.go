package lookup

import (
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/viewer"
)

// Rights say whose work a request may concern. They can be compared. The zero value reaches all work, and sees only
// its status.
type Rights struct {
	Only   string        // If not empty, the request applies only to the work of this owner.
	Sees   string        // If not empty, the client must learn nothing of the work of any other owner.
	Viewer viewer.Viewer // Which fields of a record the client sees.
}

// Allows reports whether the request applies to work that was started under name.
func (r Rights) Allows(name string) bool { return r.Only == "" || journal.IsOwnedBy(name, r.Only) }
