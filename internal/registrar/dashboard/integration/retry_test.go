package integration_test

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/failures"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

func TestRoutes_retryAGroupOfOwnFailuresOnce(t *testing.T) {
	t.Parallel()
	o, users := newOffice(t, map[string][]keys.Scope{"alice": {keys.Call}})
	alice := users["alice"]
	o.run("robert", identity.New(), identity.UUID{}, script{Fail: "no row 3"})
	old := o.run("alice", identity.New(), identity.UUID{}, script{Fail: "no row 1"})
	for _, s := range []script{{}, {Fail: "no row 22"}, {Fail: "no disk"}} {
		o.run("alice", identity.New(), identity.UUID{}, s)
	}
	alice.expect("dashboard/failures", "", 200, `"error":"KeyError: no row <n>","count":2`, `{"machine":"one","failed":3,"ended":4`)
	alice.expect("dashboard/failures?by=robert", "", 403)
	alice.expect("dashboard/failures/retry?by=robert", "{}", 403)
	alice.expect("dashboard/failures/retry", "{}", 422)
	alice.expect("dashboard/failures/retry?node=a", "{}", 422)

	list := read[failures.Report](alice, "dashboard/failures")
	retry := "dashboard/failures/retry?group=" + list.Groups[0].ID + "&until=" + list.Until.Format(time.RFC3339Nano)
	alice.expect(retry, "{}", 200, `"queued":2,"repeated":0`)
	alice.expect(retry, "{}", 200, `"queued":0,"repeated":2`)
	alice.expect("dashboard/runs/"+old, "", 200, `"retried_as"`)
	alice.expect("dashboard/runs", "", 200, `"retried_as"`, `"repeats":"`+old)
}
