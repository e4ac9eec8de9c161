package node

import (
	"testing"

	"github.com/tandem-actors/tandem/internal/node/poolset"
)

func TestLocal_callsAsTheOnlyOwnerOfItsApps(t *testing.T) {
	t.Parallel()
	for second, want := range map[string]string{"": "shop~local", "shop": "shop~local", "mail": "anyone~local"} {
		l := &local{apps: []string{"work:app"}, pools: poolset.Configs{"a": {Owner: "shop"}, "b": {Owner: second}}}
		if got := l.ownerToken(); got != want {
			t.Errorf("with the owners shop and %q, the token is %s, want %s", second, got, want)
		}
	}
}
