package enroll

import (
	"errors"
	"io/fs"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// This file remembers the name of every login (E19). The work of a login outlasts its tokens: the ledger drops expired
// ones, and people delete lines from the file of tokens. The names have a file of their own.

// Limit (cluster): Names of logins that the servers remember: {}. Beyond that, joined machines work only for the owners
// that `keys/owners` names.
const maxLogins = 200_000

// isLogin reports whether a token has or has had that name. If that is unknown, it reports true.
func (s *State) isLogin(name string) bool {
	remembered, err := s.logins.get(s.dir, loginsFile, readLogins)
	if err != nil || len(*remembered) >= maxLogins {
		return true
	}
	if _, ok := slices.BinarySearch(*remembered, name); ok {
		return true
	}
	// The next update remembers these.
	l, err := s.storedLedger()
	return err != nil || slices.Contains(s.listedNames(), name) || slices.ContainsFunc(l.Tokens, func(t Token) bool { return t.Owner == name })
}

// listedNames returns the names in the file of tokens. If that cannot be read, its tokens do not work either.
func (s *State) listedNames() []string {
	names, _ := s.listed.get(s.dir, keys.Tokens, func(dir string) (*[]string, error) {
		names, err := keys.NamesIn(dir)
		return &names, err
	})
	if names == nil {
		return nil
	}
	return *names
}

// readLogins returns the sorted names of the file in dir. A missing file has none.
func readLogins(dir string) (*[]string, error) {
	text, err := readFile(dir, loginsFile, asText)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return new(loginsOf(strings.Fields(text), nil)), nil
}

// loginsOf returns names and those of tokens, sorted and each once.
func loginsOf(names []string, tokens []Token) (all []string) {
	all = slices.Clone(names)
	for _, t := range tokens {
		all = append(all, t.Owner)
	}
	all = slices.DeleteFunc(all, func(name string) bool { return keys.CheckOwner(name) != nil })
	slices.Sort(all)
	if all = slices.Compact(all); len(all) == 0 {
		return nil
	}
	return all[:min(len(all), maxLogins)]
}

// rememberLogins adds the names of the files to l, and saves them all. The caller has the lock.
func (s *State) rememberLogins(l *Ledger) error {
	remembered, err := s.logins.get(s.dir, loginsFile, readLogins)
	if err != nil {
		return err
	}
	l.Logins = loginsOf(slices.Concat(l.Logins, *remembered, s.listedNames()), nil)
	if slices.Equal(l.Logins, *remembered) {
		return nil
	}
	return writeFile(s.dir, loginsFile, []byte(strings.Join(l.Logins, "\n")+"\n"))
}
