package enroll

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// wantOpen checks for which owners each of the servers lets machines work.
func wantOpen(t *testing.T, want string, servers ...*State) {
	t.Helper()
	for i, s := range servers {
		open := slices.DeleteFunc([]string{"ann", "shop", "app:shop", "*", ""}, func(owner string) bool { return !s.IsOpenToMachines(owner) })
		if got := strings.Join(open, " "); got != want {
			t.Errorf("server %d allows %q, want %q", i, got, want)
		}
	}
}

func TestOwners_E18_serversAgreeOnTheLatestEdit(t *testing.T) {
	t.Parallel()
	first := newServer(t, "a", nil)
	a, b := first.State, first.addServer("b").State
	wantOpen(t, "ann shop", a, b)
	backup := must(a.Export())

	must(0, writeFile(b.dir, ownersFile, []byte("# not ann\nanna\n shop\r\n")))
	must(0, b.Tell(t.Context()))
	must(a.merge(&Ledger{Version: formatVersion})) // As from release 0.5.0.
	wantOpen(t, "shop", a, b, must(Import(t.TempDir(), must(a.Export()))))

	restored := must(Import(t.TempDir(), backup))
	must(restored.merge(new(must(b.Ledger()))))
	wantOpen(t, "shop", restored)

	must(0, os.Remove(filepath.Join(a.dir, ownersFile)))
	must(0, b.Tell(t.Context()))
	wantOpen(t, "", a, b)
}

func TestOwners_E18_anUpgradeAllowsNone(t *testing.T) {
	t.Parallel()
	f := newServer(t, "a", nil)
	old := must(f.State.Ledger())
	old.Owners = OwnerList{}
	must(0, writeFile(f.State.dir, ledgerFile, encodeStored(old)))
	must(0, os.Remove(filepath.Join(f.State.dir, ownersFile)))
	wantOpen(t, "", must(Open(f.State.stateDir())), f.addServer("b").State)
}

func TestOwners_aBadFileAllowsNoneAndHoldsUpNoToken(t *testing.T) {
	t.Parallel()
	s := must(Create(t.TempDir(), nil))
	must(0, os.WriteFile(filepath.Join(s.dir, ownersFile), []byte(strings.Repeat("*\n", maxOwnersSize)), 0o600))
	wantOpen(t, "", s)
	must(s.Revoke("ann", "admin"))
}

func TestOwners_followTheSeed(t *testing.T) {
	t.Parallel()
	seed := newSeed(t, "the-token-of-the-seed")
	s := must(OpenSeeded(t.TempDir(), seed))
	wantOpen(t, "", s) // Its cluster may be old, although the server is new.
	for _, owner := range []string{"shop", ""} {
		must(0, writeFile(seed, ownersFile, []byte(owner)))
		must(0, s.follow(seed))
		wantOpen(t, owner, s)
	}
}
