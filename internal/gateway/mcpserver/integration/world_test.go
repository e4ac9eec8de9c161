//go:build unix

// Package integration_test tests the MCP server in a whole gateway. If these tests stood beside those inside the
// package mcpserver, Go would compile the gateway a second time for them.
package integration_test

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"image"
	"image/png"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/command/settings"
	"github.com/tandem-actors/tandem/internal/gateway"
	"github.com/tandem-actors/tandem/internal/gateway/mcphost"
	"github.com/tandem-actors/tandem/internal/gateway/mcpserver"
	"github.com/tandem-actors/tandem/internal/gateway/mcptool"
	"github.com/tandem-actors/tandem/internal/job/runs/manager"
	"github.com/tandem-actors/tandem/internal/node/poolset"
	"github.com/tandem-actors/tandem/internal/registrar/registrartest"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/worker"
)

// TestMain also runs the programs of testdata/tools.yaml.
func TestMain(m *testing.M) {
	switch os.Getenv("TEST_ROLE") {
	case "worker":
		_ = worker.Serve(
			worker.Func("base64", func(context.Context, any) (string, error) { return base64.StdEncoding.EncodeToString(dot()), nil }),
			worker.Func("image", func(context.Context, any) ([]byte, error) { return dot(), nil }),
			worker.Func("echo", func(_ context.Context, arg json.RawMessage) (json.RawMessage, error) { return arg, nil }))
	case "server":
		serveMCP()
	default:
		_ = os.Setenv("GORACE", os.Getenv("GORACE")+" atexit_sleep_ms=0") // Otherwise each worker waits a second at its end.
		os.Exit(m.Run())
	}
}

// dot returns an image of one pixel.
func dot() []byte {
	var data bytes.Buffer
	_ = png.Encode(&data, image.NewGray(image.Rect(0, 0, 1, 1)))
	return data.Bytes()
}

// serveMCP is a server of the official SDK.
func serveMCP() {
	fmt.Println("a banner that is no message")
	s := mcp.NewServer(&mcp.Implementation{Name: "fixture"}, &mcp.ServerOptions{PageSize: 3})
	type answer = mcp.CallToolResult
	text := func(v any) *answer { return &answer{Content: []mcp.Content{&mcp.TextContent{Text: fmt.Sprint(v)}}} }
	add := func(name string, f func(r *mcp.CallToolRequest, report func(done float64, message string)) *answer) {
		tool := &mcp.Tool{
			Name: name, Title: "Title of " + name, Description: "About " + name, Annotations: &mcp.ToolAnnotations{IdempotentHint: true},
			InputSchema: json.RawMessage(`{"type": "object", "properties": {"path": {"type": "string"}}}`),
		}
		if name == "rich" {
			tool.OutputSchema = json.RawMessage(`{"type": "object"}`)
		}
		s.AddTool(tool, func(ctx context.Context, r *mcp.CallToolRequest) (*answer, error) {
			return f(r, func(done float64, message string) {
				_ = r.Session.NotifyProgress(ctx, &mcp.ProgressNotificationParams{ProgressToken: r.Params.GetProgressToken(), Progress: done, Total: 100, Message: message})
			}), nil
		})
	}
	type report = func(float64, string)
	add("pid", func(*mcp.CallToolRequest, report) *answer { return text(os.Getpid()) })
	add("files.read", func(r *mcp.CallToolRequest, _ report) *answer { return text(string(r.Params.Arguments)) })
	add("trace", func(r *mcp.CallToolRequest, _ report) *answer { return text(r.Params.Meta["traceparent"]) })
	add("crash", func(*mcp.CallToolRequest, report) *answer { os.Exit(7); return nil })
	add("sh", func(*mcp.CallToolRequest, report) *answer { return text("the server's own sh") })
	add("fail", func(*mcp.CallToolRequest, report) *answer {
		return &answer{IsError: true, Content: append(text("no such file").Content, &mcp.ImageContent{MIMEType: "image/png", Data: dot()})}
	})
	add("rich", func(*mcp.CallToolRequest, report) *answer {
		return &answer{StructuredContent: map[string]int{"n": 1}, Content: append(text("a dot").Content,
			&mcp.ImageContent{MIMEType: "image/png", Data: dot()},
			&mcp.EmbeddedResource{Resource: &mcp.ResourceContents{URI: "test://a", Text: "a"}})}
	})
	add("test_tool_with_progress", func(_ *mcp.CallToolRequest, report report) *answer {
		for _, done := range []float64{0, 50, 100} {
			report(done, "step")
		}
		return text("done")
	})
	add("hang", func(_ *mcp.CallToolRequest, report report) *answer { // It ignores its cancel.
		child := exec.Command("sleep", "600")
		_ = child.Start()
		report(1, fmt.Sprint("pids ", os.Getpid(), child.Process.Pid))
		return text(child.Wait())
	})
	add("hold", func(r *mcp.CallToolRequest, report report) *answer { // It waits until the pipe at path is opened.
		var in struct{ Path string }
		_ = json.Unmarshal(r.Params.Arguments, &in)
		report(1, "holding")
		data, _ := os.ReadFile(in.Path)
		return text(string(data))
	})
	_ = s.Run(context.Background(), &mcp.StdioTransport{})
}

// A world is a registrar, a node with the pools of testdata/tools.yaml, and another with a gateway for its tools.
type world struct {
	url     string
	gateway *gateway.Gateway
	server  *mcpserver.Server
	tools   mcptool.Set
	far     *cluster.Node // It runs the pools.
	pools   *poolset.Set
	configs poolset.Configs
}

func newWorld(t *testing.T) *world {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	w := new(world)
	log := slog.New(slog.DiscardHandler)
	text, err := os.ReadFile("testdata/tools.yaml")
	self, failure := os.Executable()
	file := filepath.Join(dir, "tools.yaml")
	text = []byte(strings.NewReplacer("$SELF", `"`+self+`"`, "$DIR", `"`+dir+`"`).Replace(string(text)))
	must(errors.Join(err, failure, os.WriteFile(file, text, 0o600), os.WriteFile(filepath.Join(dir, "dot.png"), dot(), 0o600)))
	_, err = settings.Read(file, nil, map[string]any{"pools": &w.configs, "tools": &w.tools})
	must(errors.Join(err, w.tools.Check()))
	if warnings := w.tools.Warnings(w.configs); len(warnings) > 0 {
		t.Error(warnings)
	}

	const free = "127.0.0.1:0"
	ctx := context.Background()
	ended := make(chan error, 1)
	join := registrartest.Start(t)
	node := func(name string) *cluster.Node {
		n, err := cluster.Start(testkit.Soon(t), cluster.Config{Name: name, Join: join, LinkTimeout: testkit.Timeout})
		must(err)
		t.Cleanup(func() { must(n.Close()) })
		return n
	}
	far, near := node("far"), node("near")
	w.far = far
	w.pools = poolset.New(far, log)
	t.Cleanup(func() { must(w.pools.Stop(ctx, context.Canceled)) })
	m, err := manager.New(far, manager.Limits{}, log)
	must(errors.Join(err, w.pools.Start(ctx, w.configs)))
	t.Cleanup(func() { m.Stop(context.Canceled); m.Wait() })

	l, err := net.Listen("tcp", free)
	must(err)
	w.url, w.gateway = "http://"+l.Addr().String(), gateway.New(gateway.Config{Tools: func(host mcphost.Host) mcphost.Server {
		w.server = mcpserver.New(host)
		w.server.SetTools(w.tools)
		return w.server
	}})
	w.gateway.Use(near)
	go func() { ended <- w.gateway.Serve(l) }()
	t.Cleanup(func() { must(errors.Join(w.gateway.Close(ctx), <-ended)) })
	return w
}

// An agent is a client of the official SDK.
type agent struct {
	*testing.T
	mcpSession *mcp.ClientSession
	progress   chan *mcp.ProgressNotificationParams
}

func (w *world) agent(t *testing.T) *agent {
	t.Helper()
	a := &agent{T: t, progress: make(chan *mcp.ProgressNotificationParams, 1024)}
	client := mcp.NewClient(&mcp.Implementation{Name: filepath.Base(t.Name())}, &mcp.ClientOptions{
		ProgressNotificationHandler: func(_ context.Context, r *mcp.ProgressNotificationClientRequest) { a.progress <- r.Params },
	})
	var err error
	if a.mcpSession, err = client.Connect(t.Context(), &mcp.StreamableClientTransport{Endpoint: w.url + "/mcp"}, nil); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = a.mcpSession.Close() })
	return a
}

// call calls a tool with arguments in JSON.
func (a *agent) call(tool, arguments string, meta mcp.Meta) *mcp.CallToolResult {
	a.Helper()
	r, err := a.mcpSession.CallTool(testkit.Soon(a), &mcp.CallToolParams{Name: tool, Arguments: json.RawMessage(arguments), Meta: meta})
	if err != nil {
		a.Fatal(err)
	}
	return r
}

func (a *agent) use(tool, arguments string) string {
	a.Helper()
	return describe(a.call(tool, arguments, nil))
}

// describe returns the parts of r between bars: "error" if it has failed, its content, and else its structured content.
func describe(r *mcp.CallToolResult) string {
	var parts []string
	if r.IsError {
		parts = append(parts, "error")
	}
	for _, c := range r.Content {
		switch c := c.(type) {
		case *mcp.TextContent:
			parts = append(parts, c.Text)
		case *mcp.ImageContent:
			parts = append(parts, fmt.Sprint(c.MIMEType, " is dot: ", bytes.Equal(c.Data, dot())))
		default:
			parts = append(parts, fmt.Sprintf("%T", c))
		}
	}
	if r.StructuredContent != nil && !r.IsError {
		parts = append(parts, fmt.Sprint(r.StructuredContent))
	}
	return strings.Join(parts, "|")
}

// script returns the arguments with which the pool sh runs text.
func script(text string) string {
	arguments, _ := json.Marshal(map[string]any{"args": []string{text}})
	return string(arguments)
}

// finish starts a run, and returns its id and the answer of run_status at its end, with ID in place of the id,
// and without the link.
func (a *agent) finish(tool, arguments string) (id, status string) {
	a.Helper()
	started := a.use(tool, arguments)
	if !strings.HasPrefix(started, "Run ") {
		a.Fatal(started)
	}
	id = strings.Fields(started)[1]
	status = strings.ReplaceAll(a.use(mcptool.RunStatus, `{"wait": 60, "id": "`+id+`"}`), id, "ID")
	return id, linkLine.ReplaceAllString(status, "")
}

var linkLine = regexp.MustCompile(`\nLink for the user: http://[^/]+/runs/ID`)
