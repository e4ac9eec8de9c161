package gateway

import (
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/gateway/mcptool"
	"github.com/tandem-actors/tandem/internal/testkit"
	tokens "github.com/tandem-actors/tandem/internal/trust/keys"
)

// A visitor has a token with one scope. Alice owns all work, and bob is a stranger to it.
type visitor struct {
	name  string
	scope tokens.Scope
}

func (v visitor) token() string { return fmt.Sprintf("%s~%s%s", v.name, secret, v.scope) }

// headers also claims to ask for the owner, which must give no rights.
func (v visitor) headers(more ...string) []string {
	return append(more, "Authorization: Bearer "+v.token(), "X-Tandem-For: alice")
}

var alice = visitor{"alice", tokens.Call}

// visitors returns the owner and a stranger with each scope, and a client whose token is not in the set.
func visitors(t *testing.T) (all []visitor, set *tokens.TokenSet) {
	t.Helper()
	text, dir := "", t.TempDir()
	for _, scope := range tokens.Scopes {
		for _, name := range []string{"alice", "bob"} {
			all = append(all, visitor{name, scope})
			text += fmt.Sprintf("%s %s\n", scope, visitor{name, scope}.token())
		}
	}
	if err := os.WriteFile(filepath.Join(dir, tokens.Tokens), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	set, err := tokens.OpenTokens(dir)
	if err != nil {
		t.Fatal(err)
	}
	return append(all, visitor{"alice", "unknown"}), set
}

// An access lists the scopes with which the owner and a stranger may do something. admin may do everything.
type access struct{ owner, stranger string }

const everyone = "observe tools call cancel unknown"

func (a access) allows(v visitor) bool {
	scopes := map[string]string{"alice": a.owner, "bob": a.stranger}[v.name]
	return v.scope == tokens.Admin || slices.Contains(strings.Fields(scopes), string(v.scope))
}

var routeAccess = map[string]access{
	"POST /v1/actors/{name}/{endpoint}": {"call", "call"},
	"POST /v1/exec/{name}":              {"call", "call"},
	"DELETE /v1/actors/{name}":          {"cancel", "cancel"},
	"GET /v1/failures":                  {"observe call", "observe"},
	"POST /v1/failures/retry":           {"call", ""},
	"GET /v1/batches":                   {"observe call", "observe"},
	"GET /v1/batches/{id}":              {"observe call", "observe"},
	"DELETE /v1/batches/{id}":           {"cancel call", "cancel"},
	"POST /v1/batches/{id}/pause":       {"cancel call", "cancel"},
	"POST /v1/batches/{id}/resume":      {"cancel call", "cancel"},
	"POST /v1/batches/{id}/limit":       {"cancel call", "cancel"},
	"POST /v1/batches/{id}/size":        {"call", "call"},
	"POST /v1/batches/{id}/retry":       {"call", ""},
	"POST /v1/queue/release":            {"", ""},
	"GET /v1/schedules":                 {"observe call", "observe"},
	"PUT /v1/schedules/{name}":          {"call", "call"},
	"DELETE /v1/schedules/{name}":       {"call", ""},
	"POST /v1/schedules/{name}/pause":   {"cancel call", "cancel"},
	"POST /v1/schedules/{name}/resume":  {"call", ""},
	"POST /v1/schedules/{name}/run":     {"call", ""},
	"GET /v1/contexts":                  {"observe call", "observe"},
	"POST /v1/contexts":                 {"call", "call"},
	"DELETE /v1/contexts":               {"cancel call", "cancel"},
	"DELETE /v1/contexts/{id}":          {"cancel call", "cancel"},
	"POST /v1/contexts/{id}/messages":   {"call", ""},
	"GET /v1/explain/{id}":              {"observe call", "observe"},
	"GET /v1/jobs":                      {"observe call", "observe"},
	"GET /v1/names":                     {"observe", "observe"},
	"GET /v1/queues":                    {"observe", "observe"},
	"GET /v1/runs":                      {"observe call", "observe"},
	"GET /v1/runs/{id}":                 {"observe call", "observe"},
	"DELETE /v1/runs/{id}":              {"cancel call", "cancel"},
	"GET /v1/runs/{id}/events":          {"call", ""},
	"POST /v1/runs/{id}/messages":       {"call", ""},
	"POST /v1/runs/{id}/retry":          {"call", ""},
	"POST /mcp":                         {"tools call", "tools call"},
	"GET /metrics":                      {"observe", "observe"},
	"GET /livez":                        {everyone, everyone},
	"GET /readyz":                       {everyone, everyone},
}

func TestLongAccess_everyRouteWithEveryScope(t *testing.T) {
	testkit.Long(t)
	slow(t)
	all, set := visitors(t)
	cfg := Config{Tokens: set, Tools: offer(testTools), Metrics: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})}
	w := newRegistered(t, cfg)
	w.spawnPrograms()
	other := &world{T: t, near: w.far}
	other.serve(cfg)
	_, document := w.do("GET", "/openapi.json", "")
	// One added route is in the document. Only the gateways for jobs and for Go programs have the two for /v1/after.
	testkit.CoversRoutes(t, slices.Collect(maps.Keys(routeAccess)), document, 1+2, ".")
	for route, access := range routeAccess {
		if strings.Contains(route, pathSchedules) {
			w.tryScheduleRoute(route, all, access)
			continue
		}
		if strings.Contains(route, pathBatches) || strings.Contains(route, pathRelease) || strings.Contains(route, pathFailures) {
			w.tryBatchRoute(route, all, access)
			continue
		}
		gateways := []*world{w}
		if method, _, _ := strings.Cut(route, " "); method == "DELETE" || strings.HasSuffix(route, "/messages") { // The work may run through another gateway.
			gateways = append(gateways, other)
		}
		for _, through := range gateways {
			for _, v := range all {
				w.tryRoute(through, route, v, access.allows(v))
			}
		}
	}
}

// tryRoute has v use a route on fresh work of alice, and checks that only an allowed request has an effect.
func (w *world) tryRoute(through *world, route string, v visitor, want bool) {
	w.Helper()
	if route == "POST /v1/contexts" && want { // Its answer has no end.
		held := through.open(pathContexts, "", v.headers()...)
		defer held.resp.Body.Close()
		if f := held.next(); f.Type != frameStarted {
			w.Errorf("%s by %v begins with %+v", route, v, f)
		}
		return
	}
	var run, id string
	if strings.Contains(route, pathRuns+"/") || strings.Contains(route, pathExplain) {
		run = w.detach("repeat", "0", alice.headers()...)
		id = strings.TrimPrefix(run, pathRuns+"/")
		defer w.expect(200, "", "DELETE "+run, "", alice.headers()...)
	}
	var stream *clientStream
	if strings.Contains(route, pathContexts) {
		stream = w.open("/v1/actors/math/repeat", "0", alice.headers()...)
		id = stream.next().Context
		defer testkit.Eventually(w, "the stream has ended", func() bool { return len(w.gateway.jobs.List()) == 0 })
		defer stream.resp.Body.Close()
	}
	if route == "DELETE /v1/actors/{name}" {
		if _, err := w.far.Spawn(testkit.Soon(w), "spare", double.Serve(nil)); err != nil {
			w.Fatal(err)
		}
	}
	request := strings.NewReplacer("{name}/{endpoint}", "math/double", "exec/{name}", "exec/sh", "{name}", "spare", "{id}", id).Replace(route)
	method, path, _ := strings.Cut(request, " ")
	body := map[string]string{"POST": "21"}[method]
	success := 200
	switch path {
	case run + "/retry":
		body, success = "", 400 // The run has not ended.
	case pathMCP:
		body = `{"jsonrpc":"2.0","id":1,"method":"ping"}`
	case "/v1/exec/sh":
		body = `{"args": ["args"]}`
	}
	if method != "POST" {
		path += map[string]string{pathContexts: "?by=alice", pathJobs: "?by=alice", pathRuns: "?by=alice", run + "/events": "?follow=false"}[path]
	}
	resp, got := through.do(method, path, body, v.headers(mcpHeaders...)...)
	refusal := map[bool]int{false: 403, true: 401}[v.scope == "unknown"]
	if want && resp.StatusCode != success || !want && resp.StatusCode != refusal {
		w.Errorf("%s by %v: %s, %s; allowed: %t", route, v, resp.Status, got, want)
	}
	if stream != nil && !want {
		w.expect(200, "", "POST /v1/contexts/"+id+"/messages", `"own"`, alice.headers()...)
		if f := stream.next(); string(f.Value) != `"own"` {
			w.Errorf("after %s by %v, the stream goes on with %+v", route, v, f)
		}
	}
	if stream != nil && want && method == "DELETE" {
		if f := stream.next(); f.Problem == nil || !strings.HasPrefix(f.Problem.Canceller, v.name+"/alice@") {
			w.Errorf("after %s by %v, the stream goes on with %+v", route, v, f)
		}
	}
	if run != "" && (!want || method != "DELETE") {
		w.expect(200, `"state":"running"`, "GET "+run, "", alice.headers()...)
	}
}

// mcpMethods are all that clients send, in any version.
var mcpMethods = []string{
	"initialize", "server/discover", "ping", "tools/list", "tools/call", "completion/complete", "logging/setLevel",
	"prompts/list", "prompts/get", "resources/list", "resources/templates/list", "resources/read", "resources/subscribe",
	"resources/unsubscribe", "subscriptions/listen", "notifications/cancelled", "notifications/initialized", "notifications/progress", //nolint:misspell // So MCP spells it.
	"notifications/roots/list_changed",
}

func TestAccess_everyMethodOfMCPWithEveryScope(t *testing.T) {
	t.Parallel()
	all, set := visitors(t)
	tools := mcptool.Set{"later": testTools["later"], "mine": {Description: "Talks for alice.", Actor: "talk", Input: talkInput, Allow: []string{"alice"}}}
	w := newRegistered(t, Config{Tokens: set, Tools: offer(tools)})
	w.spawnTalk()
	ask := func(v visitor, method, params string) (int, string) {
		id := `"id":1,`
		if strings.HasPrefix(method, "notifications/") {
			id = ""
		}
		resp, body := w.do("POST", pathMCP, fmt.Sprintf(`{"jsonrpc":"2.0",%s"method":%q,"params":{%s}}`, id, method, params), v.headers(mcpHeaders[:2]...)...)
		return resp.StatusCode, body
	}
	if _, got := ask(alice, "initialize", `"protocolVersion":"2025-11-25"`); !strings.Contains(got, `"capabilities":{"tools":{}}`) {
		t.Errorf("a new capability needs rows in this table: %s", got)
	}
	// These are the tools, with the text that shows success.
	uses := map[string]struct {
		access
		arguments, success string
	}{
		"later":           {access{"tools call", "tools call"}, `{"lines":0}`, "has started"},
		"mine":            {access{"tools call", ""}, `{"lines":1}`, "line 1"},
		mcptool.RunStatus: {access{"tools call", ""}, `{"id":"ID"}`, ": running"},
		mcptool.RunList:   {access{"tools call", ""}, `{}`, "by alice"},
		mcptool.RunCancel: {access{"tools call", ""}, `{"id":"ID"}`, ": canceled by"},
	}
	for _, v := range all {
		isAdmitted := routeAccess["POST /mcp"].allows(v)
		for _, method := range mcpMethods {
			if status, got := ask(v, method, ""); (status != 401 && status != 403) != isAdmitted {
				t.Errorf("%s by %v: %d, %s", method, v, status, got)
			}
		}
		_, list := ask(v, "tools/list", "")
		if want := map[string]int{"alice": len(uses), "bob": len(uses) - 1}[v.name]; isAdmitted && strings.Count(list, `"inputSchema"`) != want {
			t.Errorf("%v does not see %d tools: %s", v, want, list)
		}
		_, started := ask(visitor{"alice", tokens.Tools}, "tools/call", `"name":"later","arguments":{"lines":0,"then":"wait"}`)
		_, rest, _ := strings.Cut(started, "Run ")
		id, _, _ := strings.Cut(rest, " ")
		for _, name := range []string{"later", "mine", mcptool.RunStatus, mcptool.RunList, mcptool.RunCancel} {
			use := uses[name]
			want := use.allows(v) && (name != "mine" && name != mcptool.RunList || v.name == "alice") // These two limit admins, too.
			if _, got := ask(v, "tools/call", fmt.Sprintf(`"name":%q,"arguments":%s`, name, strings.Replace(use.arguments, "ID", id, 1))); strings.Contains(got, use.success) != want {
				t.Errorf("%s by %v: %s; allowed: %t", name, v, got, want)
			}
		}
	}
}

// A call of MCP can be canceled only with a token of its owner.
func TestAccess_cancelOfAnMCPCall(t *testing.T) {
	t.Parallel()
	all, set := visitors(t)
	w := newRegistered(t, Config{Tokens: set, Tools: offer(testTools)})
	w.spawnTalk()
	r := w.open(pathMCP, callOf("talk", 1, ""), alice.headers(mcpHeaders...)...)
	testkit.Eventually(w, "it runs", func() bool { return w.far.Stats().Tasks == 1 })
	for _, v := range all {
		if !(access{"tools call", ""}).allows(v) || v.name == "bob" {
			w.do("POST", pathMCP, cancelOf(1, `,"_meta":{"tandem/kill":true}`), v.headers(mcpHeaders...)...)
		}
	}
	w.expect(202, "", "POST /mcp", strings.Replace(cancelOf(1, ""), "stop", "my own", 1), visitor{"alice", tokens.Tools}.headers(mcpHeaders...)...)
	if got, err := r.rest(), w.end(); !strings.Contains(err.Error(), "my own") || strings.Contains(got, "data:") {
		t.Errorf("the work has ended with %v, and the call with %s", err, got)
	}
}
