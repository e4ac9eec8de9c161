package process

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"

	"github.com/tandem-actors/tandem/internal/process/shim"
)

// shimVar is the environment variable with the path of the shim, for a shim that is not beside the program.
const shimVar = "TANDEM_SHIM"

// features describes what this machine offers to contain trees. The kernel and the files do not change while a
// process runs, so they are detected once.
type features struct {
	shim   string // the path of the shim
	groups string // the control group below which trees get theirs; empty if there is none
}

var findFeatures = sync.OnceValues(detectFeatures)

func detectFeatures() (features, error) {
	path, err := shimPath()
	if err != nil {
		return features{}, err
	}
	m := features{shim: path, groups: ownGroup()}
	if !m.groupsWork() {
		m.groups = ""
	}
	return m, nil
}

// shimPath returns the path in $TANDEM_SHIM, or else the file "shim" beside this program, or else this program
// itself (see the init of package shim). A file that is not a shim of this protocol version is an error in $TANDEM_SHIM, and is
// ignored beside the program.
func shimPath() (string, error) {
	if path := os.Getenv(shimVar); path != "" {
		if !isShim(path) {
			return "", fmt.Errorf("%s=%s: no shim of this version (%s)", shimVar, path, shim.Name)
		}
		return path, nil
	}
	if program, err := os.Executable(); err == nil {
		if path := filepath.Join(filepath.Dir(program), "shim"); isShim(path) {
			return path, nil
		}
	}
	return self, nil
}

// self is the file of this program.
const self = "/proc/self/exe"

// isShim reports whether the file is a shim of this protocol version, by the usage text that it contains.
func isShim(path string) bool { return contains(path, shim.Usage) }

// searchBlock is how many bytes contains reads at once. A whole shim has megabytes, which would stay in an idle node's heap.
const searchBlock = 64 << 10

// contains reports whether the file has text, which must be shorter than searchBlock.
func contains(path, text string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	block := make([]byte, searchBlock)
	for at := int64(0); ; at += int64(searchBlock - len(text)) { // Blocks overlap, so one of them has the whole text.
		n, err := f.ReadAt(block, at)
		if found := bytes.Contains(block[:n], []byte(text)); found || err != nil {
			return found
		}
	}
}

// ownGroup returns the directory of this process's control group (version 2), or "" if that is not mounted.
func ownGroup() string {
	path := field("/proc/self/cgroup", "0::")
	for _, mount := range []string{"/sys/fs/cgroup", "/sys/fs/cgroup/unified"} {
		if _, err := os.Stat(filepath.Join(mount, "cgroup.controllers")); err == nil && path != "" {
			return filepath.Join(mount, path)
		}
	}
	return ""
}

// leafPrefix begins the names of the groups of trees.
const leafPrefix = "tandem-"

// leaf returns the control group for a tree.
func (m features) leaf(tag uint64) shim.Leaf {
	if m.groups == "" {
		return ""
	}
	return shim.Leaf(filepath.Join(m.groups, leafPrefix+strconv.FormatUint(tag, 36)))
}

// groupsWork tests whether a process can be started in a new control group, and the group be killed. That needs
// a writable file system, and Linux 5.14 or later.
func (m features) groupsWork() bool {
	if m.groups == "" {
		return false
	}
	removeOldGroups(m.groups)
	leaf := m.leaf(rand.Uint64())
	fd, err := leaf.Open()
	if err != nil {
		return false
	}
	defer leaf.Remove()
	try := exec.Command(m.shim)
	try.Args = []string{shim.Name} // Without a job, the shim exits at once.
	try.SysProcAttr = &syscall.SysProcAttr{UseCgroupFD: true, CgroupFD: fd}
	err = try.Start()
	_ = syscall.Close(fd)
	if err != nil {
		return false
	}
	_ = try.Wait()
	return leaf.Kill() == nil
}
