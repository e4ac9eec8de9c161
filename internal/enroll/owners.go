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

	"github.com/tandem-actors/tandem/internal/base/keys"
)

// This file has the owners for which machines may work (E18). An operator edits their file on any server, and the
// ledger carries the edit to the others.

const (
	allOwners = "*"
	// maxOwnersSize keeps the ledger small enough to be shared.
	maxOwnersSize = 64 << 10
)

// An OwnerList is the latest edit of the file of owners. The zero value allows no owner.
type OwnerList struct {
	Lines  string `json:"lines"`  // Each has a name or allOwners.
	Edited int64  `json:"edited"` // In Unix milliseconds. It is later than each edit that its server knew.
}

// mergedWith returns the later of two edits. All servers break a tie in the same way.
func (l OwnerList) mergedWith(other OwnerList) OwnerList {
	if other.Edited > l.Edited || other.Edited == l.Edited && other.Lines > l.Lines {
		return other
	}
	return l
}

// IsOpenToMachines reports whether a machine that names owner may list and manage its work.
func (s *State) IsOpenToMachines(owner string) bool {
	lines, _ := readOwners(s.dir) // After an error, no owner is allowed, and the upkeep reports that.
	names := strings.Fields(lines)
	return keys.CheckOwner(owner) == nil && (slices.Contains(names, allOwners) || slices.Contains(names, owner))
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
	// The edit may be old: the server was down, or release 0.5.0 has dropped the list from the ledger.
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
