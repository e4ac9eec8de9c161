package process

import (
	"os/exec"
	"path/filepath"
	"sync"
	"time"
)

// pathTime is how long a program that was found in $PATH is not searched for again.
const pathTime = 100 * time.Millisecond

// A pathCache remembers the latest search in $PATH, which takes a system call for each directory. The zero pathCache
// is ready for use.
type pathCache struct {
	mu         sync.Mutex // Guards what follows.
	name, path string
	found      time.Time
}

// find returns the file of a program, as [exec.Command] finds it.
func (c *pathCache) find(name string) (path string, err error) {
	if filepath.Base(name) != name {
		return name, nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if name == c.name && time.Since(c.found) < pathTime {
		return c.path, nil
	}
	if path, err = exec.LookPath(name); err == nil {
		c.name, c.path, c.found = name, path, time.Now()
	}
	return path, err
}
