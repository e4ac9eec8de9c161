//go:build unix

package statedir

import (
	"os"
	"syscall"
)

// giveToOwner makes the file at path belong to the owner of dir, if this process is root. Otherwise the user who
// usually works in dir could not open a file that root has made there.
func giveToOwner(dir, path string) error {
	info, err := os.Stat(dir)
	if err != nil {
		return err
	}
	if owner, ok := info.Sys().(*syscall.Stat_t); ok && os.Geteuid() == 0 && owner.Uid != 0 {
		return os.Lchown(path, int(owner.Uid), int(owner.Gid))
	}
	return nil
}

// belongsTo reports whether a file belongs to the user with that id.
func belongsTo(info os.FileInfo, uid int) bool {
	owner, ok := info.Sys().(*syscall.Stat_t)
	return ok && int(owner.Uid) == uid
}
