package server

import (
	"crypto/rand"
	"errors"
	"io"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/internal/base/statedir"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// This file gives a copy without state a directory for its keys. Nothing in it must outlast the copy.

const (
	sharedMemory  = "/dev/shm"
	rootPrefix    = "tandem-copies-"
	scratchPrefix = "copy-"
	// notesDir is beside the scratch directories. By its notes, the next copy on this machine kills the jobs of a dead one.
	notesDir = "notes"
	// scratchLock is locked in each scratch directory while its copy runs, and in their root while a copy makes its own.
	scratchLock = "copy"
	// rootTimeout is how long a copy waits for others that start at the same time.
	rootTimeout = 30 * time.Second
)

// ScratchRoot returns the directory that has the scratch directories of this user's copies. It prefers memory.
// Docker and Kubernetes leave /dev/shm writable under a read-only root.
func ScratchRoot() (string, error) {
	var failures []string
	for _, base := range []string{sharedMemory, os.Getenv("XDG_RUNTIME_DIR"), os.TempDir()} {
		if _, err := os.Stat(base); err != nil {
			continue
		}
		root := filepath.Join(base, rootPrefix+strconv.Itoa(os.Geteuid()))
		err := statedir.MakePrivate(root)
		if err == nil {
			_, err = statedir.Open(root)
		}
		if err == nil {
			return root, nil
		}
		failures = append(failures, err.Error())
	}
	const hint = "let it write to /dev/shm, or name another directory in $XDG_RUNTIME_DIR; it need not last"
	return "", usererr.Errorf(usererr.Failed, hint, "this copy has no place for its keys: %s", strings.Join(failures, "; "))
}

// ScratchRootOf returns the usual [ScratchRoot] of another user, or "". It creates that if it is missing, because only
// what exists can be hidden from jobs. It needs root.
func ScratchRootOf(name string) string {
	other, err := user.Lookup(name)
	if err != nil {
		return ""
	}
	root := filepath.Join(sharedMemory, rootPrefix+other.Uid)
	if uid, err := strconv.Atoi(other.Uid); err != nil || statedir.MakePrivateFor(root, uid) != nil {
		return "" // No copy of that user can have keys there.
	}
	return root
}

// ScratchesIn returns the directories of the copies in root, which is a [ScratchRoot] or empty.
func ScratchesIn(root string) (dirs []string) {
	entries, _ := os.ReadDir(root) // Jobs could not list it either.
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), scratchPrefix) {
			dirs = append(dirs, filepath.Join(root, e.Name()))
		}
	}
	return dirs
}

// A scratch is the directory of one copy.
type scratch struct {
	path string
	lock io.Closer
}

// newScratch makes a directory in root, and removes those of dead copies. The caller must close the result.
func newScratch(root string) (s scratch, err error) {
	turn, err := lockIn(root).AwaitLock(rootTimeout) // Otherwise a new directory would look dead until it is locked.
	if err != nil {
		return s, err
	}
	defer turn.Close() //nolint:errcheck // Nothing was written.
	entries, err := os.ReadDir(root)
	if err != nil {
		return s, err
	}
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), scratchPrefix) {
			continue
		}
		dead := scratch{path: filepath.Join(root, e.Name())}
		if dead.lock, err = lockIn(dead.path).Lock(); err == nil {
			_ = dead.Close() // The next copy tries again.
		}
	}
	s.path = filepath.Join(root, scratchPrefix+strings.ToLower(rand.Text()[:12]))
	if err := os.Mkdir(s.path, 0o700); err != nil {
		return s, err
	}
	s.lock, err = lockIn(s.path).Lock()
	return s, err
}

func lockIn(dir string) *statedir.File { return statedir.FileAt(filepath.Join(dir, scratchLock)) }

// check returns an error if somebody has removed the directory, as systemd may do when its user logs out.
func (s scratch) check() error {
	if _, err := os.Stat(s.path); errors.Is(err, fs.ErrNotExist) {
		return usererr.Errorf(usererr.Failed, "start it again; if systemd has done that, set RemoveIPC=no", "this copy has lost %s, which had its keys", s.path)
	}
	return nil
}

// Close removes the directory.
func (s scratch) Close() error { return errors.Join(os.RemoveAll(s.path), s.lock.Close()) }
