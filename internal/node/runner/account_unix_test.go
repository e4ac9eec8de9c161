//go:build unix

package runner

import (
	"fmt"
	"maps"
	"os"
	"os/user"
	"path/filepath"
	"testing"
)

func TestAccount_getsWhatItLacksAndKeepsTheRest(t *testing.T) {
	t.Parallel()
	type variables = map[string]string
	tmp := t.TempDir()
	home := filepath.Join(tmp, fmt.Sprint("tandem-home-", os.Getuid()))
	for _, c := range []struct {
		account   *user.User
		has, want variables
	}{
		{nil, variables{"HOME": "/"}, variables{"USER": "tandem", "LOGNAME": "tandem", "HOME": home}},
		{nil, variables{"USER": "ann"}, variables{"HOME": home}},
		{nil, variables{"HOME": "/app"}, variables{"USER": "tandem", "LOGNAME": "tandem"}},
		{&user.User{HomeDir: "/nonexistent"}, nil, variables{"HOME": home}},
		{&user.User{HomeDir: "/home/app"}, nil, nil},
	} {
		got, err := missingVariables(c.account, func(name string) string { return c.has[name] }, tmp)
		if err != nil || !maps.Equal(got, c.want) {
			t.Errorf("account %v with %v gets %v, %v; want %v", c.account, c.has, got, err, c.want)
		}
	}
	if info, err := os.Stat(home); err != nil || info.Mode().Perm() != 0o700 {
		t.Errorf("the home is %v, %v; want a private directory", info, err)
	}
}

// Anyone can make files in /tmp, and workers run code that they find in their home.
func TestAccount_refusesAHomeThatOthersHaveMade(t *testing.T) {
	t.Parallel()
	makers := map[string]func(path string) error{"a link": func(path string) error { return os.Symlink(t.TempDir(), path) }}
	if os.Getuid() == 0 {
		makers["the directory of another user"] = func(path string) error {
			if err := os.Mkdir(path, 0o700); err != nil {
				return err
			}
			return os.Chown(path, 1, 1)
		}
	}
	for what, create := range makers {
		tmp := t.TempDir()
		if err := create(filepath.Join(tmp, fmt.Sprint("tandem-home-", os.Getuid()))); err != nil {
			t.Fatal(err)
		}
		if got, err := missingVariables(nil, func(string) string { return "" }, tmp); err == nil || got["HOME"] != "" {
			t.Errorf("%s: got %v, %v; want an error and no home", what, got, err)
		}
	}
}
