package keys

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/internal/base/textfile"
	"github.com/tandem-actors/tandem/internal/base/usertext"
	"github.com/tandem-actors/tandem/internal/testkit"
)

func textOf(t *testing.T, dir, name string) string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(dir, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func saveFile(t *testing.T, dir, name string, data []byte) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, name), data, 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestAddToken_storesOnlyAHash(t *testing.T) {
	dir := newKeys(t)
	admin, _ := TokenOf(dir)
	token, err := NewToken{Owner: "root", Scopes: []Scope{Admin}}.Add(dir)
	if err != nil {
		t.Fatal(err)
	}
	text := textOf(t, dir, Tokens)
	if _, secret, _ := strings.Cut(token, labeledPrefix); strings.Contains(text, secret) {
		t.Errorf("the file has the token:\n%s", text)
	}
	for line := range strings.Lines(text) {
		if !strings.HasPrefix(line, "#") && len(strings.Fields(line)) != 2 {
			t.Errorf("earlier releases do not start with the line %q", line)
		}
	}
	if own, err := TokenOf(dir); own != admin || err != nil {
		t.Errorf("commands now use %q, %v", own, err)
	}
}

func TestAddToken_deletingEitherLineRevokes(t *testing.T) {
	for _, word := range []string{"alice~", "observe sha256:"} {
		dir := newKeys(t)
		token, err := AddToken(dir, "alice", Observe)
		if err != nil {
			t.Fatal(err)
		}
		session := sessionsOf(t, dir).Open(token)
		kept := slices.DeleteFunc(slices.Collect(strings.Lines(textOf(t, dir, Tokens))), func(line string) bool { return strings.Contains(line, word) })
		saveFile(t, dir, Tokens, []byte(strings.Join(kept, "")))
		s := sessionsOf(t, dir)
		if owner, _ := s.tokens.Check(token, Observe); owner != "" {
			t.Errorf("without the line with %q, the token still works", word)
		}
		for _, text := range []string{session, strings.TrimSuffix(session, nameMark)} {
			if owner, _ := s.Check(text, Observe); owner != "" {
				t.Errorf("without the line with %q, session %s still works", word, text)
			}
		}
	}
}

func TestTokens_expire(t *testing.T) {
	dir := newKeys(t)
	synctest.Test(t, func(t *testing.T) {
		end := time.Now().Add(time.Hour)
		token, err := NewToken{"alice", []Scope{Observe}, end}.Add(dir)
		if err != nil {
			t.Fatal(err)
		}
		s := sessionsOf(t, dir)
		session := s.Open(token)
		for _, want := range []string{"alice", ""} {
			time.Sleep(time.Hour - time.Second)
			byToken, _ := s.tokens.Check(token, Observe)
			bySession, _ := s.Check(session, Observe)
			if expired := s.tokens.Expired(token); byToken != want || bySession != want || expired.Equal(end) != (want == "") {
				t.Errorf("at %v, owners are %q and %q, expired at %v", time.Now(), byToken, bySession, expired)
			}
		}
	})
}

func TestTokens_callIncludesTools(t *testing.T) {
	for _, has := range Scopes {
		for _, need := range Scopes {
			want := has == need || has == Admin || has == Call && need == Tools
			if got := (grant{scopes: []Scope{has}}).allows(need); got != want {
				t.Errorf("%s allows %s: %t", has, need, got)
			}
		}
	}
}

func TestLongAddToken_amongAHundredThousand(t *testing.T) {
	testkit.Long(t)
	dir := newKeys(t)
	text := []byte(textOf(t, dir, Tokens))
	for i := range 100_000 {
		text = fmt.Appendf(text, "call sha256:%064x\n", i)
	}
	saveFile(t, dir, Tokens, text)
	token, err := NewToken{Owner: "last", Scopes: []Scope{Call}}.Add(dir)
	if err != nil {
		t.Fatal(err)
	}
	tokens, err := OpenTokens(dir)
	if err != nil {
		t.Fatal(err)
	}
	if _, allowed := tokens.Check(token, Call); !allowed {
		t.Error("the new token is refused")
	}
}

// A large file is not read every second, but a change is noticed even if it keeps the size.
func TestTokens_followsALargeFile(t *testing.T) {
	const first, second = "first-first-first", "other-other-other"
	dir, padding := t.TempDir(), strings.Repeat("#", maxFile)
	write := func(token string, year int) {
		saveFile(t, dir, Tokens, []byte("call "+token+"\n"+padding))
		at := time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC) // Before the time of the bubble.
		if err := os.Chtimes(filepath.Join(dir, Tokens), at, at); err != nil {
			t.Fatal(err)
		}
	}
	write(first, 1998)
	synctest.Test(t, func(t *testing.T) {
		tokens, err := OpenTokens(dir)
		if err != nil {
			t.Fatal(err)
		}
		write(second, 1999)
		time.Sleep(ReloadInterval)
		if _, allowed := tokens.Check(first, Call); allowed {
			t.Error("the revoked token still works")
		}
	})
}

func TestAddToken_writesNothingThatServersReject(t *testing.T) {
	testkit.SkipIfShort(t)
	for what, text := range map[string]string{
		"a wrong line": "observe " + looks + "\nwatch " + looks + "\n",
		"a full file":  "observe " + looks + "\n" + strings.Repeat("#", maxTokenFile-100),
	} {
		dir := t.TempDir()
		saveFile(t, dir, Tokens, []byte(text))
		if token, err := AddToken(dir, "alice", Call); err == nil || textOf(t, dir, Tokens) != text {
			t.Errorf("with %s: %q, %v, or the file has changed", what, token, err)
		}
	}
}

func TestKeys_asEditorsSaveThem(t *testing.T) {
	replace := func(pairs ...string) func(string) []byte {
		return func(text string) []byte { return []byte(strings.NewReplacer(pairs...).Replace(text)) }
	}
	for what, edit := range map[string]func(text string) []byte{
		"byte order mark":     func(text string) []byte { return []byte("\uFEFF" + text) },
		"UTF-16":              func(text string) []byte { return textfile.EncodeLike([]byte("\xFF\xFE"), "\uFEFF"+text) },
		"UTF-16, big-endian":  func(text string) []byte { return textfile.EncodeLike([]byte("\xFE\xFF"), "\uFEFF"+text) },
		"UTF-16 with no mark": func(text string) []byte { return textfile.EncodeLike([]byte("\xFF\xFE"), text) },
		"no last newline":     func(text string) []byte { return []byte(strings.TrimSpace(text)) },
		"CRLF":                replace("\n", "\r\n"),
		"CR":                  replace("\n", "\r"),
		"empty lines":         replace("\n", " \n\n\t"),
		"tabs":                replace(" ", "\t"),
		"no-break spaces":     replace(" ", "\u00A0"),
		"comments":            replace("\n", " # until May\n"),
		"spaces after commas": replace(",", ", "),
		"capitals":            replace("observe", "Observe", "sha256", "SHA256"),
	} {
		t.Run(what, func(t *testing.T) {
			dir := newKeys(t)
			own, _ := TokenOf(dir)
			alice, _ := AddToken(dir, "alice", Observe, Call)
			before, _ := OpenKeyring(dir, Node)
			for _, name := range []string{Node, Registrar, Tokens} {
				saveFile(t, dir, name, edit(textOf(t, dir, name)))
			}
			bob, err := AddToken(dir, "bob", Call)
			if err != nil {
				t.Fatal(err)
			}
			s := sessionsOf(t, dir)
			for token, scope := range map[string]Scope{own: Observe, alice: Call, bob: Call} {
				if _, allowed := s.tokens.Check(token, scope); !allowed {
					t.Errorf("%s is refused", token)
				}
			}
			if now, err := TokenOf(dir); now != own {
				t.Errorf("commands use %q, %v", now, err)
			}
			if ring, err := OpenKeyring(dir, Node); err != nil || !slices.Equal(ring.Fingerprints(), before.Fingerprints()) {
				t.Errorf("the key has changed: %v", err)
			}
			saveFile(t, dir, "own", edit(alice+"\n"))
			if own, err := ReadToken(filepath.Join(dir, "own")); own != alice {
				t.Errorf("a file with one token gives %q, %v", own, err)
			}
		})
	}
}

func TestTokens_inAnUnknownEncodingAreRefused(t *testing.T) {
	t.Parallel()
	const line = "call cl\xe9-0123456789abcdef\n"
	if _, err := parseTokens("# Ren\xe9e\nadmin " + looks + "\n" + line); !errors.Is(err, errEncoding) || !strings.HasPrefix(err.Error(), "line 3") {
		t.Errorf("a server gets %v", err)
	}
	for _, text := range []string{line, strings.TrimPrefix(line, "call ")} {
		if _, err := TokenIn(text); !errors.Is(err, errEncoding) {
			t.Errorf("a client gets %v", err)
		}
	}
}

// Whatever else is in a file, a line that is valid counts, and a token that is not there does not.
func FuzzParseTokens(f *testing.F) {
	hash := sha256.Sum256([]byte(looks))
	f.Add([]byte("observe, call " + looks + " expires=2027-01-31 # mine\r\n"))
	f.Add(fmt.Appendf(nil, "%v\ntools sha256:%x\n", label{"a", [4]byte(hash[:])}, hash))
	f.Add(textfile.EncodeLike([]byte("\xFF\xFE"), "\uFEFFadmin "+looks))
	f.Add(formatKeyring([][]byte{hash[:]}))
	const added = "added~" + labeledPrefix + "0123456789ABCDEF"
	f.Fuzz(func(t *testing.T, data []byte) {
		text := usertext.Decode(data)
		if ring, err := parseKeyring(text); err == nil && (len(ring) == 0 || len(ring) > maxKeys) {
			t.Fatalf("a ring of %d keys", len(ring))
		}
		sum := sha256.Sum256([]byte(added))
		table, _ := parseTokens(text)
		if _, allowed := table.check(credential{sum, "added", true}, Call); allowed && !strings.Contains(text, added) {
			t.Fatal("a token is allowed that is not there")
		}
		more, _ := NewToken{Owner: "added", Scopes: []Scope{Call}}.lines(sum)
		table, _ = parseTokens(text + "\n" + more)
		if owner, allowed := table.check(credential{sum, "added", true}, Call); owner != "added" || !allowed {
			t.Fatalf("the added token is that of %q, allowed %t", owner, allowed)
		}
	})
}

// Only a cookie that a registrar has made lets a browser in.
func FuzzSessions(f *testing.F) {
	dir := f.TempDir()
	if err := Create(dir); err != nil {
		f.Fatal(err)
	}
	token, _ := AddToken(dir, "alice", Observe)
	ring, _ := OpenKeyring(dir, Registrar)
	tokens, _ := OpenTokens(dir)
	s := NewSessions(ring, tokens)
	real := s.Open(token)
	f.Add(uint8(0), uint8(0), "")
	f.Add(uint8(0), uint8(10), "99999999999")
	f.Add(uint8(55), uint8(9), "admin")
	f.Fuzz(func(t *testing.T, at, length uint8, insert string) {
		from := min(int(at), len(real))
		cookie := real[:from] + insert + real[min(from+int(length), len(real)):]
		owner, isAdmin := s.Check(cookie, Admin)
		if end, _, _ := strings.Cut(real, "."); isAdmin || owner != "" && (owner != "alice" || !strings.HasPrefix(cookie, end+".")) {
			t.Fatalf("%q lets in %q, as admin: %t", cookie, owner, isAdmin)
		}
	})
}
