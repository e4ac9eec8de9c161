//go:build !linux

package archive

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"time"
)

// A folder creates files in one directory. Its names have one element.
type folder struct{ dir *os.Root }

func openFolder(dir *os.Root) (*folder, error) { return &folder{dir}, nil }

func (*folder) close() {}

// create writes content to the new file name, and sets its mode and modification time. It fails if name exists.
func (f *folder) create(name string, content io.Reader, buffer []byte, mode fs.FileMode, modTime time.Time) error {
	file, err := f.dir.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	// The wrapper hides the file's ReadFrom, which would ignore buffer and allocate its own.
	_, err = io.CopyBuffer(struct{ io.Writer }{file}, content, buffer)
	_ = file.Chmod(mode) // Some file systems have no permissions.
	if err = errors.Join(err, file.Close()); err != nil {
		return err
	}
	return f.dir.Chtimes(name, time.Time{}, modTime)
}

// renameIfFree reports false, because looking and renaming are two steps here.
func (*folder) renameIfFree(_, _ string) bool { return false }
