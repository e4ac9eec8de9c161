package keys

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestTokens_allowWhatTheirScopesSay(t *testing.T) {
	const (
		looks  = "looks-looks-looks"
		works  = "works-works-works"
		all    = "all-all-all-all-all"
		hidden = "hidden-hidden-hidden"
	)
	sum := sha256.Sum256([]byte(hidden))
	dir := t.TempDir()
	text := "# comment\n\nobserve " + looks + "\ncall,cancel " + works + "\r\nadmin " + all + "\nobserve sha256:" + hex.EncodeToString(sum[:]) + "\n"
	if err := os.WriteFile(filepath.Join(dir, Tokens), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	tokens, err := OpenTokens(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		token   string
		allowed string
		known   bool
	}{
		{looks, "observe", true},
		{works, "call cancel", true},
		{all, "observe call cancel admin", true},
		{hidden, "observe", true},
		{"", "", false},
		{looks + "x", "", false},
		{"sha256:" + hex.EncodeToString(sum[:]), "", false}, // Who reads the file of a server has no token.
	} {
		for _, scope := range []Scope{Observe, Call, Cancel, Admin} {
			owner, allowed := tokens.Check(tt.token, scope)
			if want := strings.Contains(tt.allowed, string(scope)); (owner != "") != tt.known || allowed != want {
				t.Errorf("%q for %s: owner %q, allowed %t, want %t, %t", tt.token, scope, owner, allowed, tt.known, want)
			}
		}
	}
	if token, err := TokenOf(dir); err != nil || token != all {
		t.Errorf("clients show %q, %v, want %q", token, err, all)
	}
}

func TestTokens_saysWhatIsWrong(t *testing.T) {
	const good = "good-good-good-good"
	for text, want := range map[string]string{
		"":                           "no token",
		good:                         "want scopes",
		"observe\n":                  "want scopes",
		"observe short":              "can be guessed",
		"observe,watch " + good:      `scope "watch"`,
		"admin sha256:12":            "64 hex digits",
		"admin " + good + " comment": "want scopes",
	} {
		path := filepath.Join(t.TempDir(), Tokens)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := OpenTokens(filepath.Dir(path)); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), good) {
			t.Errorf("%q: %v, want %q and no token", text, err, want)
		}
	}
}

func TestReadToken_fromAFileOfItsOwn(t *testing.T) {
	path := filepath.Join(t.TempDir(), "token")
	for text, want := range map[string]string{"one-token-alone\n": "one-token-alone", "\n": "", "observe sha256:00\n": ""} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := ReadToken(path); got != want || (err == nil) != (want != "") {
			t.Errorf("%q: %q, %v, want %q", text, got, err, want)
		}
	}
}

// TestTokens_refusesWhatIsNotInTheFile revokes one of two tokens in every way that leaves the file
// with an error.
func TestTokens_refusesWhatIsNotInTheFile(t *testing.T) {
	const kept, revoked = "kept-kept-kept-kept", "revoked-revoked-revoked"
	write := func(text string, mode os.FileMode) func(path string) error {
		return func(path string) error {
			return errors.Join(os.WriteFile(path, []byte(text), mode), os.Chmod(path, mode))
		}
	}
	for what, tt := range map[string]struct {
		change    func(path string) error
		keptWorks bool
		err       string
	}{
		"revoked":              {write("observe "+kept+"\n", 0o600), true, ""},
		"revoked, and a slip":  {write("observe "+kept+"\nobserve,wach "+revoked+"\n", 0o600), true, `line 2: scope "wach"`},
		"a slip before others": {write("observe\nobserve "+kept+"\n", 0o600), true, "line 1: want scopes"},
		"empty":                {write("", 0o600), false, "no token"},
		"deleted":              {os.Remove, false, "not exist"},
		"readable by all":      {write("observe "+kept+"\n", 0o644), false, "every user"},
	} {
		t.Run(what, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), Tokens)
			both := write("observe "+kept+"\nobserve "+revoked+"\n", 0o600)
			if err := both(path); err != nil {
				t.Fatal(err)
			}
			synctest.Test(t, func(t *testing.T) {
				tokens, err := OpenTokens(filepath.Dir(path))
				if err != nil {
					t.Fatal(err)
				}
				var log strings.Builder
				tokens.LogTo(slog.New(slog.NewTextHandler(&log, nil)))
				if err := tt.change(path); err != nil {
					t.Fatal(err)
				}
				for range 3 {
					time.Sleep(ReloadInterval)
					if owner, _ := tokens.Check(revoked, Observe); owner != "" {
						t.Error("the revoked token still works")
					}
					if owner, _ := tokens.Check(kept, Observe); (owner != "") != tt.keptWorks {
						t.Errorf("the other token is that of %q, want one: %t", owner, tt.keptWorks)
					}
				}
				if err := tokens.Err(); (err != nil) != (tt.err != "") || err != nil && !strings.Contains(err.Error(), tt.err) {
					t.Errorf("the error is %v, want %q", err, tt.err)
				}
				if err := both(path); err != nil {
					t.Fatal(err)
				}
				time.Sleep(ReloadInterval)
				if owner, _ := tokens.Check(kept, Observe); owner == "" || tokens.Err() != nil {
					t.Errorf("once it is mended, the token is that of %q: %v", owner, tokens.Err())
				}
				want := 0
				if tt.err != "" {
					want = 1
				}
				text := log.String()
				if strings.Count(text, "level=ERROR") != want || strings.Count(text, "level=INFO") != want || strings.Contains(text, revoked) || strings.Contains(text, kept) {
					t.Errorf("the log has %s, want %d errors, each mended once, and no token", text, want)
				}
			})
		})
	}
}

// TestTokens_waitsForWhoWritesTheFile replaces the file while a token is looked up, as an editor
// does that truncates it first, and as a mounted Secret may.
func TestTokens_waitsForWhoWritesTheFile(t *testing.T) {
	const token, other = "token-token-token-token", "other-other-other-other"
	for what, begin := range map[string]func(path string) error{
		"truncated":    func(path string) error { return os.Truncate(path, 0) },
		"half written": func(path string) error { return os.Truncate(path, int64(len("observe "+other+"\n"))) },
		"away":         os.Remove,
	} {
		t.Run(what, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), Tokens)
			write := func() error {
				return os.WriteFile(path, []byte("observe "+other+"\nobserve "+token+"\n"), 0o600)
			}
			if err := write(); err != nil {
				t.Fatal(err)
			}
			synctest.Test(t, func(t *testing.T) {
				tokens, err := OpenTokens(filepath.Dir(path))
				if err != nil {
					t.Fatal(err)
				}
				time.Sleep(ReloadInterval)
				if err := begin(path); err != nil {
					t.Fatal(err)
				}
				written := time.AfterFunc(rereadDelay/2, func() {
					if err := write(); err != nil {
						t.Error(err)
					}
				})
				defer written.Stop()
				if owner, _ := tokens.Check(token, Observe); owner == "" || tokens.Err() != nil {
					t.Errorf("the token is that of %q: %v", owner, tokens.Err())
				}
			})
		})
	}
}
