package enroll

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/link/webcore"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/trust/issuer"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// A fixture is a server that has only the routes of this package.
type fixture struct {
	*testing.T
	*Service
	client Client
	log    testkit.Log
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// serve answers with handler and the certificate in the keys at dir, and returns the address.
func serve(t *testing.T, dir string, handler http.Handler) string {
	t.Helper()
	s := httptest.NewUnstartedServer(handler)
	s.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	s.Listener = tls.NewListener(s.Listener, must(keys.OpenTLS(dir)).Server())
	s.Start()
	t.Cleanup(s.Close)
	return s.Listener.Addr().String()
}

func newServer(t *testing.T, name string, grant *Grant) *fixture {
	t.Helper()
	f := &fixture{T: t}
	f.Service = &Service{State: must(Create(t.TempDir(), grant)), Log: f.log.Logger(), Name: name}
	must(f.State.Renew("127.0.0.1", time.Now()))
	f.client = Client{Addr: serve(t, f.State.dir, f.At(PortAPI).Handler), Pin: f.State.Pin()}
	at := must(net.ResolveTCPAddr("tcp", f.client.Addr))
	if err := f.Announce(Server{Name: name, Host: "127.0.0.1", API: at.Port, NATS: 4222}); err != nil {
		t.Fatal(err)
	}
	return f
}

func (f *fixture) mint(kind Kind) string {
	f.Helper()
	token := Token{Kind: kind}
	if kind == Login {
		token.Owner = "alice"
		token.Scopes = []keys.Scope{keys.Call}
	}
	text, _, err := f.State.Mint(token)
	if err != nil {
		f.Fatal(err)
	}
	return text
}

// accepts reports whether a gateway with these keys would accept token.
func (f *fixture) accepts(token string) bool {
	_, ok := must(keys.OpenTokens(f.State.dir)).Check(token, keys.Call)
	return ok
}

// age makes the files look old, so that a request does not wait for their readers.
func (f *fixture) age() {
	for _, name := range []string{certFile, keys.Tokens} {
		if err := os.Chtimes(filepath.Join(f.State.dir, name), time.Time{}, time.Now().Add(-time.Hour)); err != nil {
			f.Fatal(err)
		}
	}
}

func (f *fixture) keep() {
	var wg sync.WaitGroup
	wg.Go(func() { f.Keep(f.Context()) })
	wg.Go(func() { f.KeepCertificate(f.Context(), f.self.Load().Host) })
	f.Cleanup(wg.Wait)
}

func TestEnroll_E1_sendsNoTokenToAFalseServer(t *testing.T) {
	t.Parallel()
	genuine, other := newServer(t, "a", nil), newServer(t, "b", nil)
	// The second one also shows the certificate of the true authority, which is no secret.
	own := must(readFile(other.State.dir, certFile, parseCertificate))
	for _, chain := range []string{other.State.Authority(), genuine.State.Authority()} {
		if err := writeFile(other.State.dir, certFile, append(issuer.Encode(own.Raw), chain...)); err != nil {
			t.Fatal(err)
		}
		var requests atomic.Int32
		addr := serve(t, other.State.dir, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { requests.Add(1) }))
		_, err := Client{Addr: addr, Pin: genuine.State.Pin()}.Enroll(t.Context(), Join, genuine.mint(Join))
		if !errors.Is(err, ErrFalseServer) || requests.Load() > 0 {
			t.Errorf("got %v after %d requests", err, requests.Load())
		}
	}
}

func TestEnroll_E2_yieldsOnlyWhatTheKindNeeds(t *testing.T) {
	t.Parallel()
	f := newServer(t, "a", nil)
	for kind, want := range map[Kind][4]bool{Join: {true}, JoinServer: {true, true, true, true}, Login: {}} {
		token := f.mint(kind)
		f.age()
		if pin, _ := PinIn(token); pin != f.State.Pin() {
			t.Errorf("a %s token has the pin %q", kind, pin)
		}
		g := must(f.client.Enroll(t.Context(), kind, token))
		if got := [4]bool{g.NodeKey != "", g.RegistrarKey != "", g.AuthorityKey != "", g.Ledger != nil}; got != want || g.Authority != f.State.Authority() {
			t.Errorf("a %s token yields %v, want %v", kind, got, want)
		}
		if f.accepts(token) != (kind == Login) {
			t.Errorf("gateways accept a %s token: %t", kind, f.accepts(token))
		}
		if _, err := f.client.do(t.Context(), http.MethodPost, pathLedger, token, Ledger{Version: formatVersion}, new(Ledger)); err == nil {
			t.Errorf("a %s token has changed the ledger", kind)
		}
		files := must(readFile(f.State.dir, ledgerFile, asText)) + must(readFile(f.State.dir, keys.Tokens, asText))
		if strings.Contains(f.log.String()+files, token) {
			t.Errorf("the log or a file has the %s token", kind)
		}
	}
}

func TestEnroll_E3_refusesARevokedTokenAtOnce(t *testing.T) {
	t.Parallel()
	f := newServer(t, "a", nil)
	for _, kind := range []Kind{Join, JoinServer, Login} {
		token := f.mint(kind)
		must(f.State.Revoke(token, "ann"))
		_, err := f.client.Enroll(t.Context(), kind, token)
		if p, ok := errors.AsType[*webcore.Problem](err); !ok || p.Code != CodeRevoked || f.accepts(token) {
			t.Errorf("a %s token: got %v", kind, err)
		}
	}
}

func TestEnroll_saysWhatIsWrongWithAServer(t *testing.T) {
	t.Parallel()
	f := newServer(t, "a", nil)
	plain := httptest.NewServer(http.NotFoundHandler())
	defer plain.Close()
	early := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write(encodeJSON(Info{Time: time.Now().Add(-MaxSkew - time.Minute), Servers: []Server{{}}}))
	})
	for addr, want := range map[string]error{
		testkit.FreeAddr(t):                           ErrUnreachable,
		plain.Listener.Addr().String():                ErrNoEnrolling,
		serve(t, f.State.dir, http.NotFoundHandler()): ErrNoEnrolling,
		serve(t, f.State.dir, early):                  ErrSkew,
	} {
		if _, err := (Client{Addr: addr, Pin: f.State.Pin()}).Enroll(t.Context(), Join, f.mint(Join)); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}

func TestKeep_E4_bringsChangesToAllServers(t *testing.T) {
	t.Parallel()
	a := newServer(t, "a", nil)
	before := a.mint(Login)
	grant := must(a.client.Enroll(t.Context(), JoinServer, a.mint(JoinServer)))
	member := must(SaveMember(t.TempDir(), a.mint(Join), grant, Route{}))
	b := newServer(t, "b", grant)
	if !b.accepts(before) {
		t.Error("a new server lacks a token")
	}
	must(a.State.Revoke("alice", "ann"))
	after := b.mint(Login)
	a.keep()
	b.keep()
	testkit.Eventually(t, "both servers agree", func() bool { return a.accepts(after) && !b.accepts(before) && a.List().Size == 2 })
	if err := member.Refresh(t.Context()); err != nil || len(must(OpenMember(filepath.Dir(member.dir))).Servers) != 2 {
		t.Errorf("a machine knows %+v: %v", member.Servers, err)
	}
}

func TestShare_failsIfAnotherServerAnswers(t *testing.T) {
	t.Parallel()
	f := newServer(t, "a", nil)
	l := must(f.State.Ledger())
	other := l.Servers[0]
	other.Name = "b"
	if errs := f.State.Share(t.Context(), &l, []Server{l.Servers[0], other}); errs[0] != nil || errs[1] == nil {
		t.Errorf("got %v, want an error only for b", errs)
	}
}

func TestState_hasNoTokenThatTheLedgerLacks(t *testing.T) {
	t.Parallel()
	if token, err := keys.TokenOf(newServer(t, "a", nil).State.dir); err == nil {
		t.Errorf("the keys have the token %s", token)
	}
}

func TestState_E5_followsTheFileOfTokens(t *testing.T) {
	t.Parallel()
	f := newServer(t, "a", nil)
	own := must(keys.AddToken(f.State.dir, "bob", keys.Call))
	deleted, kept := f.mint(Login), f.mint(Login)
	lines := slices.Collect(strings.Lines(must(readFile(f.State.dir, keys.Tokens, asText))))
	lines = slices.DeleteFunc(lines, func(line string) bool { return strings.Contains(line, hashOf(deleted)) })
	stale := must(f.State.Ledger())
	if err := writeFile(f.State.dir, keys.Tokens, []byte(strings.Join(lines, ""))); err != nil {
		t.Fatal(err)
	}
	must(f.State.merge(&stale))
	f.mint(Login)
	if f.accepts(deleted) || !f.accepts(kept) || !f.accepts(own) {
		t.Errorf("deleted: %t, kept: %t, added by hand: %t", f.accepts(deleted), f.accepts(kept), f.accepts(own))
	}
}

func TestState_E6_renewsTheCertificate(t *testing.T) {
	t.Parallel()
	s := newServer(t, "a", nil).State
	roots := x509.NewCertPool()
	roots.AddCert(s.authority.Cert)
	now := time.Now()
	for _, step := range []struct {
		after     time.Duration
		host      string
		isRenewed bool
	}{
		{issuer.Life - renewBefore - time.Hour, "127.0.0.1", false},
		{2 * time.Hour, "127.0.0.1", true},
		{0, "a.example", true},
		{0, "a.example", false},
		{20 * 365 * day, "a.example", true},
		{-30 * 365 * day, "a.example", true}, // The clock was wrong.
	} {
		now = now.Add(step.after)
		isRenewed := must(s.Renew(step.host, now))
		_, err := must(readFile(s.dir, certFile, parseCertificate)).Verify(x509.VerifyOptions{Roots: roots, CurrentTime: now, DNSName: step.host})
		if isRenewed != step.isRenewed || err != nil {
			t.Errorf("%+v: renewed: %t, %v", step, isRenewed, err)
		}
	}
}

func TestEnroll_E6_addsTheNameThatAClientUses(t *testing.T) {
	t.Parallel()
	f := newServer(t, "a", nil)
	ask := func(token, host string) error {
		_, err := f.client.do(t.Context(), http.MethodPost, pathEnroll, token, request{Kind: Join, Host: host}, new(Grant))
		return err
	}
	if ask("wrong", "stranger.example") == nil || ask(f.mint(Join), "*.example") == nil || ask(f.mint(Join), "a.example") != nil {
		t.Error("want only the last request accepted")
	}
	// A client that checks names can connect at once.
	trust := must(keys.OpenTLS(f.State.dir)).Client()
	trust.ServerName = "a.example"
	_ = must(tls.Dial("tcp", f.client.Addr, trust)).Close()
	must(f.State.Renew("127.0.0.1", time.Now().Add(issuer.Life)))
	cert := must(readFile(f.State.dir, certFile, parseCertificate))
	if cert.VerifyHostname("a.example") != nil || cert.VerifyHostname("stranger.example") == nil {
		t.Errorf("the next certificate is for %v", cert.DNSNames)
	}
}

func TestMember_hasOnlyTheNodeKey(t *testing.T) {
	t.Parallel()
	f := newServer(t, "a", nil)
	dir := t.TempDir()
	if _, err := OpenMember(dir); !errors.Is(err, ErrNoState) {
		t.Errorf("before it has joined: %v", err)
	}
	token := f.mint(Join)
	must(SaveMember(dir, token, must(f.client.Enroll(t.Context(), Join, token)), Route{}))
	var names []string
	for _, entry := range must(os.ReadDir(KeysIn(dir))) {
		names = append(names, entry.Name())
		if must(entry.Info()).Mode().Perm() != 0o600 || strings.Contains(must(readFile(KeysIn(dir), entry.Name(), asText)), token) {
			t.Errorf("others can read %s, or it has the token", entry.Name())
		}
	}
	if m := must(OpenMember(dir)); !slices.Equal(names, []string{".gitignore", caFile, clusterFile, keys.Node}) || !m.HasUsed(token) || m.URLs() != "tls://127.0.0.1:4222" {
		t.Errorf("it has %v, and remembers %+v", names, m)
	}
	if _, err := Open(dir); err == nil || errors.Is(err, ErrNoState) {
		t.Errorf("as the state of a server: %v", err)
	}
}

func FuzzLedger(f *testing.F) {
	f.Add(encodeJSON(Ledger{Version: formatVersion, Tokens: []Token{{Hash: hashOf(""), Kind: Login}}, Servers: []Server{{Name: "a"}}}))
	f.Fuzz(func(_ *testing.T, text []byte) {
		if l, err := parseLedger(text); err == nil {
			l.revoke("a", "ann")
			for _, token := range l.merge(&l, noon).Tokens {
				token.listed()
			}
		}
	})
}

// A full disk must not keep a server from starting.
func TestAnnounce_rewritesNothingThatIsUnchanged(t *testing.T) {
	t.Parallel()
	f := newServer(t, "a", nil)
	for _, name := range []string{selfFile, ledgerFile} {
		path := filepath.Join(f.State.dir, name)
		before := must(os.Stat(path))
		if err := f.Announce(must(f.State.Self())); err != nil || !os.SameFile(before, must(os.Stat(path))) {
			t.Errorf("%s was written again: %v", name, err)
		}
	}
}
