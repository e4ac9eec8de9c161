package web

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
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
