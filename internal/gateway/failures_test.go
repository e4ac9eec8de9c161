package gateway

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/testkit"
)

func TestFailures_areListedAndRetriedOnceForEachOwner(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{Tokens: people(t)})
	lone := w.detach("double", "-1", queued, as("alice"))
	w.detach("double", "-1", inBatch(identity.New(), "night", "alice")...)
	w.detach("double", "-1", queued, as("bob"))
	await := func(who string, count, retried int) (list Failures) {
		t.Helper()
		testkit.Eventually(w, fmt.Sprintf("%s sees %d failures, of which %d are retried", who, count, retried), func() bool {
			list = Failures{}
			if json.Unmarshal([]byte(w.expect(200, "", "GET "+pathFailures, "", as(who))), &list) != nil || len(list.Groups) != 1 {
				return false
			}
			return list.Total == count && list.Groups[0].Retried == retried
		})
		return list
	}
	// A run may be listed before its whole record has arrived.
	testkit.Eventually(w, "all runs can be retried", func() bool {
		return strings.Contains(w.expect(200, "", "POST "+pathRetryFailures+"?all=true", `{"dry_run":true}`, as("admin")), `"queued":3`)
	})
	list := await("alice", 2, 0)
	retry := fmt.Sprintf("POST %s?group=%s&until=%s", pathRetryFailures, list.Groups[0].ID, list.Until.Format(time.RFC3339Nano))
	w.expect(400, "no failures are selected", "POST "+pathRetryFailures, "", as("alice"))
	w.expect(422, "unknown query parameter", retry+"&dry_run=true", "", as("alice"))
	for _, wrong := range []string{"&machine=", "&pool=a&pool=b"} {
		w.expect(400, "the parameter", retry+wrong, "", as("alice"))
	}
	w.expect(403, "", retry, "", as("observe"))
	w.expect(403, "", retry+"&by=alice", "", as("bob"))
	w.expect(403, "", "GET "+pathFailures+"?by=alice", "", as("bob"))
	w.expect(400, "another owner", retry, `{"env":{"KEY":"secret"}}`, as("admin"))
	w.expect(200, `"queued":2,"repeated":0`, retry, "", as("alice"))
	await("alice", 4, 2)
	w.expect(200, `"queued":0,"repeated":2`, retry, "", as("alice"))
	await("bob", 1, 0)
	await("observe", 5, 2)

	var old RunState
	if err := json.Unmarshal([]byte(w.expect(200, `"retried_as"`, "GET "+lone, "", as("alice"))), &old); err != nil {
		t.Fatal(err)
	}
	w.expect(200, `"repeats":"`+old.ID.String(), "GET "+pathRuns+"/"+old.RetriedAs.String(), "", as("alice"))
	testkit.Eventually(w, "a list without the retry names it", func() bool {
		return strings.Contains(w.expect(200, "", "GET "+pathRuns+"?id="+old.ID.String(), "", as("alice")), `"retried_as":"`+old.RetriedAs.String())
	})
	testkit.Eventually(w, "the explanation names the retry", func() bool {
		_, body := w.do("GET", pathExplain+old.ID.String(), "", as("alice"))
		return strings.Contains(body, `"retried_as":"`+old.RetriedAs.String())
	})
}
