package keys

import (
	"crypto/sha256"
	"encoding/hex"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The name in a token is proved: whoever changes it has no token any more. That also holds if the
// server has only the hash, and for the sessions of browsers.
func TestAddToken_provesItsOwner(t *testing.T) {
	dir := newKeys(t)
	const bob = "bob.b-2_x~short~and-more-of-it"
	sum := sha256.Sum256([]byte(bob))
	setTokens(t, dir, "observe "+looks+"\nobserve sha256:"+hex.EncodeToString(sum[:])+"\ncall last-last-last-last")
	if err := os.Truncate(filepath.Join(dir, Tokens), int64(len("observe \nobserve sha256:\ncall last-last-last-last")+len(looks)+2*len(sum))); err != nil { // Without the last newline.
		t.Fatal(err)
	}
	alice, err := AddToken(dir, "alice", Observe, Call)
	if err != nil || !strings.HasPrefix(alice, "alice~") {
		t.Fatalf("%q, %v", alice, err)
	}
	_, secret, _ := strings.Cut(alice, "~")
	s := sessionsOf(t, dir)
	for token, want := range map[string]string{
		alice:                      "alice",
		bob:                        "bob.b-2_x",
		looks:                      "token-f03d95d2",
		"bob~" + secret:            "",
		secret:                     "",
		"alice~" + secret + "x":    "",
		"token-f03d95d2~" + secret: "",
	} {
		if owner, allowed := s.tokens.Check(token, Observe); owner != want || allowed != (want != "") {
			t.Errorf("%s is the token of %q, allowed %t; want %q", token, owner, allowed, want)
		}
		if owner, _ := s.Check(s.Open(token), Observe); owner != want {
			t.Errorf("a session with %s is that of %q, want %q", token, owner, want)
		}
	}
	if _, allowed := s.tokens.Check("last-last-last-last", Call); !allowed {
		t.Error("the token before it is gone")
	}
	session := s.Open(alice)
	for _, text := range []string{strings.TrimSuffix(session, "alice~") + "bob~", strings.TrimSuffix(session, ".alice~"), s.Open(looks) + ".alice"} {
		if owner, _ := s.Check(text, Observe); owner != "" {
			t.Errorf("session %s is that of %q", text, owner)
		}
	}
}

func TestAddToken_refusesOtherNames(t *testing.T) {
	dir := newKeys(t)
	for _, name := range []string{"", "a b", "a/b", "a~b", "José", "token-12345678", strings.Repeat("a", 65)} {
		if token, err := AddToken(dir, name, Observe); err == nil {
			t.Errorf("%q gets %s", name, token)
		}
	}
	for _, scopes := range [][]Scope{nil, {"watch"}, {Observe, ""}} {
		if token, err := AddToken(dir, "alice", scopes...); err == nil {
			t.Errorf("%q is a scope of %s", scopes, token)
		}
	}
}
