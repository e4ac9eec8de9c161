package openapi

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/danielgtaylor/huma/v2"

	"github.com/tandem-actors/tandem/internal/serve/web"
)

type countInput struct {
	Count int `query:"count"`
}

func failWork(context.Context, *countInput) (*struct{}, error) { return nil, errors.New("it broke") }

func TestNew_onlyBadInputHasALocationAndHasNotBegun(t *testing.T) {
	t.Parallel()
	mux := http.NewServeMux()
	huma.Post(New(mux, nil, "Test", "1", ""), "/work", failWork)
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

func TestNew_documentsTheDashboardOnlyForSuccessesThatNeedAToken(t *testing.T) {
	t.Parallel()
	api := New(http.NewServeMux(), nil, "Test", "1", "")
	for path, want := range map[string]string{"/work": "204", "/livez": ""} {
		huma.Get(api, path, failWork)
		got := ""
		for status, response := range api.OpenAPI().Paths[path].Get.Responses {
			if response.Headers[web.HeaderDashboard] != nil {
				got += status
			}
		}
		if got != want {
			t.Errorf("%s has the header for the statuses %q, want %q", path, got, want)
		}
	}
}

func TestNew_namesThePrefixInItsDocuments(t *testing.T) {
	t.Parallel()
	mux := http.NewServeMux()
	New(mux, nil, "Test", "1", "")
	h := web.Beside(mux, web.Below("/gateway", mux))
	get := func(path string) *httptest.ResponseRecorder {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
		return w
	}
	for _, path := range []string{"/openapi.json", "/openapi.yaml", "/openapi-3.0.json", "/openapi-3.0.yaml"} {
		plain, below := get(path).Body.String(), get("/gateway"+path).Body.String()
		if !strings.Contains(plain, "Test") || strings.Contains(plain, "servers") || !strings.Contains(below, "/gateway") {
			t.Errorf("%s is %s, and below the prefix %s", path, plain, below)
		}
	}
}

// An envelopeError is the error of a program whose own API answers everything with status 200.
type envelopeError struct {
	Text string `json:"text"`
}

func (e *envelopeError) Error() string { return e.Text }
func (*envelopeError) GetStatus() int  { return http.StatusOK }

// It is not parallel, because it changes a variable of huma as a program may.
func TestNew_answersWithProblemsWhateverErrorsTheProgramHasChosen(t *testing.T) {
	describe := func() (*http.ServeMux, string) {
		mux := http.NewServeMux()
		api := New(mux, nil, "Test", "1", "")
		huma.Post(api, "/work", failWork)
		text, err := api.OpenAPI().YAML()
		if err != nil {
			t.Fatal(err)
		}
		return mux, string(text)
	}
	_, want := describe()
	before := huma.NewError
	defer func() { huma.NewError = before }()
	huma.NewError = func(_ int, text string, _ ...error) huma.StatusError { return &envelopeError{text} }
	mux, got := describe()
	if got != want {
		t.Errorf("the description is\n%s\nwant\n%s", got, want)
	}
	w := httptest.NewRecorder()
	mux.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/work?count=many", nil))
	if w.Code != 500 || w.Header().Get("Content-Type") != web.ProblemJSON || !strings.Contains(w.Body.String(), `"detail":"validation failed"`) {
		t.Errorf("got %d, %v, %s", w.Code, w.Header(), w.Body)
	}
}
