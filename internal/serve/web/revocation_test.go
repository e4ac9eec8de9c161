package web

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// revocable returns a guard that takes the tokens looks and calls, and a function that revokes looks.
func revocable(t *testing.T) (g *Guard, revoke func()) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "keys")
	if err := keys.Create(dir); err != nil {
		t.Fatal(err)
	}
	write := func(text string) { os.WriteFile(filepath.Join(dir, keys.Tokens), []byte(text), 0o600) }
	write("observe " + looks + "\nobserve " + calls)
	tokens, err := keys.OpenTokens(dir)
	if err != nil {
		t.Fatal(err)
	}
	ring, err := keys.OpenKeyring(dir, keys.Registrar)
	if err != nil {
		t.Fatal(err)
	}
	g = &Guard{Tokens: tokens, Sessions: keys.NewSessions(ring, tokens), Needs: func(*http.Request) keys.Scope { return keys.Observe }}
	return g, func() { write("observe " + calls) }
}

// record has h answer r behind g, and reports whether the response was broken off.
func record(g *Guard, r *http.Request, h http.HandlerFunc) (w *httptest.ResponseRecorder, isCut bool) {
	defer func() { isCut = recover() == http.ErrAbortHandler }()
	w = httptest.NewRecorder()
	g.Protect(WhileValid(h), slog.New(slog.DiscardHandler)).ServeHTTP(deadlineless{w}, r)
	return w, false
}

// A deadlineless is a recorder that takes deadlines, and ignores them.
type deadlineless struct{ *httptest.ResponseRecorder }

func (deadlineless) SetWriteDeadline(time.Time) error { return nil }

func TestWhileValid_breaksOffTheStreamsOfARevokedToken(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		token     string
		isSession bool
		want      string
	}{"token": {looks, false, "before "}, "session": {looks, true, "before "}, "another token": {calls, false, "before after"}} {
		synctest.Test(t, func(t *testing.T) {
			g, revoke := revocable(t)
			r := httptest.NewRequest("GET", "/v1/watch", nil)
			if tt.isSession {
				r.AddCookie(&http.Cookie{Name: cookieName, Value: g.Sessions.Open(tt.token)})
			} else {
				r.Header.Set("Authorization", "Bearer "+tt.token)
			}
			isDone := false
			w, isCut := record(g, r, func(w http.ResponseWriter, r *http.Request) {
				time.Sleep(time.Minute)
				io.WriteString(w, "before ")
				revoke()
				time.Sleep(5 * time.Second)
				isDone = r.Context().Err() != nil
				io.WriteString(w, "after")
			})
			if isRevoked := tt.token == looks; w.Body.String() != tt.want || isCut != isRevoked || isDone != isRevoked {
				t.Errorf("%s: got %q, want %q; broken off: %t; context done: %t", name, w.Body, tt.want, isCut, isDone)
			}
		})
	}
}

func TestWhileValid_refusesARequestWithoutAnAnswerSoFar(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g, revoke := revocable(t)
		r := httptest.NewRequest("POST", "/v1/work", strings.NewReader("input"))
		r.Header.Set("Authorization", "Bearer "+looks)
		w, isCut := record(g, r, func(w http.ResponseWriter, r *http.Request) {
			revoke()
			<-r.Context().Done()
			if data, err := io.ReadAll(r.Body); err == nil || len(data) > 0 {
				t.Errorf("the handler reads %q, %v", data, err)
			}
			w.Header().Set("X-Result", "secret")
			w.WriteHeader(http.StatusOK)
			io.WriteString(w, "secret")
		})
		body := w.Body.String()
		if isCut || w.Code != 401 || !strings.Contains(body, "revoked") || strings.Contains(body+w.Header().Get("X-Result"), "secret") {
			t.Errorf("got %d, %v, %s", w.Code, w.Header(), body)
		}
		if strings.Contains(body, `"begun":false`) {
			t.Errorf("the client would repeat the work: %s", body)
		}
	})
}

func TestWhileValid_endsTheRequestOfADelegateLikeADisconnect(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g, why := delegating(), errors.New("the job is over")
		g.WatchDelegate = func(context.Context) func() error { return func() error { return why } }
		w, _ := record(g, withToken("GET", "/v1/x", calls, ""), func(w http.ResponseWriter, r *http.Request) {
			time.Sleep(2 * watchInterval)
			if err := http.NewResponseController(w).Flush(); !errors.Is(err, context.Canceled) {
				t.Errorf("a flush returns %v", err)
			}
		})
		if w.Code != 401 || !strings.Contains(w.Body.String(), why.Error()) {
			t.Errorf("got %d: %s", w.Code, w.Body)
		}
	})
}

func TestWhileValid_watchesOnlyRequestsThatNeedAToken(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		keyed, _ := revocable(t)
		for name, tt := range map[string]struct {
			guard       *Guard
			path, token string
			hasToken    bool
		}{
			"a token":    {keyed, "/v1/x", calls, true},
			"a probe":    {keyed, "/livez", "wrong", false},
			"no keys":    {new(Guard), "/v1/x", calls, false},
			"a delegate": {delegating(), "/v1/x", calls, false},
		} {
			hasToken := false
			w, _ := record(tt.guard, withToken("GET", tt.path, tt.token, ""), func(w http.ResponseWriter, r *http.Request) {
				time.Sleep(5 * time.Second)
				_, hasToken = TokenOf(r.Context())
				io.WriteString(w, "done")
			})
			if w.Body.String() != "done" || hasToken != tt.hasToken {
				t.Errorf("%s: got %q; it has a token: %t", name, w.Body, hasToken)
			}
		}
	})
}
