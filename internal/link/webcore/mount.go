package webcore

import (
	"net/http"
	"strings"
	"time"
)

// Limits of every server.
const (
	// Limit (gateway): Pause in reading other answers: {}. The connection is closed, and its work is canceled. Setting:
	// `X-Tandem-Max-Pause`.
	WriteTimeout = 10 * time.Second // for a client that reads nothing of a response
	BodyTimeout  = 5 * time.Second  // for reading the body of a request
)

// A Mount is a handler for a path and all below it.
type Mount struct {
	Path    string
	Handler http.Handler
	// CheckList is set for the routes that name the servers of a cluster. It applies to all requests at their port.
	CheckList ListCheck
}

// Has reports whether r is for m.
func (m Mount) Has(r *http.Request) bool {
	return m.Handler != nil && (r.URL.Path == m.Path || strings.HasPrefix(r.URL.Path, m.Path+"/"))
}

// Serve answers r and returns true, if r is for m.
func (m Mount) Serve(w http.ResponseWriter, r *http.Request) bool {
	if !m.Has(r) {
		return false
	}
	m.Handler.ServeHTTP(w, r)
	return true
}

// LimitUnguarded gives deadlines to a request that no guard protects, and whose body nobody reads. The server would
// wait for that body without end. A hijack clears them.
func LimitUnguarded(w http.ResponseWriter, r *http.Request) {
	control := http.NewResponseController(w)
	_ = control.SetWriteDeadline(time.Now().Add(BodyTimeout + WriteTimeout)) // It fails if the client has left.
	if r.ContentLength != 0 {
		w.Header().Set("Connection", "close")
		_ = control.SetReadDeadline(time.Now().Add(BodyTimeout))
	}
}
