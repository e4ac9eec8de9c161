package tunnel

import (
	"bufio"
	"context"
	"net"
	"net/http"
	"strings"

	"github.com/coder/websocket"

	"github.com/tandem-actors/tandem/internal/link/webcore"
)

// hintUpgrade is for a request that a proxy has stripped of its headers.
const hintUpgrade = "a proxy must pass WebSockets on; in nginx, set the headers Upgrade and Connection as docs/security.md shows"

// To returns the far end of tunnels to addr. Its handlers return when either side closes its connection.
func To(addr string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		webcore.LimitUnguarded(w, r)
		if !strings.EqualFold(r.Header.Get("Upgrade"), "websocket") {
			webcore.Problemf(http.StatusBadRequest, "invalid", "the request asks for no WebSocket").WithHint(hintUpgrade).Write(w)
			return
		}
		plain, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(r.Context(), "tcp", addr)
		if err != nil {
			webcore.Problemf(http.StatusServiceUnavailable, "not-ready", "the server is starting or stopping").WithRetry(1).Write(w)
			return
		}
		framed, err := accept(w, r)
		if err != nil {
			_ = plain.Close() // Nothing was sent.
			return
		}
		relay(context.WithoutCancel(r.Context()), framed, plain)
	})
}

// accept makes a tunnel of the request. If that fails, it has answered.
func accept(w http.ResponseWriter, r *http.Request) (net.Conn, error) {
	h := &hijacker{ResponseWriter: w}
	socket, err := websocket.Accept(h, r, nil) // It refuses the pages of other sites.
	if err != nil {
		return nil, err
	}
	return newConn(socket, h.carrier), nil
}

// A hijacker notes the connection that a WebSocket takes over.
type hijacker struct {
	http.ResponseWriter
	carrier net.Conn
}

// Hijack implements [http.Hijacker].
func (h *hijacker) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	carrier, buffers, err := http.NewResponseController(h.ResponseWriter).Hijack()
	h.carrier = carrier
	return carrier, buffers, err
}
