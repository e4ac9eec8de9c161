package enroll

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/internal/link/webcore"
	"github.com/tandem-actors/tandem/internal/runproto/owners"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// A memoryVault has the content of all copies of a test, which uses them from one goroutine.
type memoryVault struct {
	content []byte
	version int
	failure error
}

// A vaultAccess is the [Vault] of one copy.
type vaultAccess struct {
	*memoryVault
	known int
}

func (v *vaultAccess) Load(context.Context) ([]byte, error) {
	if v.failure != nil || v.known == v.version {
		return nil, v.failure
	}
	v.known = v.version
	return v.content, nil
}

func (v *vaultAccess) Store(_ context.Context, content []byte) (bool, error) {
	if v.failure != nil || v.known != v.version {
		return false, v.failure
	}
	v.content = content
	v.version++
	v.known++
	return true, nil
}

func newMemoryVault(t *testing.T) *memoryVault {
	return &memoryVault{content: must(must(Create(t.TempDir(), nil)).Content())}
}

func (v *memoryVault) startCopy(t *testing.T) *fixture {
	return &fixture{T: t, Service: &Service{State: must(OpenShared(t.TempDir(), &vaultAccess{v, v.version}, v.content))}}
}

// follow does one round of [Service.KeepShared].
func (f *fixture) follow() {
	f.Helper()
	must(f.State.mirror.poll(f.Context()))
	if err := f.State.Flush(f.Context()); err != nil {
		f.Fatal(err)
	}
}

func (f *fixture) appendTo(name, line string) {
	f.Helper()
	if err := writeFile(f.State.dir, name, []byte(must(readFile(f.State.dir, name, asText))+line)); err != nil {
		f.Fatal(err)
	}
}

func TestShared_E21_confirmedChangesOutlastTheirCopies(t *testing.T) {
	t.Parallel()
	v := newMemoryVault(t)
	a, b := v.startCopy(t), v.startCopy(t)
	revoked, valid := a.mint(Login), b.mint(Login) // The second copy has not heard of the first token.
	must(a.State.Revoke(revoked, "a test"))
	m := must(b.State.Admit(Applicant{Name: "gpu"}, "", nil))
	must(b.State.SetCordon(m.Hash, Cordon{IsOn: true}))
	if err := a.State.addName("tandem.example"); err != nil {
		t.Fatal(err)
	}

	c := v.startCopy(t)
	if !c.accepts(valid) || c.accepts(revoked) || !c.State.isLogin("alice") {
		t.Error("a new copy has other logins")
	}
	if found := c.State.Roster().Find(m.Hash); found == nil || !found.Cordon.IsOn {
		t.Errorf("the machine is %+v", found)
	}
	if names := must(c.State.names()); !slices.Equal(names, []string{"tandem.example"}) {
		t.Errorf("the names are %q", names)
	}
	if c.State.Pin() != a.State.Pin() || !slices.Equal(c.State.Fingerprints(), a.State.Fingerprints()) {
		t.Error("a new copy is of another cluster")
	}
}

func TestShared_E21_takesATokenThatAnotherCopyHasJustMade(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		v := newMemoryVault(t)
		a, b := v.startCopy(t), v.startCopy(t)
		token := a.mint(Join)
		_, err := b.State.ledgerFor(t.Context(), token)
		if p, ok := errors.AsType[*webcore.Problem](err); !ok || p.Status != http.StatusServiceUnavailable {
			t.Errorf("a copy that has not read its database says %v", err)
		}
		early := a.mint(Join)
		time.AfterFunc(shareInterval, func() { b.follow() }) // As a round that has begun before the request.
		if must(b.State.ledgerFor(t.Context(), early)).find(early) == nil {
			t.Error("the token that has arrived is unknown")
		}
		synctest.Wait()
		token = a.mint(Join)
		b.Log = slog.New(slog.DiscardHandler)
		time.AfterFunc(shareInterval, func() { b.KeepShared(t.Context(), "localhost") }) // The bubble waits for it.
		if must(b.State.ledgerFor(t.Context(), token)).find(token) == nil {
			t.Error("the token is unknown")
		}
		synctest.Wait() // The round may still write files.
	})
}

func TestShared_E21_changesNothingWithoutItsDatabase(t *testing.T) {
	t.Parallel()
	v := newMemoryVault(t)
	a := v.startCopy(t)
	token := a.mint(Login)
	v.failure = errors.New("database db.example is away")
	_, err := a.State.Revoke(token, "a test")
	p, isProblem := errors.AsType[*webcore.Problem](err)
	if !isProblem || p.Status != http.StatusServiceUnavailable || strings.Contains(p.Detail, "db.example") {
		t.Errorf("got %v, want a 503 that does not name the database", err)
	}
	if l := must(a.State.Ledger()); l.Tokens[0].IsRevoked || !a.accepts(token) {
		t.Error("the revocation has failed, and yet counts")
	}
}

func TestShared_E21_givesBackWhatTheDatabaseHasLost(t *testing.T) {
	t.Parallel()
	v := newMemoryVault(t)
	a := v.startCopy(t)
	token := a.mint(Login)
	before := v.content
	must(a.State.Revoke(token, "a test"))
	v.content = before
	v.version++
	a.follow()
	if v.startCopy(t).accepts(token) {
		t.Error("a failover has undone a revocation")
	}
}

func TestShared_carriesEditsToAllCopiesAndThenRests(t *testing.T) {
	t.Parallel()
	v := newMemoryVault(t)
	a, b := v.startCopy(t), v.startCopy(t)
	const byHand = "bob~k3Jq9ZxW7mT2vLp8RcYd5NfH"
	minted := b.mint(Login)
	a.appendTo(keys.Tokens, "call "+byHand+"\n")
	a.appendTo(ownersFile, "alice\n")
	if err := keys.Change(a.State.dir, keys.Add); err != nil {
		t.Fatal(err)
	}
	a.follow()
	b.follow()
	rested := v.version
	for _, f := range []*fixture{a, b, v.startCopy(t)} {
		f.follow()
		if !f.accepts(byHand) || !f.accepts(minted) || f.State.AccessOfMachines("alice") != owners.Open {
			t.Error("a copy lacks a token or an owner")
		}
		if got := must(keys.OpenKeyring(f.State.dir, keys.Registrar)).Fingerprints(); len(got) != 2 {
			t.Errorf("a copy has the keys %q, want two", got)
		}
	}
	if v.version != rested {
		t.Errorf("%d writes have followed without a change", v.version-rested)
	}

	without := strings.Replace(must(readFile(b.State.dir, keys.Tokens, asText)), "call "+byHand+"\n", "", 1)
	if err := writeFile(b.State.dir, keys.Tokens, []byte(without)); err != nil {
		t.Fatal(err)
	}
	b.follow()
	a.follow()
	if a.accepts(byHand) || !a.accepts(minted) {
		t.Error("want only the deleted token to be refused")
	}
}

func TestShared_storesNoDamagedKeys(t *testing.T) {
	t.Parallel()
	v := newMemoryVault(t)
	for _, name := range []string{keys.Node, caKeyFile} {
		a, before := v.startCopy(t), v.version
		if err := os.WriteFile(filepath.Join(a.State.dir, name), []byte("a slip"), 0o600); err != nil {
			t.Fatal(err)
		}
		if a.State.Flush(t.Context()) == nil || v.version != before {
			t.Errorf("the database has got a damaged %s", name)
		}
	}
}

func TestShared_logsEachTokenOnce(t *testing.T) {
	t.Parallel()
	v := newMemoryVault(t)
	logOf := func(f *fixture) string {
		var log testkit.Log
		if err := (&tokenLog{dir: f.State.dir, state: f.State, log: log.Logger()}).logChanges(); err != nil {
			t.Fatal(err)
		}
		f.follow()
		return log.String()
	}
	token := v.startCopy(t).mint(Join) // That copy ends before it has logged it.
	b := v.startCopy(t)
	first := logOf(b)
	must(b.State.Revoke(token, "a test"))
	all := first + logOf(v.startCopy(t)) + logOf(v.startCopy(t))
	if strings.Count(all, "token made") != 1 || strings.Count(all, "token revoked") != 1 {
		t.Errorf("the logs have:\n%s", all)
	}
}

func TestContent_doesNotGrowWithCopies(t *testing.T) {
	t.Parallel()
	c := content{Files: map[string]string{}, Names: []string{"tandem.example"}}
	for i := range 1000 {
		own := content{Ledger: Ledger{Servers: []Server{{Name: fmt.Sprint(i)}}}, Names: []string{fmt.Sprintf("10.0.%d.%d", i/256, i%256)}}
		c = c.with(&own, nil, time.Now())
	}
	if len(c.Ledger.Servers) > 0 || len(c.Names) != maxNames || c.Names[0] != "tandem.example" {
		t.Errorf("it has %d servers, and the names %q", len(c.Ledger.Servers), c.Names)
	}
}
