package web

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestNotFound_namesTheMethodsOfAPathThatExists(t *testing.T) {
	t.Parallel()
	mux := http.NewServeMux()
	mux.Handle("/", NotFound(mux))
	for _, pattern := range []string{"GET /runs", "DELETE /runs", "POST /calls"} {
		mux.HandleFunc(pattern, func(http.ResponseWriter, *http.Request) {})
	}
	for _, tt := range []struct {
		path, allow string
		status      int
	}{{"/runs", "GET, HEAD, DELETE", 405}, {"/calls", "POST", 405}, {"/other", "", 404}} {
		w := httptest.NewRecorder()
		mux.ServeHTTP(w, httptest.NewRequest(http.MethodPut, tt.path, nil))
		if w.Code != tt.status || w.Header().Get("Allow") != tt.allow {
			t.Errorf("%+v: got %d, %v", tt, w.Code, w.Header())
		}
	}
}
