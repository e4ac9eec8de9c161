package tunnel

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/link/webcore"
	"github.com/tandem-actors/tandem/internal/testkit"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func routeTo(t *testing.T, h http.Handler) Route {
	t.Helper()
	s := httptest.NewServer(h)
	t.Cleanup(s.Close)
	return Route{URL: s.URL, Transport: s.Client().Transport.(*http.Transport)}
}

func listen(t *testing.T, routes ...Route) *Entry {
	t.Helper()
	e := must(Listen(t.Context(), func() []Route { return routes }, slog.New(slog.DiscardHandler)))
	t.Cleanup(e.Close)
	return e
}

// connect returns an entry, and the two ends of a connection through it.
func connect(t *testing.T) (e *Entry, near, far net.Conn) {
	t.Helper()
	target := must(net.Listen("tcp", "127.0.0.1:0"))
	defer target.Close()
	e = listen(t, routeTo(t, To(target.Addr().String())))
	near = must(net.Dial("tcp", e.Addr()))
	far = must(target.Accept())
	for _, c := range []net.Conn{near, far} {
		t.Cleanup(func() { c.Close() })
		c.SetDeadline(time.Now().Add(testkit.Timeout))
	}
	return e, near, far
}

func TestTunnel_carriesBytesBothWays(t *testing.T) {
	t.Parallel()
	_, near, far := connect(t)
	sent, got := make([]byte, 4<<20), make([]byte, 4<<20)
	rand.Read(sent)
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { io.CopyN(far, far, int64(len(sent))) })
	wg.Go(func() { near.Write(sent) })
	if _, err := io.ReadFull(near, got); err != nil || !bytes.Equal(got, sent) {
		t.Errorf("the echo differs, %v", err)
	}
}

func TestTunnel_passesOnEachEnd(t *testing.T) {
	t.Parallel()
	for _, closed := range []string{"near", "far", "entry"} {
		e, near, far := connect(t)
		ends := map[string]net.Conn{"near": near, "far": far}
		if closed == "entry" {
			e.Close()
		} else {
			ends[closed].Close()
			delete(ends, closed)
		}
		for name, c := range ends {
			if _, err := c.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
				t.Errorf("after the %s end has closed, the %s one reads %v", closed, name, err)
			}
		}
	}
}

func TestEntry_takesTheNextRouteAfterOneThatLeadsNowhere(t *testing.T) {
	t.Parallel()
	target := httptest.NewServer(http.NotFoundHandler())
	defer target.Close()
	e := listen(t, routeTo(t, http.NotFoundHandler()), routeTo(t, To(target.Listener.Addr().String())))
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: testkit.Timeout}
	for i, want := range []bool{false, true, true} {
		resp, err := client.Get("http://" + e.Addr())
		if err == nil {
			resp.Body.Close()
		}
		if (err == nil) != want {
			t.Errorf("connection %d: got %v", i, err)
		}
	}
}

func TestCheck_saysWhatAProxyLacks(t *testing.T) {
	t.Parallel()
	server := must(url.Parse(routeTo(t, To(testkit.FreeAddr(t))).URL))
	proxy := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(server)
		r.Out.Header.Del("Upgrade")
	}}
	err := routeTo(t, proxy).Check(t.Context())
	if p, ok := errors.AsType[*webcore.Problem](err); !ok || p.Hint != hintUpgrade {
		t.Errorf("got %v", err)
	}
}
