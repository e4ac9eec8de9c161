package provenance

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// hostPIDs names the PID namespace outside of all containers. The kernel has a constant for its number.
const hostPIDs = "pid:[4026531836]"

// localSystems are the types of file systems that one machine mounts at a time.
var localSystems = []uint32{
	unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, unix.F2FS_SUPER_MAGIC, unix.BCACHEFS_SUPER_MAGIC,
	unix.OVERLAYFS_SUPER_MAGIC, unix.TMPFS_MAGIC, zfsMagic,
}

const zfsMagic = 0x2fc12fc1

// ThisMachine returns what identifies this machine and its boot. What this user cannot read stays empty.
func ThisMachine() Machine {
	m := Machine{
		Boot:  textOf("/proc/sys/kernel/random/boot_id"),
		ID:    textOf("/etc/machine-id"),
		Board: textOf("/sys/class/dmi/id/product_uuid"),
	}
	// Use the host name only outside containers, since a container's name says nothing about the machine.
	if pids, _ := os.Readlink("/proc/self/ns/pid"); pids == hostPIDs {
		m.Name, _ = os.Hostname()
	}
	// Only the permanent addresses of physical network cards identify a machine.
	for _, device := range glob("/sys/class/net/*/device") {
		const builtIn = "0"
		if card := filepath.Dir(device); textOf(card+"/addr_assign_type") == builtIn {
			m.Cards = appendText(m.Cards, card+"/address")
		}
	}
	for _, disk := range glob("/sys/block/*") {
		// Where the serial number of a disk is depends on its driver.
		for _, name := range []string{"/serial", "/wwid", "/device/wwid"} {
			m.Disks = appendText(m.Disks, disk+name)
		}
	}
	return m
}

func glob(pattern string) []string {
	paths, _ := filepath.Glob(pattern) // The patterns are valid.
	return paths
}

// textOf returns the content of a file, or "" if it cannot be read.
func textOf(path string) string {
	data, _ := os.ReadFile(path)
	return strings.TrimSpace(string(data))
}

// appendText appends the content of the file at path, unless that is empty or cannot be read.
func appendText(texts []string, path string) []string {
	if text := textOf(path); text != "" {
		return append(texts, text)
	}
	return texts
}

// Locate returns what tells an open file in dir from its copies. The directory's inode tells a hard link from its
// original, and the time of birth tells apart two files that had the same inode. After an error it returns the zero
// value, with which the file proves nothing about the node that wrote it.
func Locate(disk *os.File, dir string) Provenance {
	fd := int(disk.Fd())
	var file, parent unix.Stat_t
	var system unix.Statfs_t
	if unix.Fstat(fd, &file) != nil || unix.Stat(dir, &parent) != nil || unix.Fstatfs(fd, &system) != nil {
		return Provenance{}
	}
	// If the file proves that the node that wrote it crashed, the processes named in it are killed. Root must not trust
	// another user's file for that.
	if os.Geteuid() == 0 && file.Uid != 0 {
		return Provenance{}
	}
	var more unix.Statx_t
	// If the file system has no time of birth, it stays zero.
	_ = unix.Statx(fd, "", unix.AT_EMPTY_PATH, unix.STATX_BTIME, &more)
	p := Provenance{
		File:    fmt.Sprint(parent.Ino, file.Ino, more.Btime.Sec, more.Btime.Nsec),
		IsLocal: slices.Contains(localSystems, uint32(system.Type)),
	}
	// A container's overlay gets a new device number with each start, so that is left out.
	if uint32(system.Type) != unix.OVERLAYFS_SUPER_MAGIC {
		p.Device = uint64(file.Dev)
	}
	return p
}

// birthOf returns when the file at path was made on its disk, or zero if that is unknown.
func birthOf(path string) time.Time {
	var file unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_BTIME, &file) != nil || file.Mask&unix.STATX_BTIME == 0 {
		return time.Time{}
	}
	return time.Unix(file.Btime.Sec, int64(file.Btime.Nsec))
}
