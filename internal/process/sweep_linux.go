package process

import (
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tandem-actors/tandem/internal/process/shim"
)

const (
	scanInterval = 2 * time.Millisecond  // The pause between two scans for the processes of a tree.
	quietPeriod  = 20 * time.Millisecond // The processes count as gone after this long without a sign of them.
	minScans     = 5                     // They also must be missing from this many scans, which can be slow.

	maxRescans = 100 // How often one scan goes on to the processes that started meanwhile.
)

// sweep kills the processes that a dead shim has left, and returns how many the kernel does not end in time.
//
// An empty scan proves nothing: a process may fork and exit during the scan. But this process then reaps it as
// an orphan, so sweep goes on as long as orphans are reaped.
//
// A process that is found at the deadline is not a survivor yet: it was killed just now, and gets a few more
// scans to end.
func (t *Tree) sweep() int {
	var (
		begin    = time.Now()
		lastSeen = begin // when a process was last found or reaped
		n        = 0     // scans since then
		late     = 0     // scans since the deadline
		dead     = reaper.collected.Load()
	)
	defer t.leaf.Remove()
	for {
		_ = t.leaf.Kill()
		alive := killTagged(t.tag)
		collect()
		now, collected := time.Now(), reaper.collected.Load()
		n++
		if len(alive) > 0 || collected != dead {
			lastSeen = now
			dead = collected
			n = 0
		}
		if now.Sub(lastSeen) >= quietPeriod && n >= minScans {
			return 0
		}
		if now.Sub(begin) > t.ladder.Kill {
			if late++; late > minScans {
				return len(alive)
			}
		}
		time.Sleep(scanInterval)
	}
}

// HasSurvivors reports whether any of the processes that [Exit].Survivors has counted is still there. The tree
// must be done.
func (t *Tree) HasSurvivors() bool { return len(killTagged(t.tag)) > 0 }

// killTagged kills the processes that have a tree's tag, and returns those that have not ended yet.
func killTagged(tag uint64) (alive []int) {
	return killMatching(func(pid int) bool { return hasTag(pid, tag) })
}

// killMatching kills the processes that match, and returns those that have not ended yet.
//
// A process that keeps forking and exiting is never in a list of processes for long. So killMatching also tries the
// IDs that the kernel has assigned since the list was made, until there are no new ones. That ends, because trying
// an ID is much faster than forking, and a killed process cannot fork.
func killMatching(matches func(pid int) bool) (alive []int) {
	try := func(pid int) {
		if matches(pid) {
			killIf(pid, matches) // If that is not allowed, it is reported as a survivor.
			alive = append(alive, pid)
		}
	}
	tried := newestPID()
	for _, pid := range allPIDs() {
		try(pid)
	}
	for range maxRescans {
		newest := newestPID()
		if tried == 0 || newest <= tried { // If ids have wrapped around, the next scan goes on.
			break
		}
		for ; tried < newest; tried++ {
			try(tried + 1)
		}
	}
	slices.Sort(alive)
	return slices.DeleteFunc(slices.Compact(alive), hasEnded)
}

// killIf kills a process that has matched, unless another process has got its ID since.
func killIf(pid int, matches func(pid int) bool) {
	switch fd, err := unix.PidfdOpen(pid, 0); {
	case err == nil:
		if matches(pid) {
			_ = unix.PidfdSendSignal(fd, unix.SIGKILL, nil, 0)
		}
		_ = unix.Close(fd)
	case matches(pid): // It is a thread, or the kernel has no pidfds.
		_ = syscall.Kill(pid, syscall.SIGKILL)
	}
}

func allPIDs() (pids []int) {
	entries, _ := os.ReadDir("/proc") // Without /proc, the list is empty.
	for _, e := range entries {
		if pid, err := strconv.Atoi(e.Name()); err == nil {
			pids = append(pids, pid)
		}
	}
	return pids
}

// hasEnded reports whether the process is a zombie, is dead, or does not exist.
func hasEnded(pid int) bool {
	state, _ := shim.Stat(pid)
	return state == 'Z' || state == 'X' || state == 0
}

// newestPID returns the ID that the kernel has assigned last, or 0 if that is unknown.
func newestPID() int {
	b, _ := os.ReadFile("/proc/loadavg")
	text := strings.TrimSpace(string(b))
	pid, _ := strconv.Atoi(text[strings.LastIndexByte(text, ' ')+1:])
	return pid
}
