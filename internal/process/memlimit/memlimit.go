// Package memlimit finds the memory limit of this process, and tells the Go runtime about it.
package memlimit

import (
	"io/fs"
	"os"
	"path"
	"runtime/debug"
	"strconv"
	"strings"
)

// Get returns how many bytes of memory the control groups of this process allow, or 0 if there is no limit.
// Containers and systemd's MemoryMax and MemoryHigh set such limits.
func Get() int64 { return read(os.DirFS("/")) }

// Apply makes the garbage collector work harder before the process reaches the limit of [Get]. Otherwise the heap
// may grow to twice of what is in use. GOMEMLIMIT takes precedence. Only commands call Apply: a library must not
// change the runtime of its host program.
func Apply() {
	if limit := Get(); limit > 0 && os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(limit / 4 * 3) // The rest is for the program's code, socket buffers and child processes.
	}
}

// none stands for "no limit". Version 1 of control groups reports an even larger number in that case.
const none = 1 << 62

// read reads the memory limits of control groups from the file system root. It returns the lowest limit of the
// process's group and those above it.
func read(root fs.FS) int64 {
	least := int64(none)
	groups, _ := fs.ReadFile(root, "proc/self/cgroup") // Other systems than Linux have none.
	for line := range strings.Lines(string(groups)) {
		_, rest, _ := strings.Cut(strings.TrimSpace(line), ":")
		controllers, group, _ := strings.Cut(rest, ":")
		mount, files := "sys/fs/cgroup", []string{"memory.max", "memory.high"} // Version 2.
		if strings.Contains(","+controllers+",", ",memory,") {
			mount, files = "sys/fs/cgroup/memory", []string{"memory.limit_in_bytes"}
		} else if controllers != "" {
			continue
		}
		// A container may have its own group mounted as the root. The directories of group do not exist then.
		for dir := path.Clean("/" + group); ; dir = path.Dir(dir) {
			for _, file := range files {
				text, _ := fs.ReadFile(root, path.Join(mount, dir, file))
				if limit, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64); err == nil && limit > 0 {
					least = min(least, limit)
				}
			}
			if dir == "/" {
				break
			}
		}
	}
	if least == none {
		return 0
	}
	return least
}
