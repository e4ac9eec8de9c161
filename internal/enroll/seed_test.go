package enroll

import (
	"context"
	"crypto/ecdsa"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/trust/issuer"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// newSeed returns a seed whose authority has its key in the form that Helm writes.
func newSeed(t *testing.T, token string) string {
	t.Helper()
	seed := t.TempDir()
	cert, key, err := issuer.NewAuthority()
	if err = errors.Join(err, keys.Create(seed)); err != nil {
		t.Fatal(err)
	}
	der := must(x509.MarshalECPrivateKey(must(issuer.ParseKey(key)).(*ecdsa.PrivateKey)))
	key = pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der})
	if err := writeFiles(seed, map[string]string{caFile: string(cert), caKeyFile: string(key), keys.Tokens: "call " + token}); err != nil {
		t.Fatal(err)
	}
	return seed
}

func TestOpenSeeded_followsItsSeedAndNoOther(t *testing.T) {
	t.Parallel()
	const first, second = "the-first-token-of-the-seed", "the-second-token-of-the-seed"
	dir := t.TempDir()
	seed, other := newSeed(t, first), newSeed(t, second)
	f := &fixture{T: t, Service: &Service{State: must(OpenSeeded(dir, seed))}}
	minted := f.mint(Login)
	if !f.accepts(first) {
		t.Error("the token of the seed is refused")
	}
	if _, err := OpenSeeded(dir, other); !errors.Is(err, ErrOtherSeed) || f.accepts(second) {
		t.Fatalf("with another seed, the error is %v", err)
	}
	if err := f.State.follow(other); !errors.Is(err, ErrOtherSeed) || f.accepts(second) {
		t.Fatalf("when the seed of a running server is replaced, the error is %v", err)
	}

	for _, name := range []string{keys.Node, keys.Tokens} {
		if err := os.Rename(filepath.Join(other, name), filepath.Join(seed, name)); err != nil {
			t.Fatal(err)
		}
	}
	f.State = must(OpenSeeded(dir, seed))
	if f.accepts(first) || !f.accepts(second) || !f.accepts(minted) {
		t.Errorf("the server has the tokens\n%s", must(readFile(f.State.dir, keys.Tokens, asText)))
	}
	if must(readFile(f.State.dir, keys.Node, asText)) != must(readFile(seed, keys.Node, asText)) {
		t.Error("the server has kept the old node key")
	}
	if err := errors.Join(writeFile(seed, keys.Tokens, nil), f.State.follow(seed)); err != nil || f.accepts(second) || !f.accepts(minted) {
		t.Errorf("the last token of the seed cannot be removed: %v", err)
	}
}

func TestPeers_meetWithoutKnownAddressesAndForgetOnlyTheSurplus(t *testing.T) {
	t.Parallel()
	grant, _, err := readSeed(newSeed(t, "the-token-of-the-seed"))
	if err != nil {
		t.Fatal(err)
	}
	a, b := newServer(t, "a", grant), newServer(t, "b", grant)
	token := b.mint(Login)
	// Peers have the same port, so a takes that of b. The third is away.
	if err := errors.Join(a.Announce(Server{Name: "c", Host: "192.0.2.3"}), a.Announce(Server{Name: "a", Host: "127.0.0.1", API: b.self.Load().API})); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ count, want int }{{3, 3}, {2, 2}} {
		p := &Peers{Count: c.count, lookup: func(context.Context, string) ([]string, error) { return []string{"127.0.0.1"}, nil }}
		for range 2 { // The first round meets them.
			if err := a.meet(t.Context(), p); err != nil {
				t.Fatal(err)
			}
			l := must(a.State.Ledger())
			a.ledger.Store(&l)
		}
		if got := a.List().Size; got != c.want || !a.accepts(token) {
			t.Errorf("of %d servers, a knows %d, want %d; it has the token of b: %t", c.count, got, c.want, a.accepts(token))
		}
	}
}

func TestFront_isAllThatClientsLearn(t *testing.T) {
	t.Parallel()
	const front = "tandem.example:443"
	f := &fixture{T: t, Service: &Service{State: must(Create(t.TempDir(), nil)), Front: front}}
	must(f.State.Renew("127.0.0.1", time.Now()))
	for _, name := range []string{"b", "a"} {
		if err := f.Announce(Server{Name: name, Host: name + ".pods", API: 443, HasOnePort: true}); err != nil {
			t.Fatal(err)
		}
	}
	c := Client{Addr: serve(t, f.State.dir, f.At(PortAll).Handler), Pin: f.State.Pin()}
	info := must(c.Info(t.Context()))
	// With the port of its server, a machine takes the address for that of one server.
	m := Member{Servers: info.Servers, Route: Route{Addr: net.JoinHostPort(info.Servers[0].Host, "443"), IsTunneled: true}}
	if got := m.Tunnels(); len(got) != 1 {
		t.Errorf("a machine has the tunnels %v, want one", got)
	}

	if err := f.State.SaveFront(front); err != nil {
		t.Fatal(err)
	}
	shown := f.info(PortAll).Servers[0]
	got := []string{shown.At(shown.API), must(f.State.AddressFor(Join)), must(f.State.AddressFor(JoinServer))}
	if want := []string{front, front, "a.pods:443"}; !slices.Equal(got, want) {
		t.Errorf("clients, machines and servers are sent to %v, want %v", got, want)
	}
}
