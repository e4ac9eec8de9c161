package web

import (
	"context"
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
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/internal/link/webcore"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/trust/keys"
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
	for deadline := time.Now().Add(testkit.Timeout); g.Standby.chosen.Load() == nil && time.Now().Before(deadline); {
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

// An otherGateway is a transport that answers each request with "other".
type otherGateway struct{}

func (otherGateway) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader("other"))}, nil
}

func TestGuard_inTroubleLetsExactlyOneServerAnswer(t *testing.T) {
	t.Parallel()
	own := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "own") })
	g := &Guard{
		Trouble: func() error { return errors.New("it is cut off") },
		Holds:   func(r *http.Request) bool { return r.URL.Path == "/v1/held" },
		Open:    Mount{Path: "/v1/open", Handler: own},
		Standby: new(Standby),
	}
	g.Standby.Choose(t.Context(), otherGateway{}, []*url.URL{{Scheme: "http", Host: "other.test"}})
	for _, tt := range []struct{ path, mayLeave, want string }{
		{"/v1/x", "", "other"},
		{"/v1/open/x", "", "own"},
		{"/v1/held", "", "own"},
		{"/v1/held", "true", "own"},
		{"/livez", "true", "own"},
	} {
		r := withToken("GET", tt.path, pinned, "")
		r.Header.Set(webcore.HeaderFailover, tt.mayLeave)
		if w, _ := record(g, r, own); w.Body.String() != tt.want {
			t.Errorf("%+v: got %s", tt, w.Body)
		}
	}
}

func TestOnTrouble_tellsAWaitingRequestOnceIfItMayLeave(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		mayLeave string
		waits    time.Duration // The trouble begins after a minute.
		want     int32
	}{{"true", 2 * time.Minute, 1}, {"true", time.Minute / 2, 0}, {"", 2 * time.Minute, 0}} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			g := &Guard{Trouble: func() error {
				if time.Since(began) < time.Minute {
					return nil
				}
				return errors.New("it is cut off")
			}}
			r := httptest.NewRequest("GET", "/v1/x", nil)
			r.Header.Set(webcore.HeaderFailover, tt.mayLeave)
			var told atomic.Int32
			stop := OnTrouble(admitted(t, g, r), func(error) { told.Add(1) })
			time.Sleep(tt.waits)
			stop()
			time.Sleep(time.Hour)
			if told.Load() != tt.want {
				t.Errorf("%+v: it was told %d times", tt, told.Load())
			}
		})
	}
}

// A timer that has fired cannot be stopped. The scheduler decides whether its check runs before the end of the request
// or after it, so the test takes many requests.
func TestGuard_checksNothingAfterARequestThatEndsWhenACheckIsDue(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var checks atomic.Int32
		g := delegating()
		g.Trouble = func() error { checks.Add(1); return nil }
		g.WatchDelegate = func(context.Context) func() error { return g.Trouble }
		r := withToken("GET", "/v1/x", calls, "")
		r.Header.Set(webcore.HeaderFailover, "true")
		for range 100 {
			record(g, r, func(_ http.ResponseWriter, r *http.Request) {
				defer OnTrouble(r.Context(), func(error) {})()
				time.Sleep(max(troubleInterval, watchInterval))
			})
			checks.Store(0)
			time.Sleep(time.Minute)
			if late := checks.Load(); late > 0 {
				t.Fatalf("%d checks came after the end", late)
			}
		}
	})
}
