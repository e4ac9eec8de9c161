package node

import (
	"testing"

	"github.com/spf13/cobra"
)

// tandem local prints this variable for a cluster in another realm.
func TestMember_takesTheRealmFromItsVariableUnlessAFlagHasOne(t *testing.T) {
	t.Setenv("TANDEM_REALM", "blue")
	for want, args := range map[string][]string{"blue": nil, "red": {"--realm", "red"}} {
		cmd := new(cobra.Command)
		m := addMember(cmd)
		if err := cmd.ParseFlags(args); err != nil || m.Realm != want {
			t.Errorf("with %v, the realm is %q, %v; want %q", args, m.Realm, err, want)
		}
	}
}
