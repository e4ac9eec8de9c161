package process

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/tandem-actors/tandem/internal/process/shim"
)

// coverList returns a file with the covers of v, for a shim.
func (v *view) coverList() (*os.File, error) {
	covers := make([]shim.Cover, len(v.secrets))
	for i, s := range v.secrets {
		covers[i] = shim.Cover{Path: s.path, Inode: s.id.inode, Files: v.filesIn(s)}
	}
	fd, err := unix.MemfdCreate("covers", unix.MFD_CLOEXEC) // Every user can read arguments, and stand-ins may have tokens.
	if err != nil {
		return nil, os.NewSyscallError("memfd_create", err)
	}
	list := os.NewFile(uintptr(fd), "covers")
	if _, err := list.WriteAt(shim.EncodeCovers(covers), 0); err != nil {
		closeAll(list)
		return nil, err
	}
	return list, nil
}

// filesIn returns the files that programs see in s.
func (v *view) filesIn(s secret) (files []shim.File) {
	add := func(path string, mode os.FileMode, content []byte) {
		name, isBelow := strings.CutPrefix(path, s.path+"/")
		if isBelow && !slices.ContainsFunc(files, func(f shim.File) bool { return f.Name == name }) {
			files = append(files, shim.File{Name: name, Mode: mode, Content: string(content)})
		}
	}
	for _, path := range v.hiding.Shown {
		if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() && holds(s.path, path) {
			content, _ := os.ReadFile(path) // Programs could not read it either.
			add(path, info.Mode().Perm()&0o444, content)
		}
	}
	if in := v.hiding.StandIn; in != nil {
		if dir := realPath(in.Dir); holds(s.path, dir) {
			for name, content := range in.Files() {
				add(filepath.Join(dir, name), 0o400, content)
			}
		}
	}
	return files
}

const mountTable = "/proc/self/mountinfo"

// mounts counts the changes of this process's mounts that copies of its namespace miss.
var mounts struct {
	mu      sync.Mutex // Guards version.
	version int
}

// watchedMounts returns a descriptor of the table of mounts, or -1 if the kernel passes new mounts on to copies, as it does
// under systemd. It lasts as long as the process. Go's poller would take the events of an os.File.
var watchedMounts = sync.OnceValue(func() int {
	if text, err := os.ReadFile(mountTable); err != nil || isRootShared(string(text)) {
		return -1
	}
	fd, _ := unix.Open(mountTable, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	return fd
})

// mountsVersion returns a number that changes with each mount that the shims which run miss.
func mountsVersion() int {
	mounts.mu.Lock()
	defer mounts.mu.Unlock()
	// Poll ignores -1. After an error, the next call sees the change.
	if n, _ := unix.Poll([]unix.PollFd{{Fd: int32(watchedMounts()), Events: unix.POLLPRI}}, 0); n > 0 {
		mounts.version++
	}
	return mounts.version
}

// isRootShared reports whether a table of mounts says that mounts below / reach other namespaces.
func isRootShared(table string) (isShared bool) {
	// Columns, see proc_pid_mountinfo(5).
	const (
		mountPoint = 4
		optional   = 6
	)
	for line := range strings.Lines(table) {
		if row := strings.Fields(line); len(row) > optional && row[mountPoint] == "/" {
			isShared = slices.ContainsFunc(row[optional:], func(field string) bool { return strings.HasPrefix(field, "shared:") })
		}
	}
	return isShared
}
