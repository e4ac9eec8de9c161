package process

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tandem-actors/tandem/internal/process/shim"
)

// delegateHint says how a process gets a control group in which it may set limits.
const delegateHint = "run it with Delegate=yes in a unit of systemd, or by: systemd-run --user --scope -p Delegate=yes"

// parents has, for each resource, the control group below which trees get theirs.
var parents = map[Resource]func() (parentGroup, error){
	Memory:    sync.OnceValues(func() (parentGroup, error) { return findParent("memory") }),
	Processes: sync.OnceValues(func() (parentGroup, error) { return findParent("pids") }),
}

type parentGroup struct {
	dir  string
	isV1 bool
}

// groupFor returns the control group that limits a resource for the tree with that tag.
func groupFor(r Resource, tag uint64) (dir string, isV1 bool, err error) {
	parent, err := parents[r]()
	return string(features{groups: parent.dir}.leaf(tag)), parent.isV1, err
}

// findParent returns the control group of this process that has the controller, ready for groups below it.
func findParent(controller string) (parentGroup, error) {
	if dir := ownGroupV1(controller); dir != "" {
		for _, path := range []string{dir, filepath.Join(dir, "tasks")} {
			if err := unix.Access(path, unix.W_OK); err != nil {
				return parentGroup{}, fmt.Errorf("this process may not change its control group: %s: %w; run it as root, with /sys/fs/cgroup mounted for writing", path, err)
			}
		}
		removeOldGroups(dir)
		return parentGroup{dir, true}, nil
	}
	m, err := findFeatures()
	if err != nil {
		return parentGroup{}, err
	}
	if m.groups == "" {
		return parentGroup{}, errors.New("this process cannot create control groups, which takes Linux 5.14 and a writable /sys/fs/cgroup; " + delegateHint)
	}
	if available, _ := os.ReadFile(filepath.Join(m.groups, "cgroup.controllers")); !slices.Contains(strings.Fields(string(available)), controller) {
		return parentGroup{}, fmt.Errorf("the control group of this process, %s, lacks the controller %s; %s", m.groups, controller, delegateHint)
	}
	return parentGroup{dir: m.groups}, enable(m.groups, controller)
}

// ownGroupV1 returns the directory of this process's control group, if the controller has version 1.
func ownGroupV1(controller string) string {
	text, _ := os.ReadFile("/proc/self/cgroup")
	for line := range strings.Lines(string(text)) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(fields) < 3 || !slices.Contains(strings.Split(fields[1], ","), controller) {
			continue
		}
		mount := filepath.Join("/sys/fs/cgroup", controller)
		if _, err := os.Stat(filepath.Join(mount, fields[2])); err != nil { // A container sees only its own group.
			return mount
		}
		return filepath.Join(mount, fields[2])
	}
	return ""
}

// hostGroup is the name of the control group to which this process moves, below its own.
const hostGroup = "tandem.host"

// enable lets the groups below dir, which has version 2, use a controller. The kernel allows that only
// if dir is the root or has no processes, so this process and its shims move to a group below it.
func enable(dir, controller string) (err error) {
	_, notFound := os.Stat(filepath.Join(dir, "cgroup.type")) // Only the root lacks it.
	for range 10 {                                            // Shims may start meanwhile.
		err = nil
		if notFound == nil {
			err = vacate(dir)
		}
		if err == nil {
			err = shim.WriteControl(filepath.Join(dir, "cgroup.subtree_control"), "+"+controller)
		}
		if !errors.Is(err, syscall.EBUSY) {
			break
		}
		time.Sleep(scanInterval)
	}
	return err
}

// vacate moves this process, its children, and each [Parent] and forked shim from dir to hostGroup. It moves nothing if
// dir has other processes, which are not ours to move.
func vacate(dir string) error {
	text, err := os.ReadFile(filepath.Join(dir, "cgroup.procs"))
	if err != nil {
		return err
	}
	own := strconv.Itoa(os.Getpid())
	others := slices.DeleteFunc(strings.Fields(string(text)), func(pid string) bool { return pid == own })
	for _, text := range others {
		pid, _ := strconv.Atoi(text)
		state, parent := shim.Stat(pid)
		isForeign := state != 0 && parent != os.Getpid() && baseOf(tagOf(pid)) != baseTag
		if isForeign || pid == 0 { // The kernel lists a process of another PID namespace as 0.
			return fmt.Errorf("this process shares its control group, %s, with others, such as process %d; %s", dir, pid, delegateHint)
		}
	}
	host := filepath.Join(dir, hostGroup)
	if err := os.Mkdir(host, 0o755); err != nil && !errors.Is(err, os.ErrExist) { // The mode of other control groups.
		return err
	}
	for _, pid := range append([]string{own}, others...) {
		if err := shim.WriteControl(filepath.Join(host, "cgroup.procs"), pid); err != nil && !errors.Is(err, syscall.ESRCH) {
			return err
		}
	}
	if len(others) > 0 { // The caller checks again, because they may have forked.
		return syscall.EBUSY
	}
	return nil
}

// removeOldGroups removes the groups of trees below dir that were left when a shim was killed with its
// host. The kernel removes no group that is in use.
func removeOldGroups(dir string) {
	old, _ := filepath.Glob(filepath.Join(dir, leafPrefix+"*"))
	for _, path := range old {
		// A younger group may be about to get its first process.
		if info, err := os.Stat(path); err == nil && time.Since(info.ModTime()) > time.Minute {
			_ = syscall.Rmdir(path)
		}
	}
}
