//go:build unix

package archive

import (
	"io/fs"
	"os"
	"syscall"
)

// noWait is the flag with which a named pipe opens at once. For a regular file, it saves package os four system calls.
const noWait = syscall.O_NONBLOCK

// isForeign reports whether a file has several names, and another owner than the directory top.
//
// Such a file may be a hard link that a job made to another user's file, so it must not be fetched.
func isForeign(file, top fs.FileInfo) bool {
	f, ok1 := file.Sys().(*syscall.Stat_t)
	t, ok2 := top.Sys().(*syscall.Stat_t)
	if !ok1 || !ok2 {
		return false
	}
	return f.Nlink > 1 && f.Uid != t.Uid
}

var user = os.Geteuid()

// isReadable reports whether the permissions of a file leave no doubt that this process may read it. That holds if the
// process is root, if everybody may read the file, or if the process owns it and the owner may.
func isReadable(file fs.FileInfo) bool {
	if user == 0 || file.Mode()&0o444 == 0o444 {
		return true
	}
	s, ok := file.Sys().(*syscall.Stat_t)
	return ok && int(s.Uid) == user && file.Mode()&0o400 != 0
}
