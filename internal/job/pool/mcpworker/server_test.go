package mcpworker

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/worker"
)

// The tests with real processes, a pool and a gateway are in package mcpserver.

// A script has the lines with which a server answers each method. ID stands for the id of the request.
type script map[string]string

func result(text string) string { return `{"jsonrpc":"2.0","id":ID,"result":` + text + "}\n" }

const refusal = `{"jsonrpc":"2.0","id":ID,"error":{"code":-32602,"message":"not so"}}` + "\n"

// A fake is a server that follows a script.
type fake struct {
	*Server
	got    chan string // the lines that it has read
	failed chan error
	pool   *worker.Conn
	frames chan *worker.Frame
}

// start greets a server that follows s, and otherwise has one tool. The server exits at the end of its input.
func start(t *testing.T, s script) (*fake, error) {
	stdin, in := io.Pipe()
	out, stdout := io.Pipe()
	f, exited := &fake{got: make(chan string, 1024), failed: make(chan error, 2), frames: make(chan *worker.Frame, 16)}, make(chan struct{})
	usual := script{"initialize": result(`{}`), "tools/list": result(`{"tools":[{"name":"a"}]}`)}
	go func() {
		defer close(exited)
		for lines := bufio.NewScanner(stdin); lines.Scan(); {
			var m message
			_ = json.Unmarshal(lines.Bytes(), &m)
			f.got <- lines.Text()
			answer, ok := s[m.Method]
			if !ok {
				answer = usual[m.Method]
			}
			if m.Method == "ping" && strings.HasPrefix(answer, "once ") {
				answer, s["ping"] = answer[len("once "):], ""
			}
			if answer != "" {
				_, _ = io.WriteString(stdout, strings.ReplaceAll(answer, "ID", string(m.ID)))
			}
		}
	}()
	f.Server = New(in, out, exited, Config{MaxMessage: 1 << 16, PingInterval: time.Second, PingTimeout: time.Second, Log: io.Discard})
	t.Cleanup(f.Close)
	ctx, stop := context.WithTimeout(t.Context(), testkit.Timeout)
	defer stop()
	return f, f.AwaitReady(ctx)
}

// serve starts a server like start, and connects it to the side of a pool.
func serve(t *testing.T, s script) *fake {
	f, err := start(t, s)
	if err != nil {
		t.Fatal(err)
	}
	jobs, in := io.Pipe()
	out, answers := io.Pipe()
	t.Cleanup(func() { _ = in.Close() })
	f.pool = worker.NewConn(out, in)
	go f.Serve(jobs, answers, 1, func(why error) { f.failed <- why })
	go func() {
		for frame, err := f.pool.Read(); err == nil; frame, err = f.pool.Read() {
			f.frames <- frame
		}
	}()
	<-f.frames // hello
	return f
}

func (f *fake) call(arg string) {
	_ = f.pool.Write(&worker.Frame{Kind: worker.KindCall, ID: 1, Endpoint: "a", Arg: []byte(arg)})
}

// hasRead reports whether the server has read a line with that text.
func (f *fake) hasRead(text string) bool {
	for synctest.Wait(); len(f.got) > 0; {
		if strings.Contains(<-f.got, text) {
			return true
		}
	}
	return false
}

func TestAwaitReady(t *testing.T) {
	const odd = `{"tools":[{"name":"a"},{"name":"a"},{"name":""},{"name":"mcp:tools"},{"name":"b","execution":{"taskSupport":"required"}}]}`
	for _, tt := range []struct {
		script script
		want   string // the error, or "" if the server has the tool a
	}{
		{script{"initialize": "Listening\r\n{\"level\":30}\n\n\uFEFF" + strings.Replace(result(`{}`), "\n", "\r\n", 1)}, ""},
		{script{"initialize": refusal}, ""},
		{script{"tools/list": result(odd)}, ""},
		{script{"tools/list": `{"jsonrpc":"2.0","method":"notifications/tools/list_changed"}` + "\n" + result(odd)}, ""},
		{script{"initialize": ""}, "has not answered"},
		{script{"initialize": refusal, "tools/list": refusal}, "has refused the request initialize of MCP: not so"},
		{script{"tools/list": result(`{"tools":[]}`)}, "has no tools"},
		{script{"tools/list": result(`{"tools":[],"nextCursor":"` + strings.Repeat("again", 200) + `"}`)}, "the list has more than"},
		{script{"tools/list": strings.Repeat("x", 1<<17)}, "a message of more than"},
	} {
		synctest.Test(t, func(t *testing.T) {
			f, err := start(t, tt.script)
			if tt.want == "" && (err != nil || !slices.Equal(f.names, []string{"a"})) || !strings.Contains(fmt.Sprint(err), tt.want) {
				t.Errorf("%.100q: %q, %v; want %q", tt.script, f.names, err, tt.want)
			}
		})
	}
}

func TestServe_replacesOnlyServersThatStopAnsweringPings(t *testing.T) {
	for ping, wantFailure := range map[string]bool{result(`{}`): false, refusal: false, "": false, "once " + result(`{}`): true} {
		synctest.Test(t, func(t *testing.T) {
			f := serve(t, script{"ping": ping})
			time.Sleep(time.Minute)
			if (len(f.failed) > 0) != wantFailure {
				t.Errorf("with the answer %q, it has failed: %t", ping, !wantFailure)
			}
		})
	}
}

func TestServe_aLongCallMayBlockItsServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := serve(t, script{"ping": "once " + result(`{}`), "tools/call": `{"jsonrpc":"2.0","id":"s","method":"roots/list"}` + "\n"})
		f.call(`null`)
		time.Sleep(time.Minute)
		if len(f.failed) > 0 || !f.hasRead(`"arguments":{}`) || !f.hasRead(`does not support roots/list"},"id":"s"`) {
			t.Error("the server must stay, and get an answer to its own request")
		}
		_ = f.pool.Write(&worker.Frame{Kind: worker.KindCancel, ID: 1, Canceller: "alice", Reason: "enough"})
		if end := <-f.frames; end.Kind != worker.KindCanceled || !f.hasRead(`"reason":"canceled by alice: enough"`) {
			t.Errorf("the job has ended with %+v, or the server was not told why", end)
		}
	})
}

func TestServe_blamesTheCaller(t *testing.T) {
	for arg, want := range map[string]string{`[1]`: "must be an object", `{}`: "not so"} {
		synctest.Test(t, func(t *testing.T) {
			f := serve(t, script{"tools/call": refusal})
			f.call(arg)
			if end := <-f.frames; end.Code != worker.CodeBadRequest || !strings.Contains(end.Message, want) {
				t.Errorf("%s: %+v, want %q", arg, end, want)
			}
		})
	}
}

func TestServe_passesTheTraceOn(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := serve(t, script{"tools/call": refusal})
		_ = f.pool.Write(&worker.Frame{Kind: worker.KindCall, ID: 1, Endpoint: "a", Arg: []byte("{}"), Traceparent: "00-a-b-01", Tracestate: "a=1"})
		if want := `"traceparent":"00-a-b-01","tracestate":"a=1"`; !f.hasRead(want) {
			t.Errorf("the server has not got %s", want)
		}
	})
}
