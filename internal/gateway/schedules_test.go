package gateway

import (
	"context"
	"encoding/json"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/testkit"
)

const yearly = `{"cron": "@yearly", "actor": "math", "endpoint": "double", "arg": 21}`

// tryScheduleRoute has all use a route on a schedule of alice.
func (w *world) tryScheduleRoute(route string, all []visitor, may access) {
	w.Helper()
	request, body := strings.Replace(route, "{name}", "s", 1), yearly
	if !strings.HasPrefix(route, "PUT") {
		request, body = request+"?by=alice", ""
	}
	for _, v := range all {
		w.expect(200, "", "PUT /v1/schedules/s", yearly, alice.headers()...)
		status := map[bool]int{false: 403, true: 401}[v.scope == "unknown"]
		if may.allows(v) {
			status = 200
		}
		w.expect(status, "", request, body, v.headers()...)
	}
	w.expect(200, "", "DELETE /v1/contexts?by=alice", "", alice.headers()...)
}

func TestSchedules_belongToTheirOwner(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{Tokens: people(t)})
	w.expect(200, `-01-01T00:00:00Z"`, "PUT /v1/schedules/s", yearly, as("alice"))
	w.expect(200, `"schedules":[]`, "GET /v1/schedules", "", as("bob"))
	w.expect(404, api.CodeScheduleNotFound, "DELETE /v1/schedules/s", "", as("bob"))
	w.expect(403, "", "POST /v1/schedules/math%2Fdouble/run", "", as("bob"))

	var s Schedule
	if err := json.Unmarshal([]byte(w.expect(200, "", "POST /v1/schedules/s/run", "", as("alice"))), &s); err != nil {
		t.Fatal(err)
	}
	w.expect(200, `"result":42`, "GET /v1/runs/"+s.LastRun.String()+"?wait=30s", "", as("alice"))
	w.expect(200, `"schedule":"s"`, "GET /v1/runs", "", as("alice"))
	w.expect(200, "", "DELETE /v1/contexts?by=alice", "", as("alice"))
	w.expect(200, `"paused":true`, "GET /v1/schedules", "", as("alice"))
}

func TestSchedules_ofAGoActorBelongToTheOwnerOfItsNode(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{Tokens: people(t)})
	w.expect(200, "", "GET /v1/schedules", "", as("alice")) // It waits for the dispatcher.
	n, err := cluster.Start(testkit.Soon(t), cluster.Config{Name: "shop", Join: w.join, Owner: "alice"})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	e := double.Serve(func(context.Context, int) (int, error) { return 0, nil })
	if _, err := n.Spawn(testkit.Soon(t), "shop", e.WithSchedule(cluster.Schedule{Cron: "@yearly"})); err != nil {
		t.Fatal(err)
	}
	w.expect(403, "", "POST /v1/schedules/shop%2Fdouble/pause", "", as("bob"))
	w.expect(200, `"paused":true`, "POST /v1/schedules/shop%2Fdouble/pause", "", as("alice"))
}

func TestSchedules_refuseWhatCannotRun(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{})
	for _, c := range []struct {
		status         int
		want, from, to string
	}{
		{400, "cron expression", "@yearly", "* * *"},
		{400, "0 9,17", "@yearly", "0 9, 17 * * *"},
		{400, "no field for the year", "@yearly", "0 12 * * ? *"},
		{404, "actor-not-found", "math", "nobody"},
		{404, "endpoint-not-found", `"double"`, `"typo", "deploy_wait": "0s"`},
		{404, "no node starts entities", "math", "entity:cart:1"},
		{400, "names no entity", "math", "entity:cart"},
		{400, "either", "21", `21, "args": ["a"]`},
		{400, "timeout", "21", `21, "timeout": "-1s"`},
		{400, "retries", "21", `21, "retries": -1`},
		{400, "4096 bytes", "21", `"` + strings.Repeat("a", 5000) + `"`},
		{422, "time_zone", "21", `21, "time_zone": "UTC"`},
	} {
		w.expect(c.status, c.want, "PUT /v1/schedules/s", strings.Replace(yearly, c.from, c.to, 1))
	}
	w.expect(400, "a name", "PUT /v1/schedules/math%2Fdouble", yearly)
	w.expect(200, `"schedules":[]`, "GET /v1/schedules", "")
}

func TestSchedules_haveNoPagesUnlessTheClientAsks(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{Tokens: people(t)})
	for _, name := range []string{"a", "b", "c"} {
		w.expect(200, "", "PUT /v1/schedules/"+name, yearly, as("bob"))
	}
	w.expect(200, "", "PUT /v1/schedules/x", yearly, as("alice"))
	for query, want := range map[string]string{
		"": "abc", "limit=2": "ab bob/b", "limit=3": "abc", "limit=2&after=bob/b": "c", "after=alice/a": "abc",
		"name=b": "b", "name=x": "", "actor=math": "abc", "actor=other": "",
	} {
		var page api.Schedules
		err := json.Unmarshal([]byte(w.expect(200, "", "GET /v1/schedules?"+query, "", as("bob"))), &page)
		var names strings.Builder
		for _, s := range page.Schedules {
			names.WriteString(s.Name)
		}
		if got := strings.TrimSpace(names.String() + " " + page.Next); err != nil || got != want {
			t.Errorf("%q gives %q, %v; want %q", query, got, err, want)
		}
	}
}
