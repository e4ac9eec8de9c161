package shim

import (
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// Shared memory, semaphores and joblib's folders outlast their processes. So Python starts a resource tracker: a
// process that removes them when all of their users have died. The shim kills trackers last. It removes nothing itself,
// because it may have more rights than the program, or see other files.
//
// Any process can look like a tracker. That gains it trackerTime at most, and no time beyond a deadline. The tree is not
// reported as gone before its trackers are.
const (
	// Limit (pools): Cleanup by Python's resource trackers, after the other processes were killed: {}. The trackers are
	// killed too, and shared memory may stay.
	trackerTime = time.Second
	// maxSearched is how many processes are searched for trackers, so that a tree cannot delay its end by forking.
	maxSearched = 1024
)

// spareTrackers reports whether the tree, which is ending, has trackers that may go on. It updates t.trackers.
func (t *tree) spareTrackers() bool {
	if t.deadlines.isDue() {
		t.trackers, t.hasSearched = nil, true
	}
	if t.hasSearched {
		t.trackers = slices.DeleteFunc(t.trackers, func(pid int) bool { return !t.isTracker(pid) })
		return len(t.trackers) > 0
	}
	t.trackers, t.hasSearched = t.findTrackers(), true
	if len(t.trackers) == 0 {
		return false
	}
	t.deadlines.endBy(bootTime() + int64(trackerTime))
	// The others are killed one by one. They are stopped first, so that none reacts to the death of its parent.
	if !t.exited {
		_ = syscall.Kill(-t.program, syscall.SIGSTOP)
	}
	for _, pid := range t.trackers {
		_ = syscall.Kill(pid, syscall.SIGCONT)
	}
	return true
}

// findTrackers returns the trackers among the descendants of the shim.
func (t *tree) findTrackers() (trackers []int) {
	seen := make(map[int]bool)
	for range 2 { // A process whose parent dies during the first search is a child of the shim in the second.
		for queue := Children(); len(queue) > 0 && len(seen) < maxSearched; queue = queue[1:] {
			pid := queue[0]
			if seen[pid] {
				continue
			}
			seen[pid] = true
			if t.isTracker(pid) {
				trackers = append(trackers, pid)
			}
			children, _ := listedChildren(strconv.Itoa(pid))
			queue = append(queue, children...)
		}
	}
	return trackers
}

// isTracker reports whether a process looks like the resource tracker of multiprocessing, or of a library that has
// copied it, such as loky. A tracker has no children, so it shelters no other process.
func (t *tree) isTracker(pid int) bool {
	name := strconv.Itoa(pid)
	// The signals come first, because reading the command line of a process that is stuck in the kernel can block.
	if pid == t.program || !ignoresLadder(name) {
		return false
	}
	command, _ := os.ReadFile("/proc/" + name + "/cmdline")
	_, code, _ := strings.Cut(string(command), "\x00-c\x00from ")
	children, _ := listedChildren(name)
	return strings.Contains(code, ".resource_tracker import main;") && len(children) == 0
}

// ignoresLadder reports whether the process with that name in /proc ignores or blocks both SIGINT and SIGTERM. A tracker
// blocks them while it starts.
func ignoresLadder(name string) bool {
	const both = 1<<(syscall.SIGINT-1) | 1<<(syscall.SIGTERM-1)
	status, _ := os.ReadFile("/proc/" + name + "/status")
	var signals uint64
	for line := range strings.Lines(string(status)) {
		if key, value, _ := strings.Cut(line, ":"); key == "SigIgn" || key == "SigBlk" {
			mask, _ := strconv.ParseUint(strings.TrimSpace(value), 16, 64)
			signals |= mask
		}
	}
	return signals&both == both
}
