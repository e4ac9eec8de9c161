package web

import (
	"context"
	"net/http"
	"sync/atomic"

	"github.com/tandem-actors/tandem/internal/base/address"
	"github.com/tandem-actors/tandem/internal/user/weblink"
)

// HeaderDashboard is the header of an answer that has the URL of the dashboard.
const HeaderDashboard = "X-Tandem-Dashboard"

type linksKey struct{}

// WithLinks returns h, but tells its handlers and its clients where the dashboard is; see [Links] and [HeaderDashboard].
// Only direct clients on this machine get an address that works nowhere else.
func WithLinks(h http.Handler, find func() weblink.Address) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var a weblink.Address
		if !IsOpen(r.URL.Path) { // These clients need no token, and probes must not wait.
			a = find()
		}
		if a.Base != "" && (!a.IsLocal || isFromThisMachine(r)) {
			w.Header().Set(HeaderDashboard, string(a.Base))
			r = r.WithContext(context.WithValue(r.Context(), linksKey{}, a.Base))
		}
		h.ServeHTTP(w, r)
	})
}

// isFromThisMachine reports whether the client of r is on this machine, and not just a proxy in front of it.
func isFromThisMachine(r *http.Request) bool {
	return address.IsLoopback(r.RemoteAddr) && address.IsLoopback(r.Host) && !ShowsProxy(r)
}

// Links returns the dashboard for the client of the request of ctx. It is empty if there is none.
func Links(ctx context.Context) weblink.Base {
	base, _ := ctx.Value(linksKey{}).(weblink.Base)
	return base
}

// SeenLinks remembers for a client where its server has said that the dashboard is. It is safe for concurrent use.
type SeenLinks struct{ url atomic.Value }

// Note takes the address from an answer, if that has one.
func (s *SeenLinks) Note(resp *http.Response) {
	if url := resp.Header.Get(HeaderDashboard); url != "" {
		s.url.Store(url)
	}
}

// Base returns the latest address. It is empty if there is none, or if it is not valid.
func (s *SeenLinks) Base() weblink.Base {
	url, _ := s.url.Load().(string)
	base, _ := weblink.Parse(url)
	return base
}
