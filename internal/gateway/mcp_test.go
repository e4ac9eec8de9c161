package gateway

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/gateway/mcphost"
	"github.com/tandem-actors/tandem/internal/gateway/mcpserver"
	"github.com/tandem-actors/tandem/internal/gateway/mcptool"
	"github.com/tandem-actors/tandem/internal/testkit"
)

var (
	talkInput = map[string]any{"required": []any{"lines"}, "properties": map[string]any{"lines": true, "then": true}}
	testTools = mcptool.Set{
		"talk":  {Description: "Talks.", Input: talkInput},
		"brief": {Description: "Talks, but not for long.", Actor: "talk", Input: talkInput, Timeout: 50 * time.Millisecond},
		"later": {Description: "Talks as a run.", Actor: "talk", Input: talkInput, Detach: true},
		"gone":  {Description: "Has no actor."},
	}
)

// A talk says how many lines to send, and then whether to "wait" or to "fail".
type talk struct {
	Lines int    `json:"lines"`
	Then  string `json:"then"`
}

func (w *world) spawnTalk() {
	w.Helper()
	type child = cluster.Child[cluster.None, cluster.None, string]
	_, err := w.far.Spawn(testkit.Soon(w), "talk", cluster.Task[talk, cluster.None, cluster.None, string, int]("run").Serve(func(ctx context.Context, c *child, arg talk) (int, error) {
		_ = c.Started(ctx, cluster.None{})
		for i := range arg.Lines {
			_ = c.Send(ctx, fmt.Sprint("line ", i+1))
		}
		switch arg.Then {
		case "wait":
			<-ctx.Done()
			w.ended <- context.Cause(ctx)
		case "fail":
			return 0, io.ErrUnexpectedEOF
		}
		return arg.Lines, ctx.Err()
	}))
	if err != nil {
		w.Fatal(err)
	}
}

// agent connects a client of the official SDK.
func (w *world) agent(version string, progress func(message string)) *mcp.ClientSession {
	w.Helper()
	client := mcp.NewClient(&mcp.Implementation{Name: "robot"}, &mcp.ClientOptions{
		ProgressNotificationHandler: func(_ context.Context, r *mcp.ProgressNotificationClientRequest) { progress(r.Params.Message) },
	})
	s, err := client.Connect(w.Context(), &mcp.StreamableClientTransport{Endpoint: w.url + pathMCP, HTTPClient: w.client}, &mcp.ClientSessionOptions{ProtocolVersion: version})
	if err != nil || s.InitializeResult().ProtocolVersion != version {
		w.Fatalf("connect with %s: %v", version, err)
	}
	w.Cleanup(func() { _ = s.Close() })
	return s
}

// use calls a tool, and returns its texts, after "error" if it has failed.
func (w *world) use(s *mcp.ClientSession, tool string, arg any) string {
	w.Helper()
	r, err := s.CallTool(w.Context(), &mcp.CallToolParams{Name: tool, Arguments: arg})
	if err != nil {
		w.Fatal(err)
	}
	var texts []string
	if r.IsError {
		texts = append(texts, "error")
	}
	for _, c := range r.Content {
		texts = append(texts, c.(*mcp.TextContent).Text)
	}
	return strings.Join(texts, "|")
}

func TestMCP_servesEveryVersion(t *testing.T) {
	t.Parallel()
	for _, version := range []string{"2025-03-26", "2025-11-25", "2026-07-28"} {
		t.Run(version, func(t *testing.T) {
			w := newWorld(t, Config{Tools: offer(testTools)})
			w.spawnTalk()
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			s := w.agent(version, func(message string) {
				if message == "line 3" {
					cancel()
				}
			})
			if list, err := s.ListTools(ctx, nil); err != nil || len(list.Tools) != len(testTools)+3 {
				t.Errorf("tools: %+v, %v", list, err)
			}
			call := &mcp.CallToolParams{Name: "talk", Arguments: talk{3, "wait"}}
			call.SetProgressToken("p")
			_, _ = s.CallTool(ctx, call)
			if err := w.end(); ctx.Err() == nil || !strings.HasPrefix(err.Error(), "canceled by anyone/robot@near: ") {
				t.Errorf("after its progress, the work ended with %v", err)
			}
			for _, tt := range []struct {
				tool string
				arg  any
				want string
			}{
				{"talk", talk{Lines: 2}, "line 1\nline 2\n|2"},
				{"talk", talk{1, "fail"}, "error|talk@far: unexpected EOF\n\nline 1\n"},
				{"talk", nil, "error|the arguments do not fit the tool"},
				{"talk", map[string]int{"lines": 1, "Lines": 2}, "error|the arguments do not fit the tool"},
				{"brief", talk{0, "wait"}, "error|not done in time"},
				{"gone", nil, "error|"},
			} {
				if got := w.use(s, tt.tool, tt.arg); !strings.HasPrefix(got, tt.want) {
					t.Errorf("%s with %v: %q, want %q", tt.tool, tt.arg, got, tt.want)
				}
			}
			testkit.Eventually(w, "nothing runs", w.isIdle)
		})
	}
}

// A client with a session may cancel through another gateway. Others who know its session cannot.
func TestMCP_sessionsNeedNoParticularGateway(t *testing.T) {
	t.Parallel()
	cfg := Config{Tools: offer(testTools), Tokens: people(t), Heartbeat: 10 * time.Millisecond}
	w := newRegistered(t, cfg)
	w.spawnTalk()
	other := &world{T: t, near: w.far}
	other.serve(cfg)
	headers := []string{"Content-Type: application/json", "Accept: application/json, text/event-stream"}
	const hello = `{"jsonrpc":"2.0","id":0,"method":"initialize","params":{"protocolVersion":"2025-11-25","clientInfo":{"name":"robot"}}}`
	w.expect(403, "scope", "POST /mcp", hello, append(headers, as("observe"))...)
	w.expect(405, "", "GET /mcp", "", as("alice"))
	resp, _ := w.do("POST", pathMCP, hello, append(headers, as("alice"))...)
	headers = append(headers, headerMCPSession+": "+resp.Header.Get(headerMCPSession))
	for at, through := range map[string]*world{"near": w, "far": other} {
		r := w.open(pathMCP, `{"jsonrpc":"2.0","id":"`+at+`","method":"tools/call","params":{"name":"talk","arguments":{"lines":0,"then":"wait"}}}`, append(headers, as("alice"))...)
		for range 6 { // Heartbeats come without a progress token, too.
			r.lines.Scan()
		}
		want := "canceled by alice/robot@" + at + ": enough for alice"
		testkit.Eventually(w, "the work is canceled", func() bool { // It may not have begun yet.
			if w.far.Stats().Tasks == 0 {
				return len(w.ended) > 0
			}
			for _, who := range []string{"bob", "alice"} {
				cancel := `{"jsonrpc":"2.0","method":"notifications/cancelled","params":{"requestId":"` + at + `","reason":"enough for ` + who + `"}}` //nolint:misspell // So MCP spells it.
				through.expect(202, "", "POST /mcp", cancel, append(headers, as(who))...)
			}
			return false
		})
		got := r.rest()
		if err := w.end(); err.Error() != want || strings.Contains(got, "data:") {
			t.Errorf("the work ended with %v, and the call with %s; want %s and no response", err, got, want)
		}
	}
}

func TestMCP_detachedToolsAreRuns(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{Tools: offer(testTools)})
	w.spawnTalk()
	s := w.agent("2026-07-28", nil)
	id := strings.Fields(w.use(s, "later", talk{Lines: 2}))[1]
	if got := w.use(s, mcptool.RunStatus, map[string]any{"id": id, "wait": 60}); !strings.HasPrefix(got, "line 1\nline 2\n2\n|Run "+id+": ok") {
		t.Errorf("status: %q", got)
	}
	id = strings.Fields(w.use(s, "later", talk{Then: "wait"}))[1]
	if got := w.use(s, mcptool.RunCancel, map[string]any{"id": id, "reason": "enough"}); got != "Run "+id+": canceled by anyone/robot@near: enough" {
		t.Errorf("cancel: %q", got)
	}
}

const headerMCPSession = "Mcp-Session-Id"

// mcpHeaders are those of an MCP client of 2025 that sends whatever a test wants.
var mcpHeaders = []string{"Content-Type: application/json", "Accept: application/json, text/event-stream", headerMCPSession + ": mine"}

func callOf(tool string, id int, more string) string {
	return fmt.Sprintf(`{"jsonrpc":"2.0","id":%d,"method":"tools/call","params":{"name":%q,"arguments":{"lines":0,"then":"wait"}%s}}`, id, tool, more)
}

func cancelOf(id int, more string) string {
	return fmt.Sprintf(`{"jsonrpc":"2.0","method":"notifications/cancelled","params":{"requestId":%d,"reason":"stop"%s}}`, id, more) //nolint:misspell // So MCP spells it.
}

func TestMCP_aCancelMayOvertakeItsCall(t *testing.T) {
	t.Parallel()
	cfg := Config{Tools: offer(testTools)}
	w := newRegistered(t, cfg)
	w.spawnTalk()
	other := &world{T: t, near: w.far}
	other.serve(cfg)
	for id, tool := range []string{"talk", "later"} {
		w.expect(202, "", "POST /mcp", cancelOf(id, ""), mcpHeaders...)
		w.expectNoResponse(callOf(tool, id, ""))
	}
	w.expect(202, "", "POST /mcp", cancelOf(3, ""), mcpHeaders...)
	w.expectNoResponse(strings.Replace(callOf("talk", 3, ""), "lines", "unknown", 1))
	if len(w.ended) > 0 || w.far.Stats().Tasks > 0 {
		t.Error("a canceled call has run")
	}
	other.expect(202, "", "POST /mcp", cancelOf(2, ""), mcpHeaders...)
	w.expectNoResponse(callOf("talk", 2, ""))
}

// expectNoResponse sends a call in the session, and checks that its stream ends without a message.
func (w *world) expectNoResponse(call string) {
	w.Helper()
	resp, text := w.do("POST", pathMCP, call, mcpHeaders...)
	if resp.StatusCode != 200 || resp.Header.Get("Content-Type") != "text/event-stream" || strings.Contains(text, "data:") {
		w.Errorf("%s got %s, %v: %s", call, resp.Status, resp.Header, text)
	}
}

// rest returns what is left of an answer.
func (r *clientStream) rest() (text string) {
	for r.lines.Scan() {
		text += r.lines.Text()
	}
	return text
}

// The same owner cancels by another way than MCP, so the client still waits.
func TestMCP_aCancelBySomebodyElseIsAnswered(t *testing.T) {
	t.Parallel()
	cfg := Config{Tools: offer(testTools)}
	w := newRegistered(t, cfg)
	w.spawnTalk()
	other := &world{T: t, near: w.far}
	other.serve(cfg)
	for id, through := range []*world{w, other} {
		r := w.open(pathMCP, callOf("talk", id, ""), mcpHeaders...)
		testkit.Eventually(w, "it runs", func() bool { return w.far.Stats().Tasks == 1 })
		through.do("DELETE", "/v1/contexts/"+r.resp.Header.Get("X-Tandem-Context")+"?reason=mine", "")
		if got := r.rest(); !strings.Contains(got, `"isError":true`) || !strings.Contains(got, ": mine") {
			t.Errorf("the call ended with %s", got)
		}
		testkit.Eventually(w, "nothing runs", func() bool { return w.far.Stats().Tasks == 0 })
	}
}

func TestMCP_aCancelEndsOneCallOfABatch(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{Tools: offer(testTools)})
	w.spawnTalk()
	batch := "[" + callOf("brief", 1, "") + "," + callOf("talk", 2, `,"_meta":null`) + "," + callOf("talk", 3, `,"_meta":{"a":1}`) + "]"
	r := w.open(pathMCP, batch, mcpHeaders...)
	w.expect(202, "", "POST /mcp", "["+cancelOf(2, "")+","+cancelOf(3, "")+"]", mcpHeaders...)
	if got := r.rest(); strings.Count(got, "data:") != 1 || !strings.Contains(got, `"id":1,"result"`) {
		t.Errorf("the batch ended with %s", got)
	}
}

// The SDK for TypeScript reports progress of a call that it has canceled as an error.
func TestMCP_aCanceledCallReportsNoProgress(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{Tools: offer(testTools), Heartbeat: time.Millisecond})
	begun, release := make(chan struct{}), make(chan struct{})
	defer close(release)
	slow := cluster.Func[talk, int]("run").Serve(func(context.Context, talk) (int, error) {
		close(begun)
		<-release
		return 0, nil
	})
	if _, err := w.far.Spawn(testkit.Soon(w), "talk", slow.WithCancelGrace(testkit.Timeout)); err != nil {
		t.Fatal(err)
	}
	r := w.open(pathMCP, callOf("talk", 1, `,"_meta":{"progressToken":"p"}`), mcpHeaders...)
	testkit.Receive(t, "the work", begun)
	w.expect(202, "", "POST /mcp", cancelOf(1, ""), mcpHeaders...)
	for comments := 0; comments < 5; { // Only the first comment comes while progress keeps the stream alive.
		if !r.lines.Scan() {
			t.Fatal("the call has reported progress until its end")
		}
		if strings.HasPrefix(r.lines.Text(), ":") {
			comments++
		}
	}
}

// The client ignores an answer that has crossed its cancel, so it never learns the id of the run.
func TestMCP_aCancelThatCrossesTheAnswerEndsTheRun(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{Tools: offer(testTools)})
	w.spawnTalk()
	w.expect(200, "has started", "POST /mcp", callOf("later", 1, ""), mcpHeaders...)
	w.expect(202, "", "POST /mcp", cancelOf(1, ""), mcpHeaders...)
	if err := w.end(); !strings.HasPrefix(err.Error(), "canceled by anyone@near: stop") {
		t.Errorf("the run ended with %v", err)
	}
}

func TestMCP_kills(t *testing.T) {
	t.Parallel()
	const kill = `,"_meta":{"tandem/kill":true}`
	w := newRegistered(t, Config{Tools: offer(testTools)})
	w.spawnTalk()
	start := func(id int, more string) *clientStream {
		r := w.open(pathMCP, callOf("talk", id, more), mcpHeaders...)
		testkit.Eventually(w, "it runs", func() bool { return w.far.Stats().Tasks == 1 })
		return r
	}
	for _, tt := range []struct {
		name string
		stop func()
		want bool
	}{
		{"a cancel", func() { start(1, ""); w.do("POST", pathMCP, cancelOf(1, ""), mcpHeaders...) }, false},
		{"a cancel that kills", func() { start(2, ""); w.do("POST", pathMCP, cancelOf(2, kill), mcpHeaders...) }, true},
		{"a disconnect that kills", func() { _ = start(3, kill).resp.Body.Close() }, true},
		{"run_cancel", func() {
			s := w.agent("2026-07-28", nil)
			w.use(s, mcptool.RunCancel, map[string]any{"id": strings.Fields(w.use(s, "later", talk{Then: "wait"}))[1], "kill": true})
		}, true},
	} {
		tt.stop()
		if c, ok := errors.AsType[*cluster.Canceled](w.end()); !ok || c.Kill != tt.want {
			t.Errorf("%s: the work ended with %#v", tt.name, c)
		}
		testkit.Eventually(w, "nothing runs", func() bool { return w.far.Stats().Tasks == 0 })
	}
}

// Scripts use one id for all calls, although MCP forbids that.
func TestMCP_anIDMayBeUsedAgain(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{Tools: offer(testTools)})
	w.spawnTalk()
	for range 2 {
		w.expect(200, "has started", "POST /mcp", callOf("later", 1, ""), mcpHeaders...)
	}
	for range 2 {
		w.expect(200, "not done in time", "POST /mcp", callOf("brief", 1, ""), mcpHeaders...)
		w.expect(202, "", "POST /mcp", cancelOf(1, ""), mcpHeaders...) // Too late, and not for the next call.
	}
}

// Clients that listen learn of new tools. A running call outlives its tool, and can still be canceled.
func TestMCP_takesNewTools(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{Tools: offer(testTools)})
	w.spawnTalk()
	changed := make(chan struct{}, 64)
	client := mcp.NewClient(&mcp.Implementation{Name: "robot"}, &mcp.ClientOptions{
		ToolListChangedHandler: func(context.Context, *mcp.ToolListChangedRequest) { changed <- struct{}{} },
	})
	s, err := client.Connect(w.Context(), &mcp.StreamableClientTransport{Endpoint: w.url + pathMCP, HTTPClient: w.client}, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()

	running := make(chan struct{}, 64)
	old := w.agent("2025-11-25", func(string) { running <- struct{}{} })
	ctx, cancel := context.WithCancel(w.Context())
	defer cancel()
	returned := make(chan error, 1)
	go func() {
		_, err := old.CallTool(ctx, &mcp.CallToolParams{Meta: mcp.Meta{"progressToken": "p"}, Name: "talk", Arguments: talk{1, "wait"}})
		returned <- err
	}()
	testkit.Receive(t, "progress", running)

	w.gateway.mcp.(*mcpserver.Server).SetTools(mcptool.Set{"chat": {Description: "Talks.", Actor: "talk", Input: talkInput}})
	testkit.Receive(t, "the notification", changed)
	if list, err := s.ListTools(w.Context(), nil); err != nil || len(list.Tools) != 1 || list.Tools[0].Name != "chat" {
		t.Errorf("got the tools %+v, %v", list, err)
	}
	if got := w.use(s, "chat", talk{Lines: 1}); !strings.Contains(got, "line 1") {
		t.Errorf("the new tool returned %q", got)
	}
	w.gateway.mcp.(*mcpserver.Server).SetTools(nil)
	testkit.Receive(t, "the second notification", changed)
	if list, err := old.ListTools(w.Context(), nil); err != nil || len(list.Tools) != 0 {
		t.Errorf("got the tools %+v, %v", list, err)
	}
	cancel()
	if err := testkit.Receive(t, "the end of the call", returned); !errors.Is(err, context.Canceled) {
		t.Errorf("the call ended with %v", err)
	}
	testkit.Receive(t, "the end of the work", w.ended)
}

// offer returns the [Config].Tools of a gateway with these tools.
func offer(tools mcptool.Set) func(mcphost.Host) mcphost.Server {
	return func(host mcphost.Host) mcphost.Server {
		s := mcpserver.New(host)
		s.SetTools(tools)
		return s
	}
}
