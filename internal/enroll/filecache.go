package enroll

import (
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"
)

// A fileCache reads a file only when it has changed, so that a stranger's request costs little (E8). It does without the
// lock of the directory, so that strangers cannot hold up a revocation.
type fileCache[T any] struct {
	mu    sync.Mutex  // Guards what follows, and is held during a read.
	info  fs.FileInfo // It is nil if the file was missing, or had not settled.
	value *T
}

// get returns what read makes of the file with that name in dir, which the caller must not modify. After an error, it also
// returns the last good value, or nil.
func (c *fileCache[T]) get(dir, name string, read func(dir string) (*T, error)) (*T, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.getLocked(dir, name, read)
}

// settleTime is the longest time in which a file system gives two writes the same date.
const settleTime = 2 * time.Second

// getEdited is get for a file that people change in place. An edit may keep its size, and also its date if it follows
// another closely. So the file is read each time until it has settled.
func (c *fileCache[T]) getEdited(dir, name string, read func(dir string) (*T, error)) (*T, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	before := time.Now()
	value, err := c.getLocked(dir, name, read)
	if c.info != nil && before.Sub(c.info.ModTime()) <= settleTime {
		c.info = nil
	}
	return value, err
}

func (c *fileCache[T]) getLocked(dir, name string, read func(dir string) (*T, error)) (*T, error) {
	info, _ := os.Stat(filepath.Join(dir, name)) // The read reports the error.
	isSameFile := info != nil && c.info != nil && os.SameFile(info, c.info)
	isAsReadable := isSameFile && info.Mode() == c.info.Mode()
	if isAsReadable && info.Size() == c.info.Size() && info.ModTime().Equal(c.info.ModTime()) {
		return c.value, nil
	}
	value, err := read(dir)
	if err == nil {
		c.info, c.value = info, value
	}
	return c.value, err
}
