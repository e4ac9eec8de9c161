package web

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func TestBelow_hidesItsPrefixOnlyFromTheHandler(t *testing.T) {
	t.Parallel()
	var inner Pending
	h := Beside(http.NotFoundHandler(), Below("/gateway", &inner))
	get := func(path string) *httptest.ResponseRecorder {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
		return w
	}
	if got := get("/gateway/v1/runs").Code; got != http.StatusServiceUnavailable {
		t.Errorf("before the handler is set, the status is %d", got)
	}
	inner.Set(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, r.URL.Path+" "+PathFor(r, "/x")) }))
	if got := get("/gateway/v1/runs").Body.String(); got != "/v1/runs /gateway/x" {
		t.Errorf("the handler sees %q", got)
	}
	bare, w := httptest.NewRequest(http.MethodGet, "/v1/a%2Fb", nil), httptest.NewRecorder()
	bare.Header.Set(HeaderPart, PartGateway)
	h.ServeHTTP(w, bare)
	if got := w.Body.String(); got != "/v1/a/b /gateway/x" {
		t.Errorf("for a client of the gateway at the bare address, the handler sees %q", got)
	}
	if got := get("/gateways").Code; got != http.StatusNotFound {
		t.Errorf("another path gets the status %d", got)
	}
}

func TestBelow_keepsItsPrefixInRedirects(t *testing.T) {
	t.Parallel()
	mux := http.NewServeMux()
	h := Beside(mux, Below("/gateway", mux))
	get := func(path string) *httptest.ResponseRecorder {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
		return w
	}
	for path, want := range map[string]string{
		"/gateway":               "/gateway/",
		"/gateway//v1/a%2Fb?c=d": "/gateway/v1/a%2Fb?c=d",
		"/gateway/../v1/":        "/gateway/v1/",
		"/gateway/v1/":           "",
	} {
		if got := get(path).Header().Get("Location"); got != want {
			t.Errorf("%s leads to %q, want %q", path, got, want)
		}
	}
}

// A timedRecorder notes the deadline for reading.
type timedRecorder struct {
	*httptest.ResponseRecorder
	deadline time.Time
}

func (r *timedRecorder) SetReadDeadline(t time.Time) error {
	r.deadline = t
	return nil
}

func TestPending_awaitsNoBodyForEver(t *testing.T) {
	t.Parallel()
	w := &timedRecorder{ResponseRecorder: httptest.NewRecorder()}
	new(Pending).ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", strings.NewReader("unread")))
	if w.deadline.IsZero() || w.Header().Get("Connection") != "close" {
		t.Errorf("the body has the deadline %v, and the answer the headers %v", w.deadline, w.Header())
	}
}
