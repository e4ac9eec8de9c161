package client

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/link/webcore"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// A fleet stands for the gateways a and b, each below a path of its own. They share a listener.
type fleet struct {
	*Client

	mu   sync.Mutex
	down string   // The gateways that take no connection.
	got  []string // The paths of the requests.
}

func newFleet(t *testing.T) *fleet {
	t.Helper()
	f := new(fleet)
	server := httptest.NewTLSServer(f)
	t.Cleanup(server.Close)
	c, err := New("https://a/a/gateway/", "")
	if err != nil {
		t.Fatal(err)
	}
	f.Client = c
	trust := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "example.com"}
	trust.RootCAs.AddCert(server.Certificate())
	c.Trust(trust)
	c.FailOverTo([]string{"http://plain", "https://b/b"})
	c.transport.Proxy = nil
	c.transport.DisableKeepAlives = true
	c.transport.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		f.mu.Lock()
		defer f.mu.Unlock()
		if strings.Contains(f.down, addr[:1]) {
			return nil, errors.New("refused")
		}
		return new(net.Dialer).DialContext(ctx, network, server.Listener.Addr().String())
	}
	return f
}

func (f *fleet) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.got = append(f.got, r.URL.Path)
	switch {
	case strings.HasSuffix(r.URL.Path, "/drop"):
		panic(http.ErrAbortHandler)
	case strings.HasSuffix(r.URL.Path, "/proxy"):
		w.WriteHeader(http.StatusRequestTimeout)
		return
	case strings.HasSuffix(r.URL.Path, "/trouble") && r.Header.Get(webcore.HeaderFailover) != "":
		if r.Header.Get(webcore.HeaderFailover) == webcore.FailoverLater {
			f.down = "b"
		}
		web.CannotServe(errors.New("it is cut off")).Write(w)
		return
	}
	w.Header().Set("Content-Type", web.Frames)
	w.Header().Set(headerContext, "id")
	fmt.Fprintln(w, `{"servers": [{"host": "a", "api": 1, "gateway": 2}, {"host": "::1", "api": 3, "gateway": 4, "one_port": true}]}`)
}

// expect checks the requests since the last call, and then sets which gateways are down.
func (f *fleet) expect(t *testing.T, want, down string) {
	t.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	if got := strings.Join(f.got, " "); got != want {
		t.Errorf("the gateways got %q, want %q", got, want)
	}
	f.got, f.down = nil, down
}

func TestClient_failsOverAndStaysWithTheGatewayThatAnswers(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	for _, step := range [][2]string{{"", "/a/gateway/livez"}, {"a", "/b/livez"}, {"", "/b/livez"}, {"b", "/a/gateway/livez"}} {
		f.expect(t, "", step[0])
		if err := f.Ping(t.Context()); err != nil {
			t.Errorf("without %q: %v", step[0], err)
		}
		f.expect(t, step[1], "ab")
	}
	err := f.Ping(t.Context())
	if lost, ok := errors.AsType[*ConnectionError](err); !ok || lost.MayHaveArrived || !strings.Contains(err.Error(), "at a:") {
		t.Errorf("without any gateway: %v", err)
	}
}

func TestClient_returnsToAServerInTroubleIfItReachesNoBetterOne(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	s, err := f.Open(t.Context(), "x", job.Spec{Endpoint: "trouble"}, false)
	if err != nil {
		t.Fatal(err)
	}
	s.Close()
	if f.down != "b" || !strings.HasPrefix(f.got[len(f.got)-1], "/a/") {
		t.Errorf("the gateways got %q, and %q are down", f.got, f.down)
	}
}

func TestClient_neverFailsOverWithARequestThatWasSent(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	for _, endpoint := range []string{"drop", "proxy"} {
		if _, err := f.Open(t.Context(), "x", job.Spec{Endpoint: endpoint}, false); err == nil {
			t.Errorf("%s has succeeded", endpoint)
		}
		f.expect(t, "/a/gateway/v1/actors/x/"+endpoint, "")
	}
}

func TestClient_sendsInputAndCancelsToTheGatewayOfTheWork(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	s, err := f.Open(t.Context(), "x", job.Spec{Endpoint: "y"}, false)
	if err != nil {
		t.Fatal(err)
	}
	f.expect(t, "/a/gateway/v1/actors/x/y", "a")
	if f.Send(t.Context(), s.ID, false, Messages{}) == nil || f.Ping(t.Context()) != nil {
		t.Error("input has failed over, or another request has not")
	}
	f.expect(t, "/b/livez", "")
	_, err = f.CancelID(t.Context(), s.ID, api.Why{})
	err = errors.Join(err, f.Send(t.Context(), s.ID, false, Messages{}))
	f.expect(t, "/a/gateway/v1/contexts/id /a/gateway/v1/contexts/id/messages", "")
	s.Close()
	if err := errors.Join(err, f.Send(t.Context(), s.ID, true, Messages{})); err != nil {
		t.Error(err)
	}
	f.expect(t, "/b/v1/runs/id/messages", "")
}

func TestGateways_haveTheFormOfTheClientsOwn(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	for base, want := range map[string][]string{
		"https://a:2":         {"https://[::1]:4"},
		"https://a:9/gateway": {"https://[::1]:3/gateway", "https://a:2"},
	} {
		f.base = base
		if got, err := f.Servers(t.Context()); err != nil || !slices.Equal(got.Gateways, want) {
			t.Errorf("at %s: got %q, %v, want %q", base, got.Gateways, err, want)
		}
	}
}
