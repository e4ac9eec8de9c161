//go:build unix

package integration_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/gateway/apptools"
	"github.com/tandem-actors/tandem/internal/gateway/mcptool"
	"github.com/tandem-actors/tandem/internal/testkit"
)

func TestTools(t *testing.T) {
	w := newWorld(t)
	t.Run("runs", func(t *testing.T) { testRuns(w.agent(t)) }) // It needs a history without runs.
	for name, test := range map[string]func(*agent){
		"answers": testAnswers, "failures": testFailures, "descriptions": testDescriptions, "traces": testTraces,
		"longRuns": testLongRuns, "serverProgress": testServerProgress,
		"serverCancel": testServerCancel, "sharedServerCancel": testSharedServerCancel,
	} {
		t.Run(name, func(t *testing.T) { test(w.agent(t)) })
	}
	t.Run("latePool", func(t *testing.T) { w.testLatePool(w.agent(t)) })
	t.Run("announced", func(t *testing.T) { w.testAnnounced(w.agent(t)) })
}

// An announced tool may have no parameters, and may start runs where no tool of the settings does.
func (w *world) testAnnounced(a *agent) {
	w.server.SetTools(nil)
	text, err := apptools.Encode("worker", nil, mcptool.Set{
		"plain":  {Description: "x", Actor: "worker", Endpoint: "echo"},
		"starts": {Description: "x", Actor: "worker", Endpoint: "echo", Detach: true},
	})
	if err = errors.Join(err, new(apptools.Announcer).Set(a.Context(), w.far, []value.JSON{text})); err != nil {
		a.Fatal(err)
	}
	testkit.Retry(a, func() error {
		_, err := a.mcpSession.CallTool(a.Context(), &mcp.CallToolParams{Name: "plain"})
		return err
	})
	if got := a.use("plain", `{}`); !strings.HasPrefix(got, "The call succeeded") {
		a.Errorf("without arguments, the tool answers %q", got)
	}
	if got := a.use("plain", `{"stdin": "a"}`); !strings.Contains(got, "do not fit") {
		a.Errorf("with an argument, the tool answers %q", got)
	}
	if _, status := a.finish("starts", `{}`); status != "Run ID: ok" {
		a.Errorf("the run ends with %q", status)
	}
}

// A gateway offers the tools of a server that starts after it, to those who may use them.
func (w *world) testLatePool(a *agent) {
	w.server.SetTools(mcptool.Set{
		"open":   {From: "late", Only: []string{"pid"}},
		"hidden": {From: "late", Only: []string{"trace"}, Allow: []string{"alice"}},
	})
	if list, err := a.mcpSession.ListTools(a.Context(), nil); err != nil || len(list.Tools) != 0 {
		a.Fatalf("before the pool exists: %+v, %v", list, err)
	}
	configs := maps.Clone(w.configs)
	configs["late"] = configs["server"]
	if _, _, err := w.pools.Update(a.Context(), configs); err != nil {
		a.Fatal(err)
	}
	testkit.Retry(a, func() error { // The client has no list with this tool.
		_, err := a.mcpSession.CallTool(a.Context(), &mcp.CallToolParams{Name: "pid"})
		return err
	})
	if list, err := a.mcpSession.ListTools(a.Context(), nil); err != nil || len(list.Tools) != 1 {
		a.Errorf("after the pool has started: %+v, %v", list, err)
	}
	if _, err := a.mcpSession.CallTool(a.Context(), &mcp.CallToolParams{Name: "trace"}); !strings.Contains(fmt.Sprint(err), "unknown tool") {
		a.Errorf("the call of a hidden tool has ended with %v", err)
	}
}

const (
	isDot  = "image/png is dot: true"
	silent = "The call succeeded, without output."
	rich   = "a dot|" + isDot + "|*mcp.EmbeddedResource"
)

// fits reports whether text is pattern, in which "…" stands for any text.
func fits(text, pattern string) bool {
	return regexp.MustCompile(`(?s)^` + strings.ReplaceAll(regexp.QuoteMeta(pattern), "…", ".*") + `$`).MatchString(text)
}

func testAnswers(a *agent) {
	large := strings.Repeat("x", 1<<20)
	for _, tt := range []struct{ tool, arguments, want string }{
		{"sh", script("echo out; echo err >&2"), "out\n"},
		{"sh", script("true"), silent},
		{"sh", script("echo"), silent},
		{"sh", script(`printf 'caf\351'`), "caf\uFFFD"},
		{"sh", script("echo GIF89a is a format"), "GIF89a is a format\n"},
		{"sh", script("echo wait >&2; cat dot.png"), isDot},
		{"sh", script("head -c 8 dot.png; echo >&2; tail -c +9 dot.png"), isDot},
		{"sh", script("cat dot.png; head -c 17000000 /dev/zero"), "error|…more than 16 MiB…"},
		{"sh", `{"args": ["cat"], "stdin": "` + large + `"}`, "x…[983040 bytes of output are left out]…x"},
		{"sh", `{"args": ["echo a"], "stdin": "` + large + `"}`, "a\n"},
		{"sh", `{"args": ["echo a"], "stdin": null}`, "a\n"},
		{"sh", script("kill -9 $$"), "error|sh@far: signal: killed"},
		{"show", `{"count": 3, "verbose": true, "words": ["a b", "$(id);"], "text": "é"}`, "<-n><3><-v><a b><$(id);>é"},
		{"show", `{"count": null, "verbose": false, "words": ["a"]}`, "<a>"},
		{"show", `{"words": ["--help"]}`, `error|the arguments do not fit the tool: "words" must not …`},
		{"lint", script("echo unused >&2; exit 1"), "unused\n|Exit status 1, which means success for this tool."},
		{"lint", script("exit 1"), silent + "|Exit status 1…"},
		{"lint", script("exit 2"), "error|sh@far: exit status 2"},
		{"count", script(`printf '\357\273\277{"n": 2}\r\n'`), `{"n": 2}|map[n:2]`},
		{"count", script(`echo '{"n": "two"}'`), `error|…does not fit the schema in output…{"n": "two"}` + "\n"},
		{"count", script("true"), "error|…does not fit the schema in output…"},
		{"draw", script("cat dot.png"), isDot},
		{"draw", script("echo usage"), "error|…is no image…usage\n"},
		{"content", script(`echo '{"content": [{"type": "text", "text": "no"}], "isError": true}'`), "error|no"},
		{"content", script(`echo '{"text": "a"}'`), `error|…it has no member "content"…`},
		{"worker_image", `{}`, isDot},
		{"worker_base64", `{}`, "iVBORw0KGgo…"},
		{"worker_echo", `{}`, silent},
		{"worker_echo", `{"args": ["a"]}`, `{"args":["a"]}|map[args:[a]]`},
		{"worker_count", `{"n": 2}`, `{"n":2}|map[n:2]`},
		{"worker_count", `{"m": 2}`, `error|…does not fit the schema in output…{"m":2}` + "\n"},
		{"worker_content", `{"content": [{"type": "text", "text": "a"}], "structuredContent": {"b": 1}}`, "a|map[b:1]"},
		{"worker_content", `{"content": []}`, silent},
		{"rich", `{}`, rich + "|map[n:1]"},
		{"fail", `{}`, "error|no such file|" + isDot},
		{"files_read", `{"path": null, "size": 12345678901234567890}`, `{"size":12345678901234567890}`},
		{"crash", `{}`, "error|server@far: worker died: exit status 7"},
		{"files_read", `{"path": 1}`, `{"path":1}`}, // The server checks its arguments itself.
	} {
		if got := a.use(tt.tool, tt.arguments); !fits(got, tt.want) {
			a.Errorf("%s with %.100s: %.500q, want %q", tt.tool, tt.arguments, got, tt.want)
		}
	}
}

// Clients show either the first text of a failure, or its structured content.
func testFailures(a *agent) {
	fails := script("echo FAIL sum; echo first error >&2; seq 3000 >&2; exit 1")
	r := a.call("sh", fails, nil)
	for _, shown := range []string{r.Content[0].(*mcp.TextContent).Text, fmt.Sprint(r.StructuredContent)} {
		for _, want := range []string{"exit status 1", "FAIL sum", "first error", "3000"} {
			if !r.IsError || !strings.Contains(shown, want) {
				a.Errorf("%q is missing in %.200q", want, shown)
			}
		}
	}
	if r := a.call("count", fails, nil); r.StructuredContent != nil {
		a.Errorf("a failure has structured content that does not fit the output schema: %v", r.StructuredContent)
	}
}

func testDescriptions(a *agent) {
	listed := map[string]string{}
	for tool, err := range a.mcpSession.Tools(a.Context(), nil) {
		if err != nil {
			a.Fatal(err)
		}
		text, _ := json.Marshal(tool)
		listed[tool.Name] = string(text)
	}
	for name, want := range map[string]string{
		"show":       `…"openWorldHint":false,"readOnlyHint":true…"title":"Show"}`,
		"count":      `…"outputSchema":{"properties":{"n":{"type":"integer"}},"required":["n"],"type":"object"}}`,
		"rich":       `…"idempotentHint":true…"About rich"…{"path":{"type":"string"}}…"outputSchema":{"type":"object"},"title":"Title of rich"}`,
		"later_rich": `…"name":"later_rich","title":"Title of rich"}`,
		"files_read": `…"About files.read"…`,
		"shared_pid": `…"About pid"…`,
		"sh":         `…"Runs a script."…`,
		"all":        "", "shared_rich": "",
	} {
		if !fits(listed[name], want) {
			a.Errorf("%s is listed as %s, want %s", name, listed[name], want)
		}
	}
}

func testTraces(a *agent) {
	const trace = "11112222333344445555666677778888"
	for _, tool := range []string{"sh", "trace"} {
		got := describe(a.call(tool, script("echo $TRACEPARENT"), mcp.Meta{"traceparent": "00-" + trace + "-1111222233334444-01"}))
		if !strings.Contains(got, trace) {
			a.Errorf("%s has the trace %q", tool, got)
		}
	}
	if got := describe(a.call("sh", script("echo ok"), mcp.Meta{"traceparent": 1, "baggage": "="})); got != "ok\n" {
		a.Errorf("with an invalid trace: %q", got)
	}
}

func testRuns(a *agent) {
	testkit.SkipIfShort(a)
	if got := a.use(mcptool.RunList, `{}`); !fits(got, "No runs were found.…") {
		a.Errorf("the first list is %q", got)
	}
	var list string
	for _, tt := range []struct{ tool, arguments, want string }{
		{"later", script("echo first error; seq 3000"), "first error\n1\n…\n3000\n|Run ID: ok"},
		{"lint_later", `{"args": ["cat; exit 1"], "stdin": "unused"}`, "unused|Run ID: ok: exit status 1 means success for this tool"},
		{"lint_later", script("exit 2"), "Run ID: error: …2"},
		{"draw_later", script("cat dot.png"), isDot + "|Run ID: ok"},
		{"worker_image_later", `{}`, isDot + "|Run ID: ok"},
		{"later_rich", `{}`, rich + "|Run ID: ok"},
		{"later_fail", `{}`, "error|no such file|" + isDot + "|Run ID: error: …no such file"},
	} {
		id, got := a.finish(tt.tool, tt.arguments)
		list = "Run " + id + ": …" + list
		if !fits(got, tt.want) {
			a.Errorf("%s with %s: %.500q, want %q", tt.tool, tt.arguments, got, tt.want)
		}
	}
	id := strings.Fields(a.use("later", script("echo begun; exec sleep 600")))[1]
	for arguments, want := range map[string]string{
		`{"active": true}`: "Run " + id + ": running (sh/run…)",
		`{"limit": 1}`:     "Run " + id + ": running …\nThere are older runs.…",
		`{}`:               "Run " + id + ": running …" + list,
	} {
		testkit.Retry(a, func() error {
			if got := a.use(mcptool.RunList, arguments); !fits(got, want) {
				return fmt.Errorf("the list for %s is %q, want %q", arguments, got, want)
			}
			return nil
		})
	}
	testkit.Eventually(a, "the run has printed", func() bool { return fits(a.use(mcptool.RunStatus, `{"id": "`+id+`"}`), `begun…from: "1:0".`) })
	if got := a.use(mcptool.RunStatus, `{"id": "`+id+`", "from": "1:0"}`); !fits(got, "Run "+id+": running…") {
		a.Errorf("after the first line: %q", got)
	}
	a.use(mcptool.RunCancel, `{"id": "`+id+`", "kill": true}`)
}

// An agent can read all output that is kept, also if a single line is longer than an answer.
func testLongRuns(a *agent) {
	var want strings.Builder
	for i := range 9000 {
		fmt.Fprintln(&want, i+1)
	}
	want.WriteString("." + strings.Repeat("é", 70_000) + "\nlast\n")
	arguments, _ := json.Marshal(map[string]any{"args": []string{"cat"}, "stdin": want.String()})
	cursor := regexp.MustCompile(`from: ("[0-9:]+")`)
	for _, tool := range []string{"later", "lint_later"} { // The output of one is lines, and that of the other bytes.
		id, status := a.finish(tool, string(arguments))
		if !fits(status, "1\n2\n…\nlast\n|Run ID: ok") {
			a.Fatalf("both ends are missing in %.100q", status)
		}
		got, _, _ := strings.Cut(status, "\n[output is left out")
		for from := cursor.FindStringSubmatch(status); from != nil; from = cursor.FindStringSubmatch(status) {
			status = a.use(mcptool.RunStatus, `{"id": "`+id+`", "from": `+from[1]+`}`)
			page, _, _ := strings.Cut(status, "|")
			got += page
		}
		if got != want.String() {
			a.Errorf("%s: the pages have %d bytes, and differ from the %d of the output", tool, len(got), want.Len())
		}
	}
}

// next returns the next progress whose message begins with prefix.
func (a *agent) next(prefix string) *mcp.ProgressNotificationParams {
	a.Helper()
	for {
		if p := testkit.Receive(a, "progress", a.progress); strings.HasPrefix(p.Message, prefix) {
			return p
		}
	}
}

func testServerProgress(a *agent) {
	a.call("test_tool_with_progress", `{}`, mcp.Meta{"progressToken": "p"})
	for _, want := range []int{0, 50, 100} {
		if p := a.next("step"); int(p.Progress) != want || p.Total != 100 {
			a.Errorf("got %+v, want %d of 100", p, want)
		}
	}
}

// begin calls a tool in the background. wait returns the answer.
func (a *agent) begin(ctx context.Context, tool, arguments string) (wait func() string) {
	answer := make(chan string, 1)
	go func() {
		r, err := a.mcpSession.CallTool(ctx, &mcp.CallToolParams{Name: tool, Arguments: json.RawMessage(arguments), Meta: mcp.Meta{"progressToken": tool}})
		if err != nil {
			answer <- err.Error()
			return
		}
		answer <- describe(r)
	}()
	return func() string { return testkit.Receive(a, "the answer of "+tool, answer) }
}

// cancelHang cancels a call that ignores its cancel, calls meanwhile, and checks that the call's processes end.
func (a *agent) cancelHang(prefix string, meanwhile func()) {
	ctx, cancel := context.WithCancel(a.Context())
	defer cancel()
	wait := a.begin(ctx, prefix+"hang", `{}`)
	var server, child int
	if _, err := fmt.Sscanf(a.next("pids").Message, "pids %d %d", &server, &child); err != nil {
		a.Fatal(err)
	}
	cancel()
	wait()
	meanwhile()
	testkit.Eventually(a, "the server and its child are gone", func() bool {
		return errors.Is(syscall.Kill(server, 0), syscall.ESRCH) && errors.Is(syscall.Kill(child, 0), syscall.ESRCH)
	})
	if r := a.call(prefix+"pid", `{}`, nil); r.IsError {
		a.Errorf("after the cancel: %s", describe(r))
	}
}

func testServerCancel(a *agent) { a.cancelHang("", func() {}) }

// The other calls of a server may finish before it is ended.
func testSharedServerCancel(a *agent) {
	pipe := filepath.Join(a.TempDir(), "pipe")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		a.Fatal(err)
	}
	wait := a.begin(a.Context(), "shared_hold", fmt.Sprintf(`{"path": %q}`, pipe))
	a.next("holding")
	a.cancelHang("shared_", func() {
		if _, err := a.mcpSession.ListTools(a.Context(), nil); err != nil {
			a.Error(err)
		}
		if err := os.WriteFile(pipe, []byte("finished"), 0o600); err != nil {
			a.Error(err)
		}
	})
	if got := wait(); got != "finished" {
		a.Errorf("the other call has ended with %q", got)
	}
}
