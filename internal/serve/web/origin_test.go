package web

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/trust/keys"
)

func TestParseOrigin(t *testing.T) {
	for text, want := range map[string]string{
		"https://app.example.com":        "https://app.example.com",
		" HTTPS://App.Example.com:443/ ": "https://app.example.com",
		"http://localhost:80":            "http://localhost",
		"http://localhost:8080":          "http://localhost:8080",
		"https://localhost:80":           "https://localhost:80",
		"http://[::1]:8000":              "http://[::1]:8000",
		"tauri://localhost":              "tauri://localhost",
	} {
		if got, err := ParseOrigin(text); got != want || err != nil {
			t.Errorf("%q: %q, %v; want %q", text, got, err, want)
		}
	}
	for _, text := range []string{
		"", "*", "https://*.example.com", "null", "localhost:8000", "app.example.com", "file:///index.html", "http://:80",
		"https://example.com/app", "https://example.com?", "https://me@example.com", "https://bücher.example", "http://a:b",
	} {
		if got, err := ParseOrigin(text); err == nil {
			t.Errorf("%q is taken for %q", text, got)
		}
	}
}

const page = "https://app.example.com"

// fromPage returns a request as a browser sends it for a page of another site.
func fromPage(method, origin string) *http.Request {
	r := httptest.NewRequest(method, "/", nil)
	r.Header.Set("Origin", origin)
	r.Header.Set("Sec-Fetch-Site", "cross-site")
	if method == http.MethodOptions {
		r.Header.Set("Access-Control-Request-Method", http.MethodDelete)
	}
	return r
}

// A page of an allowed origin has the rights of a program on the browser's machine, and no more.
func TestGuard_allowedOriginsWithoutTokens(t *testing.T) {
	for _, tt := range []struct {
		method, origin, from, host, header, value string
		status                                    int
		readable                                  bool
	}{
		{"OPTIONS", page, friend, "localhost:8080", "", "", 204, true},
		{"POST", page, friend, "localhost:8080", "", "", 200, true},
		{"GET", page, friend, "localhost:8080", "", "", 200, true},
		{"POST", page, stranger, "10.0.0.1:8080", "", "", 403, true},
		{"POST", page, friend, "localhost:8080", "X-Forwarded-For", "10.0.0.9", 403, true},
		{"POST", page, friend, "rebound.example.org:8080", "", "", 403, true},
		{"GET", page, friend, "rebound.example.org:8080", "", "", 403, true},
		{"POST", page, friend, "127.0.0.1:8080", "Sec-Fetch-Site", "same-origin", 403, false}, // A proxy at that origin.
		{"POST", page + ":8443", friend, "localhost:8080", "", "", 403, false},
		{"POST", page + ".example.org", friend, "localhost:8080", "", "", 403, false},
		{"POST", "http://app.example.com", friend, "localhost:8080", "", "", 403, false},
		{"POST", "null", friend, "localhost:8080", "", "", 403, false},
		{"GET", "https://example.org", friend, "localhost:8080", "", "", 200, false},
		{"OPTIONS", "https://example.org", friend, "localhost:8080", "", "", 200, false},
	} {
		w := answer(&Guard{Where: "node", Origins: []string{page}}, fromPage(tt.method, tt.origin), tt.from, tt.host, tt.header, tt.value)
		allowed := w.Header().Get("Access-Control-Allow-Origin")
		if w.Code != tt.status || (allowed != "") != tt.readable || w.Header().Get("Vary") != "Origin" {
			t.Errorf("%+v: %d, %v, %s", tt, w.Code, w.Header(), w.Body)
		}
	}
}

func TestGuard_allowsNoOriginByDefault(t *testing.T) {
	for _, method := range []string{"OPTIONS", "GET", "POST"} {
		w := answer(&Guard{Where: "node", Insecure: true}, fromPage(method, page), friend, "localhost:8080", "", "")
		for name := range w.Header() {
			if strings.HasPrefix(name, "Access-Control-") {
				t.Errorf("%s is answered with %s", method, name)
			}
		}
	}
}

func TestGuard_allowedOriginsNeedTokensExceptForPreflights(t *testing.T) {
	const token = "alice~0123456789abcdef0123456789abcdef"
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "tokens"), []byte("call "+token+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	tokens, err := keys.OpenTokens(dir)
	if err != nil {
		t.Fatal(err)
	}
	g := &Guard{Where: "node", Origins: []string{page}, Tokens: tokens, Needs: func(*http.Request) keys.Scope { return keys.Call }}
	for _, tt := range []struct {
		method, origin, token string
		status                int
	}{
		{"OPTIONS", page, "", 204},
		{"POST", page, "", 401},
		{"POST", page, token, 200},
		{"OPTIONS", "https://example.org", "", 401},
		{"POST", "https://example.org", token, 403},
	} {
		w := answer(g, fromPage(tt.method, tt.origin), stranger, "tandem.example.com", "Authorization", "Bearer "+tt.token)
		h := w.Header()
		if w.Code != tt.status || (h.Get("Access-Control-Allow-Origin") == page) != (tt.origin == page) ||
			h.Get("Access-Control-Allow-Credentials") != "" {
			t.Errorf("%+v: %d, %v, %s", tt, w.Code, h, w.Body)
		}
	}
}
