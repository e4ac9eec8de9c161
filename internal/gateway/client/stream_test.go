package client

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// answering returns a client of a server that gives each request the same answer.
func answering(t *testing.T, status int, kind, body string) *Client {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", kind)
		w.WriteHeader(status)
		io.WriteString(w, body)
	}))
	t.Cleanup(server.Close)
	c, err := New(server.URL, "")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func TestStream_readsFramesWithRawBytes(t *testing.T) {
	const want = "stdout \xff\n|stderr é|value \"AAE=\"|end \"AAE=\"|"
	for kind, body := range map[string]string{
		web.Frames: `{"type":"heartbeat"}` + "\n" + `{"type":"stdout","size":2}` + "\n\xff\n" + `{"type":"stderr","size":2}` + "\né" +
			`{"type":"value","size":2}` + "\n\x00\x01" + `{"type":"end","size":2}` + "\n\x00\x01",
	} {
		s, err := answering(t, 200, kind, body).Open(t.Context(), "a", job.Spec{Endpoint: "run"}, false)
		if err != nil {
			t.Fatal(err)
		}
		var got strings.Builder
		for f := (Frame{}); f.Type != "end" && err == nil; {
			f, err = s.Next()
			fmt.Fprintf(&got, "%s %s|", f.Type, map[string][]byte{"stdout": f.Bytes, "stderr": f.Bytes, "value": f.Value, "end": f.Result}[f.Type])
		}
		s.Close()
		if err != nil || got.String() != want {
			t.Errorf("%s: %q, %v", kind, got.String(), err)
		}
	}
}

// A batch repeats a job only if its request has certainly not arrived.
func TestStream_saysWhetherTheRequestMayHaveArrived(t *testing.T) {
	for _, tt := range []struct {
		status     int
		kind, body string
		want       bool
	}{
		{404, "text/html", "<h1>Not Found</h1>", false},
		{200, "text/html", "<h1>Log in</h1>", false},
		{502, "text/html", "<h1>Bad Gateway</h1>", true},
		{200, web.Frames, `{"type":"started"}` + "\n", true},
		{200, web.Frames, `{"type":"end","size":9}` + "\ncut", true},
		{200, web.Frames, `{"type":"end","size":-1}` + "\n", true},
	} {
		s, err := answering(t, tt.status, tt.kind, tt.body).Open(t.Context(), "a", job.Spec{Endpoint: "run"}, false)
		if err == nil {
			for err == nil {
				_, err = s.Next()
			}
			s.Close()
		}
		if lost, ok := errors.AsType[*ConnectionError](err); !ok || lost.MayHaveArrived != tt.want {
			t.Errorf("%+v: %#v", tt, err)
		}
	}
}
