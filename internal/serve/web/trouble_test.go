package web

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/internal/base/keys"
	"github.com/tandem-actors/tandem/internal/base/webcore"
)

// pinned is a token as servers make them.
const pinned = "ann~tdm_AAAAAAAAAAAAAAAAAAAAAAAAAA.BBBBBBBBBBBBBBBBBBBBBBBBBB"

const observer = "bob~CCCCCCCCCCCCCCCCCCCCCCCCCCCCCCCC"

// breakable returns a guard that takes the tokens calls, pinned and observer, and a function that makes each read of its file fail.
func breakable(t *testing.T) (g *Guard, fail func()) {
	t.Helper()
	g, _ = revocable(t)
	path := filepath.Join(t.TempDir(), keys.Tokens)
	err := os.WriteFile(path, []byte("admin "+calls+"\nadmin "+pinned+"\nobserve "+observer), 0o600)
	if err == nil {
		g.Tokens, err = keys.OpenTokens(filepath.Dir(path))
	}
	if err != nil {
		t.Fatal(err)
	}
	return g, func() {
		if err := errors.Join(os.Remove(path), os.Mkdir(path, 0o700)); err != nil {
			t.Fatal(err)
		}
	}
}

func withToken(method, target, token, body string) *http.Request {
	r := httptest.NewRequest(method, target, strings.NewReader(body))
	r.RequestURI = ""
	r.Header.Set("Authorization", "Bearer "+token)
	return r
}

func TestGuard_blamesNoTokenThatItCannotRead(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g, fail := breakable(t)
		w, _ := record(g, withToken("POST", "/v1/x", calls, ""), func(_ http.ResponseWriter, r *http.Request) {
			fail()
			<-r.Context().Done()
		})
		if w.Code != 503 || strings.Contains(w.Body.String(), "begun") {
			t.Errorf("a request that had begun gets %d: %s", w.Code, w.Body)
		}
		for r, want := range map[*http.Request]string{
			withToken("POST", "/v1/x", calls, ""):      `"begun":false`,
			withToken("GET", "/v1/x", "wrong", ""):     webcore.CodeCannotServe,
			httptest.NewRequest("GET", "/v1/x", nil):   "cannot read its file of tokens",
			httptest.NewRequest("POST", "/login", nil): "cannot read its tokens",
		} {
			w, _ := record(g, r, http.NotFound)
			if w.Code != 503 || !strings.Contains(w.Body.String(), want) || w.Header().Get("Connection") != "close" {
				t.Errorf("%s %s gets %d: %s", r.Method, r.URL, w.Code, w.Body)
			}
		}
	})
}

func TestRequire_keepsTheScopesOfAnOpenRequestWhileTokensAreUnreadable(t *testing.T) {
	t.Parallel()
	for token, isAdmin := range map[string]bool{calls: true, observer: false} {
		synctest.Test(t, func(t *testing.T) {
			g, fail := breakable(t)
			w, _ := record(g, withToken("GET", "/v1/x", token, ""), func(w http.ResponseWriter, r *http.Request) {
				fail()
				time.Sleep(2 * keys.ReloadInterval)
				fmt.Fprint(w, Require(r.Context(), keys.Observe) == nil, Require(r.Context(), keys.Admin) == nil)
			})
			if want := fmt.Sprint(true, isAdmin); w.Body.String() != want {
				t.Errorf("observe and admin are allowed: %s, want %s", w.Body, want)
			}
		})
	}
}

// serveAs serves g with a handler that answers with name and the body.
func serveAs(t *testing.T, g *Guard, name string) *httptest.Server {
	t.Helper()
	server := httptest.NewServer(g.Protect(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if string(body) == "drop" {
			panic(http.ErrAbortHandler)
		}
		io.WriteString(w, name+" has "+string(body))
	}), slog.New(slog.DiscardHandler)))
	t.Cleanup(server.Close)
	return server
}

func TestGuard_inTroubleRefusesForwardsOrServes(t *testing.T) {
	t.Parallel()
	g, _ := breakable(t)
	well, _ := breakable(t)
	g.Trouble, g.Standby = func() error { return errors.New("it is cut off") }, new(Standby)
	own, other := serveAs(t, g, "own"), serveAs(t, well, "other")
	expect := func(want, path, token, body, header string) {
		t.Helper()
		r := withToken("POST", own.URL+path, token, body)
		if header != "" {
			r.Header.Set(header, "true")
		}
		if _, got := do(t, own.Client(), r); !strings.Contains(got, want) {
			t.Errorf("got %.300s, want %s", got, want)
		}
	}
	expect("own has it", "/v1/x", pinned, "it", "")
	expect(webcore.CodeCannotServe, "/v1/x", pinned, strings.Repeat("x", 16<<20), webcore.HeaderFailover)

	gateways := []*url.URL{{Scheme: "http", Host: own.Listener.Addr().String()}, {Scheme: "http", Host: other.Listener.Addr().String()}}
	for deadline := time.Now().Add(time.Minute); g.Standby.chosen.Load() == nil && time.Now().Before(deadline); {
		g.Standby.Choose(t.Context(), &http.Transport{DisableKeepAlives: true}, gateways)
	}
	expect("other has it", "/v1/x", pinned, "it", "")
	expect("unknown token", "/v1/x", "b"+pinned, "it", "")
	expect("own has it", "/v1/x", calls, "it", "")
	expect("own has it", "/v1/x", pinned, "it", "Idempotency-Key")
	expect("own has it", "/metrics", pinned, "it", "")
	expect("link-lost", "/v1/x", pinned, "drop", "")
	other.Close()
	expect(webcore.CodeCannotServe, "/v1/x", pinned, "it", "")
}

func TestForProxy_makesNobodyLocalAndCookiesSecure(t *testing.T) {
	t.Parallel()
	for _, isForProxy := range []bool{false, true} {
		r := httptest.NewRequest("POST", "http://127.0.0.1/", nil)
		r.RemoteAddr = "127.0.0.1:1"
		if isForProxy {
			r = r.WithContext(contextFor(ForProxy(nil)))
		}
		w := httptest.NewRecorder()
		setSession(w, r, "session", 1)
		isSecure, isRefused := strings.Contains(w.Header().Get("Set-Cookie"), "Secure"), new(Guard).checkLocal(r) != nil
		if isSecure != isForProxy || isRefused != isForProxy || isFromThisMachine(r) == isForProxy {
			t.Errorf("for a proxy: %t; the cookie is secure: %t; a change is refused: %t", isForProxy, isSecure, isRefused)
		}
	}
}
