package web

import (
	"context"
	"io"
	"log"
	"net/http"
	"net/http/httptrace"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/internal/link/webcore"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// forwardTimeout is how long a forwarded request may take for its body, and its client for each read. The other gateway
// applies the usual limits.
const forwardTimeout = time.Hour

// A Standby is the gateway of another server, to which one in trouble forwards the requests of clients that cannot go
// elsewhere. It is safe for concurrent use. The zero value and nil forward nothing.
type Standby struct{ chosen atomic.Pointer[upstream] }

type upstream struct {
	base      *url.URL
	transport http.RoundTripper
}

// Choose takes the first of gateways that can serve, or none. transport must verify them, and must not repeat requests.
func (s *Standby) Choose(ctx context.Context, transport http.RoundTripper, gateways []*url.URL) {
	for _, base := range gateways {
		if status, _ := probe(ctx, transport, base.String()); status == http.StatusOK {
			s.chosen.Store(&upstream{base, transport})
			return
		}
	}
	s.chosen.Store(nil)
}

// isPortable reports whether r means the same at each server. All know the tokens that have a pin, but each has its own
// answers for the Idempotency-Key of a call. Only X-Tandem-Queue counts as proof of a run, because the other headers need
// the gateway's parser: with a binary body, for example, Prefer: respond-async still makes a call.
func isPortable(r *http.Request) bool {
	token, _ := bearer(r)
	_, isShared := keys.PinIn(token)
	hasLocalKey := r.Header.Get("Idempotency-Key") != "" && r.Header.Get("X-Tandem-Queue") != "true"
	return isShared && !hasLocalKey && strings.HasPrefix(r.URL.Path, "/v1/")
}

// forward lets the other gateway check and answer r, and reports whether it has done so. why is this server's trouble.
func (s *Standby) forward(w *safeWriter, r *http.Request, why error) bool {
	if s == nil {
		return false
	}
	to := s.chosen.Load()
	if to == nil || !isPortable(r) {
		return false
	}
	// The calls of w.control fail only if the client has left.
	_ = w.control.EnableFullDuplex()
	limitBody := func(d time.Duration) {
		if r.ContentLength != 0 {
			_ = w.control.SetReadDeadline(time.Now().Add(d))
		}
	}
	limitBody(forwardTimeout)
	w.setTimeout(r, forwardTimeout)
	var isConnected atomic.Bool
	proxy := httputil.ReverseProxy{Transport: to.transport, FlushInterval: -1, ErrorLog: log.New(io.Discard, "", 0)}
	proxy.Rewrite = func(p *httputil.ProxyRequest) {
		p.SetURL(to.base)
		p.SetXForwarded()
		p.Out.Host = r.Host
		p.Out.URL.RawQuery = r.URL.RawQuery              // The proxy drops parameters that the gateway must refuse.
		p.Out.Header.Set(webcore.HeaderFailover, "true") // No request is forwarded twice.
	}
	proxy.ModifyResponse = func(resp *http.Response) error {
		if route := resp.Header.Get("Location"); route != "" {
			resp.Header.Set("Location", PathFor(r, strings.TrimPrefix(route, to.base.Path)))
		}
		if resp.StatusCode >= http.StatusBadRequest {
			limitBody(BodyTimeout)
		}
		return nil
	}
	proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) {
		limitBody(BodyTimeout)
		p := CannotServe(why)
		if isConnected.Load() {
			p = Problemf(http.StatusBadGateway, "link-lost", "this server has passed the request on, and has lost the other one").
				WithHint("the work may or may not have been done")
		}
		p.Write(w)
	}
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { isConnected.Store(true) }}
	proxy.ServeHTTP(w, r.WithContext(httptrace.WithClientTrace(r.Context(), trace)))
	w.finish()
	return true
}
