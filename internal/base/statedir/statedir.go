// Package statedir stores the state that a process needs after a restart, in the files of one directory.
package statedir

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

// maxSize limits the size of a state file. Load treats a larger file as damaged.
const maxSize = 16 << 20

// A Dir is a directory of files that belong to one process at a time.
type Dir struct{ path string }

// Open returns the directory at path, and creates it if needed. It fails if the directory is not writable, so that a
// process learns this at startup and not when it first saves its state.
func Open(path string) (*Dir, error) {
	if err := os.MkdirAll(path, 0o700); err != nil {
		return nil, fmt.Errorf("state directory: %w", err)
	}
	probe, err := os.CreateTemp(path, ".probe-*")
	if err != nil {
		return nil, fmt.Errorf("state directory %s cannot be written: %w", path, err)
	}
	if err := errors.Join(probe.Close(), os.Remove(probe.Name())); err != nil {
		return nil, fmt.Errorf("state directory %s: %w", path, err)
	}
	return &Dir{path}, nil
}

// MakePrivate creates a directory that only this user can enter. It refuses one that another user has put at path.
func MakePrivate(path string) error {
	if err := os.MkdirAll(path, 0o700); err != nil {
		return err
	}
	info, err := os.Lstat(path)
	if err != nil {
		return err
	}
	if !belongsTo(info, os.Geteuid()) {
		return fmt.Errorf("%s belongs to another user", path)
	}
	return os.Chmod(path, info.Mode().Perm()&0o700)
}

// MakePrivateFor creates a directory that only the user with that id can enter, which needs root. It refuses a link, and
// a directory that another user has put at path.
func MakePrivateFor(path string, uid int) error {
	err := os.Mkdir(path, 0o700)
	if err == nil {
		if err := os.Lchown(path, uid, -1); err != nil {
			return errors.Join(err, os.Remove(path)) // Otherwise it would keep that user out.
		}
		return nil
	}
	if info, statErr := os.Lstat(path); statErr == nil && info.IsDir() && belongsTo(info, uid) {
		return nil
	}
	return err
}

// Mkdir creates a directory that only the owner of its parent can enter, even if root creates it.
func Mkdir(path string) error {
	if err := os.Mkdir(path, 0o700); err != nil {
		return err
	}
	return giveToOwner(filepath.Dir(path), path)
}

// File returns the file of that name. It need not exist.
func (d *Dir) File(name string) *File { return &File{filepath.Join(d.path, name)} }

// FileAt returns the file at path, without checking or creating its directory.
func FileAt(path string) *File { return &File{path} }

// Install moves the file at from into d, under name. Unless keep is empty, the file that has that name moves to the path
// keep first. After it returns nil, both changes are on disk.
func (d *Dir) Install(from, name, keep string) error {
	target := filepath.Join(d.path, name)
	err := giveToOwner(d.path, from)
	if err == nil && keep != "" {
		err = os.Rename(target, keep)
	}
	if err != nil {
		return err
	}
	if err = os.Rename(from, target); err != nil && keep != "" {
		err = errors.Join(err, os.Rename(keep, target))
	}
	return errors.Join(err, Sync(d.path))
}

// A File holds state that is replaced atomically: after a crash it has either the old or the new content.
type File struct{ path string }

// ErrInUse means that another process has locked a file.
var ErrInUse = errors.New("another process uses it")

// Lock claims the file until the result is closed or the process ends. It does not wait: if another
// process has claimed the file, the error is [ErrInUse].
func (f *File) Lock() (io.Closer, error) {
	lock, err := os.OpenFile(f.lockPath(), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("lock state: %w", err)
	}
	if errors.Is(LockFile(lock), ErrInUse) || isUnlinked(lock) { // A file system without locks is used all the same.
		_ = lock.Close() // Nothing was written.
		return nil, fmt.Errorf("state directory %s: %w", filepath.Dir(f.path), ErrInUse)
	}
	_ = giveToOwner(filepath.Dir(f.path), lock.Name()) // If that fails, the owner's next Lock says so.
	return lock, nil
}

// lockPath returns the file that carries the lock. The state file cannot, because Save replaces it.
func (f *File) lockPath() string { return f.path + ".lock" }

// isUnlinked reports whether the last holder has removed the lock file since it was opened. A lock on it keeps nobody out.
func isUnlinked(lock *os.File) bool {
	opened, openedErr := lock.Stat()
	named, err := os.Stat(lock.Name())
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	return openedErr == nil && !os.SameFile(opened, named)
}

// AwaitLock claims the file (see [File.Lock]), waiting up to timeout for another process to release it.
func (f *File) AwaitLock(timeout time.Duration) (io.Closer, error) {
	const pause = 10 * time.Millisecond
	for deadline := time.Now().Add(timeout); ; time.Sleep(pause) {
		if lock, err := f.Lock(); !errors.Is(err, ErrInUse) || time.Now().After(deadline) {
			return lock, err
		}
	}
}

// A CorruptError says that a file does not hold what was saved.
type CorruptError struct {
	Path string
	Why  string
}

// Error names the file and what is wrong.
func (e *CorruptError) Error() string {
	return fmt.Sprintf("state file %s is damaged: %s", e.Path, e.Why)
}

// Load returns what was saved last, or nil if nothing was. If the file holds
// something else, the error is a [*CorruptError].
func (f *File) Load() ([]byte, error) {
	r, err := os.Open(f.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("load state: %w", err)
	}
	data, err := io.ReadAll(io.LimitReader(r, maxSize+1))
	if err = errors.Join(err, r.Close()); err != nil {
		return nil, fmt.Errorf("load state: %w", err)
	}
	sum, body, ok := bytes.Cut(data, []byte("\n"))
	switch {
	case len(data) > maxSize:
		return nil, &CorruptError{f.path, fmt.Sprintf("it is larger than %d bytes", maxSize)}
	case !ok || len(sum) != hex.EncodedLen(sha256.Size):
		return nil, &CorruptError{f.path, "it does not begin with a checksum"}
	case string(sum) != checksum(body):
		return nil, &CorruptError{f.path, "its checksum does not fit"}
	}
	return body, nil
}

// Save replaces the content of the file. After it returns nil, the data survives a crash of the process or the host.
func (f *File) Save(data []byte) error {
	if err := Replace(f.path, append([]byte(checksum(data)+"\n"), data...), 0o600); err != nil {
		return fmt.Errorf("save state: %w", err)
	}
	return nil
}

// Replace atomically replaces the file at path with data. After it returns nil, the new content is on disk.
func Replace(path string, data []byte, mode fs.FileMode) error {
	return ReplaceWith(path, mode, func(f *os.File) error { _, err := f.Write(data); return err })
}

// ReplacePrivate atomically replaces the file at path with data that only the owner of its directory may read, even if
// root writes it.
func ReplacePrivate(path string, data []byte) error {
	return ReplaceWith(path, 0o600, func(f *os.File) error {
		_, err := f.Write(data)
		return errors.Join(err, giveToOwner(filepath.Dir(path), f.Name()))
	})
}

// ReplaceWith atomically and durably replaces the file at path with what write puts into a new file. If write fails,
// the file at path stays as it is.
func ReplaceWith(path string, mode fs.FileMode, write func(*os.File) error) (err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("write %s: %w", path, err)
		}
	}()
	w, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+"-*")
	if err != nil {
		return err
	}
	if err = errors.Join(write(w), w.Chmod(mode), w.Sync(), w.Close()); err == nil {
		err = os.Rename(w.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(w.Name()))
	}
	return Sync(filepath.Dir(path))
}

// Sync flushes the directory at path, so that a rename in it survives a crash.
func Sync(path string) error {
	d, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

func checksum(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}
