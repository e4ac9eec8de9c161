package web

import (
	"bytes"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// logged returns a function that sends a request to a server with tokens, and returns the attributes of its refusal in the log.
// The handler of /deferred checks the scope itself.
func logged(t *testing.T) func(method, path, token, form string) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "keys")
	if err := keys.Create(dir); err != nil {
		t.Fatal(err)
	}
	text := "observe ann~secret-secret-secret\ncancel bob~secret-secret-secret\nadmin old~secret-secret-secret expires=1999-01-01T00:00:00Z\n"
	if err := os.WriteFile(filepath.Join(dir, keys.Tokens), []byte(text), 0o600); err != nil {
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
	g := &Guard{
		Tokens: tokens, Sessions: keys.NewSessions(ring, tokens),
		Needs:  func(*http.Request) keys.Scope { return keys.Call },
		Defers: func(r *http.Request) bool { return r.URL.Path == "/deferred" },
		Open:   Mount{Path: "/open", Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) })},
	}
	var log bytes.Buffer
	h := g.Protect(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if p := Require(r.Context(), keys.Admin); p != nil && r.URL.Path == "/deferred" {
			p.Write(w)
		}
	}), slog.New(slog.NewTextHandler(&log, nil)))
	return func(method, path, token, form string) string {
		log.Reset()
		r := httptest.NewRequest(method, path, strings.NewReader(form))
		r.RemoteAddr = stranger
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		if token != "" {
			r.Header.Set("Authorization", "Bearer "+token)
		}
		h.ServeHTTP(&timed{ResponseRecorder: httptest.NewRecorder()}, r)
		if strings.Contains(log.String(), "secret") {
			t.Errorf("the log has a token: %s", &log)
		}
		_, attributes, _ := strings.Cut(log.String(), `level=WARN msg="token refused" `)
		return strings.TrimSpace(attributes)
	}
}

func TestGuard_logsWhyItRefusesATokenButNotTheToken(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const secret, rest = "~secret-secret-secret", " from=" + stranger + " omitted=0"
		send := logged(t)
		for _, c := range []struct{ method, path, token, form, want string }{
			{"GET", "/metrics", "ann" + secret, "", ""},
			{"GET", "/livez", "", "", ""},
			{"GET", "/open", "join" + secret, "", ""},
			{"GET", "/ann" + secret + "?token=ann" + secret, "", "", "reason=missing" + rest},
			{"GET", "/metrics", "eve" + secret, "", "reason=unknown" + rest},
			{"GET", "/metrics", "old" + secret, "", "reason=expired" + rest},
			{"POST", "/work", "ann" + secret, "", `owner=ann reason="not allowed"` + rest},
			{"POST", "/deferred", "bob" + secret, "", `owner=bob reason="not allowed"` + rest},
			{"POST", "/login", "", "token=eve" + secret, "reason=unknown" + rest},
			{"POST", "/login", "", "token=bob" + secret, `owner=bob reason="not allowed"` + rest},
		} {
			if got := send(c.method, c.path, c.token, c.form); got != c.want {
				t.Errorf("%+v: logged %q", c, got)
			}
			time.Sleep(refusalInterval)
		}
	})
}

func TestGuard_limitsTheLogOfRefusalsForEachReason(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		send := logged(t)
		var got []string
		for range 4 {
			got = append(got, send("GET", "/metrics", "", ""))
		}
		got = append(got, send("GET", "/metrics", "wrong", ""))
		time.Sleep(refusalInterval)
		got = append(got, send("GET", "/metrics", "", ""))
		const from = " from=" + stranger
		want := []string{"reason=missing" + from + " omitted=0", "", "", "", "reason=unknown" + from + " omitted=0", "reason=missing" + from + " omitted=3"}
		if !slices.Equal(got, want) {
			t.Errorf("logged %q, want %q", got, want)
		}
	})
}
