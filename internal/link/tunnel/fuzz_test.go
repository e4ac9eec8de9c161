package tunnel

import (
	"bufio"
	"bytes"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/tandem-actors/tandem/identity"
)

// A replayedClient has sent data after its request, and reads nothing.
type replayedClient struct {
	http.ResponseWriter
	data []byte
}

func (c replayedClient) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	near, far := net.Pipe()
	near.Close()
	in := bufio.NewReaderSize(bytes.NewReader(c.data), len(c.data))
	in.Peek(len(c.data))
	return far, bufio.NewReadWriter(in, bufio.NewWriter(io.Discard)), nil
}

func FuzzToNode_admitsOnlyItsOwnTunnels(f *testing.F) {
	self := identity.UUID{15: 1}
	const first = "\x82\x82\x00\x00\x00\x00hi" // A binary message with a mask of zeros.
	f.Add("node="+self.String(), []byte("\x89\x80\x00\x00\x00\x00"+first))
	f.Add("node=other", []byte(first))
	f.Fuzz(func(t *testing.T, query string, frames []byte) {
		r := httptest.NewRequest(http.MethodGet, "/", nil)
		r.URL.RawQuery = query
		r.Header.Set("Connection", "Upgrade")
		r.Header.Set("Upgrade", "websocket")
		r.Header.Set("Sec-WebSocket-Version", "13")
		r.Header.Set("Sec-WebSocket-Key", "AAAAAAAAAAAAAAAAAAAAAA==")
		var got []byte
		handler := ToNode(self, func(c net.Conn) {
			defer c.Close()
			got, _ = io.ReadAll(c)
		})
		handler.ServeHTTP(replayedClient{httptest.NewRecorder(), append([]byte(first), frames...)}, r)
		isOwn := r.URL.Query().Get("node") == self.String()
		if bytes.HasPrefix(got, []byte("hi")) != isOwn || len(got) > len("hi")+len(frames) {
			t.Errorf("with the query %q, the node has read %q", query, got)
		}
	})
}
