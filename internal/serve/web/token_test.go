package web

import (
	"io"
	"log/slog"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/trust/keys"
)

const (
	looks   = "looks-looks-looks-looks"
	cancels = "cancels-cancels-cancels"
	calls   = "calls-calls-calls-calls"
	uses    = "uses-uses-uses-uses-uses"
	odd     = `odd;"\odd,%6fdd+ödd=`
)

// guarded serves "done" to who may.
func guarded(t *testing.T) *httptest.Server {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "keys")
	if err := keys.Create(dir); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, keys.Tokens), []byte("observe "+looks+"\nobserve,cancel "+cancels+"\nobserve "+odd+"\ncall "+calls+"\ntools "+uses+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	tokens, err := keys.OpenTokens(dir)
	if err != nil {
		t.Fatal(err)
	}
	ring, err := keys.OpenKeyring(dir, keys.Registrar)
	if err != nil {
		t.Fatal(err)
	}
	g := &Guard{Where: "registrar", Tokens: tokens, Sessions: keys.NewSessions(ring, tokens), Insecure: true, Needs: func(*http.Request) keys.Scope { return keys.Cancel }}
	g.Exempts = func(r *http.Request) bool { return r.URL.Path == "/dashboard/style.css" }
	s := httptest.NewServer(g.Protect(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "done")
	}), slog.New(slog.DiscardHandler)))
	t.Cleanup(s.Close)
	return s
}

func TestGuard_wantsATokenForThat(t *testing.T) {
	s := guarded(t)
	for _, tt := range []struct {
		method, path, header string
		want                 int
	}{
		{"GET", "/v1/actors", "", 401},
		{"GET", "/metrics", "", 401},
		{"GET", "/dashboard/stream", "", 401},
		{"GET", "/dashboard/../v1/x.json", "", 401},
		{"GET", "/v1/actors", "Bearer wrong-wrong-wrong", 401},
		{"GET", "/v1/actors", "Basic " + looks, 401},
		{"GET", "/v1/actors", "Bearer " + looks, 200},
		{"GET", "/metrics", "bearer " + looks, 200},
		{"POST", "/v1/drain", "", 401},
		{"POST", "/livez", "", 401},
		{"POST", "/v1/drain", "Bearer " + looks, 403},
		{"POST", "/v1/drain", "Bearer " + cancels, 200},
		{"GET", "/livez", "", 200},
		{"GET", "/readyz", "", 200},
		{"GET", "/dashboard/style.css", "", 200},
		{"POST", "/dashboard/style.css", "", 401},
	} {
		r, err := http.NewRequestWithContext(t.Context(), tt.method, s.URL+tt.path, nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Authorization", tt.header)
		answer, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		text, _ := io.ReadAll(answer.Body)
		_ = answer.Body.Close()
		if answer.StatusCode != tt.want || strings.Contains(string(text), "wrong") {
			t.Errorf("%+v: %d, %s", tt, answer.StatusCode, text)
		}
		if asks := answer.Header.Get("WWW-Authenticate") != ""; asks != (tt.want == 401) {
			t.Errorf("%+v: asks for a token: %t", tt, asks)
		}
	}
}

// A user enters a token on a page. The browser then has a session in a cookie, which neither
// scripts nor other sites can use. Browsers send it to every port of a host, so it must not contain
// the token.
func TestGuard_browsersLogIn(t *testing.T) {
	s := guarded(t)
	jar, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	var cookies cookieLog
	browser := &http.Client{Jar: jar, Transport: &cookies}
	visit := func(path string) (*http.Response, string) {
		t.Helper()
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, s.URL+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Accept", "text/html,*/*")
		return do(t, browser, r)
	}
	say := func(token, site string) (*http.Response, string) {
		t.Helper()
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, s.URL+"/login", strings.NewReader(url.Values{"token": {token}}.Encode()))
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		r.Header.Set("Sec-Fetch-Site", site)
		return do(t, browser, r)
	}
	if answer, page := visit(loginPath); !strings.Contains(page, `type="password"`) || strings.Contains(page, "<script") {
		t.Errorf("the page at %s: %s", answer.Request.URL, page)
	}
	if answer, page := say("wrong-wrong-wrong", "same-origin"); answer.StatusCode != 401 || !strings.Contains(page, "is unknown") || strings.Contains(page, "wrong") {
		t.Errorf("a wrong token: %s, %s", answer.Status, page)
	}
	if answer, _ := say(looks, "cross-site"); answer.StatusCode != 403 {
		t.Errorf("another site logs in: %s", answer.Status)
	}
	if answer, page := say(looks, "same-origin"); answer.Request.URL.Path != "/" || page != "done" {
		t.Errorf("with a token, it is at %s: %s", answer.Request.URL, page)
	}
	if _, page := visit("/v1/actors"); page != "done" {
		t.Errorf("the page's own requests get %s", page)
	}
	if len(cookies) != 1 || strings.Contains(cookies[0], looks) || !strings.Contains(cookies[0], "HttpOnly") || !strings.Contains(cookies[0], "SameSite=Strict") ||
		!strings.Contains(cookies[0], "Max-Age=43200") {
		t.Errorf("cookies %q", cookies)
	}
}

// People choose tokens, which may have characters that cookies cannot hold.
func TestGuard_browsersLogInWithAnyToken(t *testing.T) {
	s := guarded(t)
	jar, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, s.URL+"/login", strings.NewReader(url.Values{"token": {odd}}.Encode()))
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if answer, page := do(t, &http.Client{Jar: jar}, r); page != "done" {
		t.Errorf("with %s, it is at %s: %s", odd, answer.Request.URL, page)
	}
}

func do(t *testing.T, c *http.Client, r *http.Request) (*http.Response, string) {
	t.Helper()
	answer, err := c.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err != nil {
		t.Fatal(err)
	}
	return answer, string(text)
}

// A cookieLog notes what servers have set.
type cookieLog []string

func (l *cookieLog) RoundTrip(r *http.Request) (*http.Response, error) {
	answer, err := http.DefaultTransport.RoundTrip(r)
	if err == nil {
		*l = append(*l, answer.Header.Values("Set-Cookie")...)
	}
	return answer, err
}

func TestGuard_leavesScopesToAHandlerButNotUnknownTokens(t *testing.T) {
	t.Parallel()
	g, _ := revocable(t)
	g.Needs = func(*http.Request) keys.Scope { return keys.Admin }
	g.Defers = func(r *http.Request) bool { return r.URL.Path == "/deferred" }
	for _, tt := range []struct {
		path, token string
		want        int
	}{{"/deferred", looks, 200}, {"/deferred", "wrong", 401}, {"/v1/x", looks, 403}} {
		if _, refusal := g.check(withToken("POST", tt.path, tt.token, "")); statusOf(refusal) != tt.want {
			t.Errorf("%+v: %v", tt, refusal)
		}
	}
}
