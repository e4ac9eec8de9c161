package notes

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/internal/base/statedir"
)

// DefaultPath returns the directory below root in which a node records its runs. Nodes that pass the same key get the
// same directory, so a restarted node finds its records. DefaultPath creates only root. In the directories of other
// keys, it removes the files that have been abandoned for 30 days.
func DefaultPath(root string, key ...string) (string, error) {
	if err := statedir.MakePrivate(root); err != nil {
		return "", err
	}
	// The name is a short hash of the key. NUL separates the parts, so that different keys give different texts.
	sum := sha256.Sum256([]byte(strings.Join(key, "\x00")))
	own := hex.EncodeToString(sum[:12])
	entries, err := os.ReadDir(root)
	for _, e := range entries {
		if e.IsDir() && e.Name() != own && isOld(e) {
			prune(filepath.Join(root, e.Name()))
		}
	}
	return filepath.Join(root, own), err
}

// prune removes the files in dir in which nodes recorded their runs, if they have long been unchanged and no live node
// has them locked. It also removes dir if that is then empty. What it cannot remove does no harm.
func prune(dir string) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		// Contains also matches the temporary files of interrupted writes, whose names go on after the suffix.
		isNotes := e.Type().IsRegular() && (strings.Contains(e.Name(), suffix) || strings.Contains(e.Name(), positionName))
		if isNotes && isOld(e) && isFree(path) {
			_ = os.Remove(path)
		}
	}
	_ = os.Remove(dir)
}

// isOld reports whether e has been unchanged for so long that its notes count as abandoned.
func isOld(e os.DirEntry) bool {
	info, err := e.Info()
	return err == nil && time.Since(info.ModTime()) > keepForeign
}

// isFree reports whether no process holds the lock of the file at path, as a live node does with the file in which it
// records its runs. It finds out by taking a shared lock. A file that cannot be opened does not count as free.
func isFree(path string) bool {
	disk, err := os.Open(path)
	if err != nil {
		return false
	}
	defer disk.Close()
	return !errors.Is(statedir.ShareFile(disk), statedir.ErrInUse)
}
