package web

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"path"
	"strings"
	"sync/atomic"

	"github.com/tandem-actors/tandem/internal/link/webcore"
)

// With HeaderPart set to PartGateway, a client says that it wants a gateway. So its URL may be the bare address of a port
// that has the gateway below /gateway.
const (
	HeaderPart  = "X-Tandem-Part"
	PartGateway = "gateway"
)

// Beside returns h, except for the paths of mounts. Their handlers must guard themselves. A request that asks for
// [PartGateway] is also tried below /gateway.
func Beside(h http.Handler, mounts ...Mount) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for _, m := range mounts {
			if m.Serve(w, r) {
				return
			}
		}
		if r.Header.Get(HeaderPart) == PartGateway {
			moved := withPrefix(r, "/"+PartGateway)
			for _, m := range mounts {
				if m.Serve(w, moved) {
					return
				}
			}
		}
		h.ServeHTTP(w, r)
	})
}

// withPrefix returns a copy of r whose path begins with prefix.
func withPrefix(r *http.Request, prefix string) *http.Request {
	u := *r.URL
	u.Path, u.RawPath = prefix+u.Path, prefix+u.EscapedPath()
	moved := r.WithContext(r.Context())
	moved.URL = &u
	return moved
}

// prefixKey is the context key for the path of [Below].
type prefixKey struct{}

// Below returns a mount whose handler sees its paths without prefix. It redirects paths that are not clean itself, because
// a mux would leave out the prefix.
func Below(prefix string, h http.Handler) Mount {
	h = http.StripPrefix(prefix, h)
	return Mount{Path: prefix, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		route, hasPrefix := strings.CutPrefix(r.URL.EscapedPath(), prefix)
		if clean := cleanPath(route); hasPrefix && clean != route {
			query := url.URL{RawQuery: r.URL.RawQuery}
			webcore.LimitUnguarded(w, r)
			http.Redirect(w, r, prefix+clean+query.String(), http.StatusTemporaryRedirect)
			return
		}
		h.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), prefixKey{}, prefix)))
	})}
}

// cleanPath returns route in the form that [http.ServeMux] accepts.
func cleanPath(route string) string {
	clean := path.Clean(cmp.Or(route, "/"))
	if clean != "/" && strings.HasSuffix(route, "/") {
		return clean + "/"
	}
	return clean
}

// PathFor returns the path at which the client of r finds a route: with the prefix of [Below], if r has come that way.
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
	webcore.LimitUnguarded(w, r)
	Problemf(http.StatusServiceUnavailable, "not-ready", "the server is starting").WithRetry(1).Write(w)
}

// A Mount is a handler for a path and all below it.
type Mount = webcore.Mount
