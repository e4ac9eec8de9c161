package defaultmux

import (
	"expvar"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
)

const thisPackage = "github.com/tandem-actors/tandem/internal/base/defaultmux"

// secret is the handler of a library, whose part this package plays.
func secret(http.ResponseWriter, *http.Request) {}

func patternFor(mux *http.ServeMux, method, target string) string {
	_, pattern := mux.Handler(httptest.NewRequest(method, target, nil))
	return pattern
}

func TestRemove_leavesTheMuxAsIfTheLibraryHadRegisteredNothing(t *testing.T) {
	t.Parallel()
	own := []string{"/", "/{$}", "POST /debug/secret", "GET example.org/a/{id}", "/files/{rest...}", "/debug/"}
	for i := range 20 { // A node with many children keeps them in a map.
		own = append(own, fmt.Sprint("/page", i))
	}
	mux := http.NewServeMux()
	for _, pattern := range own {
		mux.Handle(pattern, http.RedirectHandler(pattern, http.StatusFound))
	}
	mux.HandleFunc("GET /debug/secret", secret)
	if removed, err := remove(mux, thisPackage); err != nil || len(removed) != 1 {
		t.Fatalf("removed %v: %v", removed, err)
	}
	if got := slices.Sorted(maps.Keys(routesIn(stateOf(mux)))); !slices.Equal(got, slices.Sorted(slices.Values(own))) {
		t.Errorf("the routes are %q", got)
	}
	for target, want := range map[string]string{"/debug/secret": "/debug/", "/page7": "/page7", "/files/a/b": "/files/{rest...}", "/": "/{$}", "/x": "/"} {
		w := httptest.NewRecorder()
		mux.ServeHTTP(w, httptest.NewRequest(http.MethodGet, target, nil))
		if got := w.Header().Get("Location"); got != want {
			t.Errorf("%s has reached the handler of %q, want %q", target, got, want)
		}
	}
	mux.HandleFunc("GET /debug/secret", secret) // The place is free.
	defer func() {
		if text := fmt.Sprint(recover()); strings.Count(text, "defaultmux_test.go") != 2 {
			t.Errorf("a conflict must name both places: %s", text)
		}
	}()
	mux.HandleFunc("/page7", secret)
}

func TestRemove_keepsAHandlerOfTheLibraryThatTheProgramHasRegistered(t *testing.T) {
	t.Parallel()
	mux := http.NewServeMux()
	mux.Handle("GET "+varsPath, expvar.Handler())
	if removed, err := remove(mux, "expvar"); err != nil || len(removed) != 0 || patternFor(mux, http.MethodGet, varsPath) == "" {
		t.Errorf("removed %v: %v", removed, err)
	}
}

func TestRestore_yieldsToTheRoutesOfTheProgram(t *testing.T) {
	t.Parallel()
	const ours = "GET " + varsPath
	for own, want := range map[string]string{"/": ours, varsPath: varsPath, "GET /{any}/vars": ours, "HEAD /debug/": ""} {
		mux := http.NewServeMux()
		mux.HandleFunc(own, secret)
		restore(mux, route{pattern: ours, handler: expvar.Handler()})
		if got := patternFor(mux, http.MethodGet, varsPath); got != want {
			t.Errorf("beside %q: got %q, want %q", own, got, want)
		}
	}
}
