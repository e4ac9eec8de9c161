//go:build unix

package statedir

import (
	"errors"
	"os"
	"syscall"
)

// LockFile locks f until it is closed. It does not wait: the error is [ErrInUse] if the file is locked already. Any
// other error says that the file system has no locks.
func LockFile(f *os.File) error { return flock(f, syscall.LOCK_EX) }

// ShareFile locks f for reading until it is closed, without waiting; see [LockFile] for the errors. Several readers can
// hold the lock at once.
func ShareFile(f *os.File) error { return flock(f, syscall.LOCK_SH) }

func flock(f *os.File, how int) error {
	err := syscall.Flock(int(f.Fd()), how|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return ErrInUse
	}
	return err
}
