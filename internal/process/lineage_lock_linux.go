package process

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"github.com/tandem-actors/tandem/internal/process/shim"
)

// No process can look into another container. So a lineage in a container locks one byte of a file, at the offset of its
// tag, and all its shims and programs inherit that lock. A shim outlasts its tree, and so also stands for the processes
// that close their descriptors, unless it is killed.

// lockFiles holds the lock twice. A program can release the lock that it has inherited for all who share it, so shims also
// get one that they do not pass on.
type lockFiles struct{ ofPrograms, ofShims *os.File }

// lineageLock is nil unless this process has taken its lock. The files are never closed.
var lineageLock atomic.Pointer[lockFiles]

var errLockHeld = errors.New("some still run in another container; stop that")

// LockLineage lets a successor in another container tell when this process and its trees have ended, by a file in dir. It
// must be called before the first tree. It does nothing where a successor needs no lock, or if it has been called before.
func LockLineage(dir string) error {
	if l := OwnLineage(); l.Namespace == rootNamespace || l.EndsNamespace || l.Lock.Inode != 0 {
		return nil
	}
	return lockLineage(dir)
}

// lockLineage takes the lock of this process in dir, and makes new shims inherit it.
func lockLineage(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	ofPrograms, err := openLocked(dir)
	if err != nil {
		return err
	}
	ofShims, err := openLocked(dir)
	if err != nil || !lineageLock.CompareAndSwap(nil, &lockFiles{ofPrograms, ofShims}) {
		closeAll(ofPrograms, ofShims)
	}
	return err
}

// openLocked opens the file in dir, and locks the byte of this process.
func openLocked(dir string) (*os.File, error) {
	f, err := os.OpenFile(filepath.Join(dir, shim.LockFile), os.O_RDONLY|os.O_CREATE|unix.O_NOFOLLOW, 0o444)
	if err != nil {
		return nil, err
	}
	// Whatever the umask is, a node of another user must be able to open the file.
	_ = f.Chmod(0o444) // If another user has made the file, it has that mode already.
	if err := unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_RDLCK, Start: int64(baseTag), Len: 1}); err != nil {
		closeAll(f)
		return nil, os.NewSyscallError("lock "+f.Name(), err)
	}
	return f, nil
}

// ownLock describes the lock of this process. It is zero if there is none.
func ownLock() Lock {
	var info unix.Stat_t
	if f := lineageLock.Load(); f == nil || unix.Fstat(int(f.ofShims.Fd()), &info) != nil {
		return Lock{}
	}
	return Lock{Inode: info.Ino, Offset: int64(baseTag)}
}

// withLock returns the ExtraFiles of a shim together with the lock of this process, if there is one.
func withLock(files []*os.File) []*os.File {
	const index = shim.LockFD - 3
	lock := lineageLock.Load()
	if lock == nil || len(files) > index {
		return files
	}
	all := make([]*os.File, index+2)
	copy(all, files)
	all[index], all[index+1] = lock.ofPrograms, lock.ofShims
	return all
}

// checkFree returns nil if no process holds l any more. The error matches [ErrCannotTell] if its file is gone or was
// replaced.
func (l Lock) checkFree() error {
	f, err := os.Open(filepath.Join(l.Dir, shim.LockFile))
	if err != nil {
		return fmt.Errorf("%w: %w", ErrCannotTell, err)
	}
	defer f.Close()
	var info unix.Stat_t
	holder := unix.Flock_t{Type: unix.F_WRLCK, Start: l.Offset, Len: 1}
	switch err := errors.Join(unix.Fstat(int(f.Fd()), &info), unix.FcntlFlock(f.Fd(), unix.F_OFD_GETLK, &holder)); {
	case err != nil:
		return fmt.Errorf("%w: %w", ErrCannotTell, err)
	case info.Ino != l.Inode:
		return fmt.Errorf("%w: %s was replaced", ErrCannotTell, f.Name())
	case holder.Type != unix.F_UNLCK:
		return errLockHeld
	}
	return nil
}
