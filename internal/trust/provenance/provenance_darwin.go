package provenance

import (
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// ThisMachine returns what identifies this machine and its boot. On macOS, it reads no ids of hardware.
func ThisMachine() (m Machine) {
	m.Boot, _ = unix.Sysctl("kern.bootsessionuuid") // After an error, these stay empty.
	m.Name, _ = os.Hostname()
	return m
}

// Locate returns what tells an open file in dir from its copies, or the zero value, which proves nothing, after an
// error. The directory's inode tells a hard link from its original, and the time of birth tells apart two files that
// had the same inode.
func Locate(disk *os.File, dir string) Provenance {
	fd := int(disk.Fd())
	var file, parent unix.Stat_t
	var system unix.Statfs_t
	if unix.Fstat(fd, &file) != nil || unix.Stat(dir, &parent) != nil || unix.Fstatfs(fd, &system) != nil {
		return Provenance{}
	}
	return Provenance{
		File:    fmt.Sprint(parent.Ino, file.Ino, file.Btim.Sec, file.Btim.Nsec),
		Device:  uint64(file.Dev),
		IsLocal: system.Flags&unix.MNT_LOCAL != 0,
	}
}

// birthOf returns zero here. On Linux, it returns when a file was made on its disk.
func birthOf(string) time.Time { return time.Time{} }
