package web

import (
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"
)

// A timed answer notes until when it may be written.
type timed struct {
	*httptest.ResponseRecorder
	until time.Time
}

func (a *timed) SetWriteDeadline(until time.Time) error {
	a.until = until
	return nil
}

// Who asks with HEAD may wait for a change, too.
func TestGuard_lateAnswersWithoutABodyHaveTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		late := http.HandlerFunc(func(http.ResponseWriter, *http.Request) { time.Sleep(2 * WriteTimeout) })
		a := &timed{ResponseRecorder: httptest.NewRecorder()}
		new(Guard).Protect(late, slog.New(slog.DiscardHandler)).ServeHTTP(a, httptest.NewRequest(http.MethodHead, "/", nil))
		if left := time.Until(a.until); left != WriteTimeout {
			t.Errorf("it has %v to leave, want %v", left, WriteTimeout)
		}
	})
}

// Clients may say what they accept in several lines, as curl does with several options.
func TestGuard_headersMayHaveSeveralLines(t *testing.T) {
	r := httptest.NewRequest(http.MethodGet, "/", nil)
	r.Header["Accept"] = []string{JSON, Lines}
	accept := ""
	h := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { accept = r.Header.Get("Accept") })
	new(Guard).Protect(h, slog.New(slog.DiscardHandler)).ServeHTTP(&timed{ResponseRecorder: httptest.NewRecorder()}, r)
	if StreamOf(accept) != Lines {
		t.Errorf("of two lines, %q is read", accept)
	}
}

func TestServer_servesConnectionsThatAreNotTCP(t *testing.T) {
	t.Parallel()
	conn, _ := net.Pipe()
	defer conn.Close()
	s, w := NewServer(http.NotFoundHandler(), slog.New(slog.DiscardHandler)), httptest.NewRecorder()
	r := httptest.NewRequestWithContext(s.accept(t.Context(), conn), http.MethodGet, "/", nil)
	s.Handler().ServeHTTP(w, r)
	if w.Code != 404 || HasVanished(r) {
		t.Errorf("got %d; the client has vanished: %t", w.Code, HasVanished(r))
	}
}

func TestServer_reportsAListenerThatFails(t *testing.T) {
	t.Parallel()
	l, err := Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l.Close()
	if err := NewServer(http.NotFoundHandler(), slog.New(slog.DiscardHandler)).Serve(l); !errors.Is(err, net.ErrClosed) {
		t.Errorf("got %v", err)
	}
}
