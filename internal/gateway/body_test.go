package gateway

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// announce sends the headers of a request, but never its body, and returns the answer.
func (w *world) announce(path, kind string, length int) *http.Response {
	w.Helper()
	c, err := net.Dial("tcp", w.addr)
	if err != nil {
		w.Fatal(err)
	}
	w.Cleanup(func() { _ = c.Close() })
	if err := c.SetDeadline(time.Now().Add(testkit.Timeout)); err != nil {
		w.Fatal(err)
	}
	if _, err := fmt.Fprintf(c, "POST %s HTTP/1.1\r\nHost: %s\r\nContent-Type: %s\r\nContent-Length: %d\r\n\r\n", path, w.addr, kind, length); err != nil {
		w.Fatal(err)
	}
	resp, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		w.Fatal(err)
	}
	return resp
}

// A body that does not fit into a message of the cluster is refused before it is read.
func TestRun_refusesLongBodiesBeforeTheyCome(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{})
	for _, tt := range []struct {
		kind   string
		length int
	}{
		{"application/octet-stream", w.near.MaxMessage() + 1},
		{"application/cbor", w.near.MaxMessage() + 1},
		{"application/json", 64<<20 + 1},
	} {
		if resp := w.announce("/v1/actors/math/double", tt.kind, tt.length); resp.StatusCode != http.StatusRequestEntityTooLarge {
			t.Errorf("%d bytes of %s: %s, want 413", tt.length, tt.kind, resp.Status)
		}
	}
}

// What an actor in Go may be sent, a client of the gateway may send, too, and get.
func TestLongRun_largeBodies(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	w := newWorld(t, Config{})
	const text, bytes = cluster.Func[string, string]("text"), cluster.Func[[]byte, []byte]("bytes")
	if _, err := w.far.Spawn(t.Context(), "large",
		text.Serve(func(_ context.Context, s string) (string, error) { return s, nil }),
		bytes.Serve(func(_ context.Context, b []byte) ([]byte, error) { return b, nil })); err != nil {
		t.Fatal(err)
	}
	sent := `"` + strings.Repeat("large ", 2<<20) + `"`
	for endpoint, kind := range map[string]string{"text": "application/json", "bytes": "application/octet-stream"} {
		if resp, body := w.do("POST", "/v1/actors/large/"+endpoint, sent, "Content-Type: "+kind); body != sent {
			t.Errorf("%s: %s, %d bytes, %.200s", kind, resp.Status, len(body), body)
		}
	}
}

// A large body need not wait until the work of all small ones has ended: that may take days.
func TestRun_smallBodiesLeaveRoomForALargeOne(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{MaxMemory: 3000})
	small := w.request("POST", "/v1/actors/math/wait", `"x"`)
	go func() {
		if resp, err := w.client.Do(small); err == nil {
			_ = resp.Body.Close()
		}
	}()
	testkit.Eventually(w, "the small one runs", func() bool { return w.far.Stats().Tasks == 1 })
	if resp, body := w.do("POST", "/v1/actors/math/double", "21"+strings.Repeat(" ", 3000)); body != "42" {
		t.Errorf("the large one is answered %s, %s", resp.Status, body)
	}
}

// The bodies of all requests share a limit, until their work has ended.
func TestRun_bodiesTakeOnlySoMuchMemory(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{MaxMemory: 3000})
	text := `"` + strings.Repeat("x", 998) + `"` // Counts twice: as it comes, and decoded.
	first := w.request("POST", "/v1/actors/math/wait", text)
	go func() {
		if resp, err := w.client.Do(first); err == nil {
			_ = resp.Body.Close()
		}
	}()
	testkit.Eventually(w, "the first runs", func() bool { return w.far.Stats().Tasks == 1 })
	resp, body := w.do("POST", "/v1/actors/math/wait", text)
	if p := w.problem(resp, body); p.Status != 429 || p.Code != "busy" || resp.Header.Get("Retry-After") == "" {
		t.Errorf("the second is answered %s, %s", resp.Status, body)
	}
	chunked := w.request("POST", "/v1/actors/math/wait", text)
	chunked.ContentLength = -1
	answer, err := w.client.Do(chunked)
	if err != nil {
		t.Fatal(err)
	}
	_ = answer.Body.Close()
	if answer.StatusCode != 429 {
		t.Errorf("one of unknown length is answered %s", answer.Status)
	}
	if resp, body := w.do("POST", "/v1/actors/math/double", "21"); body != "42" {
		t.Errorf("a small one is answered %s, %s", resp.Status, body)
	}
	if resp, body := w.do("DELETE", "/v1/actors/math", ""); resp.StatusCode != 200 {
		t.Fatalf("%s, %s", resp.Status, body)
	}
	testkit.Eventually(w, "all memory is free", func() bool {
		return w.gateway.memory.Used() == 0
	})
}
