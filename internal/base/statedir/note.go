package statedir

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// A Tenure is the lock on a [File], whose holder may leave a note for the next holder. A note is given out once, and only
// if nobody has held the lock since it was left:
//
//   - Its writer removes the lock file. Whoever locks the file next creates that again, even a release without notes.
//   - It has the inode and the change time of an empty file, its seal. No copy of the directory has the same.
//   - It has the id of the boot, because a disk that was cloned or reset while the machine was off keeps both.
//
// Only a file system that returns to a snapshot within one boot shows a note twice.
type Tenure struct {
	io.Closer // Releases the lock.

	file *File
	boot string
}

// Take locks f (see [File.Lock]), and returns the note of its last holder, or nil. boot identifies the current boot of
// the system. If it is empty, there are no notes.
func (f *File) Take(boot string) (*Tenure, []byte, error) {
	_, err := os.Lstat(f.lockPath())
	wasLeft := errors.Is(err, fs.ErrNotExist)
	lock, err := f.Lock()
	if err != nil {
		return nil, nil, err
	}
	t := &Tenure{lock, f, boot}
	note := t.read()
	// People delete lock files after a crash, so the new one is not enough to void the note.
	if t.discard() != nil || !wasLeft {
		note = nil // The caller must be able to do without a note, so that is no error.
	}
	return t, note, nil
}

// Leave stores a note for the next holder. That may begin at once, so all that remains for the caller is to close t.
func (t *Tenure) Leave(note []byte) error {
	if t.boot == "" {
		return nil
	}
	if err := os.WriteFile(t.sealPath(), nil, 0o600); err != nil {
		return err
	}
	stamp, err := t.stamp()
	if err != nil {
		return err
	}
	if err := t.noteFile().Save(append(stamp, note...)); err != nil {
		return err
	}
	return os.Remove(t.file.lockPath())
}

// read returns the note, or nil if it is missing, damaged, or from another directory or boot.
func (t *Tenure) read() []byte {
	stamp, stampErr := t.stamp()
	data, loadErr := t.noteFile().Load()
	note, fits := bytes.CutPrefix(data, stamp)
	if stampErr != nil || loadErr != nil || !fits {
		return nil
	}
	return note
}

// discard removes the note. After it returns nil, that is on disk. It fails if there is none.
func (t *Tenure) discard() error {
	if err := errors.Join(os.Remove(t.sealPath()), os.Remove(t.noteFile().path)); err != nil {
		return err
	}
	return Sync(filepath.Dir(t.file.path))
}

// stamp returns the line with which a note must begin.
func (t *Tenure) stamp() ([]byte, error) {
	info, err := os.Lstat(t.sealPath())
	if err != nil {
		return nil, err
	}
	id, err := identify(info)
	return fmt.Appendf(nil, "%s %s\n", t.boot, id), err
}

func (t *Tenure) noteFile() *File { return &File{t.file.path + ".note"} }

func (t *Tenure) sealPath() string { return t.file.path + ".seal" }
