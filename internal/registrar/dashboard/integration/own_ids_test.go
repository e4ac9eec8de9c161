package integration_test

import (
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

func TestIDs_meanOwnWorkAlsoForAnObserver(t *testing.T) {
	t.Parallel()
	o, users := newOffice(t, map[string][]keys.Scope{"alice": {keys.Call, keys.Observe}, "carol": {keys.Observe}})
	batch := identity.New()
	o.run("alice", idEnding("abcdef01"), batch, script{})
	o.run("mallory", idEnding("abcdef01"), batch, script{Fail: "wrong"})
	users["carol"].expect("dashboard/batches/"+batch.String(), "", 200, `"total":2`)
	users["alice"].expect("dashboard/batches/"+batch.String(), "", 200, `"total":1`)
	users["alice"].expect("dashboard/batches", "", 200, `"total":1`)
	users["alice"].expect("dashboard/runs/abcdef01", "", 200, "of alice")
	for _, path := range []string{"v1/runs?batch=", "v1/explain/"} {
		if text := users["alice"].expect(path+batch.String(), "", 200, "alice"); strings.Contains(text, "mallory") {
			t.Errorf("%s answers %s", path, text)
		}
	}
}
