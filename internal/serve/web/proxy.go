package web

import (
	"context"
	"net"
	"net/http"
)

// ForProxy returns a listener for a proxy that ends TLS. Its [Server] takes no client there for a local one, whatever
// the headers say, and lets browsers send their cookie only with TLS.
func ForProxy(l net.Listener) net.Listener { return proxyListener{l} }

type proxyListener struct{ net.Listener }

// proxyKey marks the contexts of the requests to a proxyListener.
type proxyKey struct{}

// contextFor returns the context from which those of all requests to l derive.
func contextFor(l net.Listener) context.Context {
	if _, ok := l.(proxyListener); ok {
		return context.WithValue(context.Background(), proxyKey{}, true)
	}
	return context.Background()
}

// isAtProxyPort reports whether r has come to a listener from [ForProxy].
func isAtProxyPort(r *http.Request) bool { return r.Context().Value(proxyKey{}) != nil }
