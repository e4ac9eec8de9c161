package client

import (
	"context"
	"io"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/internal/serve/web"
)

func TestStream_slowUploadIsNoSilence(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const rate, seconds = 32_000, 100
		near, far := net.Pipe()
		defer far.Close()
		c, err := New("http://127.0.0.1:1", "")
		if err != nil {
			t.Fatal(err)
		}
		c.transport.DialContext = func(context.Context, string, string) (net.Conn, error) { return near, nil }
		go func() {
			for range seconds {
				if _, err := io.CopyN(io.Discard, far, rate); err != nil {
					return
				}
				time.Sleep(time.Second)
			}
			io.WriteString(far, "HTTP/1.1 200 OK\r\nContent-Type: "+web.Frames+"\r\n\r\n")
			io.Copy(io.Discard, far)
		}()
		s, err := c.stream(t.Context(), request{method: http.MethodPost, path: "/", header: http.Header{}, body: make([]byte, rate*seconds)})
		if err != nil {
			t.Fatalf("stream() = %v, want an answer", err)
		}
		s.Close()
	})
}
