//go:build unix

// Package integration_test tests what clients see through a whole gateway and registrar. If these tests stood beside
// those inside the package viewer, Go would compile both servers a second time for them.
package integration_test

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/command/settings"
	"github.com/tandem-actors/tandem/internal/gateway"
	"github.com/tandem-actors/tandem/internal/gateway/mcphost"
	"github.com/tandem-actors/tandem/internal/gateway/mcpserver"
	"github.com/tandem-actors/tandem/internal/gateway/mcptool"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/runs/manager"
	"github.com/tandem-actors/tandem/internal/node/poolset"
	"github.com/tandem-actors/tandem/internal/registrar/daemon"
	"github.com/tandem-actors/tandem/internal/registrar/history/postgres"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/worker"
)

func TestMain(m *testing.M) {
	if os.Getenv("TANDEM_WORKER") != "" {
		serveWorker()
		return
	}
	_ = os.Setenv("GORACE", os.Getenv("GORACE")+" atexit_sleep_ms=0") // Otherwise each worker waits a second at its end.
	testkit.CollectLess()
	os.Exit(m.Run())
}

// serveWorker is a worker whose jobs put a secret of their caller into all that they report. It speaks the protocol
// itself, because the helper for Go cannot choose a stack trace.
func serveWorker() {
	conn := worker.NewConn(os.NewFile(3, "in"), os.NewFile(4, "out"))
	send := func(format string, args ...any) {
		var f worker.Frame
		if err := json.Unmarshal(fmt.Appendf(nil, format, args...), &f); err != nil {
			panic(err)
		}
		_ = conn.Write(&f) // The next read fails, too.
	}
	send(`{"frame": "hello", "version": %s, "endpoints": [{"name": "succeed"}, {"name": "fail"}, {"name": "wait"}, {"name": "lend"}]}`, os.Getenv("TANDEM_WORKER"))
	for {
		f, err := conn.Read()
		if err != nil {
			return
		}
		if f.Kind == worker.KindCancel {
			send(`{"frame": "canceled", "id": %d}`, f.ID)
		}
		if f.Kind != worker.KindCall {
			continue
		}
		owner := os.Args[1]
		fmt.Println(secret(owner, "log"))
		switch f.Endpoint {
		case "succeed":
			send(`{"frame": "result", "id": %d, "value": %q}`, f.ID, secret(owner, "result"))
		case "fail":
			send(`{"frame": "error", "id": %d, "type": %q, "message": %q, "trace": %q}`, f.ID, secret(owner, "type"), secret(owner, "error"), secret(owner, "stack"))
		case "lend": // A test can then act as this job.
			send(`{"frame": "progress", "id": %d, "value": {"done": 1, "text": "%s %s"}}`, f.ID, os.Getenv(grant.EnvGateway), f.Token)
		default:
			send(`{"frame": "progress", "id": %d, "value": {"done": 1, "text": %q}}`, f.ID, secret(owner, "progress"))
		}
	}
}

// nodeSettings has a pool of workers for each owner, and programs that print secrets of the owner in their first argument.
const nodeSettings = `
pools:
  alice-pool: {command: [%[1]q, alice], workers: 3, calls: [alice-pool]}
  bob-pool: {command: [%[1]q, bob], workers: 3, calls: [bob-pool]}
  shop-pool: {command: [%[1]q, alice], workers: 1, owner: alice, calls: [alice-pool, program, latin]}
  lone-pool: {command: [%[1]q, alice], workers: 1, owner: alice}
  program: {command: [sh, -c, 'echo secret_$0_log; echo secret_$0_stderr >&2; exit 1'], protocol: lines, accept: {env: [WORD]}}
  latin: {command: [sh, -c, 'printf "secret_$0_result \337\n"'], protocol: lines}
tools:
  later: {description: Starts a run., actor: program, detach: true}
`

// A world is a registrar with keys and actions, and a node with pools and a gateway.
type world struct {
	*testing.T
	keys   string
	urls   map[server]string
	tokens map[visitor]string
}

const freePort = "127.0.0.1:0"

func newWorld(t *testing.T, database *postgres.Address) *world {
	w := &world{T: t, keys: filepath.Join(t.TempDir(), "keys"), urls: map[server]string{}, tokens: map[visitor]string{}}
	w.must(keys.Create(w.keys))
	for _, v := range visitors() {
		var scopes []keys.Scope
		for scope := range strings.SplitSeq(v.scopes, "+") {
			scopes = append(scopes, keys.Scope(scope))
		}
		token, err := keys.AddToken(w.keys, v.name, scopes...)
		w.must(err)
		w.tokens[v] = token
	}
	w.startNode(w.startRegistrar(database))
	return w
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) startRegistrar(database *postgres.Address) (join string) {
	announced, ended := make(chan daemon.Ready, 1), make(chan error, 1)
	cfg := daemon.Config{
		HTTP: freePort, NATSListen: freePort, Gossip: freePort, Keys: w.keys, Fresh: true, Actions: true, StopGrace: testkit.Timeout,
		Database: database, Ready: func(r daemon.Ready) error { announced <- r; return nil },
	}
	ctx, stop := context.WithCancel(context.Background())
	go func() { ended <- daemon.Registrar(ctx, cfg) }()
	w.Cleanup(func() { stop(); w.must(<-ended) })
	ready := testkit.Receive(w, "the start of the registrar", announced)
	w.urls[atRegistrar], w.urls[atDashboard] = ready.HTTPURL, ready.HTTPURL
	return ready.NATSURL
}

func (w *world) startNode(join string) {
	var configs poolset.Configs
	var tools mcptool.Set
	self, err := os.Executable()
	file := filepath.Join(w.TempDir(), "node.yaml")
	w.must(errors.Join(err, os.WriteFile(file, fmt.Appendf(nil, nodeSettings, self), 0o600)))
	_, err = settings.Read(file, nil, map[string]any{"pools": &configs, "tools": &tools})
	w.must(errors.Join(err, tools.Check()))

	ctx, log := context.Background(), slog.New(slog.DiscardHandler)
	n, err := cluster.Start(testkit.Soon(w), cluster.Config{Name: "one", Join: join, Keys: w.keys, LinkTimeout: testkit.Timeout})
	w.must(err)
	w.Cleanup(func() { _ = n.Close() })
	forJobs := gateway.NewForJobs(gateway.Config{}, n)
	w.Cleanup(func() { w.must(forJobs.Close(ctx)) })
	pools := poolset.New(n, log)
	pools.Grants = forJobs.Grants
	w.Cleanup(func() { w.must(pools.Stop(ctx, context.Canceled)) })
	m, err := manager.New(n, manager.Limits{}, log, manager.WithPools(pools.Find))
	w.must(errors.Join(err, pools.Start(ctx, configs)))
	w.Cleanup(func() { m.Stop(context.Canceled); m.Wait() })

	tokens, err := keys.OpenTokens(w.keys)
	w.must(err)
	l, err := net.Listen("tcp", freePort)
	w.must(err)
	offer := func(host mcphost.Host) mcphost.Server {
		s := mcpserver.New(host)
		s.SetTools(tools)
		return s
	}
	g := gateway.New(gateway.Config{Tokens: tokens, Tools: offer, Metrics: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})})
	g.Use(n)
	ended := make(chan error, 1)
	go func() { ended <- g.Serve(l) }()
	w.Cleanup(func() { w.must(errors.Join(g.Close(ctx), <-ended)) })
	w.urls[atGateway] = "http://" + l.Addr().String()
	w.urls[atMCP] = w.urls[atGateway]
}

// A request is one for [world.send].
type request struct {
	line    string // Like "GET /v1/runs".
	body    string
	headers []string // Like "Accept: text/plain".
	until   string   // An endless stream is read up to the first line with this text.
}

// An answer is a response with its body.
type answer struct {
	status int
	header http.Header
	body   string
}

func (w *world) send(to server, v visitor, r request) answer {
	w.Helper()
	method, path, _ := strings.Cut(r.line, " ")
	sent, err := http.NewRequestWithContext(testkit.Soon(w), method, w.urls[to]+path, strings.NewReader(r.body))
	w.must(err)
	sent.Header.Set("Authorization", "Bearer "+w.tokens[v])
	if r.body != "" {
		sent.Header.Set("Content-Type", "application/json")
	}
	for _, header := range r.headers {
		name, value, _ := strings.Cut(header, ": ")
		sent.Header.Set(name, value)
	}
	resp, err := http.DefaultTransport.RoundTrip(sent)
	w.must(err)
	defer resp.Body.Close()
	var body strings.Builder
	lines := bufio.NewScanner(resp.Body)
	lines.Buffer(nil, 16<<20)
	for lines.Scan() {
		fmt.Fprintln(&body, lines.Text())
		if r.until != "" && strings.Contains(lines.Text(), r.until) {
			break
		}
	}
	if err := lines.Err(); err != nil {
		w.Fatalf("%s by %v: %v after %s", r.line, v, err, &body)
	}
	return answer{resp.StatusCode, resp.Header, body.String()}
}

// await repeats a request to the gateway until its answer has part.
func (w *world) await(v visitor, r request, part string) (got answer) {
	w.Helper()
	testkit.Retry(w, func() error {
		if got = w.send(atGateway, v, r); !strings.Contains(got.body, part) {
			return fmt.Errorf("%s: %d, %s; want %s", r.line, got.status, got.body, part)
		}
		return nil
	})
	return got
}

// addWork gives owner work of every kind, and a schedule. It returns what puts the ids in place of their names.
func (w *world) addWork(owner string) *strings.Replacer {
	me := visitor{owner, "call"}
	batch, delayed := identity.New().String(), identity.New().String()
	ids := []string{"BATCH", batch, "WAITING", delayed}
	function := func(endpoint string, headers ...string) request {
		return request{line: "POST /v1/actors/" + owner + "-pool/" + endpoint, body: fmt.Sprintf("%q", secret(owner, "argument")), headers: headers}
	}
	note := func(name, id, part string) string {
		w.await(me, request{line: "GET /v1/runs?calls=true&id=" + id}, part)
		ids = append(ids, name, id)
		return id
	}
	run := func(name string, r request, part string) string {
		r.headers = append(r.headers, "Prefer: respond-async", "X-Tandem-Queue: true",
			"X-Tandem-Label: "+secret(owner, "label"), "Idempotency-Key: "+secret(owner, "key")+"-"+name)
		return note(name, w.await(me, r, `"state"`).header.Get("X-Tandem-Run"), part)
	}
	const failed = `"ended"`
	args := fmt.Sprintf(`"args": [%q, %q]`, owner, secret(owner, "argument"))
	env := fmt.Sprintf(`"env": {"WORD": %q}`, secret(owner, "variable"))
	lines := request{line: "POST /v1/actors/program/run", body: fmt.Sprintf(`{%s, "stdin": %q}`, args, secret(owner, "input"))}

	run("OK", function("succeed", "X-Tandem-Batch: "+batch), `"state":"ok"`)
	run("FAILED", function("fail", "X-Tandem-Batch: "+batch), failed)
	run("RETRYING", function("fail", "X-Tandem-Retries: 1", "X-Tandem-Retry-On: error", "X-Tandem-Retry-Delay: 1h"), `"attempts"`)
	run("PROGRAM", request{line: "POST /v1/exec/program", body: "{" + args + "," + env + "}"}, failed)
	run("LINES", lines, failed)
	// Tandem writes the error messages of these two, which every list shows.
	run("LATIN", request{line: "POST /v1/actors/latin/run", body: "{" + args + "}"}, failed)
	run("ZERO", request{line: lines.line, body: `{"args": ["` + secret(owner, "argument") + `\u0000"]}`}, failed)
	run("RUNNING", function("wait"), `"progress"`)
	run("QUEUED", function("succeed", "X-Tandem-Batch: "+delayed, "X-Tandem-Delay: 1h",
		"X-Tandem-Unique: "+secret(owner, "unique"), "X-Tandem-Group: "+secret(owner, "group")), `"queued"`)
	run("HOLDER", request{line: "POST /v1/exec/program", body: "{}", headers: []string{
		"X-Tandem-Delay: 1h", "X-Tandem-Unique: " + secret(owner, "unique") + "-program", "X-Tandem-Group: " + secret(owner, "group"),
	}}, `"queued"`)
	canceled := run("CANCELED", function("wait"), `"progress"`)
	w.await(me, request{line: "DELETE /v1/runs/" + canceled + "?reason=" + secret(owner, "reason")}, `"canceled"`)
	note("CALL", w.send(atGateway, me, function("fail")).header.Get("X-Tandem-Context"), `"call":true`)
	note("STREAM", w.send(atGateway, me, lines).header.Get("X-Tandem-Context"), `"call":true`)

	w.await(me, putSchedule(owner, "yearly"), `"cron"`)
	var schedule gateway.Schedule
	w.must(json.Unmarshal([]byte(w.await(me, request{line: "POST /v1/schedules/yearly/run"}, `"last_run"`).body), &schedule))
	note("TICK", schedule.LastRun.String(), failed)
	return strings.NewReplacer(ids...)
}

func putSchedule(owner, name string) request {
	const body = `{"cron": "@every 8760h", "actor": "program", "args": [%q, %q], "env": {"WORD": %q}}`
	return request{line: "PUT /v1/schedules/" + name, body: fmt.Sprintf(body, owner, secret(owner, "schedule"), secret(owner, "variable"))}
}
