package node

import (
	"testing"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/identity"
)

// A shell may have this variable for its nodes, while scripts in it use a cluster in the default realm.
func TestMember_ignoresTheRealmOfNodes(t *testing.T) {
	t.Setenv("TANDEM_REALM", "blue")
	if m := addMember(new(cobra.Command)); m.Realm != identity.DefaultRealm {
		t.Errorf("the realm is %q", m.Realm)
	}
}
