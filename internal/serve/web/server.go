package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"
)

// A Server serves HTTP requests and disconnects slow clients: a request has [BodyTimeout] for its body, and each
// write of a response has [WriteTimeout]. If a client's machine does not answer for [ClientTimeout], its
// connection is closed and its requests are canceled.
type Server struct {
	http          *http.Server
	clientTimeout time.Duration
	stopping      chan struct{} // Closed when the server stops.

	mu       sync.Mutex            // Guards the fields below.
	monitors map[net.Conn]*monitor // one for each open TCP connection
	unused   map[net.Conn]bool     // connections without a request so far; nil once the server stops
}

// NewServer returns a server that does not listen yet. h should come from [Guard.Protect]. Connection errors are
// logged to log.
func NewServer(h http.Handler, log *slog.Logger) *Server {
	s := &Server{
		clientTimeout: ClientTimeout,
		stopping:      make(chan struct{}),
		monitors:      make(map[net.Conn]*monitor),
		unused:        make(map[net.Conn]bool),
	}
	s.http = &http.Server{
		Handler:           refuseOthers(s.monitored(h)),
		ReadHeaderTimeout: readHeaderTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    maxHeaderBytes,
		BaseContext:       contextFor,
		ConnContext:       s.accept,
		ConnState:         s.track,
		ErrorLog:          slog.NewLogLogger(errorLog{log.Handler()}, slog.LevelWarn),
	}
	return s
}

// Protect returns a handler that sets the common headers and deadlines, and passes to h only the requests that g
// allows.
func (g *Guard) Protect(h http.Handler, log *slog.Logger) http.Handler {
	if g.Tokens != nil {
		g.Tokens.LogTo(log)
	}
	return http.HandlerFunc(func(plain http.ResponseWriter, r *http.Request) {
		w := &safeWriter{ResponseWriter: plain, control: http.NewResponseController(plain)}
		w.monitor, _ = r.Context().Value(monitorKey{}).(*monitor)
		w.setTimeout(r, WriteTimeout)
		defer func() { g.report(r, cmp.Or(w.status, http.StatusOK), log) }()
		w.Header().Set("Cache-Control", "no-store")
		w.Header().Set("X-Content-Type-Options", "nosniff")
		// This deadline covers what net/http itself writes.
		if err := w.renew(); err != nil {
			// Log: Usually the client has just disconnected. There is nothing to do.
			log.Warn("connection has no write deadline", slog.Any("error", err))
		}
		if r.ContentLength != 0 { // Do not wait for a body that arrives slowly or never.
			if err := w.control.SetReadDeadline(time.Now().Add(BodyTimeout)); err != nil {
				// Log: Usually the client has just disconnected. There is nothing to do.
				log.Warn("connection has no read deadline", slog.Any("error", err))
			}
		}
		// Several Accept lines form one list, but handlers read only the first line.
		if all := r.Header.Values("Accept"); len(all) > 1 {
			r.Header.Set("Accept", strings.Join(all, ", "))
		}
		damaged := g.Tokens.Err() // Check on probes too, so that a damaged file is logged soon.
		if g.divert(w, r) {
			return
		}
		if g.Open.Serve(w, r) || g.cors(w, r) || g.login(w, r) {
			return
		}
		named, refusal := g.check(r)
		if refusal != nil {
			if refusal.Code == "token" && damaged != nil {
				refusal.Detail += "; the " + g.Where + " cannot read all of its file of tokens, and its log says why"
			}
			refusal.Before(r.Method).Write(w)
			return
		}
		admissionOf(named.Context()).writer = w
		defer func() { r.Pattern = named.Pattern }() // The request metrics read the pattern from r.
		h.ServeHTTP(w, named)
		w.finish()
		// A response without a body is only sent now, so it needs a new deadline. A failure was logged above.
		_ = w.renew()
	})
}

// report counts the response to r, and logs it if it has refused a token.
func (g *Guard) report(r *http.Request, status int, log *slog.Logger) {
	if g.Count != nil {
		g.Count(r, status)
	}
	isRefusal := status == http.StatusUnauthorized || status == http.StatusForbidden
	if isRefusal && g.Tokens != nil && !g.Open.Has(r) { // Open routes have other credentials, and log for themselves.
		g.logRefusal(r, status, log)
	}
}

// Handler returns the server's handler.
func (s *Server) Handler() http.Handler { return s.http.Handler }

// Serve answers on l until Close, then returns nil. It closes l, which should come from
// [Listen] and may be wrapped in TLS.
func (s *Server) Serve(l net.Listener) error {
	if err := s.http.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve http: %w", err)
	}
	return nil
}

// Close stops accepting requests and waits for running ones. When ctx is done, it closes the remaining
// connections. It may be called twice.
func (s *Server) Close(ctx context.Context) error {
	s.closeUnused()
	if err := s.http.Shutdown(ctx); err != nil {
		return fmt.Errorf("close http server: %w", errors.Join(cmp.Or(context.Cause(ctx), err), s.http.Close()))
	}
	return nil
}

// monitorKey is the key of a connection's monitor in the contexts of its requests.
type monitorKey struct{}

// accept starts to monitor a new connection, and returns the context of its requests. That of a [refusedConn] has only
// the refusal.
func (s *Server) accept(ctx context.Context, c net.Conn) context.Context {
	if why := refusalOf(c); why != nil {
		return context.WithValue(ctx, refusalKey{}, why)
	}
	ctx, cancel := context.WithCancel(ctx) // Its parent is never done, so nothing leaks without cancel.
	m := newMonitor(c, s.clientTimeout, cancel)
	if m == nil {
		return ctx
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.monitors[c] = m
	return context.WithValue(ctx, monitorKey{}, m)
}

// monitored wraps h so that a connection's monitor learns when each request begins and ends.
func (s *Server) monitored(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if m, ok := r.Context().Value(monitorKey{}).(*monitor); ok {
			m.begin()
			defer func() {
				// The rest of the response is still to be written, so it needs a new deadline.
				if waited := m.end(r.Context(), s.stopping); waited {
					// The client is gone if it fails.
					_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(WriteTimeout))
				}
			}()
		}
		h.ServeHTTP(w, r)
	})
}

// track records connections that have not sent a request yet. Browsers open them in advance, and Shutdown would
// wait for them. It also stops the monitors of connections that have ended.
func (s *Server) track(c net.Conn, state http.ConnState) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if m := s.monitors[c]; m != nil && (state == http.StateClosed || state == http.StateHijacked) {
		m.stop()
		delete(s.monitors, c)
	}
	switch {
	case state != http.StateNew:
		delete(s.unused, c)
	case s.unused == nil:
		_ = c.Close() // The server is stopping, and no request is lost.
	default:
		s.unused[c] = true
	}
}

// closeUnused closes the connections that have not sent a request, and marks the server as stopping.
func (s *Server) closeUnused() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.unused {
		_ = c.Close() // No request is lost.
	}
	if s.unused != nil {
		close(s.stopping)
	}
	s.unused = nil
}
