package process

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/tandem-actors/tandem/internal/process/shim"
)

// tmpPrefix begins the names of the temporary directories of trees.
const tmpPrefix = "tandem-job-"

// A tmpDir is the temporary directory of a tree. It is created and removed with the rights of the
// tree's user.
type tmpDir struct {
	path string
	user *shim.User    // May be nil.
	lock *os.File      // The directory itself. Its lock tells other processes that it is in use.
	kept []os.DirEntry // The entries that KeepTmp has recorded.
}

func newTmpDir(user *shim.User) (*tmpDir, error) {
	base, err := filepath.Abs(os.TempDir())
	if err != nil {
		return nil, err
	}
	d := &tmpDir{user: user}
	for range 3 { // RemoveOldTmps in another process may remove the directory before it is locked.
		d.path = filepath.Join(base, tmpPrefix+rand.Text()[:12])
		err = user.Do(func() (err error) {
			if err := os.Mkdir(d.path, 0o700); err != nil {
				return err
			}
			if d.lock, err = lockDir(d.path); err != nil {
				_ = os.Remove(d.path)
			}
			return err
		})
		if err == nil {
			return d, nil
		}
	}
	return nil, fmt.Errorf("%w; set $TMPDIR to a directory in which the program's user may create files", err)
}

func (d *tmpDir) remove() error {
	_ = d.lock.Close()
	return d.user.Do(func() error { return shim.RemoveAll(d.path) })
}

// RemoveOldTmps removes the temporary directories of trees whose shim and host were both killed. It skips those
// that this process may not remove.
func RemoveOldTmps() { removeOldTmps(os.TempDir()) }

func removeOldTmps(dir string) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		isOurs, _ := filepath.Match(tmpPrefix+"????????????", e.Name())
		if !isOurs || !e.IsDir() {
			continue
		}
		path := filepath.Join(dir, e.Name())
		_ = ownerOf(e).Do(func() error {
			lock, err := lockDir(path)
			if err != nil {
				return err
			}
			defer lock.Close()
			return shim.RemoveAll(path)
		})
	}
}

// KeepTmp records what the temporary directory of the tree holds now, so that ClearTmp leaves it. Both do
// nothing for a tree without a temporary directory, and they must not be called at the same time.
func (t *Tree) KeepTmp() error {
	d := t.reservation.tmp
	if d == nil {
		return nil
	}
	return d.user.Do(func() (err error) {
		d.kept, err = os.ReadDir(d.path)
		return err
	})
}

// ClearTmp removes the entries that were added to the temporary directory after KeepTmp.
func (t *Tree) ClearTmp() error {
	d := t.reservation.tmp
	if d == nil {
		return nil
	}
	return d.user.Do(func() error {
		if info, err := os.Lstat(d.path); err != nil || !info.IsDir() {
			return fmt.Errorf("the program has removed or replaced %s", d.path)
		}
		entries, err := os.ReadDir(d.path)
		for _, e := range entries {
			if !slices.ContainsFunc(d.kept, func(k os.DirEntry) bool { return k.Name() == e.Name() }) {
				err = errors.Join(err, shim.RemoveAll(filepath.Join(d.path, e.Name())))
			}
		}
		return err
	})
}
