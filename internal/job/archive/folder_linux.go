package archive

import (
	"cmp"
	"errors"
	"io"
	"io/fs"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// A folder creates files in one directory. It calls the system itself, because the checks of an [os.Root] and the
// bookkeeping of an [os.File] add a third to the time for a small file. Its names have one element.
type folder struct {
	dir *os.File
	fd  int
}

// openFolder opens dir for direct system calls. The folder keeps the file, so that its descriptor stays open.
func openFolder(dir *os.Root) (*folder, error) {
	f, err := dir.Open(".")
	if err != nil {
		return nil, err
	}
	return &folder{f, int(f.Fd())}, nil
}

func (f *folder) close() { _ = f.dir.Close() } // It has no data of its own.

// create writes content to the new file name, using buffer to copy, and sets its mode and modification time. The access
// time is left alone.
func (f *folder) create(name string, content io.Reader, buffer []byte, mode fs.FileMode, modTime time.Time) error {
	fd, err := ignoringEINTR(func() (int, error) {
		// With O_EXCL, an existing name fails, so no symbolic link is followed.
		return unix.Openat(f.fd, name, unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL|unix.O_CLOEXEC, 0o600)
	})
	if err != nil {
		return err
	}
	_, err = io.CopyBuffer(descriptor(fd), content, buffer)
	_ = unix.Fchmod(fd, uint32(mode)) // Some file systems have no permissions.
	if failure := unix.Close(fd); err != nil || failure != nil {
		return cmp.Or(err, failure)
	}
	modified, err := unix.TimeToTimespec(modTime)
	if err == nil {
		_, err = ignoringEINTR(func() (int, error) {
			return 0, unix.UtimesNanoAt(f.fd, name, []unix.Timespec{{Nsec: unix.UTIME_OMIT}, modified}, unix.AT_SYMLINK_NOFOLLOW)
		})
	}
	return err
}

// renameIfFree renames from to to, unless that exists. It reports whether it has.
func (f *folder) renameIfFree(from, to string) bool {
	return unix.Renameat2(f.fd, from, f.fd, to, unix.RENAME_NOREPLACE) == nil
}

// A descriptor is an open file.
type descriptor int

// Write writes all of p, continuing after partial writes. A write that makes no progress is an error.
func (d descriptor) Write(p []byte) (int, error) {
	for rest := p; len(rest) > 0; {
		n, err := ignoringEINTR(func() (int, error) { return unix.Write(int(d), rest) })
		if n <= 0 {
			return len(p) - len(rest), cmp.Or(err, io.ErrShortWrite)
		}
		rest = rest[n:]
	}
	return len(p), nil
}

// ignoringEINTR repeats a system call that a signal has interrupted.
func ignoringEINTR(call func() (int, error)) (int, error) {
	for {
		if n, err := call(); !errors.Is(err, unix.EINTR) {
			return n, err
		}
	}
}
