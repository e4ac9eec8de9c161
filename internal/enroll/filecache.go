package enroll

import (
	"io/fs"
	"os"
	"path/filepath"
	"sync"
)

// A fileCache reads a file only when it has changed, so that a stranger's request costs little (E8). It does without the
// lock of the directory, so that strangers cannot hold up a revocation.
type fileCache[T any] struct {
	mu    sync.Mutex  // Guards what follows, and is held during a read.
	info  fs.FileInfo // It is nil if the file was missing.
	value *T
}

// get returns what read makes of the file with that name in dir, which the caller must not modify. After an error, it also
// returns the last good value, or nil.
func (c *fileCache[T]) get(dir, name string, read func(dir string) (*T, error)) (*T, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	info, _ := os.Stat(filepath.Join(dir, name)) // The read reports the error.
	// Each change replaces the file.
	isSameFile := info != nil && c.info != nil && os.SameFile(info, c.info)
	if isSameFile && info.Size() == c.info.Size() && info.ModTime().Equal(c.info.ModTime()) {
		return c.value, nil
	}
	value, err := read(dir)
	if err == nil {
		c.info, c.value = info, value
	}
	return c.value, err
}
