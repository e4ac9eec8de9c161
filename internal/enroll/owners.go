package enroll

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/internal/runproto/owners"
	"github.com/tandem-actors/tandem/internal/stored"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// This file has the owners for which machines may work (E18). An operator edits their file on any server, and the
// ledger carries the edit to the others.

const (
	allOwners     = "*" // It never includes logins.
	defaultOwners = allOwners + "\n"
	// maxOwnersSize keeps the ledger small enough to be shared.
	maxOwnersSize = 64 << 10
)

// An OwnerList is the latest edit of the file of owners. The zero value allows no owner.
type OwnerList struct {
	Lines  string `json:"lines"`  // Each has a name, allOwners or one of [stored.OwnerWords].
	Edited int64  `json:"edited"` // In Unix milliseconds. It is later than each edit that its server knew.
}

// mergedWith returns the later of two edits. All servers break a tie in the same way.
func (l OwnerList) mergedWith(other OwnerList) OwnerList {
	if other.Edited > l.Edited || other.Edited == l.Edited && other.Lines > l.Lines {
		return other
	}
	return l
}

// AccessOfMachines returns whether a machine that names owner may list and manage its work.
func (s *State) AccessOfMachines(owner string) owners.Access {
	lines := s.ownerLines()
	switch {
	case keys.CheckOwner(owner) != nil:
		return owners.Closed
	case lines[owner] && !slices.Contains(stored.OwnerWords, owner):
		return owners.Open
	case s.isLogin(owner):
		return owners.ClosedLogin
	case lines[allOwners]:
		return owners.Open
	}
	return owners.Closed
}

// ownerLines returns the lines of the file of owners. After an error there are none, and the upkeep reports that.
func (s *State) ownerLines() map[string]bool {
	lines, err := s.owners.getEdited(s.dir, ownersFile, func(dir string) (*map[string]bool, error) {
		text, err := readOwners(dir)
		lines := make(map[string]bool)
		for line := range strings.FieldsSeq(text) {
			lines[line] = true
		}
		return &lines, err
	})
	if err != nil {
		return nil
	}
	return *lines
}

// checkOwnersAndLogins returns the errors that the update which has returned l has ignored.
func (s *State) checkOwnersAndLogins(l *Ledger) error {
	_, failure := readOwners(s.dir)
	remembered, err := s.logins.get(s.dir, loginsFile, readLogins)
	if err == nil && len(*remembered) < len(l.Logins) {
		err = fmt.Errorf("%s cannot be written; check the disk", filepath.Join(s.dir, loginsFile))
	}
	return errors.Join(failure, err)
}

// readOwners returns the lines of the file in dir that allow an owner. A missing file has none.
func readOwners(dir string) (string, error) {
	text, err := readFile(dir, ownersFile, asText)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	var lines strings.Builder
	for line := range strings.Lines(text) {
		if name := strings.TrimSpace(line); name == allOwners || keys.CheckOwner(name) == nil {
			lines.WriteString(name + "\n")
		}
	}
	if lines.Len() > maxOwnersSize {
		return "", fmt.Errorf("%s has more than %d bytes of names; remove some", filepath.Join(dir, ownersFile), maxOwnersSize)
	}
	return lines.String(), nil
}

// editedOwners returns known, or the edit that the file has had since. An unreadable file counts as unchanged, because
// it must not hold up a revocation.
func (s *State) editedOwners(known OwnerList) OwnerList {
	lines, err := readOwners(s.dir)
	if err != nil || lines == known.Lines {
		return known
	}
	// The edit may have been made while the server was down.
	at := time.Now()
	if info, err := os.Stat(filepath.Join(s.dir, ownersFile)); err == nil {
		at = info.ModTime()
	}
	return OwnerList{lines, max(at.UnixMilli(), known.Edited+1)}
}

// followOwners gives the server the owners of seed. The caller has the lock.
func (s *State) followOwners(seed string) error {
	lines, err := readOwners(seed)
	if err != nil {
		return err
	}
	if own, err := readOwners(s.dir); err == nil && own == lines {
		return nil
	}
	return writeFile(s.dir, ownersFile, []byte(lines))
}
