package web

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/danielgtaylor/huma/v2"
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

type countInput struct {
	Count int `query:"count"`
}

func failWork(context.Context, *countInput) (*struct{}, error) { return nil, errors.New("it broke") }

func TestNewAPI_onlyBadInputHasALocationAndHasNotBegun(t *testing.T) {
	t.Parallel()
	mux := http.NewServeMux()
	huma.Post(NewAPI(mux, nil, "Test", "1", ""), "/work", failWork)
	for count, status := range map[string]int{"many": 422, "1": 500} {
		w := httptest.NewRecorder()
		mux.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/work?count="+count, nil))
		for _, part := range []string{`"location":"query.count"`, `"begun":false`} {
			if w.Code != status || strings.Contains(w.Body.String(), part) != (status == 422) {
				t.Errorf("count=%s, looking for %s: got %d, %s", count, part, w.Code, w.Body)
			}
		}
	}
}

func TestNewAPI_documentsTheDashboardOnlyForSuccessesThatNeedAToken(t *testing.T) {
	t.Parallel()
	api := NewAPI(http.NewServeMux(), nil, "Test", "1", "")
	for path, want := range map[string]string{"/work": "204", "/livez": ""} {
		huma.Get(api, path, failWork)
		got := ""
		for status, response := range api.OpenAPI().Paths[path].Get.Responses {
			if response.Headers[HeaderDashboard] != nil {
				got += status
			}
		}
		if got != want {
			t.Errorf("%s has the header for the statuses %q, want %q", path, got, want)
		}
	}
}
