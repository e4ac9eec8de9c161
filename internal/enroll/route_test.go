package enroll

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/tandem-actors/tandem/internal/link/tunnel"
	"github.com/tandem-actors/tandem/internal/link/webcore"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// front returns a client of a proxy for f, whose certificate the client's system trusts. tokens counts those that arrive.
func (f *fixture) front(pin Pin) (c Client, tokens *atomic.Int32) {
	tokens = new(atomic.Int32)
	proxy := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if bearer(r) != "" {
			tokens.Add(1)
		}
		f.At(PortAll).Handler.ServeHTTP(w, r)
	}))
	f.Cleanup(proxy.Close)
	c = Client{Addr: proxy.Listener.Addr().String(), Pin: pin, MayBeFronted: true, roots: x509.NewCertPool()}
	c.roots.AddCert(proxy.Certificate())
	return c, tokens
}

func TestEnroll_E1_acceptsOnlyATrustedProxyOfTheCluster(t *testing.T) {
	t.Parallel()
	f, other := newServer(t, "a", nil), newServer(t, "b", nil)
	token := f.mint(Join)
	f.age()
	c, _ := f.front(f.State.Pin())
	if g, err := c.Enroll(t.Context(), Join, token); err != nil || g.Authority != f.State.Authority() || !g.IsFronted {
		t.Errorf("through a trusted proxy: got %v", err)
	}
	for name, spoil := range map[string]func(*Client){
		"of another cluster": func(c *Client) { c.Pin = other.State.Pin() },
		"that is untrusted":  func(c *Client) { c.roots = x509.NewCertPool() },
		"with another name":  func(c *Client) { c.Addr = "localhost" + c.Addr[len("127.0.0.1"):] },
		"between servers":    func(c *Client) { c.MayBeFronted = false },
	} {
		c, tokens := f.front(f.State.Pin())
		spoil(&c)
		if _, err := c.Enroll(t.Context(), Join, token); !errors.Is(err, ErrFalseServer) || tokens.Load() > 0 {
			t.Errorf("a proxy %s: got %v after %d tokens", name, err, tokens.Load())
		}
	}
}

func TestEnroll_E6_addsTheNameOfNoLoginButAnAdmin(t *testing.T) {
	t.Parallel()
	f := newServer(t, "a", nil)
	for _, scope := range []keys.Scope{keys.Tools, keys.Call, keys.Admin} {
		token, _, err := f.State.Mint(Token{Kind: Login, Owner: "alice", Scopes: []keys.Scope{scope}})
		if err != nil {
			t.Fatal(err)
		}
		f.age()
		must(f.client.do(t.Context(), http.MethodPost, pathEnroll, token, request{Kind: Login, Host: "bank.example"}, new(Grant)))
		cert := must(readFile(f.State.dir, certFile, parseCertificate))
		if hasName := cert.VerifyHostname("bank.example") == nil; hasName != (scope == keys.Admin) {
			t.Errorf("after a login with the scope %s, the certificate is for %v", scope, cert.DNSNames)
		}
	}
}

func TestLedgerCache_E8_readsOnlyChanges(t *testing.T) {
	t.Parallel()
	f := newServer(t, "a", nil)
	token := f.mint(Join)
	first := must(f.State.storedLedger())
	if must(f.State.storedLedger()) != first {
		t.Error("an unchanged ledger was read again")
	}
	must(f.State.Revoke(token, "ann"))
	if !must(f.State.storedLedger()).find(token).IsRevoked {
		t.Error("a revocation is missing")
	}
}

// greet listens like the NATS of f, and returns its port.
func (f *fixture) greet() int {
	l, config := must(net.Listen("tcp", "127.0.0.1:0")), must(keys.OpenTLS(f.State.dir)).Server()
	var wg sync.WaitGroup
	f.Cleanup(func() { l.Close(); wg.Wait() })
	wg.Go(func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			io.WriteString(conn, "INFO {}\r\n")
			tls.Server(conn, config).Handshake()
			conn.Close()
		}
	})
	return must(net.ResolveTCPAddr("tcp", l.Addr().String())).Port
}

func TestFindNATS_E7_takesATunnelUnlessThePortIsThatOfTheCluster(t *testing.T) {
	t.Parallel()
	f := newServer(t, "a", nil)
	own, foreign := f.greet(), newServer(t, "b", nil).greet()
	closed := must(net.ResolveTCPAddr("tcp", testkit.FreeAddr(t))).Port
	self := Server{Host: "127.0.0.1"}
	routes := web.Beside(http.NotFoundHandler(), webcore.Mount{Path: PathNATS, Handler: tunnel.To(self.At(own))})
	c := Client{Addr: serve(t, f.State.dir, routes), Pin: f.State.Pin()}
	for port, wantsTunnel := range map[int]bool{own: false, foreign: true, closed: true} {
		self.NATS = port
		got, err := c.FindNATS(t.Context(), &Info{Servers: []Server{self}, Port: PortAll})
		if err != nil || got.IsTunneled != wantsTunnel {
			t.Errorf("got %+v, %v; want a tunnel: %t", got, err, wantsTunnel)
		}
	}
	self.NATS = closed
	for _, port := range []Port{PortAll, PortAPI} { // This server has no tunnel.
		if _, err := f.client.FindNATS(t.Context(), &Info{Servers: []Server{self}, Port: port}); !errors.Is(err, ErrUnreachable) {
			t.Errorf("without any way: got %v", err)
		}
	}
}

func TestMember_E7_keepsTheAddressOfItsTunnel(t *testing.T) {
	t.Parallel()
	f := newServer(t, "a", nil)
	forwarded, token := serve(t, f.State.dir, f.At(PortAll).Handler), f.mint(Join)
	f.age()
	grant := must(f.client.Enroll(t.Context(), Join, token))
	grant.Servers[0].API = 1 // Only the forwarded port answers.
	m := must(SaveMember(t.TempDir(), token, grant, Route{Addr: forwarded, IsTunneled: true}))
	if err := m.Refresh(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got, want := must(OpenMember(filepath.Dir(m.dir))).URLs(), "wss://"+forwarded+PathNATS; got != want {
		t.Errorf("it reaches NATS at %s, want %s", got, want)
	}
}

func TestMember_E7_changesItsRouteOnlyForOneThatWorks(t *testing.T) {
	t.Parallel()
	f := newServer(t, "a", nil)
	token := f.mint(Join)
	f.age()
	tunneled := Route{Addr: f.client.Addr, IsTunneled: true}
	m := must(SaveMember(t.TempDir(), token, must(f.client.Enroll(t.Context(), Join, token)), tunneled))
	self := *f.self.Load()
	self.NATS = must(net.ResolveTCPAddr("tcp", testkit.FreeAddr(t))).Port
	f.self.Store(&self)
	withoutTunnel := serve(t, f.State.dir, f.At(PortAll).Handler)
	if err := m.Move(t.Context(), []string{withoutTunnel}); !errors.Is(err, ErrUnreachable) || m.Route != tunneled {
		t.Errorf("after a move to nowhere, the route is %+v, %v", m.Route, err)
	}
	open := self
	open.NATS = f.greet()
	f.self.Store(&open)
	if err := m.Resume(t.Context()); err != nil || m.Route != (Route{Addr: f.client.Addr}) {
		t.Errorf("at a server that has only the port of NATS, the route is %+v, %v", m.Route, err)
	}
}

func TestChoose_passesOverAnotherCluster(t *testing.T) {
	t.Parallel()
	f, other := newServer(t, "a", nil), newServer(t, "b", nil)
	addrs := []string{testkit.FreeAddr(t), other.client.Addr, f.client.Addr}
	if c, err := Choose(t.Context(), Clients(addrs, f.State.Pin())); err != nil || c.Addr != f.client.Addr {
		t.Errorf("got %s, %v", c.Addr, err)
	}
	if _, err := Choose(t.Context(), Clients(addrs[:2], f.State.Pin())); !errors.Is(err, ErrFalseServer) {
		t.Errorf("without its own server: got %v", err)
	}
}

func TestParseAddresses_addsThePortOfHTTPSToAnAddressWithoutOne(t *testing.T) {
	t.Parallel()
	for text, want := range map[string][]string{
		"a.example":              {"a.example:8400", "a.example"},
		"A.example/T":            {"a.example:443/T"},
		"https://[::1]:9/a/b.c/": {"[::1]:9/a/b.c"},
		"https://a.example/":     {"a.example:8400", "a.example:443"},
		"https://[::1]":          {"[::1]:8400", "[::1]:443"},
		"https://a.example:9443": {"a.example:9443"},
	} {
		if got, err := ParseAddresses(text); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: got %v, %v", text, got, err)
		}
	}
}

func TestChoose_takesOnlyItsOwnClusterAtAGuessedPort(t *testing.T) {
	t.Parallel()
	f, other := newServer(t, "a", nil), newServer(t, "b", nil)
	clients := Clients(must(ParseAddresses("127.0.0.1")), f.State.Pin())
	if len(clients) != 2 || clients[0].Addr != "127.0.0.1:8400" || clients[1].Addr != "127.0.0.1:443" {
		t.Fatalf("a bare host has the clients %+v", clients)
	}
	clients[0].Addr, clients[1].Addr = testkit.FreeAddr(t), f.client.Addr
	if c, err := Choose(t.Context(), clients); err != nil || c.Addr != f.client.Addr {
		t.Errorf("got %s, %v", c.Addr, err)
	}
	clients[1].Addr = other.client.Addr
	if _, err := Choose(t.Context(), clients); !errors.Is(err, ErrUnreachable) || errors.Is(err, ErrFalseServer) {
		t.Errorf("while its server is away: got %v", err)
	}
}

func TestParseFront_meansOnePort(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{"a": "a:8400", "fd00::1": "[fd00::1]:8400", "https://a": "a:443", "https://a/b/": "a:443/b"} {
		if got := must(ParseFront(text)); got != want || must(ParseFront(got)) != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

func TestEnroll_staysWithAServerInTroubleIfItFindsNoOther(t *testing.T) {
	t.Parallel()
	f := newServer(t, "a", nil)
	token := f.mint(Join)
	f.age()
	var refusals atomic.Int32
	addr := serve(t, f.State.dir, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get(webcore.HeaderFailover) == "" {
			f.At(PortAll).Handler.ServeHTTP(w, r)
			return
		}
		refusals.Add(1)
		web.CannotServe(errors.New("it has no majority")).Write(w)
	}))
	if _, err := ClientAt(addr, f.State.Pin()).Enroll(t.Context(), Join, token); err != nil || refusals.Load() != webcore.MaxRefusals {
		t.Errorf("got %v after %d refusals", err, refusals.Load())
	}
}

func TestFindPeer_triesEachAddress(t *testing.T) {
	t.Parallel()
	f, other := newServer(t, "a", nil), newServer(t, "b", nil)
	addrs := []string{testkit.FreeAddr(t), other.client.Addr, f.client.Addr}
	if got, err := FindPeer(t.Context(), addrs, f.State.Pin()); err != nil || got != f.client.Addr {
		t.Errorf("got %s, %v, want the last of %v", got, err, addrs)
	}
}
