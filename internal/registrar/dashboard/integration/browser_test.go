package integration_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"testing"

	"github.com/tandem-actors/tandem/internal/registrar/daemon"
	"github.com/tandem-actors/tandem/internal/testkit/browser"
)

// chromium is the browser of all tests that need no flags for it.
var chromium browser.Shared

// open opens address in a tab that ends with the test.
func open(t *testing.T, address string) *browser.Page {
	t.Helper()
	return &browser.Page{TB: t, Tab: chromium.Open(t, address)}
}

// withAnswer returns the address of a registrar behind a proxy, which answers the requests for path itself.
func withAnswer(t *testing.T, path string, answer func(r *http.Request) any) string {
	t.Helper()
	return withAnswers(t, map[string]func(*http.Request) any{path: answer})
}

// withAnswers is withAnswer for several paths.
func withAnswers(t *testing.T, answers map[string]func(*http.Request) any) string {
	t.Helper()
	registrar, err := url.Parse(newWorld(t, daemon.Config{}).HTTPURL)
	if err != nil {
		t.Fatal(err)
	}
	mux := http.NewServeMux()
	mux.Handle("/", httputil.NewSingleHostReverseProxy(registrar))
	for path, answer := range answers {
		mux.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) { _ = json.NewEncoder(w).Encode(answer(r)) })
	}
	proxy := httptest.NewServer(mux)
	t.Cleanup(proxy.Close)
	return proxy.URL
}
