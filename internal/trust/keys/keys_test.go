package keys

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

func create(t *testing.T) (dir string) {
	t.Helper()
	dir = filepath.Join(t.TempDir(), "keys")
	if err := Create(dir); err != nil {
		t.Fatal(err)
	}
	return dir
}

func openRing(t *testing.T, dir, name string) *Keyring {
	t.Helper()
	r, err := OpenKeyring(dir, name)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestCreate_forOwnerAloneAndNeverTwice(t *testing.T) {
	dir := create(t)
	for path, want := range map[string]fs.FileMode{dir: 0o700, filepath.Join(dir, Node): 0o600, filepath.Join(dir, Registrar): 0o600, filepath.Join(dir, Tokens): 0o600} {
		if info, err := os.Stat(path); err != nil || info.Mode().Perm() != want {
			t.Errorf("%s: %v, %v, want mode %o", path, info, err, want)
		}
	}
	before, err := os.ReadFile(filepath.Join(dir, Tokens))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(filepath.Join(dir, Node)); err != nil {
		t.Fatal(err)
	}
	err = Create(dir)
	after, _ := os.ReadFile(filepath.Join(dir, Tokens))
	if _, missing := os.Stat(filepath.Join(dir, Node)); !errors.Is(err, fs.ErrExist) || missing == nil || !bytes.Equal(before, after) {
		t.Errorf("a second time: %v; something changed", err)
	}
}

func TestOpenKeyring_saysWhatIsWrong(t *testing.T) {
	key := strings.TrimSpace(string(formatKeyring([][]byte{random()})))
	for text, want := range map[string]string{
		"":                          "no key",
		"# nothing":                 "no key",
		"c2hvcnQ=":                  "line 1: not 32 bytes",
		"\n" + key + "\nnot base64": "line 3: not 32 bytes",
		key + "\n" + key:            "line 2: the same key",
		string(formatKeyring([][]byte{random(), random(), random()})): "more than 2 keys",
		strings.Repeat("#", maxFile+1):                                "too many",
	} {
		path := filepath.Join(t.TempDir(), Node)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := OpenKeyring(filepath.Dir(path), Node)
		e, ok := errors.AsType[*Error](err)
		if !ok || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), path) || e.Hint == "" || strings.Contains(err.Error(), key) {
			t.Errorf("%.60q: %v, want %q, the path, a hint and no key", text, err, want)
		}
	}
}

// What replaces a key is noticed, and what is no key changes nothing. Who may read the
// files stays the same.
func TestRing_followsItsFile(t *testing.T) {
	dir := create(t)
	path := filepath.Join(dir, Node)
	if err := os.Chmod(path, 0o640); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o640 {
			t.Errorf("after three steps, %v, %v", info, err)
		}
	}()
	synctest.Test(t, func(t *testing.T) {
		r := openRing(t, dir, Node)
		first := r.Derive(gossip)
		want := func(what string, n int) [][]byte {
			t.Helper()
			time.Sleep(ReloadInterval)
			got := r.Derive(gossip)
			if len(got) != n {
				t.Fatalf("%s: %d keys, want %d", what, len(got), n)
			}
			return got
		}
		for _, s := range []struct {
			what string
			step Step
			keys int
		}{{"added", Add, 2}, {"used", Use, 2}, {"dropped", Drop, 1}} {
			if err := Change(dir, s.step); err != nil {
				t.Fatal(err)
			}
			got := want(s.what, s.keys)
			if isOld := bytes.Equal(got[0], first[0]); isOld != (s.what == "added") {
				t.Errorf("%s: the old key is used: %t", s.what, isOld)
			}
		}
		if err := os.WriteFile(path, []byte("nonsense"), 0o600); err != nil {
			t.Fatal(err)
		}
		want("damaged", 1)
		if r.Err() == nil {
			t.Error("that it is damaged is not told")
		}
	})
	for _, step := range []Step{Use, Drop} {
		if Change(create(t), step) == nil {
			t.Error("one key is taken for two")
		}
	}
}

func TestVerify_A48_takesOnlyWhoProvesIt(t *testing.T) {
	dir, other := create(t), create(t)
	rings := map[string]*Keyring{Node: openRing(t, dir, Node), Registrar: openRing(t, dir, Registrar)}
	nonce, me := []byte("nonce"), NewNodeKey()
	good := rings[Node].Login(Node, "default", me)
	signature, err := good.Sign(nonce)
	if err != nil {
		t.Fatal(err)
	}
	if c, err := Verify(rings, good.Statement(), signature, nonce); err != nil || c != (Claim{Node, "default", me.UUID()}) {
		t.Errorf("the owner is taken for %+v, %v", c, err)
	}
	if _, err := good.Sign(nil); !errors.Is(err, ErrOpen) {
		t.Errorf("without a challenge: %v", err)
	}
	sign := func(l *Login) []byte {
		s, err := l.Sign(nonce)
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	wrongKeys := openRing(t, other, Node).Login(Node, "default", me)
	promoted := rings[Node].Login(Registrar, "default", me)
	everywhere := rings[Node].Login(Node, "*", me)
	stolen := *rings[Node].Login(Node, "default", NewNodeKey())
	stolen.statement = good.statement // Its uuid and public key are no secret.
	renamed := strings.Replace(good.Statement(), me.UUID().String(), identity.New().String(), 1)
	for what, said := range map[string]struct {
		statement string
		signature []byte
		nonce     string
	}{
		"nothing":                {"", nil, "nonce"},
		"a replay":               {good.Statement(), signature, "another"},
		"no challenge":           {good.Statement(), signature, ""},
		"half a signature":       {good.Statement(), signature[:40], "nonce"},
		"keys of others":         {wrongKeys.Statement(), sign(wrongKeys), "nonce"},
		"a node as a registrar":  {promoted.Statement(), sign(promoted), "nonce"},
		"a realm of all":         {everywhere.Statement(), sign(everywhere), "nonce"},
		"another's uuid":         {good.Statement(), sign(&stolen), "nonce"},
		"a uuid that is made up": {renamed, sign(&Login{rings[Node], me, renamed}), "nonce"},
	} {
		if c, err := Verify(rings, said.statement, said.signature, []byte(said.nonce)); err == nil {
			t.Errorf("%s is taken for %+v", what, c)
		}
	}
}

func FuzzVerify(f *testing.F) {
	dir := filepath.Join(f.TempDir(), "keys")
	if err := Create(dir); err != nil {
		f.Fatal(err)
	}
	ring, err := OpenKeyring(dir, Node)
	if err != nil {
		f.Fatal(err)
	}
	l := ring.Login(Node, "default", NewNodeKey())
	f.Add(l.Statement(), []byte("signature"), []byte("nonce"))
	f.Fuzz(func(t *testing.T, statement string, signature, nonce []byte) {
		if c, err := Verify(map[string]*Keyring{Node: ring}, statement, signature, nonce); err == nil {
			t.Errorf("%q is taken for %+v", statement, c)
		}
	})
}
