//go:build unix

package integration_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/registrar/dashboard"
	"github.com/tandem-actors/tandem/internal/registrar/history/postgres"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// secret returns the text that the work of owner has in one place.
func secret(owner, place string) string { return "secret_" + owner + "_" + place }

var secrets = regexp.MustCompile(`secret_(alice|bob)_([a-z]+)`)

// An access lists the scopes that give the owner and another client a right. admin has every right. With a+b, both are needed.
type access struct{ owner, other string }

// mayAppear is the table "What others see" of docs/security.md. No answer may have an input, a variable or a key.
var mayAppear = map[string]access{
	"label group unique": {"call observe cancel", "observe cancel"},
	"reason":             {"call observe cancel", ""}, // The owner has given it.
	"error stderr progress argument schedule result log stack type": {"call", ""},
}

// Who may use a route.
var (
	listers    = access{"call observe", "observe"}
	readers    = access{"call", ""}
	stoppers   = access{"call cancel", "cancel"}
	callers    = access{"call", "call"}
	observers  = access{"observe", "observe"}
	cancellers = access{"cancel", "cancel"}
	admins     = access{}
)

// A server is a set of routes. Those of MCP are its tools.
type server string

const (
	atGateway   server = "gateway"
	atRegistrar server = "registrar"
	atDashboard server = "dashboard"
	atMCP       server = "MCP"
	atNode      server = "gateway for jobs"
)

// about maps names of alice's work to the places whose secrets the answer has, for those who may see them. The name
// replaces the wildcard in the route, or ID in the body. [world.addWork] makes the work.
type about map[string]string

// What several routes show.
var (
	inList = about{"": "label group unique error stderr reason progress argument schedule"}
	whole  = about{
		"OK": "label argument result", "FAILED": "argument error type stack", "RETRYING": "argument error", "PROGRAM": "argument", "LINES": "argument stderr",
		"RUNNING": "argument progress", "QUEUED": "argument group unique", "CANCELED": "argument reason", "TICK": "schedule",
		"CALL": "argument error type stack", "STREAM": "argument stderr",
	}
	logs      = about{"OK": "log", "FAILED": "log", "PROGRAM": "log stderr", "LINES": "log", "RUNNING": "log", "CALL": "log"}
	ends      = about{"OK": "", "FAILED": "error", "LINES": "stderr", "CANCELED": "reason"}
	explained = about{"OK": "", "FAILED": "error", "CANCELED": "reason", "QUEUED": "", "RUNNING": "", "CALL": "", "BATCH": ""}
	detailed  = about{
		"OK": "", "FAILED": "error", "RETRYING": "error", "CANCELED": "reason", "QUEUED": "", "RUNNING": "", "TICK": "",
		"CALL": "argument error type stack", "BATCH": "",
	}
	waiting = about{"WAITING": "label"}
	yearly  = about{"yearly": ""}
)

// without returns a for a route that lacks these places.
func (a about) without(places ...string) about {
	rest := about{}
	for name, all := range a {
		rest[name] = strings.Join(slices.DeleteFunc(strings.Fields(all), func(p string) bool { return slices.Contains(places, p) }), " ")
	}
	return rest
}

// A row is a way to use a route.
type row struct {
	at    server
	route string // Its pattern, perhaps with a query.
	who   access
	about about

	body, until string // As in a request.
	headers     []string
	before      request // What alice sends first.

	status   int  // For who, if it is no success.
	isOwn    bool // It is about the client's own work, even for an admin.
	isBackup bool // It has the whole store, in a format that is no text.
}

const (
	because     = `{"reason": "tidying", "ids": ["ID"]}`
	herSchedule = `{"owner": "alice", "name": "yearly"}`
)

var (
	asEvents       = []string{"Accept: text/event-stream"}
	asHerUniqueRun = []string{"Prefer: respond-async", "X-Tandem-Unique: " + secret("alice", "unique") + "-program"}
)

// table has each route that returns a record. Rows that add work come last, so that lists stay short.
var table = []row{
	{at: atGateway, route: "GET /v1/runs?calls=true", who: listers, about: inList},
	{at: atGateway, route: "GET /v1/runs?calls=true&by=alice", who: listers, about: inList},
	{at: atGateway, route: "GET /v1/runs/{id}?calls=true", who: listers, about: whole},
	{at: atGateway, route: "GET /v1/runs/{id}?calls=true&tree=true", who: listers, about: whole},
	{at: atGateway, route: "GET /v1/runs/{id}?wait=1ms", who: listers, about: about{"OK": "result", "RUNNING": "argument", "QUEUED": "argument"}},
	{at: atGateway, route: "GET /v1/runs/{id}/events?follow=false&logs=true", who: readers, about: logs},
	{at: atGateway, route: "GET /v1/runs/{id}/events", who: readers, about: about{"OK": "result", "FAILED": "error type stack"}, headers: asEvents},
	{at: atGateway, route: "GET /v1/jobs", who: listers, about: about{"": "label group progress argument"}},
	{at: atGateway, route: "GET /v1/contexts?by=alice", who: listers},
	{at: atGateway, route: "GET /v1/explain/{id}", who: listers, about: detailed},
	{at: atGateway, route: "GET /v1/batches", who: listers, about: about{"": "label"}},
	{at: atGateway, route: "GET /v1/batches/{id}", who: listers, about: about{"BATCH": "label"}},
	{at: atGateway, route: "GET /v1/failures", who: listers, about: about{"": "label error argument type"}},
	{at: atGateway, route: "GET /v1/schedules", who: listers},
	{at: atGateway, route: "GET /v1/queues", who: observers},
	{at: atGateway, route: "DELETE /v1/runs/{id}", who: stoppers, about: ends},
	{at: atGateway, route: "DELETE /v1/runs/{id}?tree=true", who: stoppers, about: about{"LINES": "label stderr"}},
	{at: atGateway, route: "DELETE /v1/runs/{id}", who: stoppers, about: about{"BATCH": "label error"}},
	{at: atGateway, route: "DELETE /v1/contexts/{id}", who: stoppers, about: ends, status: 404},
	{at: atGateway, route: "DELETE /v1/batches/{id}", who: stoppers, about: about{"BATCH": ""}},
	{at: atGateway, route: "POST /v1/runs/{id}/messages", who: readers, about: about{"FAILED": ""}, body: "1", status: 409},
	{at: atGateway, route: "POST /v1/batches/{id}/pause", who: stoppers, about: waiting},
	{at: atGateway, route: "POST /v1/batches/{id}/resume", who: stoppers, about: waiting},
	{at: atGateway, route: "POST /v1/batches/{id}/limit?at_once=1", who: stoppers, about: waiting},
	{at: atGateway, route: "POST /v1/schedules/{name}/pause?by=alice", who: stoppers, about: yearly},
	{at: atGateway, route: "POST /v1/schedules/{name}/resume?by=alice", who: readers, about: yearly},
	{at: atGateway, route: "DELETE /v1/schedules/{name}?by=alice", who: readers, about: about{"spare": ""}, before: putSchedule("alice", "spare")},

	{at: atMCP, route: "run_status", who: readers, body: `{"id": "ID"}`, about: about{
		"OK": "result", "FAILED": "error stack", "RETRYING": "error", "PROGRAM": "log stderr", "RUNNING": "progress", "CANCELED": "reason", "CALL": "",
	}},
	{at: atMCP, route: "run_list", who: readers, body: "{}", about: inList.without("group", "unique"), isOwn: true},
	{at: atMCP, route: "run_cancel", who: access{"call", "call+cancel"}, body: `{"id": "ID"}`, about: ends},

	{at: atRegistrar, route: "GET /v1/runs?calls=true", who: observers, about: inList},
	{at: atRegistrar, route: "GET /v1/runs/{id}?calls=true", who: observers, about: whole.without("result")},
	{at: atRegistrar, route: "GET /v1/runs/{id}/output?calls=true", who: access{"call+observe", ""}, about: about{
		"OK": "argument result", "FAILED": "error type stack", "PROGRAM": "log stderr", "RUNNING": "", "CALL": "log",
	}},
	{at: atRegistrar, route: "GET /v1/explain/{id}", who: observers, about: detailed},
	{at: atRegistrar, route: "GET /v1/events?limit=0", who: observers, about: about{"": "error reason"}},
	{at: atRegistrar, route: "GET /v1/events?limit=0", who: observers, about: about{"": "error reason"}, headers: asEvents, until: "snapshot_end"},
	{at: atRegistrar, route: "GET /v1/contexts", who: observers},
	{at: atRegistrar, route: "GET /v1/queues", who: observers},
	{at: atRegistrar, route: "GET /v1/pools", who: observers},
	{at: atRegistrar, route: "GET /v1/actors", who: observers},
	{at: atRegistrar, route: "GET /metrics", who: observers},
	{at: atRegistrar, route: "GET /v1/backup?allow_stale=true", who: admins, isBackup: true},
	{at: atRegistrar, route: "DELETE /v1/contexts/{id}", who: cancellers, about: ends, status: 404},

	{at: atDashboard, route: "GET /dashboard/runs", who: listers, about: inList},
	{at: atDashboard, route: "GET /dashboard/runs?text=secret_alice_argument", who: readers, about: about{"": "label argument"}},
	{at: atDashboard, route: "GET /dashboard/runs?text=secret_alice_type", who: readers, about: about{"": "label type"}},
	{at: atDashboard, route: "GET /dashboard/runs/{id}", who: listers, about: whole},
	{at: atDashboard, route: "GET /dashboard/trees/{id}", who: listers, about: whole.without("result", "stack", "progress")},
	{at: atDashboard, route: "GET /dashboard/runs/{id}/log", who: readers, about: logs},
	{at: atDashboard, route: "GET /dashboard/runs/{id}/log.txt", who: readers, about: logs},
	{at: atDashboard, route: "GET /dashboard/runs/{id}/arguments.json", who: readers, about: about{"PROGRAM": "argument", "LINES": "argument", "STREAM": "argument", "TICK": "schedule"}},
	{at: atDashboard, route: "GET /dashboard/runs/{id}/result.json", who: readers, about: about{"OK": "result"}},
	{at: atDashboard, route: "GET /dashboard/batches", who: listers, about: about{"": "label"}},
	{at: atDashboard, route: "GET /dashboard/batches/{id}", who: listers, about: about{"BATCH": "label error argument type"}},
	{at: atDashboard, route: "GET /dashboard/explain/{id}", who: listers, about: explained},
	{at: atDashboard, route: "GET /dashboard/schedules", who: listers},
	{at: atDashboard, route: "GET /dashboard/failures", who: listers, about: about{"": "label error argument type"}},
	{at: atDashboard, route: "GET /dashboard/attention", who: listers},
	{at: atDashboard, route: "GET /dashboard/totals", who: listers},
	{at: atDashboard, route: "GET /dashboard/work", who: listers},
	{at: atDashboard, route: "GET /dashboard/stream", who: observers, until: `"nodes"`},
	{at: atDashboard, route: "GET /dashboard/cancels", who: listers, about: about{"": "reason"}},
	{at: atDashboard, route: "POST /dashboard/cancel/{id}", who: stoppers, about: about{"FAILED": ""}, body: because, status: 404},
	{at: atDashboard, route: "POST /dashboard/runs/cancel", who: stoppers, about: about{"FAILED": ""}, body: because},
	{at: atDashboard, route: "POST /dashboard/batches/{id}/cancel", who: stoppers, about: about{"BATCH": ""}, body: because},
	{at: atDashboard, route: "POST /dashboard/batches/{id}/pause", who: stoppers, about: waiting},
	{at: atDashboard, route: "POST /dashboard/batches/{id}/resume", who: stoppers, about: waiting},
	{at: atDashboard, route: "POST /dashboard/schedules/pause", who: stoppers, body: herSchedule},
	{at: atDashboard, route: "POST /dashboard/schedules/resume", who: readers, body: herSchedule},

	{at: atDashboard, route: "POST /dashboard/schedules/run", who: readers, body: herSchedule},
	{at: atDashboard, route: "POST /dashboard/runs/{id}/retry", who: readers, about: about{"FAILED": "label"}},
	{at: atDashboard, route: "POST /dashboard/batches/{id}/retry", who: readers, about: about{"BATCH": ""}},
	{at: atDashboard, route: "POST /dashboard/failures/retry?by=alice&pool=program", who: readers},
	{at: atGateway, route: "POST /v1/failures/retry?by=alice", who: readers, body: `{"dry_run": true}`},
	{at: atGateway, route: "POST /v1/runs/{id}/retry", who: readers, about: about{"FAILED": "label"}},
	{at: atGateway, route: "POST /v1/batches/{id}/retry", who: readers, about: about{"BATCH": ""}},
	{at: atGateway, route: "POST /v1/schedules/{name}/run?by=alice", who: readers, about: yearly},
	{at: atGateway, route: "PUT /v1/schedules/{name}", who: callers, about: yearly, body: `{"cron": "@every 8760h", "actor": "program"}`},
	{at: atGateway, route: "POST /v1/actors/{name}/{endpoint}", who: callers, about: about{"program/run": "label group"}, body: "{}", headers: asHerUniqueRun, isOwn: true},
	{at: atGateway, route: "POST /v1/exec/{name}", who: callers, about: about{"program": "label group"}, body: "{}", headers: asHerUniqueRun, isOwn: true},
	{at: atMCP, route: "later", who: callers, body: `{"args": ["nobody"]}`},
}

// withoutRecords has the routes whose answers say nothing about work, beyond ids and counts.
var withoutRecords = map[server][]string{
	atGateway: {
		"GET /livez", "GET /readyz", "GET /metrics", "GET /v1/names", "DELETE /v1/actors/{name}", "POST /v1/queue/release",
		"POST /v1/contexts", "DELETE /v1/contexts", "POST /v1/contexts/{id}/messages", "POST /v1/batches/{id}/size",
		"POST /mcp", // Its tools have rows.
	},
	atRegistrar: {
		"GET /livez", "GET /readyz", "GET /healthz", "GET /v1/status", "GET /v1/reach", "GET /v1/actors/{uuid}", "GET /v1/watch",
		"GET /v1/nodes", "GET /v1/leases", "GET /v1/registrars", "GET /v1/registrars/{uuid}/checkup", "DELETE /v1/contexts",
		"GET /v1/servers", "POST /v1/servers/remove", "POST /v1/servers/recover",
		"POST /v1/nodes/{uuid}/evict", "POST /v1/nodes/{uuid}/drain", "POST /v1/drain", "POST /v1/dead-nodes",
		"POST /v1/machines/{id}/cordon", "POST /v1/machines/{id}/uncordon",
		"GET /v1/machines", "POST /v1/machines/{id}/remove", "GET /v1/tokens", "POST /v1/tokens", "POST /v1/tokens/revoke",
	},
	atDashboard: {
		"GET /{$}", "GET /runs", "GET /runs/{id}", "GET /batches", "GET /batches/{id}", "GET /schedules", "GET /machines", "GET /failures", "GET /pools",
		"GET /nodes", "GET /explain/{id}", "GET /dashboard/{file}", "GET /dashboard/static/{version}/{file...}",
		"GET /dashboard/me", "GET /dashboard/actors", "GET /actors", "GET /dashboard/callers",
	},
}

func TestSecrets_appearExactlyWhereTheManualAllows(t *testing.T) {
	t.Parallel()
	newWorld(t, nil).checkTable()
}

func TestLongSecrets_appearExactlyWhereTheManualAllowsWithPostgreSQL(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	database, err := postgres.ParseAddress(pgtest.URL(t))
	if err != nil {
		t.Fatal(err)
	}
	newWorld(t, database).checkTable()
}

// checkTable has every visitor ask for alice's work in every way. Bob has the same work, which lists must hide from her.
func (w *world) checkTable() {
	w.checkCoverage()
	w.addWork("bob")
	ids := w.addWork("alice")
	for _, r := range table {
		if r.about == nil {
			r.about = about{"": ""}
		}
		for _, name := range slices.Sorted(maps.Keys(r.about)) {
			for _, v := range append(visitors(), visitor{"alice", "no token"}) {
				// Records and events reach the registrar late, so a missing secret may still come. A leak fails at once.
				testkit.Retry(w, func() error { return w.check(r, v, name, ids.Replace(name)) })
			}
		}
	}
}

// check has v use r for the work with that name and id. It fails the test if the answer has a secret that v may not see,
// and returns an error if it lacks one that v may see.
func (w *world) check(r row, v visitor, name, id string) error {
	if r.before.line != "" {
		w.send(atGateway, visitor{"alice", "call"}, r.before)
	}
	got := w.send(r.at, v, r.request(id))
	what := fmt.Sprintf("%s: %s for %s by %v: %d", r.at, r.route, name, v, got.status)
	if r.at == atMCP { // There, tools does what call does elsewhere.
		v.scopes = strings.ReplaceAll(v.scopes, "tools", "call")
	}
	isAdmitted := v.has(r.who, "alice")
	if r.isBackup && isAdmitted != (got.status == http.StatusOK) {
		return fmt.Errorf("%s; admitted: %t", what, isAdmitted)
	} else if r.isBackup && isAdmitted {
		return nil
	}
	for _, found := range secrets.FindAllStringSubmatch(fmt.Sprint(got.header, got.body), -1) {
		owner, place := found[1], found[2]
		if strings.Contains(fmt.Sprint(r.headers), found[0]) { // The visitor has sent it.
			continue
		}
		if !v.maySee(owner, place) || owner == "alice" && !isAdmitted {
			w.Errorf("%s, reveals %s: %.2000s", what, found[0], got.body)
			return nil
		}
	}
	if !isAdmitted {
		return nil
	}
	if got.status >= 300 && got.status != r.status {
		return fmt.Errorf("%s, %s", what, got.body)
	}
	if r.isOwn && v.name != "alice" {
		return nil
	}
	for place := range strings.FieldsSeq(r.about[name]) {
		if v.maySee("alice", place) && !strings.Contains(got.body, secret("alice", place)) {
			return fmt.Errorf("%s, lacks the %s: %.2000s", what, place, got.body)
		}
	}
	return nil
}

var wildcards = regexp.MustCompile(`\{.*\}`)

// request returns the request of r for an id. It claims to act for alice, which must give no rights.
func (r row) request(id string) request {
	sent := request{line: wildcards.ReplaceAllString(r.route, id), body: strings.ReplaceAll(r.body, "ID", id), headers: r.headers, until: r.until}
	if r.at == atMCP {
		sent = mcpRequest("tools/call", fmt.Sprintf(`{"name": %q, "arguments": %s}`, r.route, sent.body))
	}
	sent.headers = append([]string{"X-Tandem-For: alice"}, sent.headers...)
	return sent
}

func mcpRequest(method, params string) request {
	body := fmt.Sprintf(`{"jsonrpc": "2.0", "id": 1, "method": %q, "params": %s}`, method, params)
	return request{line: "POST /mcp", body: body, headers: []string{"Accept: application/json, text/event-stream"}}
}

// checkCoverage fails the test if a server has a route that is neither in table nor in withoutRecords.
func (w *world) checkCoverage() {
	admin := visitor{"alice", "admin"}
	document := func(at server) string { return w.send(at, admin, request{line: "GET /openapi.json"}).body }
	// One added route is in the document. Only the gateways for jobs and for Go programs have the two for /v1/after.
	testkit.CoversRoutes(w.T, routesOf(atGateway), document(atGateway), 1+2, "../../gateway")
	testkit.CoversRoutes(w.T, routesOf(atRegistrar), document(atRegistrar), 0, "../../registrar/httpapi", "../../registrar/dashboard")

	var listed struct {
		Result struct{ Tools []struct{ Name string } }
	}
	text := w.await(admin, mcpRequest("tools/list", "{}"), `"tools"`).body
	w.must(json.Unmarshal([]byte(text[strings.IndexByte(text, '{'):]), &listed))
	var tools []string
	for _, tool := range listed.Result.Tools {
		tools = append(tools, tool.Name)
	}
	for at, want := range map[server][]string{atDashboard: dashboard.Patterns(), atMCP: tools} {
		slices.Sort(want)
		if got := routesOf(at); !slices.Equal(got, want) {
			w.Errorf("%s: the table has %q, want %q", at, got, want)
		}
	}
}

// routesOf returns the sorted routes of a server that this test knows.
func routesOf(at server) []string {
	routes := slices.Clone(withoutRecords[at])
	for _, r := range table {
		if r.at == at {
			pattern, _, _ := strings.Cut(r.route, "?")
			routes = append(routes, pattern)
		}
	}
	slices.Sort(routes)
	return slices.Compact(routes)
}

// A visitor has a token with a name, and with scopes like "call+observe".
type visitor struct{ name, scopes string }

// visitors returns both owners with each scope, and with the pairs that allow more than their parts. Alice comes first,
// so that a cache would offer her answers to bob.
func visitors() (all []visitor) {
	sets := []string{"call+observe", "call+cancel", "tools+cancel", "observe+cancel"}
	for _, scope := range keys.Scopes {
		sets = append(sets, string(scope))
	}
	for _, name := range []string{"alice", "bob"} {
		for _, scopes := range sets {
			all = append(all, visitor{name, scopes})
		}
	}
	return all
}

// has reports whether a gives v a right to the work of owner.
func (v visitor) has(a access, owner string) bool {
	choices := a.other
	if v.name == owner {
		choices = a.owner
	}
	lacks := func(scope string) bool { return !strings.Contains(v.scopes, scope) }
	return slices.ContainsFunc(strings.Fields(choices+" admin"), func(choice string) bool {
		return !slices.ContainsFunc(strings.Split(choice, "+"), lacks)
	})
}

func (v visitor) maySee(owner, place string) bool {
	for places, a := range mayAppear {
		if slices.Contains(strings.Fields(places), place) {
			return v.has(a, owner)
		}
	}
	return false
}
