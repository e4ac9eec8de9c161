package enroll

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// join lets a machine join.
func (f *fixture) join(token string, a Applicant) (*Member, error) {
	f.age()
	c := f.client
	c.Applicant = a
	g, err := c.Enroll(f.Context(), Join, token)
	if err != nil {
		return nil, err
	}
	return SaveMember(f.TempDir(), token, g, Route{Addr: c.Addr})
}

// identifies returns the name under which the server's broker would admit m, or "".
func (f *fixture) identifies(m *Member) string {
	login, nonce := must(keys.OpenKeyring(m.dir, keys.Node)).Login(keys.Node, "default", keys.NewNodeKey()), []byte("nonce")
	if found := f.State.Roster().Identify(must(keys.ReadProof(login.Statement(), must(login.Sign(nonce)), nonce))); found != nil {
		return found.Name
	}
	return ""
}

func (m *Member) key() string { return must(readFile(m.dir, keys.Node, asText)) }

func (f *fixture) sharedKey() string { return must(readFile(f.State.dir, keys.Node, asText)) }

func (f *fixture) addServer(name string) *fixture {
	token := f.mint(JoinServer)
	f.age()
	other := newServer(f.T, name, must(f.client.Enroll(f.Context(), JoinServer, token)))
	if err := other.State.Tell(f.Context()); err != nil {
		f.Fatal(err)
	}
	return other
}

func TestMember_believesAnyServerThatKnowsItsKey(t *testing.T) {
	t.Parallel()
	f := newServer(t, "a", nil)
	// The first server has not heard of this one, and so does not tell it of the machine.
	behind := newServer(t, "b", must(f.client.Enroll(t.Context(), JoinServer, f.mint(JoinServer))))
	m := must(f.join(f.mint(Join), Applicant{Name: "m"}))
	knowing, unaware := m.Servers[0], must(behind.client.Info(t.Context())).Servers[0]
	away := Server{Name: "c", Host: "localhost"} // Nothing listens on port 0.
	for _, test := range []struct {
		servers []Server
		isKnown bool
	}{
		{[]Server{away, unaware, knowing}, true},
		{[]Server{away, unaware}, false},
	} {
		m.Servers, m.Route = test.servers, Route{}
		err := m.Move(t.Context(), []string{behind.client.Addr})
		if (err == nil) != test.isKnown || m.Standing().IsUnknown == test.isKnown {
			t.Errorf("with %d servers: got %v and %+v, want a known key: %t", len(test.servers), err, m.Standing(), test.isKnown)
		}
	}
}

func TestEnroll_E10_givesEachMachineItsOwnKey(t *testing.T) {
	t.Parallel()
	f := newServer(t, "a", nil)
	other, token := f.addServer("b"), f.mint(Join)
	first := must(f.join(token, Applicant{Name: "first", Key: keys.NewMachineKey().Text()}))
	repeated := must(f.join(token, Applicant{Name: "first", Key: first.key()}))
	old := must(f.join(token, Applicant{})) // As release 0.4 asks.
	rejoined := must(f.join(token, Applicant{Name: "rejoined", Key: f.sharedKey(), Password: passwordsOf(f.State.nodeKeys)[0]}))
	if again := must(f.join(f.mint(Join), NewApplicant("first", first))); again.key() != first.key() {
		t.Error("with a new token, a machine becomes another")
	}
	if roster := f.State.Roster(); roster.Find(HashIn(first.dir)).HadSharedKey || !roster.Find(HashIn(rejoined.dir)).HadSharedKey {
		t.Error("the roster does not say which machine has had the shared key")
	}
	all := []string{first.key(), repeated.key(), old.key(), rejoined.key(), f.sharedKey()}
	if n := len(slices.Compact(slices.Sorted(slices.Values(all)))); n != 4 || len(f.State.Roster().Machines) != 3 {
		t.Errorf("three machines and the server have %d keys, and the roster %d", n, len(f.State.Roster().Machines))
	}
	if got := other.identifies(first) + " " + other.identifies(rejoined); got != "first rejoined" {
		t.Errorf("the other server takes them for %q", got)
	}
	if strings.Contains(must(readFile(f.State.dir, ledgerFile, asText)), "machines\": [") {
		t.Error("the machines are in a file that release 0.4 rewrites")
	}
	if _, err := f.join(token, Applicant{Name: "a\nb"}); !hasCode(err, "name") {
		t.Errorf("a name with two lines: %v", err)
	}
}

func TestRemove_E11_holdsOnAllServersForGood(t *testing.T) {
	t.Parallel()
	f := newServer(t, "a", nil)
	other, token := f.addServer("b"), f.mint(Join)
	stolen, kept := must(f.join(token, Applicant{Name: "stolen"})), must(f.join(token, Applicant{Name: "kept"}))
	before := must(f.State.Ledger())
	expelled := make(chan string, 8)
	other.OnRemoval(func() { expelled <- other.identifies(stolen) })
	must(f.Remove(HashIn(stolen.dir), Removal{By: "alice", Reason: "it was stolen"}))
	if err := f.State.Tell(t.Context()); err != nil || len(expelled) != 1 || <-expelled != "" {
		t.Errorf("the other server has not expelled the machine before its answer: %v", err)
	}
	for _, s := range []*fixture{f, other} {
		must(s.State.merge(&before)) // As from a server that was away.
		if got := s.identifies(stolen) + s.identifies(kept); got != "kept" {
			t.Errorf("a server admits %q", got)
		}
	}
	if err := stolen.Refresh(t.Context()); err != nil || stolen.Standing().Removal.String() != "was removed by alice: it was stolen" {
		t.Errorf("the machine hears %+v, %v", stolen.Standing(), err)
	}
	if err := stolen.GetOwnKey(t.Context(), "again"); !hasCode(err, CodeRemoved) {
		t.Errorf("with its key, it asks for another: %v", err)
	}
	if again := must(f.join(token, Applicant{Name: "again", Key: stolen.key()})); again.key() == stolen.key() || f.identifies(stolen) != "" {
		t.Error("a token makes the key valid again")
	}
}

func TestMember_E12_exchangesTheSharedKey(t *testing.T) {
	t.Parallel()
	f := newServer(t, "a", nil)
	// The machine has joined when all machines got the shared key.
	g := must(f.client.Enroll(t.Context(), member, must((&Member{dir: f.State.dir}).password())))
	g.NodeKey = f.sharedKey()
	m := must(SaveMember(t.TempDir(), f.mint(Join), g, Route{Addr: f.client.Addr}))
	if err := m.Refresh(t.Context()); err != nil || !m.Standing().IsShared {
		t.Fatalf("the machine is not told to get a key: %v", err)
	}
	// The answer to an earlier try was lost.
	lost := f.client
	lost.Applicant = Applicant{Name: "early", Key: keys.NewMachineKey().Text()}
	must(lost.Enroll(t.Context(), member, must(m.password())))
	for _, err := range []error{writeFile(m.dir, nextKeyFile, []byte(lost.Applicant.Key)), m.GetOwnKey(t.Context(), "early"), m.Refresh(t.Context())} {
		if err != nil {
			t.Fatal(err)
		}
	}
	_, left := os.Stat(filepath.Join(m.dir, nextKeyFile))
	if f.identifies(m) != "early" || m.Standing().IsShared || len(f.State.Roster().Machines) != 1 || left == nil {
		t.Errorf("the machine is told %+v, and the roster has %d", m.Standing(), len(f.State.Roster().Machines))
	}
}

func TestEnroll_E13_refusesTheTokenOfAMachineThatRanAtItsRemoval(t *testing.T) {
	t.Parallel()
	f := newServer(t, "a", nil)
	token := f.mint(Join)
	for name, wasUp := range map[string]bool{"running": true, "absent": false} {
		must(f.Remove(HashIn(must(f.join(token, Applicant{Name: name})).dir), Removal{By: "alice", WasUp: wasUp}))
		if _, err := f.join(token, Applicant{Name: name}); hasCode(err, CodeRemoved) != wasUp {
			t.Errorf("the %s machine uses its token again: %v", name, err)
		}
	}
	must(f.join(f.mint(Join), Applicant{Name: "running"}))
}

func TestState_keepsItsMachinesIfTheirFileIsDamaged(t *testing.T) {
	t.Parallel()
	f := newServer(t, "a", nil)
	m := must(f.join(f.mint(Join), Applicant{Name: "m"}))
	if err := writeFile(f.State.dir, rosterFile, []byte("{")); err != nil {
		t.Fatal(err)
	}
	_, opening := Open(filepath.Dir(f.State.dir))
	if _, err := f.State.Ledger(); f.identifies(m) != "m" || err == nil || opening == nil {
		t.Errorf("the server admits %q; a change says %v, and a start %v", f.identifies(m), err, opening)
	}
}

func FuzzRoster(f *testing.F) {
	key := keys.NewMachineKey()
	f.Add(encodeJSON(Roster{Version: formatVersion, Machines: []Machine{{Hash: hashOfKey(key), Key: key.Text()}}}))
	f.Fuzz(func(t *testing.T, text []byte) {
		r, err := parseRoster(text)
		for i := 0; err == nil && i < len(r.Machines); i++ {
			if m := &r.Machines[i]; r.Find(m.Hash) != m || !m.IsRemoved() && hashOfKey(r.keys[i]) != m.Hash {
				t.Errorf("the roster has lost %s", m.ID())
			}
		}
	})
}
