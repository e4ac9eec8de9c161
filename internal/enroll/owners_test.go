package enroll

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/runproto/owners"
	"github.com/tandem-actors/tandem/internal/stored"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// wantOpen checks for which owners each of the servers lets machines work.
func wantOpen(t *testing.T, want string, servers ...*State) {
	t.Helper()
	for i, s := range servers {
		open := slices.DeleteFunc([]string{"ann", "shop", "app:shop", "*", ""}, func(owner string) bool { return s.AccessOfMachines(owner) != owners.Open })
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

func TestOwners_E18_noEditIsMissed(t *testing.T) {
	t.Parallel()
	s := newServer(t, "a", nil).State
	path := filepath.Join(s.dir, ownersFile)
	edit := func(text string, at time.Time) {
		must(0, os.WriteFile(path, []byte(text), 0o600))
		must(0, os.Chtimes(path, at, at))
	}
	// The edits keep the file and its size. The first two also have one date, which is too recent however slow the test is.
	recent, old := time.Now().Add(time.Hour), time.Now().Add(-time.Hour)
	for i, at := range []time.Time{recent, recent, old, old.Add(time.Minute)} {
		name := []string{"ann", "shop"}[i%2]
		edit(fmt.Sprintf("%-4s\n", name), at)
		wantOpen(t, name, s)
	}
	if first := s.ownerLines(); reflect.ValueOf(first).Pointer() != reflect.ValueOf(s.ownerLines()).Pointer() {
		t.Error("an unchanged file is read again")
	}
	edit(strings.Repeat("shop\n", maxOwnersSize), old)
	wantOpen(t, "", s)
}

func BenchmarkAccessOfMachines(b *testing.B) {
	for _, names := range []int{1, 1000} {
		b.Run(fmt.Sprint(names), func(b *testing.B) {
			s := must(Create(b.TempDir(), nil))
			text := "*\n"
			for i := range names {
				text += fmt.Sprintln("app-" + fmt.Sprint(i))
			}
			old := time.Now().Add(-time.Hour)
			must(0, writeFile(s.dir, ownersFile, []byte(text)))
			must(0, os.Chtimes(filepath.Join(s.dir, ownersFile), old, old))
			for b.Loop() {
				s.AccessOfMachines("shop")
			}
		})
	}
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

// as060 gives s the owners that a server of release 0.6.0 would have stored.
func as060(s *State, list OwnerList) {
	l := must(s.Ledger())
	l.Owners = list
	must(0, writeFile(s.dir, ledgerFile, encodeStored(l)))
	must(0, writeFile(s.dir, ownersFile, []byte(list.Lines)))
	must(0, os.Remove(filepath.Join(s.dir, loginsFile)))
}

func addLogin(s *State, name string, expires time.Time) {
	_, _, err := s.Mint(Token{Kind: Login, Owner: name, Scopes: []keys.Scope{keys.Call}, Expires: expires})
	must(0, err)
}

func TestOwners_E18_aLoginNeedsTheWordOfAnAdmin(t *testing.T) {
	t.Parallel()
	first := newServer(t, "a", nil)
	a := first.State
	addLogin(a, "ann", time.Time{})
	b := first.addServer("b").State
	wantOpen(t, "shop", a, b)
	for _, edit := range []struct{ text, want string }{
		{defaultOwners + "ann\n", "ann shop"}, {"except-logins\n*\n", "shop"}, {"*\nwith-logins\n", "shop"}, {"except-logins\n", ""},
	} {
		must(0, writeFile(b.dir, ownersFile, []byte(edit.text)))
		must(0, b.Tell(t.Context()))
		wantOpen(t, edit.want, a, b)
	}
}

func TestOwners_E18_anUpgradeClosesOnlyLogins(t *testing.T) {
	t.Parallel()
	for lines, want := range map[string]string{"*\n": "shop", "*\nexcept-logins\nann\n": "ann shop", "shop\n": "shop", "": ""} {
		f := newServer(t, "a", nil)
		addLogin(f.State, "ann", time.Time{})
		old := OwnerList{Lines: lines}
		as060(f.State, old)
		s := must(Open(f.State.stateDir()))
		if now := must(s.merge(&Ledger{Version: formatVersion, Owners: old})).Owners; now != old {
			t.Errorf("the upgrade has turned %+v into %+v", old, now)
		}
		wantOpen(t, want, s, f.addServer("b").State)
	}
}

func TestOwners_E18_theStarOfASeedOpensNoLogin(t *testing.T) {
	t.Parallel()
	seed := newSeed(t, "ann~the-token-of-the-seed")
	must(0, writeFile(seed, ownersFile, []byte("*\n")))
	wantOpen(t, "shop", must(OpenSeeded(t.TempDir(), seed)))
}

func TestOwners_E18_aRetiredWordNamesNoLogin(t *testing.T) {
	t.Parallel()
	s := must(Create(t.TempDir(), nil))
	for _, word := range stored.OwnerWords {
		addLogin(s, word, time.Time{})
		must(0, writeFile(s.dir, ownersFile, []byte("*\n"+word+"\n")))
		if got := s.AccessOfMachines(word); got != owners.ClosedLogin {
			t.Errorf("the access to the login %s is %q", word, got)
		}
	}
}

func TestLogins_ruleE19_outlastTheirTokens(t *testing.T) {
	t.Parallel()
	for name, addAndEnd := range map[string]func(*testing.T, *State){
		"revoked": func(_ *testing.T, s *State) {
			addLogin(s, "ann", time.Time{})
			must(s.Revoke("ann", "admin"))
		},
		"dropped from the ledger": func(t *testing.T, s *State) {
			t.Helper()
			addLogin(s, "ann", time.Now().Add(-2*keepExpired))
			if slices.ContainsFunc(must(s.Ledger()).Tokens, func(t Token) bool { return t.Owner == "ann" }) {
				t.Fatal("the ledger still has the token")
			}
		},
		"deleted from the file": func(t *testing.T, s *State) {
			t.Helper()
			before := must(readFile(s.dir, keys.Tokens, asText))
			must(keys.AddToken(s.dir, "ann", keys.Call))
			wantOpen(t, "shop", s) // Before any update.
			must(s.Ledger())
			must(0, writeFile(s.dir, keys.Tokens, []byte(before)))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			first := newServer(t, "a", nil)
			a, b := first.State, first.addServer("b").State
			wantOpen(t, "ann shop", a, b)
			addAndEnd(t, b)
			must(0, b.Tell(t.Context()))
			wantOpen(t, "shop", a, b, must(Open(b.stateDir())), must(Import(t.TempDir(), must(a.Export()))), first.addServer("c").State)
		})
	}
}

func TestLogins_aBadFileOpensNoLoginAndHoldsUpNoToken(t *testing.T) {
	t.Parallel()
	s := must(Create(t.TempDir(), nil))
	must(0, os.Mkdir(filepath.Join(s.dir, loginsFile), 0o700))
	addLogin(s, "ann", time.Time{})
	must(s.Revoke("ann", "admin"))
	wantOpen(t, "", s)
	if s.checkOwnersAndLogins(new(Ledger)) == nil {
		t.Error("the upkeep does not report the file")
	}
}
