package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/tandem-actors/tandem/internal/escape"
)

// A Server answers HTTP requests. Who is slow is cut off: a request has
// [BodyTimeout] for its body, and every write of an answer [WriteTimeout].
// If a client's machine does not answer for [ClientTimeout], its connection is
// closed and its requests are canceled.
type Server struct {
	http          *http.Server
	clientTimeout time.Duration
	stopping      chan struct{} // Closed when the server stops.

	mu       sync.Mutex            // Guards the fields below.
	monitors map[net.Conn]*monitor // Of the open TCP connections.
	silent   map[net.Conn]bool     // Connections that have not asked anything yet; nil once the server stops.
}

// NewServer returns a server that does not listen yet; h comes from [Guard.Protect].
// log gets what goes wrong with connections.
func NewServer(h http.Handler, log *slog.Logger) *Server {
	s := &Server{
		clientTimeout: ClientTimeout,
		stopping:      make(chan struct{}),
		monitors:      make(map[net.Conn]*monitor),
		silent:        make(map[net.Conn]bool),
	}
	s.http = &http.Server{
		Handler:           s.monitored(h),
		ReadHeaderTimeout: readHeaderTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    maxHeaderBytes,
		ConnContext:       s.accept,
		ConnState:         s.track,
		ErrorLog:          slog.NewLogLogger(log.Handler(), slog.LevelWarn),
	}
	return s
}

// Protect returns h with the headers and deadlines of every answer, and without the
// requests that g refuses.
func (g *Guard) Protect(h http.Handler, log *slog.Logger) http.Handler {
	if g.Tokens != nil {
		g.Tokens.LogTo(log)
	}
	return http.HandlerFunc(func(plain http.ResponseWriter, r *http.Request) {
		w := &patient{ResponseWriter: plain, control: http.NewResponseController(plain)}
		w.Header().Set("Cache-Control", "no-store")
		w.Header().Set("X-Content-Type-Options", "nosniff")
		if err := w.control.SetWriteDeadline(time.Now().Add(WriteTimeout)); err != nil { // Of what the server itself writes.
			log.Warn("connection has no write deadline", slog.Any("error", err))
		}
		if r.ContentLength != 0 { // Who sends its body slowly, or has none to send, is not waited for.
			if err := w.control.SetReadDeadline(time.Now().Add(BodyTimeout)); err != nil {
				log.Warn("connection has no read deadline", slog.Any("error", err))
			}
		}
		if all := r.Header.Values("Accept"); len(all) > 1 { // Lines of one header are one list. Who answers reads the first.
			r.Header.Set("Accept", strings.Join(all, ", "))
		}
		damaged := g.Tokens.Err() // Also for probes, so that an error is logged soon.
		if g.login(w, r) {
			return
		}
		named, refusal := g.check(r)
		if refusal != nil {
			if refusal.Code == "token" && damaged != nil {
				refusal.Detail += "; the " + g.Where + " cannot read all of its file of tokens, and its log says why"
			}
			refusal.Write(w)
			return
		}
		defer func() { r.Pattern = named.Pattern }() // For who counts requests.
		h.ServeHTTP(w, named)
		w.finish()
		_ = w.control.SetWriteDeadline(time.Now().Add(WriteTimeout)) // Without a body, the answer leaves only now. As above if it fails.
	})
}

// A patient writer gives every write its own time. JSON and events leave it without characters that
// a terminal obeys: names and reasons come from others, and people use curl.
type patient struct {
	http.ResponseWriter
	control *http.ResponseController
	half    []byte // The begin of a character whose end was not written yet.
}

// Write implements [io.Writer].
func (p *patient) Write(text []byte) (int, error) {
	if err := p.control.SetWriteDeadline(time.Now().Add(WriteTimeout)); err != nil {
		return 0, err
	}
	if !escape.IsJSON(p.Header().Get("Content-Type")) {
		return p.ResponseWriter.Write(text)
	}
	for part := range slices.Chunk(text, escapeChunk) {
		if err := p.writeEscaped(part); err != nil {
			return 0, err
		}
	}
	return len(text), nil
}

// escapeChunk is how many bytes are escaped at once. Their copy may be six times as long.
const escapeChunk = 64 << 10

// writeEscaped writes text, but keeps a character that is cut at its end for the next call.
func (p *patient) writeEscaped(text []byte) error {
	all := text
	if len(p.half) > 0 {
		all = append(p.half, text...)
	}
	end := len(all)
	for i := 1; i < utf8.UTFMax && i <= len(all); i++ {
		if last := all[len(all)-i:]; utf8.RuneStart(last[0]) {
			if !utf8.FullRune(last) {
				end -= i
			}
			break
		}
	}
	p.half = slices.Clone(all[end:])
	_, err := p.ResponseWriter.Write(escape.JSON(all[:end]))
	return err
}

// finish writes what is left of an answer that ends within a character.
func (p *patient) finish() {
	if len(p.half) > 0 {
		_, _ = p.ResponseWriter.Write(escape.JSON(p.half)) // The client is gone if it fails.
	}
}

// Unwrap lets [http.ResponseController] find the connection.
func (p *patient) Unwrap() http.ResponseWriter { return p.ResponseWriter }

// Handler returns what answers.
func (s *Server) Handler() http.Handler { return s.http.Handler }

// Serve answers on l until Close, then returns nil. It closes l, which should come from
// [Listen] and may be wrapped in TLS.
func (s *Server) Serve(l net.Listener) error {
	if err := s.http.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve http: %w", err)
	}
	return nil
}

// Close takes no more requests and waits for what runs. When ctx is done it cuts
// off the rest. It may be called twice.
func (s *Server) Close(ctx context.Context) error {
	s.hangUp()
	if err := s.http.Shutdown(ctx); err != nil {
		return fmt.Errorf("close http server: %w", errors.Join(cmp.Or(context.Cause(ctx), err), s.http.Close()))
	}
	return nil
}

// monitorKey is the key of a connection's monitor in the contexts of its requests.
type monitorKey struct{}

// accept starts to monitor a new connection, and returns the context of its requests.
func (s *Server) accept(ctx context.Context, c net.Conn) context.Context {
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

// monitored returns h, which tells the monitor of a connection about its requests.
func (s *Server) monitored(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if m, ok := r.Context().Value(monitorKey{}).(*monitor); ok {
			m.begin()
			defer func() {
				if waited := m.end(r.Context(), s.stopping); waited { // The end of the answer is still to be written.
					_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(WriteTimeout)) // The client is gone if it fails.
				}
			}()
		}
		h.ServeHTTP(w, r)
	})
}

// track knows the connections that are open but have not asked anything, as
// browsers make them in advance. Shutdown would wait for a question.
// It also stops the monitors of connections that have ended.
func (s *Server) track(c net.Conn, state http.ConnState) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if m := s.monitors[c]; m != nil && (state == http.StateClosed || state == http.StateHijacked) {
		m.stop()
		delete(s.monitors, c)
	}
	switch {
	case state != http.StateNew:
		delete(s.silent, c)
	case s.silent == nil:
		_ = c.Close() // Nothing was said.
	default:
		s.silent[c] = true
	}
}

// hangUp closes the connections that have not asked anything.
func (s *Server) hangUp() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.silent {
		_ = c.Close() // Nothing was said.
	}
	if s.silent != nil {
		close(s.stopping)
	}
	s.silent = nil
}
