//go:build unix

package statedir

import (
	"errors"
	"os"
	"syscall"
)

// tryLock returns false if somebody else has locked f. A file system without locks stops nobody.
func tryLock(f *os.File) bool {
	return !errors.Is(syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB), syscall.EWOULDBLOCK)
}
