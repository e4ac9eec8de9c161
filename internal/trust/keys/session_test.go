package keys

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

const looks = "looks-looks-looks"

// sessionsOf are those of a registrar that has just started with the keys in dir.
func sessionsOf(t *testing.T, dir string) *Sessions {
	t.Helper()
	ring, err := OpenKeyring(dir, Registrar)
	if err != nil {
		t.Fatal(err)
	}
	tokens, err := OpenTokens(dir)
	if err != nil {
		t.Fatal(err)
	}
	return NewSessions(ring, tokens)
}

func newKeys(t *testing.T) (dir string) {
	t.Helper()
	dir = filepath.Join(t.TempDir(), "keys")
	if err := Create(dir); err != nil {
		t.Fatal(err)
	}
	setTokens(t, dir, "observe,cancel "+looks)
	return dir
}

func setTokens(t *testing.T, dir, text string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, Tokens), []byte(text+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
}

// A session allows what its token does, at every registrar of the cluster, also after a restart.
func TestSessions_countAtAllRegistrars(t *testing.T) {
	dir := newKeys(t)
	text := sessionsOf(t, dir).Open(looks)
	if strings.Contains(text, looks) {
		t.Errorf("%s has the token in it", text)
	}
	other := sessionsOf(t, dir)
	for need, want := range map[Scope]bool{Observe: true, Cancel: true, Admin: false} {
		if owner, allowed := other.Check(text, need); owner == "" || allowed != want {
			t.Errorf("for %s: owner %q, allowed %t", need, owner, allowed)
		}
	}
	foreign := newKeys(t) // It has the same token.
	if owner, _ := sessionsOf(t, foreign).Check(text, Observe); owner != "" {
		t.Error("another cluster takes it")
	}
}

func TestSessions_endWithTimeOrToken(t *testing.T) {
	dir := newKeys(t)
	synctest.Test(t, func(t *testing.T) {
		s := sessionsOf(t, dir)
		text := s.Open(looks)
		time.Sleep(SessionTime - time.Minute)
		if owner, _ := s.Check(text, Observe); owner == "" {
			t.Error("it ended early")
		}
		time.Sleep(time.Minute)
		if owner, _ := s.Check(text, Observe); owner != "" {
			t.Error("it does not end")
		}
		text = s.Open(looks)
		setTokens(t, dir, "observe another-another-another")
		time.Sleep(ReloadInterval)
		if owner, _ := s.Check(text, Observe); owner != "" {
			t.Error("it outlives its token")
		}
	})
}

func TestSessions_cannotBeMadeUp(t *testing.T) {
	s := sessionsOf(t, newKeys(t))
	end, mark, _ := strings.Cut(s.Open(looks), ".")
	for _, text := range []string{"", ".", end, end + ".", "9" + end + "." + mark, end + "." + mark[1:], "." + mark, mark, end + "." + mark + "A"} {
		if owner, allowed := s.Check(text, Observe); owner != "" || allowed {
			t.Errorf("%q is a session", text)
		}
	}
}

// crowd returns the lines of n tokens of each sort: without a name, with one name, and without a label.
func crowd(n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, "call %020d\ncall many~%020d\ncall sha256:%x\n", i, i, sha256.Sum256(fmt.Append(nil, i)))
	}
	return b.String()
}

func TestSessions_tryFewOfManyTokens(t *testing.T) {
	t.Parallel()
	dir := newKeys(t)
	setTokens(t, dir, crowd(1000))
	labeled, err := AddToken(dir, "alice", Call)
	if err != nil {
		t.Fatal(err)
	}
	s := sessionsOf(t, dir)
	for _, text := range []string{s.Open(fmt.Sprintf("%020d", 7)), s.Open(fmt.Sprintf("many~%020d", 7)), s.Open(labeled)} {
		if _, allowed := s.Check(text, Call); !allowed {
			t.Errorf("%s is refused", text)
		}
	}
	for _, hint := range []string{"", "a", "abcd"} {
		if n := len(s.candidates([]byte(hint))); n > 0 {
			t.Errorf("for the hint %q, %d tokens are tried", hint, n)
		}
	}
}

func BenchmarkSessions_madeUpCookie(b *testing.B) {
	for _, n := range []int{10_002, 199_998} {
		dir := filepath.Join(b.TempDir(), "keys")
		if err := Create(dir); err != nil {
			b.Fatal(err)
		}
		os.WriteFile(filepath.Join(dir, Tokens), []byte(crowd(n/3)), 0o600)
		ring, _ := OpenKeyring(dir, Registrar)
		tokens, err := OpenTokens(dir)
		if err != nil {
			b.Fatal(err)
		}
		s := NewSessions(ring, tokens)
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			text := "99999999999." + strings.Repeat("A", 48)
			s.Check(text, Observe)
			b.ReportAllocs()
			for b.Loop() {
				s.Check(text, Observe)
			}
		})
	}
}
