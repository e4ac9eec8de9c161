//go:build unix

package e2e_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/browser"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// A runCluster is a cluster with keys, and with tokens for alice and agents, who may call, and for bob,
// who may do everything. Its pool countdown counts up, in five processes of three sessions.
type runCluster struct {
	*testing.T
	registrar *registrar
	gate      *program
	url       string // Of gate.
	dir, mark string
	env       []string
	tokens    map[string]string
}

const officePools = `pools:
  countdown:
    command: [sh, -c, 'for i in 1 2; do setsid sh -c "sleep 1000; :" & done; i=0; while :; do echo $((i+=1)); sleep 0.05; done']
    protocol: lines
    env: {MARK: %s}
  sh: {command: [sh, -c], protocol: lines}
`

// newRunCluster starts the registrar and a gateway.
func newRunCluster(t *testing.T, env ...string) *runCluster {
	t.Helper()
	if _, err := os.Stat("/proc/self/environ"); err != nil {
		t.Skip("no /proc on this machine to look at")
	}
	o := &runCluster{T: t, dir: t.TempDir(), mark: newMark(), tokens: make(map[string]string)}
	o.check(keys.Create(o.path("keys")))
	for name, scope := range map[string]keys.Scope{"alice": keys.Call, "agents": keys.Call, "bob": keys.Admin} {
		token, err := keys.AddToken(o.path("keys"), name, scope)
		o.check(err)
		o.tokens[name] = token
		o.write(name, token)
	}
	o.write("pools.yaml", fmt.Sprintf(officePools, o.mark))
	o.write("tools.yaml", "tools: {countdown: {description: Counts.}}")
	o.registrar = serveWith(t, append(emptyState(t), env...), bin, "--name", "office", "--keys", o.path("keys"), "--dashboard-actions", "--http", testkit.FreeAddr(t), "--nats-listen", testkit.FreeAddr(t), "--gossip", testkit.FreeAddr(t))
	o.env = append(env, "TANDEM_KEYS="+o.path("keys"), "TANDEM_CLUSTER="+o.registrar.NATS, "REGISTRAR_ADDR="+o.registrar.HTTP, "TANDEM_AS=carol")
	o.openGate("gate")
	return o
}

func (o *runCluster) check(err error) {
	o.Helper()
	if err != nil {
		o.Fatal(err)
	}
}

func (o *runCluster) path(name string) string { return filepath.Join(o.dir, name) }

func (o *runCluster) write(name, text string) {
	o.check(os.WriteFile(o.path(name), []byte(text), 0o600))
}

// openGate starts the gateway that requests go to from now on.
func (o *runCluster) openGate(name string) {
	o.Helper()
	o.gate = start(o.T, o.env, "node", "run", "--name", name, "--http", anyPort, "--config", o.path("tools.yaml"))
	o.url = o.gate.prints(1, `"url":"(http://[^"]+)"`)[1]
	testkit.Eventually(o.T, "a ready gateway", func() bool { return isReady(o.url) })
}

// worker starts a node with the pools.
func (o *runCluster) worker(name string) *program {
	o.Helper()
	p := start(o.T, o.env, "node", "run", "--name", name, "--config", o.path("pools.yaml"), "--drain-grace", "100ms")
	p.prints(2, `"actor registered"`)
	return p
}

// declareDead settles the runs of a killed node that does not start again.
func (o *runCluster) declareDead(node string) {
	o.Helper()
	out, errOut, code := run(o.T, o.env, "registrar", "declare-dead", "--node", node, "--reason", "it is off", "--token-file", o.path("bob"))
	if code != 0 {
		o.Fatalf("registrar declare-dead exits with %d: %s%s", code, out, errOut)
	}
}

// node runs a command, and returns all that it has printed, except for a link to the dashboard.
func (o *runCluster) node(args ...string) (output string, code int) {
	o.Helper()
	out, errOut, code := run(o.T, o.env, "node", args...)
	return out + withoutLink(errOut), code
}

// A bearer sends a token with each request.
type bearer string

func (b bearer) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+string(b))
	return http.DefaultTransport.RoundTrip(r)
}

// ask sends a request to the gateway, with headers like "Name: value". It must succeed.
func (o *runCluster) ask(who, method, path string, headers ...string) *http.Response {
	o.Helper()
	ctx, stop := context.WithTimeout(context.Background(), testTimeout)
	o.Cleanup(stop)
	r, err := http.NewRequestWithContext(ctx, method, o.url+path, nil)
	o.check(err)
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		r.Header.Set(name, value)
	}
	resp, err := bearer(o.tokens[who]).RoundTrip(r)
	o.check(err)
	o.Cleanup(func() { _ = resp.Body.Close() })
	if resp.StatusCode >= 300 {
		text, _ := io.ReadAll(resp.Body)
		o.Fatalf("%s %s: %s", method, path, text)
	}
	return resp
}

// A watched is a stream of the gateway.
type watched struct {
	*runCluster
	id     string
	body   io.Closer
	frames *json.Decoder
}

func (o *runCluster) watch(resp *http.Response) *watched {
	o.Helper()
	w := &watched{runCluster: o, body: resp.Body, frames: json.NewDecoder(resp.Body)}
	w.id = w.next("started").Context
	return w
}

// count has alice start the pool, and returns when it counts.
func (o *runCluster) count(headers ...string) *watched {
	o.Helper()
	w := o.watch(o.ask("alice", "POST", "/v1/actors/countdown/run", headers...))
	w.next("value")
	return w
}

// next returns the next frame of a type.
func (w *watched) next(kind string) api.Frame {
	w.Helper()
	for {
		var f api.Frame
		w.check(w.frames.Decode(&f))
		if f.Type == kind {
			return f
		}
	}
}

// processes counts those of the pool.
func (o *runCluster) processes() int {
	return countProcesses("environ", func(env string) bool { return strings.Contains(env, "MARK="+o.mark) })
}

// empties calls f when the pool has all of its processes, waits until none is left, and logs how long that took.
func (o *runCluster) empties(what string, f func()) {
	o.Helper()
	testkit.Eventually(o.T, "five processes", func() bool { return o.processes() >= 5 })
	begun := time.Now()
	f()
	testkit.Eventually(o.T, "the end of all processes after "+what, func() bool { return o.processes() == 0 })
	o.Logf("%s: no process left after %v", what, time.Since(begun).Round(time.Millisecond))
}

// agent has an MCP client of that name call the pool, and returns at its first progress.
func (o *runCluster) agent(name, version string) (cancel func()) {
	o.Helper()
	progress, seen := context.WithCancel(soon(o.T))
	client := mcp.NewClient(&mcp.Implementation{Name: name}, &mcp.ClientOptions{
		ProgressNotificationHandler: func(context.Context, *mcp.ProgressNotificationClientRequest) { seen() },
	})
	transport := &mcp.StreamableClientTransport{Endpoint: o.url + "/mcp", HTTPClient: &http.Client{Transport: bearer(o.tokens["agents"])}}
	s, err := client.Connect(soon(o.T), transport, &mcp.ClientSessionOptions{ProtocolVersion: version})
	o.check(err)
	o.Cleanup(func() { _ = s.Close() })
	ctx, cancel := context.WithCancel(o.Context())
	call := &mcp.CallToolParams{Name: "countdown"}
	call.SetProgressToken("p")
	go s.CallTool(ctx, call)
	<-progress.Done()
	if progress.Err() != context.Canceled {
		o.Fatal("the agent has seen no progress")
	}
	return cancel
}

// dashboard has bob log in.
func (o *runCluster) dashboard(t *testing.T) *browser.Page {
	t.Helper()
	p := &browser.Page{TB: t, Tab: browser.Open(t, o.registrar.HTTP+"/login")}
	p.Run(`document.forms[0].token.value = %q; setTimeout(() => document.forms[0].submit())`, o.tokens["bob"])
	p.Shows("#connection", "Live")
	return p
}
