package web

import (
	"context"
	"net/http"
	"sync/atomic"
)

// Beside returns h, except for the paths of mounts. Their handlers must guard themselves.
func Beside(h http.Handler, mounts ...Mount) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for _, m := range mounts {
			if m.serve(w, r) {
				return
			}
		}
		h.ServeHTTP(w, r)
	})
}

// prefixKey is the context key for the path of [Below].
type prefixKey struct{}

// Below returns a mount whose handler sees its paths without prefix.
func Below(prefix string, h http.Handler) Mount {
	h = http.StripPrefix(prefix, h)
	return Mount{prefix, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), prefixKey{}, prefix)))
	})}
}

// PathFor returns the path at which the client of r finds a route.
func PathFor(r *http.Request, route string) string {
	prefix, _ := r.Context().Value(prefixKey{}).(string)
	return prefix + route
}

// A Pending is a handler that a server gets after its start. Until then, it asks clients to try again.
type Pending struct{ handler atomic.Pointer[http.Handler] }

// Set makes h answer all further requests.
func (p *Pending) Set(h http.Handler) { p.handler.Store(&h) }

// ServeHTTP implements [http.Handler].
func (p *Pending) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if h := p.handler.Load(); h != nil {
		(*h).ServeHTTP(w, r)
		return
	}
	w.Header().Set("Connection", "close") // No deadline covers a body that the client has yet to send.
	Problemf(http.StatusServiceUnavailable, "not-ready", "the server is starting").WithRetry(1).Write(w)
}
