package gateway

import (
	"bufio"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// noise returns size bytes that are the same in each call.
func noise(size int) string {
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	return string(data)
}

// dial opens a connection to the gateway, and sends the head of a POST request and the start of its body.
func (w *world) dial(path, start string, headers ...string) *net.TCPConn {
	w.Helper()
	c, err := net.Dial("tcp", w.addr)
	if err != nil {
		w.Fatal(err)
	}
	w.Cleanup(func() { _ = c.Close() })
	_ = c.SetDeadline(time.Now().Add(testkit.Timeout))
	if _, err := fmt.Fprintf(c, "POST %s HTTP/1.1\r\nHost: localhost\r\n%s\r\n\r\n%s", path, strings.Join(headers, "\r\n"), start); err != nil {
		w.Fatal(err)
	}
	return c.(*net.TCPConn)
}

// answerOn reads the answer on c.
func (w *world) answerOn(c net.Conn) (*http.Response, string) {
	w.Helper()
	resp, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		w.Fatal(err)
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(resp.Body) // The callers check what has come.
	return resp, string(text)
}

// startCat starts a program of sh that waits for input. It returns its output and the path for that input.
func (w *world) startCat(name string, headers ...string) (s *frameStream, path string) {
	w.Helper()
	s = w.frames(w.request("POST", "/v1/exec/sh", `{"args": ["`+name+`"], "input": true}`, append(headers, acceptFrames)...))
	first := s.next()
	if first.Type == frameEnd {
		w.Fatalf("%s has not begun: %+v", name, first.Problem)
	}
	if len(headers) == 0 {
		return s, pathContexts + "/" + first.Context + "/messages"
	}
	return s, pathRuns + "/" + s.resp.Header.Get(headerRun) + "/messages"
}

const chunked = "Transfer-Encoding: chunked"

func TestLongSend_streamsThroughAnyGateway(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	const maxBody = 200_000
	home := newRegistered(t, Config{MaxBody: maxBody})
	home.spawnPrograms()
	other := &world{T: t, near: home.far}
	other.serve(Config{MaxBody: maxBody})
	large := noise(3 << 20)
	for _, way := range []struct {
		name    string
		w       *world
		headers []string
	}{{"same gateway", home, nil}, {"other gateway", other, nil}, {"run", other, []string{"X-Tandem-Unattended: 1m"}}} {
		w := way.w
		s, path := home.startCat("cat", way.headers...)
		sent := make(chan string, 1)
		go func() {
			_, body := w.do("POST", path+"?end=true", large, sendsBytes)
			sent <- body
		}()
		if got, end := s.rest(); got != large || end.Exit == nil || home.end() != nil {
			t.Errorf("%s: got %d bytes, then %+v", way.name, len(got), end)
		}
		if body := <-sent; !strings.Contains(body, fmt.Sprintf(`"bytes":%d`, len(large))) {
			t.Errorf("%s: the upload is answered with %s", way.name, body)
		}

		// Lines are passed on as they arrive. One that is cut off is not.
		s, path = home.startCat("cat", way.headers...)
		c := w.dial(path+"?end=true", "7\r\n\"a\"\r\n12\r\n", sendsLines, chunked)
		if f := s.next(); string(f.Raw) != "a\n" {
			t.Errorf("%s: got %+v", way.name, f)
		}
		_ = c.CloseWrite()
		if resp, body := w.answerOn(c); resp.StatusCode != 400 || !strings.Contains(body, "1 messages were sent") || !strings.Contains(body, `"begun":true`) {
			t.Errorf("%s: broken lines are answered with %s", way.name, body)
		}

		// Bytes that break off cancel the work, and no end of the input can follow them.
		c = w.dial(path+"?end=true", "b", sendsBytes, "Content-Length: 2")
		if f := s.next(); string(f.Raw) != "b" {
			t.Errorf("%s: got %+v", way.name, f)
		}
		_ = c.CloseWrite()
		w.answerOn(c)
		if resp, body := w.do("POST", path+"?end=true", ""); resp.StatusCode != 409 && resp.StatusCode != 404 {
			t.Errorf("%s: the end after a broken upload is answered with %s", way.name, body)
		}
		if err := home.end(); err == nil || !strings.Contains(err.Error(), "the input is incomplete") {
			t.Errorf("%s: the program was %v", way.name, err)
		}
		if _, end := s.rest(); end.Problem == nil || end.Exit != nil {
			t.Errorf("%s: it ends with %+v", way.name, end)
		}

		// Work may end before it has read everything.
		s, path = home.startCat("head", way.headers...)
		c = w.dial(path, "c", sendsBytes, "Content-Length: 10")
		if got, end := s.rest(); got != "c" || end.Outcome != "ok" || home.end() != nil {
			t.Errorf("%s: got %q, then %+v", way.name, got, end)
		}
		_, _ = io.WriteString(c, "d")
		if resp, body := w.answerOn(c); resp.StatusCode != 409 {
			t.Errorf("%s: the rest is answered with %s", way.name, body)
		}
		_ = c.Close()
	}

	// An empty body of bytes is a message only with whole=true.
	for _, way := range []struct {
		w      *world
		path   string
		header string
	}{{home, pathContexts, "X-Other: 1"}, {other, pathContexts, "X-Other: 1"}, {other, pathRuns, "X-Tandem-Unattended: 1m"}} {
		s := home.frames(home.request("POST", "/v1/actors/sh/count", "", acceptFrames, way.header))
		request := "POST " + way.path + "/" + s.next().Context + "/messages"
		way.w.expect(200, `"sent":1`, request+"?whole=true", "\xff\xfe", sendsBytes)
		way.w.expect(200, `"sent":1`, request+"?whole=true", "", sendsBytes)
		way.w.expect(200, `"sent":0`, request+"?end=true", "", sendsBytes)
		if _, end := s.rest(); string(end.Result) != "[2,0]" {
			t.Errorf("%s, %s: bytes arrive at the endpoint as %s", way.path, way.header, end.Result)
		}
	}

	s := home.frames(home.request("POST", "/v1/actors/sh/count", "", acceptFrames))
	path := pathContexts + "/" + s.next().Context + "/messages"
	other.expect(413, "", "POST "+path+"?whole=true", noise(maxBody+1), sendsBytes)
	other.expect(413, "a line", "POST "+path, strings.Repeat("1", maxWhole+1), sendsLines)
	other.expect(200, `"sent":1`, "POST "+path+"?whole=true&end=true", noise(maxBody), sendsBytes)
	if _, end := s.rest(); string(end.Result) != fmt.Sprintf("[%d]", maxBody) {
		t.Errorf("a whole message arrives as %s", end.Result)
	}
}

func TestInput_bodyStreamsWhileTheAnswerDoes(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{MaxBody: 1000, Insecure: true})
	w.spawnPrograms()
	large := noise(8 << 20)
	for _, proxy := range []string{"X-Other: 1", "X-Forwarded-For: 192.0.2.1"} {
		if _, got := w.do("POST", "/v1/exec/sh?arg=cat", large+".", sendsBytes, acceptBytes, proxy, "Expect: 100-continue"); got != large+"." || w.end() != nil {
			t.Errorf("%s: got %d bytes", proxy, len(got))
		}
		if got, end := w.frames(w.request("POST", "/v1/exec/sh?arg=head", large, sendsBytes, acceptFrames, proxy)).rest(); !strings.HasPrefix(large, got) || end.Outcome != "ok" || w.end() != nil {
			t.Errorf("%s: a program that ends early gives %d bytes, then %+v", proxy, len(got), end)
		}
	}
	if _, got := w.do("POST", "/v1/actors/math/repeat?input=body&arg=10", "\uFEFF1\r\n\r\n[2]", sendsLines); !strings.Contains(got, `"value":[2]`) || !strings.Contains(got, `"result":12`) || w.end() != nil {
		t.Errorf("lines give %s", got)
	}
}

func TestSend_wholeMessageThatBreaksOffCanBeRepeated(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{})
	w.spawnPrograms()
	s := w.frames(w.request("POST", "/v1/actors/sh/count", "", acceptFrames))
	path := pathContexts + "/" + s.next().Context + "/messages?whole=true&end=true"
	for _, length := range []string{"3", "500000"} {
		c := w.dial(path, "a", sendsBytes, "Content-Length: "+length)
		_ = c.CloseWrite()
		if _, got := w.answerOn(c); !strings.Contains(got, `"begun":false`) {
			t.Errorf("a part of %s bytes gets %s, want a refusal", length, got)
		}
	}
	w.expect(200, `"sent":1`, "POST "+path, "abc", sendsBytes)
	if _, end := s.rest(); string(end.Result) != "[3]" {
		t.Errorf("the messages have the lengths %s, want [3]", end.Result)
	}
}

func TestInput_incompleteBodyCancelsTheWork(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{})
	w.spawnPrograms()
	for _, tt := range []struct {
		path, start, header string
		leaves              bool
		reason              string
	}{
		{"/v1/exec/sh?arg=cat&input=body", "1\r\na\r\n", sendsBytes, true, "client disconnected"},
		{"/v1/exec/sh?arg=cat&input=body", "1\r\na\r\n", "X-Tandem-Max-Pause: 500ms", false, "the body did not arrive"},
		{"/v1/actors/math/repeat?input=body&arg=0", "2\r\n{\n\r\n", sendsLines, false, "line 1"},
	} {
		c := w.dial(tt.path, tt.start, tt.header, chunked)
		if _, err := c.Read(make([]byte, 1)); err != nil { // The work has started.
			t.Fatal(err)
		}
		if tt.leaves {
			_ = c.CloseWrite()
		}
		if err := w.end(); err == nil || !strings.Contains(err.Error(), tt.reason) {
			t.Errorf("%+v: the work was %v", tt, err)
		}
		_ = c.Close()
	}
	testkit.Eventually(w, "idle", w.isIdle)
}

// The gateway reads nothing while the work does not, and raw output has no heartbeats.
func TestInput_deathOfAWaitingClientIsNoticed(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{Heartbeat: 10 * time.Millisecond})
	w.spawnPrograms()
	c := w.dial("/v1/exec/sh?arg=sleep", "", sendsBytes, acceptBytes, "Content-Length: 1000000000", "Expect: 100-continue")
	for piece := make([]byte, 1<<20); ; {
		_ = c.SetWriteDeadline(time.Now().Add(100 * time.Millisecond))
		if _, err := c.Write(piece); err != nil { // All buffers are full.
			break
		}
	}
	for in := bufio.NewReader(c); ; { // A close with unread data would be a reset.
		if resp, err := http.ReadResponse(in, nil); err != nil || resp.StatusCode != http.StatusContinue {
			t.Fatalf("got %v, %v", resp, err)
		} else if in.Buffered() == 0 && w.far.Stats().Tasks == 1 {
			break
		}
	}
	_ = c.Close()
	if err := w.end(); err == nil || !strings.Contains(err.Error(), "client disconnected") {
		t.Errorf("the program was %v", err)
	}
}

func TestStream_clientSetsItsPause(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{})
	w.dial("/v1/actors/math/flood", "100000", "Content-Length: 6", "Accept: "+web.Frames, "X-Tandem-Max-Pause: 300ms")
	if err := w.end(); err == nil || !strings.Contains(err.Error(), "client did not read for 300ms") {
		t.Errorf("the endpoint was %v", err)
	}
}

// A client that announces a large body and trickles soon holds only what it has sent, and can still complete it.
func TestBody_slowClientLeavesMemoryToOthers(t *testing.T) {
	slow(t)
	w := newWorld(t, Config{MaxMemory: 1 << 20})
	body := "21" + strings.Repeat(" ", 200_000)
	c := w.dial("/v1/actors/math/double", body[:1], fmt.Sprint("Content-Length: ", len(body)))
	testkit.Eventually(w, "it holds only its buffer", func() bool {
		return w.gateway.memory.Used() > 0 && w.gateway.memory.Used() <= 32<<10
	})
	w.expect(200, "42", "POST /v1/actors/math/double", body)
	testkit.Eventually(w, "the other one has ended", func() bool { return len(w.gateway.jobs.List()) == 1 })
	_, _ = io.WriteString(c, body[1:])
	if _, got := w.answerOn(c); got != "42\n" {
		t.Errorf("the slow one is answered with %s", got)
	}
}
