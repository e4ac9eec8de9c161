package enroll

import (
	"bytes"
	"crypto/tls"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/link/tunnel"
	"github.com/tandem-actors/tandem/internal/link/webcore"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

func TestState_E9_neverReplacesTheCertificateOfAnother(t *testing.T) {
	t.Parallel()
	s := newServer(t, "a", nil).State
	dir := t.TempDir()
	testkit.NewAuthority(t).Equip(dir, time.Hour)
	cert, key := must(os.ReadFile(filepath.Join(dir, certFile))), must(os.ReadFile(filepath.Join(dir, keyFile)))
	for _, text := range [][]byte{cert, append(key, cert...)} {
		if err := writeFile(s.dir, certFile, text); err != nil {
			t.Fatal(err)
		}
		_, err := s.Renew("a.example", time.Now())
		e, ok := errors.AsType[*keys.Error](err)
		if !ok || !strings.Contains(e.Hint, "--tls-cert") || !bytes.Equal(must(os.ReadFile(e.Path)), text) {
			t.Errorf("got %v", err)
		}
	}
	for _, name := range []string{certFile, keyFile} { // The operator follows the hint.
		if err := os.Remove(filepath.Join(s.dir, name)); err != nil {
			t.Fatal(err)
		}
		must(s.Renew("a.example", time.Now()))
		if err := must(keys.OpenTLS(s.dir)).Check(true); err != nil {
			t.Errorf("without %s: %v", name, err)
		}
	}
}

func TestServer_E9_showsABroughtCertificateOnlyToOthers(t *testing.T) {
	t.Parallel()
	f := newServer(t, "a", nil)
	dir, public := t.TempDir(), testkit.NewAuthority(t)
	public.Equip(dir, time.Hour, "127.0.0.1", "a.example")
	brought := must(keys.OpenBrought(filepath.Join(dir, certFile), filepath.Join(dir, keyFile)))
	s := httptest.NewUnstartedServer(web.Beside(f.At(PortAll).Handler, webcore.Mount{Path: PathNATS, Handler: tunnel.To(Server{Host: "127.0.0.1"}.At(f.greet()))}))
	s.Listener = tls.NewListener(s.Listener, must(keys.OpenTLS(f.State.dir)).Web(brought))
	s.Start()
	t.Cleanup(s.Close)

	c := Client{Addr: s.Listener.Addr().String(), Pin: f.State.Pin()}
	if _, err := c.Info(t.Context()); err != nil {
		t.Error(err)
	}
	if err := c.tunnel().Check(t.Context()); err != nil {
		t.Error(err)
	}
	shown := func(hello *tls.Config) tls.ConnectionState {
		hello.InsecureSkipVerify = true
		resp := must((&http.Transport{TLSClientConfig: hello, DisableKeepAlives: true}).RoundTrip(must(http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+c.Addr, nil))))
		defer resp.Body.Close()
		return *resp.TLS
	}
	for name, want := range map[string]struct {
		hello *tls.Config
		isOwn bool
	}{
		"a browser":                   {&tls.Config{ServerName: "a.example", NextProtos: []string{"h2", "http/1.1"}}, false},
		"a client of the address":     {new(tls.Config), false},
		"a client of another cluster": {&tls.Config{NextProtos: Pin("OTHER").Protocols()}, false},
		"a client of another name":    {&tls.Config{ServerName: "b.example"}, true},
		"a client of TLS 1.3 alone":   {&tls.Config{ServerName: "a.example", MinVersion: tls.VersionTLS13}, false},
	} {
		if isOwn := c.Pin.IssuerOf(shown(want.hello).PeerCertificates) != nil; isOwn != want.isOwn {
			t.Errorf("%s gets the cluster's certificate: %t", name, isOwn)
		}
	}
	public.Equip(dir, testkit.Year, "127.0.0.1", "renewed.example")
	testkit.Eventually(t, "the renewed certificate", func() bool {
		return shown(new(tls.Config)).PeerCertificates[0].VerifyHostname("renewed.example") == nil
	})
}
