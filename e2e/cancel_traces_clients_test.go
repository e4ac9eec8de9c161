//go:build unix

package e2e_test

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	goclient "github.com/tandem-actors/tandem/client"
	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/testkit/otlpsink"
	"github.com/tandem-actors/tandem/telemetry"
)

// A cancelEntrance is a way to ask for cancels. To replace runs, it queues one that fails at once, and so frees its worker.
type cancelEntrance struct {
	name, who string
	cancel    func(*tracedCancel)
	lacks     []string // The kinds of cancel that it does not offer.
	missing   error    // Why this machine cannot try it.
}

func cancelEntrances(o *runCluster, sink *otlpsink.Sink) []cancelEntrance {
	_, noPython := exec.LookPath("python3")
	_, noNode := exec.LookPath("nodejs")
	_, noCompiler := os.Stat(typescriptCompiler)
	if noNode == nil && noCompiler == nil {
		compileCancelScript(o)
	}
	return []cancelEntrance{
		{"HTTP", "alice", cancelAtGateway, []string{ofSelection}, nil},
		{"HTTP of a registrar", "bob", cancelAtRegistrar, []string{ofSelection, ofReplaced}, nil},
		{"dashboard", "bob", cancelInDashboard, []string{ofOwner, ofReplaced}, nil},
		{"MCP", "alice/agent", cancelByTool, []string{ofSelection, ofChain, ofOwner}, nil},
		{"command", "alice", cancelByCommand(), nil, nil},
		{"command with a token", "alice", cancelByCommand("--gateway", o.url, "--token-file", o.path("alice")), nil, nil},
		{"Go node", "alice", cancelByGoNode(o, sink), []string{ofSelection, ofBatch}, nil},
		{"Go client", "alice", cancelByGoClient, []string{ofCall, ofSelection, ofBatch, ofOwner}, nil},
		{"Python", "alice", cancelInPython, []string{ofSelection, ofOwner}, noPython},
		{"TypeScript", "alice", cancelInTypeScript, []string{ofSelection, ofOwner}, errors.Join(noNode, noCompiler)},
	}
}

// route returns the path and the query of the cancel, for both APIs.
func (c *tracedCancel) route() string {
	if c.kind == ofOwner {
		return "/v1/contexts?by=alice&reason=" + c.reason
	}
	return fmt.Sprintf("/v1/contexts/%s?reason=%s&tree=%v&chain=%v", c.id, c.reason, c.kind == ofTree, c.kind == ofChain)
}

func cancelAtGateway(c *tracedCancel) {
	trace := "Traceparent: " + c.traceparent()
	if c.kind == ofReplaced {
		c.ask("alice", "POST", "/v1/actors/failing/run", trace, "Prefer: respond-async", "X-Tandem-Group: "+c.id, "X-Tandem-Replace: true")
		return
	}
	c.ask("alice", "DELETE", c.route(), trace)
}

func cancelAtRegistrar(c *tracedCancel) { c.askRegistrar("DELETE", c.route(), "") }

func cancelInDashboard(c *tracedCancel) {
	path := "cancel/" + c.id
	switch c.kind {
	case ofSelection:
		path = "runs/cancel"
	case ofBatch:
		path = "batches/" + c.id + "/cancel"
	}
	body, err := json.Marshal(map[string]any{"reason": c.reason, "tree": c.kind == ofTree, "chain": c.kind == ofChain, "ids": c.runs})
	c.check(err)
	c.askRegistrar("POST", "/dashboard/"+path, string(body))
}

func (c *tracedCancel) askRegistrar(method, path, body string) {
	r, err := http.NewRequestWithContext(soon(c.T), method, c.registrar.HTTP+path, strings.NewReader(body))
	c.check(err)
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Traceparent", c.traceparent())
	resp, err := bearer(c.tokens["bob"]).RoundTrip(r)
	c.check(err)
	defer resp.Body.Close()
	if resp.StatusCode >= 300 {
		text, _ := io.ReadAll(resp.Body)
		c.Fatalf("%s %s: %s", method, path, text)
	}
}

// session connects an agent, with the last version of MCP that has sessions.
func (c *tracedCancel) session() *mcp.ClientSession {
	agent := mcp.NewClient(&mcp.Implementation{Name: "agent"}, nil)
	transport := &mcp.StreamableClientTransport{Endpoint: c.url + "/mcp", HTTPClient: &http.Client{Transport: bearer(c.tokens["alice"])}}
	s, err := agent.Connect(soon(c.T), transport, &mcp.ClientSessionOptions{ProtocolVersion: "2025-11-25"})
	c.check(err)
	c.Cleanup(func() { _ = s.Close() })
	return s
}

func cancelByTool(c *tracedCancel) {
	call := &mcp.CallToolParams{Name: "failing", Meta: mcp.Meta{"traceparent": c.traceparent()}}
	if c.kind != ofReplaced {
		call.Name, call.Arguments = "run_cancel", map[string]any{"id": c.id, "reason": c.reason, "tree": c.kind == ofTree}
	}
	result, err := c.session().CallTool(soon(c.T), call)
	c.check(err)
	if result.IsError {
		c.Fatalf("%s fails: %+v", call.Name, result.Content[0])
	}
}

// cancelByNotification has an agent cancel its own call, from another trace. The SDK cannot add that to its notification.
func cancelByNotification(c *tracedCancel) *tracedCancel {
	session := c.session().ID()
	post := func(members string) io.Reader {
		r, err := http.NewRequestWithContext(soon(c.T), http.MethodPost, c.url+"/mcp", strings.NewReader(`{"jsonrpc": "2.0", `+members+`}`))
		c.check(err)
		r.Header = http.Header{
			"Content-Type": {"application/json"}, "Accept": {"application/json, text/event-stream"},
			"Mcp-Session-Id": {session}, "Mcp-Protocol-Version": {"2025-11-25"},
		}
		resp, err := bearer(c.tokens["alice"]).RoundTrip(r)
		c.check(err)
		c.Cleanup(func() { _ = resp.Body.Close() })
		return resp.Body
	}
	progress := post(`"id": 99, "method": "tools/call", "params": {"name": "countdown", "_meta": {"progressToken": "p"}}`)
	// A heartbeat comes before the job begins, so only its output shows that a cancel will reach a job.
	events := bufio.NewReader(progress)
	for line := ""; !strings.Contains(line, `"message":"1"`); {
		var err error
		line, err = events.ReadString('\n')
		c.check(err)
	}
	const notification = `"method": "notifications/cancelled", "params": {"requestId": 99, "reason": %q, "_meta": {"traceparent": %q}}` //nolint:misspell // So MCP spells it.
	post(fmt.Sprintf(notification, c.reason, c.traceparent()))
	return c
}

func cancelByCommand(flags ...string) func(*tracedCancel) {
	return func(c *tracedCancel) {
		args := []string{"cancel", "--reason", c.reason}
		switch c.kind {
		case ofSelection:
			args = append(args, c.runs...)
		case ofTree:
			args = append(args, c.id, "--tree")
		case ofChain:
			args = append(args, c.id, "--chain")
		case ofOwner:
			args = append(args, "--by", "alice")
		case ofReplaced:
			args = []string{"exec", "failing", "-d", "--group", c.id, "--replace"}
		default:
			args = append(args, c.id)
		}
		env := append(slices.Clone(c.env), "TRACEPARENT="+c.traceparent())
		if out, errOut, code := run(c.T, env, "node", slices.Concat(args, flags, []string{"--as", "alice"})...); code != 0 {
			c.Fatalf("node %q exits with %d: %s%s", args, code, out, errOut)
		}
	}
}

func cancelByGoNode(o *runCluster, sink *otlpsink.Sink) func(*tracedCancel) {
	exporter, err := otlptracehttp.New(o.Context(), otlptracehttp.WithEndpointURL(sink.URL()+"/v1/traces"))
	o.check(err)
	traces := sdktrace.NewTracerProvider(sdktrace.WithSyncer(exporter))
	n, err := cluster.Start(soon(o.T), cluster.Config{Name: "alice", Owner: "alice", LinkTimeout: linkTimeout(), Join: o.registrar.NATS, Keys: o.path("keys"), TracerProvider: traces})
	o.check(err)
	o.Cleanup(func() { _ = errors.Join(n.Close(), traces.Shutdown(context.Background())) })
	return func(c *tracedCancel) {
		var err error
		ctx := telemetry.Extract(soon(c.T), c.span)
		switch c.kind {
		case ofWaiting, ofRetry, ofTree, ofChain, ofReplaced:
			c.cancelRunInGo(n.Named)
		case ofOwner:
			_, err = runs.Client{Node: n}.StopOwner(ctx, "alice", c.reason)
		default:
			_, err = n.StopID(ctx, c.id, errors.New(c.reason))
		}
		c.check(err)
	}
}

func cancelByGoClient(c *tracedCancel) {
	connection, err := goclient.New(goclient.Config{URL: c.url, Token: c.tokens["alice"]})
	c.check(err)
	defer connection.Close()
	c.cancelRunInGo(connection.Named)
}

func (c *tracedCancel) cancelRunInGo(named func(string) *cluster.Portal) {
	ctx, endpoint := telemetry.Extract(soon(c.T), c.span), cluster.Func[map[string]any, any]("run")
	if c.kind == ofReplaced {
		_, err := endpoint.Queue(ctx, named("failing"), map[string]any{}, cluster.RunOptions{Group: c.id, Replace: true})
		c.check(err)
		return
	}
	found, err := endpoint.FindRun(soon(c.T), named(c.pool), c.id)
	c.check(err)
	cancel := found.Cancel
	if c.kind == ofChain {
		cancel = found.CancelChain
	}
	c.check(cancel(ctx, errors.New(c.reason)))
}

func cancelInPython(c *tracedCancel) {
	c.runScript("python3", "-B", "-c", `
import sys, tandem
url, token, kind, id, reason = sys.argv[1:]
with tandem.Client(url, token) as client:
    if kind == "replaced runs":
        client.start_exec("failing", group=id, replace=True)
    else:
        client.cancel(id, reason, tree=kind == "tree", chain=kind == "chain")
`)
}

const typescriptCompiler = "../node_modules/typescript/bin/tsc"

// compileCancelScript runs before any work starts, because it may take longer than a call lasts.
func compileCancelScript(o *runCluster) {
	runIn(o.T, ".", nil, "nodejs", typescriptCompiler, "-p", "../clients/typescript", "--noCheck", "--outDir", o.path("dist"))
	o.write("package.json", `{"type": "module"}`)
	o.write("cancel.js", `
import { Client } from "./dist/index.js";
const [url, token, kind, id, reason] = process.argv.slice(2);
const client = new Client({ url, token });
if (kind === "replaced runs") await client.startExec("failing", [], { group: id, replace: true });
else await client.cancel(id, { reason, tree: kind === "tree", chain: kind === "chain" });
`)
}

func cancelInTypeScript(c *tracedCancel) { c.runScript("nodejs", c.path("cancel.js")) }

func (c *tracedCancel) runScript(name string, args ...string) {
	env := []string{"TRACEPARENT=" + c.traceparent(), "PYTHONPATH=../clients/python/src"}
	runIn(c.T, ".", env, name, append(args, c.url, c.tokens["alice"], c.kind, c.id, c.reason)...)
}
