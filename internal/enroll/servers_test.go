package enroll

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/trust/serverlist"
)

// serversNamed makes a server of each letter. A capital one is of release 0.5.
func serversNamed(letters string) (all []Server) {
	for name := range strings.SplitSeq(letters, "") {
		s := Server{Name: name}
		if name == strings.ToLower(name) {
			s.ID = "id-" + name
		}
		all = append(all, s)
	}
	return all
}

func TestList_decidesTheSize(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		servers, removed string
		voters, want     int
	}{
		{"", "", 0, 1},
		{"b", "", 0, 2},
		{"abcde", "", 0, 5},
		{"abc", "", 1, 3},
		{"a", "", 3, 3},
		{"abc", "bc", 3, 1},
		{"aBCDE", "", 0, 3},
		{"aBCDEF", "F", 5, 5},
	} {
		l := Ledger{Servers: serversNamed(c.servers)}
		for name := range strings.SplitSeq(c.removed, "") {
			must(0, l.removeServer(name, Removal{}))
		}
		if got := l.list("a", c.voters).Size; got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}

func TestLedger_E16_keepsARemovedServerOutButFreesItsName(t *testing.T) {
	t.Parallel()
	l := Ledger{Servers: serversNamed("ab")}
	must(0, l.removeServer("b", Removal{At: noon}))
	for entry, isListed := range map[Server]bool{
		{Name: "b", ID: "id-b", Serial: 9}: false, // It has moved meanwhile.
		{Name: "b", Serial: 1}:             false, // Release 0.5 has dropped the id.
		{Name: "b", ID: "new", Serial: 2}:  true,
	} {
		other := Ledger{Servers: []Server{entry}}
		for _, merged := range []Ledger{l.merge(&other, noon), other.merge(&l, noon)} {
			if got := merged.list("a", 0); slices.Contains(got.Names, "b") != isListed || slices.Contains(got.Removed, "b") == isListed {
				t.Errorf("with %+v, the list is %+v", entry, got)
			}
		}
	}
}

func TestExchange_E16_tellsARemovedServerAndIgnoresItsList(t *testing.T) {
	t.Parallel()
	a := newServer(t, "a", nil)
	b := newServer(t, "b", must(a.client.Enroll(t.Context(), JoinServer, a.mint(JoinServer))))
	if running := must(b.Exchange(t.Context())); len(running) != 2 {
		t.Fatalf("%v run, want both", running)
	}
	must(0, a.RemoveServers([]string{"b"}, Removal{By: "alice"}))
	must(0, b.RemoveServers([]string{"a"}, Removal{By: "bob"}))
	must(b.Exchange(t.Context(), *a.self.Load()))
	if err := b.CheckRemoved(); !strings.Contains(fmt.Sprint(err), "was removed by alice") || a.CheckRemoved() != nil {
		t.Errorf("b says %v, and a says %v", err, a.CheckRemoved())
	}
}

func TestApplyFlags_E17_actsOnceAndOnStoppedServers(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		voters          int
		forget, running string
		isScaled        bool
		want            string // Those on the list, and those that must not come back.
	}{
		{1, "", "a", false, "[a] [b c]"},
		{1, "", "a", true, "[a] []"},
		{1, "", "ab", false, "[a b c] []"},
		{2, "", "ab", false, "[a b] []"},
		{3, "", "a", false, "[a b c] []"},
		{0, "abc", "ab", false, "[a b] [c]"},
	} {
		a := newServer(t, "a", nil)
		a.Voters = c.voters
		start := func(id, running string) string {
			must(0, a.change(func(l *Ledger) error {
				l.setServer(Server{Name: "b", ID: id + "b"})
				l.setServer(Server{Name: "c", ID: id + "c"})
				return nil
			}))
			must(0, a.ApplyFlags(strings.Split(c.forget, ""), strings.Split(running, ""), c.isScaled))
			return fmt.Sprint(a.List().Names, a.List().Removed)
		}
		if got := start("old", c.running); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
		if got := start("new", "a"); got != "[a b c] []" {
			t.Errorf("%+v: got %s after a power failure", c, got)
		}
		if err := a.ApplyFlags([]string{"typo"}, nil, false); !errors.Is(err, serverlist.ErrUnknown) {
			t.Errorf("an unknown name gives %v", err)
		}
	}
}

func TestApplyFlags_E17_removesNobodyIfTheFlagsMayBeLeftOver(t *testing.T) {
	t.Parallel()
	// Release 0.5 has written the first file, and the second is damaged.
	for file, text := range map[string]string{selfFile: `{"name":"a"}`, flagsFile: "{"} {
		for running, want := range map[string]string{"a": "[a b c] []", "ab": "[a b] []"} {
			a := newServer(t, "a", nil)
			self := *a.self.Load()
			a.Voters = 1
			must(0, a.change(func(l *Ledger) error { l.Servers = append(l.Servers, serversNamed("bc")...); return nil }))
			must(0, writeFile(a.State.dir, file, []byte(text)))
			for start := range 2 {
				must(0, a.ApplyFlags([]string{"b", "c"}, strings.Split(running, ""), false))
				if got := fmt.Sprint(a.List().Names, a.Recent().Removals); got != want {
					t.Errorf("%s, start %d, %s running: got %s, want %s", file, start, running, got, want)
				}
				must(0, a.Announce(self))
			}
		}
	}
}

func TestPeers_E17_forgetAMajorityOnlyOnceAfterScalingDown(t *testing.T) {
	t.Parallel()
	a := newServer(t, "a", nil)
	start := func(voters int, running ...string) {
		a.Voters = voters
		must(0, a.ApplyFlags(nil, running, true))
	}
	grow := func() { // Neither is at its address.
		must(0, a.change(func(l *Ledger) error {
			for _, s := range serversNamed("bc") {
				s.Host, s.API = "localhost", a.self.Load().API
				l.setServer(s)
			}
			return nil
		}))
	}
	expect := func(when string, want int) {
		t.Helper()
		must(0, a.forgetSurplus(t.Context(), &Peers{Count: 1, met: []string{"127.0.0.1"}}))
		if got := a.List().Size; got != want {
			t.Errorf("%s, %d servers count, want %d", when, got, want)
		}
	}
	start(1, "a")
	grow()
	expect("while the cluster grows", 3)
	start(1, "a")
	expect("after a restart with the old number", 3)
	start(3, "a", "b", "c")
	start(1, "a", "b", "c")
	start(1, "a")
	expect("after scaling down", 1)
	grow()
	expect("while it grows again", 3)
}

func TestAnnounce_putsOffTheIDOfAnUpgradedServerThatCannotWrite(t *testing.T) {
	t.Parallel()
	for _, file := range []string{flagsFile, selfFile} {
		a := newServer(t, "a", nil)
		a.Voters = 1
		old := *a.self.Load()
		old.ID = ""
		must(0, errors.Join(a.State.SaveSelf(old), a.change(func(l *Ledger) error { l.setServer(old); return nil })))
		path := filepath.Join(a.State.dir, file)
		must(0, errors.Join(os.RemoveAll(path), os.Mkdir(path, 0o700))) // No file can replace a directory.
		if err := errors.Join(a.ApplyFlags(nil, []string{"a"}, false), a.Announce(old)); err != nil {
			t.Fatalf("the start fails on %s: %v", file, err)
		}
		if a.ensureID() == nil || a.Recent().Servers[0].ID != "" {
			t.Errorf("the server has an id before %s is saved", file)
		}
		moved := old
		moved.NATS++
		if a.Announce(moved) == nil {
			t.Errorf("without %s, it starts at an address that the ledger lacks", file)
		}
		must(0, errors.Join(os.Remove(path), a.ensureID()))
		id, flags := must(a.State.Self()).ID, must(a.State.readFlags())
		if id == "" || a.Recent().Servers[0].ID != id || flags.Voters != 1 {
			t.Errorf("once it can write %s, it has the id %q, %+v and %+v", file, id, flags, a.Recent().Servers)
		}
	}
}
