package usertext

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestClean(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		" é b\t\r\n":                      "é b",
		"\uFEFF\"a\" \r\n\x1a":            "a",
		"\xff\xfe\xe9\x00\r\x00\n\x00":    "é",
		"a\x00b\x00\r\x00\n\x00":          "ab",
		"\u200B' a '\u00A0":               "a",
		`""`:                              "",
		`"a","b"`:                         `"a","b"`,
		`"a'`:                             `"a'`,
		`"`:                               `"`,
		`"password='a'"`:                  `password='a'`,
		"\uFEFFa\r\n\uFEFFb\rc\xe9\r\n\n": "a\nb\nc\xe9",
	} {
		if got := Clean(text); got != want {
			t.Errorf("%q is %q, want %q", text, got, want)
		}
	}
}

func TestEnvDir_keepsADirectoryWithQuotesInItsName(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("DIR", "\"state\"\r")
	if got := EnvDir("DIR"); got != "state" {
		t.Errorf("a new directory is %q", got)
	}
	for _, earlier := range []string{`"state"`, "\"state\"\r"} {
		if err := os.Mkdir(earlier, 0o700); err != nil || EnvDir("DIR") != earlier {
			t.Errorf("got %q and %v, want %q", EnvDir("DIR"), err, earlier)
		}
	}
}

func TestReadFile_namesTheCauseButNotThePath(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "hush")
	wantError := func(cause string) {
		t.Helper()
		if _, err := ReadFile(path); err == nil || !strings.Contains(err.Error(), cause) || strings.Contains(err.Error(), "hush") {
			t.Errorf("got %v, want that it %s", err, cause)
		}
	}
	wantError("cannot be read")
	for cause, text := range map[string]string{"is empty": "\xff\xfe\r\x00\n\x00", "has more than": strings.Repeat("a", maxFile+1)} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		wantError(cause)
	}
}
