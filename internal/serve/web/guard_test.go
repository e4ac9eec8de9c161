package web

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

const friend, stranger = "127.0.0.1:50000", "10.0.0.9:50000"

// answer returns what a server without tokens says to a request.
func answer(g *Guard, r *http.Request, from, host, header, value string) *timed {
	r.RemoteAddr, r.Host = from, host
	if header != "" {
		r.Header.Set(header, value)
	}
	w := &timed{ResponseRecorder: httptest.NewRecorder()}
	g.Protect(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), slog.New(slog.DiscardHandler)).ServeHTTP(w, r)
	return w
}

func TestGuard_whoMayChangeThings(t *testing.T) {
	for _, tt := range []struct {
		method, from, host, header, value string
		safe, insecure                    int
	}{
		{"POST", friend, "localhost:8080", "", "", 200, 200},
		{"POST", friend, "127.0.0.1:8080", "", "", 200, 200},
		{"POST", "[::1]:50000", "[::1]:8080", "", "", 200, 200},
		{"DELETE", stranger, "10.0.0.1:8080", "", "", 403, 200},
		{"GET", stranger, "10.0.0.1:8080", "", "", 200, 200},
		{"POST", friend, "localhost:8080", "X-Forwarded-For", "10.0.0.9", 403, 200},
		{"POST", friend, "localhost:8080", "X-Real-IP", "10.0.0.9", 403, 200},
		{"POST", friend, "localhost:8080", "Forwarded", "for=10.0.0.9", 403, 200},
		{"POST", friend, "localhost:8080", "Via", "1.1 proxy", 403, 200},
		{"POST", friend, "rebound.example.org:8080", "", "", 403, 200},
		{"POST", friend, "localhost:8080", "Origin", "http://example.org", 403, 403},
		{"DELETE", friend, "localhost:8080", "Sec-Fetch-Site", "cross-site", 403, 403},
		{"POST", friend, "localhost:8080", "Origin", "http://localhost:8080", 200, 200},
	} {
		for insecure, want := range map[bool]int{false: tt.safe, true: tt.insecure} {
			w := answer(&Guard{Where: "node", Insecure: insecure}, httptest.NewRequest(tt.method, "/", nil), tt.from, tt.host, tt.header, tt.value)
			if w.Code != want {
				t.Errorf("%+v, insecure %v: %d, %s", tt, insecure, w.Code, w.Body)
			}
			if want != 200 && !strings.Contains(w.Body.String(), `"hint":"`) {
				t.Errorf("%+v, insecure %v: it does not say what to do: %s", tt, insecure, w.Body)
			}
		}
	}
}

// The proxy_pass of nginx, if it stands alone, makes a request of any host look like one of
// this host: it sends Host: 127.0.0.1:8400, and adds no header.
func TestGuard_plainProxyIsNotThisHost(t *testing.T) {
	g := &Guard{Where: "registrar"}
	for name, change := range map[string]func(r *http.Request){
		"HTTP/1.0": func(r *http.Request) {
			r.Proto = "HTTP/1.0"
			r.ProtoMajor = 1
			r.ProtoMinor = 0
		},
		"a page": func(r *http.Request) {
			r.Header.Set("Origin", "https://tandem.example.org")
			r.Header.Set("Sec-Fetch-Site", "same-origin") // The browser does not know of the proxy.
		},
	} {
		r := httptest.NewRequest(http.MethodPost, "/", nil)
		r.RemoteAddr, r.Host = friend, "127.0.0.1:8400"
		change(r)
		if _, p := g.check(r); p == nil || !strings.Contains(p.Detail, "through a proxy") {
			t.Errorf("%s: %v", name, p)
		}
	}
}

// A web page whose name points to this host reads nothing. Everybody else does.
func TestGuard_whoMayReadWithoutKeys(t *testing.T) {
	for _, tt := range []struct {
		path, from, host string
		want             int
	}{
		{"/v1/actors", friend, "localhost:8400", 200},
		{"/v1/actors", friend, "127.0.0.1:8400", 200},
		{"/v1/actors", "[::1]:50000", "[::1]:8400", 200},
		{"/v1/actors", friend, "[::1]", 200},
		{"/v1/actors", friend, "tandem.localhost:8400", 200},
		{"/v1/actors", friend, "registrar:8400", 200},
		{"/v1/actors", friend, "192.168.1.5:8400", 200},
		{"/v1/actors", friend, "", 200}, // HTTP/1.0; browsers always send one.
		{"/v1/actors", stranger, "registrar.tandem.svc.cluster.local:8400", 200},
		{"/v1/actors", friend, "rebound.example.org:8400", 403},
		{"/v1/actors", friend, "127.0.0.1.example.org", 403},
		{"/v1/actors", friend, "Rebound.Example.Org.:8400", 403},
		{"/", "[::1]:50000", "rebound.example.org:8400", 403},
		{"/livez", friend, "rebound.example.org:8400", 200},
	} {
		w := answer(&Guard{Where: "registrar"}, httptest.NewRequest("GET", tt.path, nil), tt.from, tt.host, "", "")
		if w.Code != tt.want {
			t.Errorf("%+v: %d, %s", tt, w.Code, w.Body)
		}
	}
}

func TestGuard_originWithoutAHostNeitherShowsNorHidesAProxy(t *testing.T) {
	t.Parallel()
	for _, origin := range []string{"", "null", "http://%"} {
		for header, want := range map[string]int{"": 200, "Via": 403} {
			r := httptest.NewRequest("POST", "/", nil)
			r.Header.Set("Origin", origin)
			r.Header.Set("Sec-Fetch-Site", "same-origin")
			if w := answer(new(Guard), r, friend, "localhost", header, "1.1 proxy"); w.Code != want {
				t.Errorf("origin %q, header %q: %d, %s", origin, header, w.Code, w.Body)
			}
		}
	}
}

func TestGuard_readsTakeNoBody(t *testing.T) {
	t.Parallel()
	for method, want := range map[string]int{"GET": 400, "HEAD": 400, "OPTIONS": 400, "POST": 200} {
		if w := answer(new(Guard), httptest.NewRequest(method, "/", strings.NewReader("x")), friend, "localhost", "", ""); w.Code != want {
			t.Errorf("%s gets %d, want %d", method, w.Code, want)
		}
	}
}
