package notes

import (
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// thisMachine returns what identifies this machine and its boot. On macOS, it reads no ids of hardware.
func thisMachine() (m machine) {
	m.Boot, _ = unix.Sysctl("kern.bootsessionuuid") // After an error, these stay empty.
	m.Name, _ = os.Hostname()
	return m
}

// locate returns what tells an open file in dir from its copies, or the zero value, which proves nothing, after an
// error. The directory's inode tells a hard link from its original, and the time of birth tells apart two files that
// had the same inode.
func locate(disk *os.File, dir string) provenance {
	fd := int(disk.Fd())
	var file, parent unix.Stat_t
	var system unix.Statfs_t
	if unix.Fstat(fd, &file) != nil || unix.Stat(dir, &parent) != nil || unix.Fstatfs(fd, &system) != nil {
		return provenance{}
	}
	return provenance{
		File:    fmt.Sprint(parent.Ino, file.Ino, file.Btim.Sec, file.Btim.Nsec),
		Device:  uint64(file.Dev),
		IsLocal: system.Flags&unix.MNT_LOCAL != 0,
	}
}

// reserve does nothing here. On Linux, it sets aside room, so that notes can still be written when the disk is full.
func reserve(*os.File, int64) {}

// birthOf returns zero here. On Linux, it returns when a file was made on its disk.
func birthOf(string) time.Time { return time.Time{} }
