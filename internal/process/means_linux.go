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

// shimVar names the file of the shim, if it does not lie beside the program.
const shimVar = "TANDEM_SHIM"

// Means are what this machine has to hold trees. The kernel and the files do
// not change while a process runs, so they are looked for once.
type means struct {
	shim      string // the file
	restricts bool   // whether that takes shim.Restrictions
	groups    string // the control group in which trees can have theirs; else empty
}

var findMeans = sync.OnceValues(func() (means, error) {
	path, err := shimPath()
	if err != nil {
		return means{}, err
	}
	m := means{shim: path, restricts: path == self || contains(path, shim.Restricts), groups: ownGroup()}
	if !m.groupsWork() {
		m.groups = ""
	}
	return m, nil
})

// shimPath returns what the environment names, or the file "shim" beside this
// program, or this program, see init. Another one's shim, or one of another
// version, does not count.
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

func isShim(path string) bool { return contains(path, shim.Usage) }

func contains(path, text string) bool {
	b, err := os.ReadFile(path)
	return err == nil && bytes.Contains(b, []byte(text))
}

// ownGroup returns the directory of the control group, version 2, that this
// process is in, if it is to be seen.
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
func (m means) leaf(mark uint64) shim.Leaf {
	if m.groups == "" {
		return ""
	}
	return shim.Leaf(filepath.Join(m.groups, leafPrefix+strconv.FormatUint(mark, 36)))
}

// groupsWork tries whether a process can be started in a new group, and killed
// with it: it takes a writable file system, and a kernel since Linux 5.14.
func (m means) groupsWork() bool {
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
	try.Args = []string{shim.Name} // It has nothing to do, and says so.
	try.SysProcAttr = &syscall.SysProcAttr{UseCgroupFD: true, CgroupFD: fd}
	err = try.Start()
	_ = syscall.Close(fd)
	if err != nil {
		return false
	}
	_ = try.Wait()
	return leaf.Kill() == nil
}
