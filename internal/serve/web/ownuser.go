package web

import (
	"crypto/tls"
	"net"
	"net/http"
	"time"

	"github.com/tandem-actors/tandem/internal/process/peeruser"
)

// OwnUserOnly returns a listener whose [Server] answers only the user of this process, and root. Others get status 403 for
// every request. It needs [peeruser.IsSupported].
func OwnUserOnly(l net.Listener) net.Listener { return ownUserListener{l} }

type ownUserListener struct{ net.Listener }

// Accept returns a [refusedConn] for a connection of another user.
func (l ownUserListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	if why := peeruser.Check(c.LocalAddr(), c.RemoteAddr()); why != nil {
		return refusedConn{c, why}, nil
	}
	return c, nil
}

// A refusedConn is a connection whose requests are refused. It stays open, so that the client learns why.
type refusedConn struct {
	net.Conn
	why error
}

// refusalKey is the key of the error of a [refusedConn] in the contexts of its requests.
type refusalKey struct{}

// refusalOf returns why the requests of c are refused, or nil.
func refusalOf(c net.Conn) error {
	if encrypted, ok := c.(*tls.Conn); ok {
		c = encrypted.NetConn()
	}
	refused, _ := c.(refusedConn)
	return refused.why
}

// refuseOthers returns a handler that passes to h all requests but those of a [refusedConn].
func refuseOthers(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		why, isRefused := r.Context().Value(refusalKey{}).(error)
		if !isRefused {
			h.ServeHTTP(w, r)
			return
		}
		// net/http still reads a part of the body. The deadlines fail only if the client is gone.
		control := http.NewResponseController(w)
		_ = control.SetReadDeadline(time.Now().Add(BodyTimeout))
		_ = control.SetWriteDeadline(time.Now().Add(WriteTimeout))
		w.Header().Set("Connection", "close")
		Problemf(http.StatusForbidden, "other-user", "this cluster has no keys, and serves only the user who has started it: %v", why).
			WithHint("start your own with: tandem local; or have its user start it with --allow-other-users, or with TANDEM_ALLOW_OTHER_USERS=true").
			Before(r.Method).Write(w)
	})
}
