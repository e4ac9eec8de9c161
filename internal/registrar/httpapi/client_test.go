package httpapi

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/testkit"
)

func TestNewClient_wantsAnHTTPAddress(t *testing.T) {
	for addr, want := range map[string]string{
		"127.0.0.1:8400":      "http://127.0.0.1:8400",
		"http://host:1":       "http://host:1",
		"https://host/prefix": "https://host/prefix",
		"nats://host:4222":    "",
		"":                    "",
		"http://":             "",
		"http://[":            "",
	} {
		c, err := NewClient(addr)
		if (err == nil) != (want != "") || err == nil && c.bases[0].String() != want {
			t.Errorf("NewClient(%q) = %+v, %v, want %q", addr, c, err, want)
		}
	}
}

func TestClient_tellsUnreachableFromSlow(t *testing.T) {
	free := net.JoinHostPort("127.0.0.1", strconv.Itoa(testkit.FreePort(t)))
	slow := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	defer slow.Close()
	other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write([]byte("<html>hello</html>"))
	}))
	defer other.Close()
	lost := httptest.NewServer(http.NotFoundHandler())
	defer lost.Close()

	for addr, isSlow := range map[string]bool{free: false, slow.URL: true, other.URL: false, lost.URL: false} {
		c, err := NewClient(addr)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		testTimeout := 20 * time.Second
		if isSlow {
			testTimeout = 200 * time.Millisecond
		}
		ctx, stop := context.WithTimeout(t.Context(), testTimeout)
		defer stop()
		_, statusErr := c.Status(ctx)
		watchErr := c.Watch(t.Context(), Query{}, "", testTimeout, func(Event) error { return nil })
		for _, err := range []error{statusErr, watchErr} {
			if _, ok := errors.AsType[*UnreachableError](err); ok == isSlow || errors.Is(err, context.DeadlineExceeded) != isSlow {
				t.Errorf("%s: %v, want slow: %v", addr, err, isSlow)
			}
		}
	}
}

func TestClient_watchEndsWithItsContext(t *testing.T) {
	w := newWorld(t, Config{})
	ctx, stop := context.WithCancelCause(t.Context())
	why := errors.New("seen enough")
	err := w.client.Watch(ctx, Query{}, "", time.Minute, func(Event) error { stop(why); return nil })
	if !errors.Is(err, why) {
		t.Errorf("watch: %v, want %v", err, why)
	}
}

// A tripper is a transport that is a function.
type tripper func(*http.Request) (*http.Response, error)

func (t tripper) RoundTrip(r *http.Request) (*http.Response, error) { return t(r) }

// Whoever pages through the events may go for a coffee.
func TestClient_watchLetsTheHandlerTakeItsTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, err := NewClient("registrar:1")
		if err != nil {
			t.Fatal(err)
		}
		c.http.Transport = tripper(func(*http.Request) (*http.Response, error) {
			two := strings.NewReader("{\"type\":\"snapshot_end\"}\n{\"type\":\"end\",\"reason\":\"bye\"}\n")
			return &http.Response{StatusCode: 200, Header: http.Header{"Content-Type": {web.Lines}}, Body: io.NopCloser(two)}, nil
		})
		err = c.Watch(t.Context(), Query{}, "", time.Second, func(Event) error { time.Sleep(2 * idleTimeout); return nil })
		if _, ok := errors.AsType[*UnreachableError](err); !ok || !strings.Contains(err.Error(), "bye") {
			t.Errorf("watch: %v, want its end", err)
		}
	})
}

func TestClient_triesAddressesInTurn(t *testing.T) {
	testkit.SkipIfShort(t)
	w := newWorld(t, Config{})
	slow := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	defer slow.Close()
	busy := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, _ *http.Request) {
		web.Problemf(http.StatusServiceUnavailable, "busy", "no room").Write(rw)
	}))
	defer busy.Close()
	const nobody = "127.0.0.1:1"
	for name, addrs := range map[string][]string{
		"nobody": {nobody, w.url}, "slow": {slow.URL, w.url}, "busy": {busy.URL, w.url}, "all": {nobody, slow.URL, busy.URL, w.url},
	} {
		c, err := NewClient(addrs...)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		ctx, stop := context.WithTimeout(t.Context(), 4*time.Second)
		defer stop()
		if s, err := c.Status(ctx); err != nil || s.Name != "r1" {
			t.Errorf("%s: %v, %v", name, s, err)
		}
		if c.failover.First.Load() != int32(len(addrs)-1) {
			t.Errorf("%s: the next request begins with address %d", name, c.failover.First.Load())
		}
		if err := c.Watch(t.Context(), Query{}, "", testkit.Timeout, func(Event) error { return errEnough }); !errors.Is(err, errEnough) {
			t.Errorf("%s: watch: %v", name, err)
		}
	}
	c, err := NewClient(nobody, "127.0.0.1:2")
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_, err = c.Status(t.Context())
	if e, ok := errors.AsType[*UnreachableError](err); !ok || e.URL != "http://127.0.0.1:1, http://127.0.0.1:2" {
		t.Errorf("nobody at all: %v", err)
	}
}

// What may have been done is not done again elsewhere.
func TestClient_changesNothingTwice(t *testing.T) {
	w := newWorld(t, Config{})
	asked := make(chan struct{}, 8)
	cut := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		asked <- struct{}{}
		panic(http.ErrAbortHandler)
	}))
	defer cut.Close()
	c, err := NewClient(cut.URL, w.url)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Drain(t.Context(), false); err == nil || w.registrar.Status().Draining || len(asked) != 1 {
		t.Errorf("drain: %v, asked %d times", err, len(asked))
	}
	if c, err = NewClient("127.0.0.1:1", w.url); err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Drain(t.Context(), false); err != nil || !w.registrar.Status().Draining {
		t.Errorf("nobody got the first request: %v", err)
	}
}
