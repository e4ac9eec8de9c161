package process

import (
	"errors"
	"fmt"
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
	scanInterval = 2 * time.Millisecond  // the pause between two scans for processes of a tree
	quietPeriod  = 20 * time.Millisecond // the processes count as gone after this long without a sign of them
	minScans     = 5                     // and after this many scans, because one scan can be slow on a busy machine

	maxRescans = 100 // how often one scan goes on to the processes that have begun meanwhile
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
		alive := killStrays(t.mark)
		collect()
		now, collected := time.Now(), reaper.collected.Load()
		n++
		if len(alive) > 0 || collected != dead {
			lastSeen, dead, n = now, collected, 0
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

// killStrays kills the processes that carry a tree's mark, and returns those that have not ended yet.
//
// A list of processes is old before it is read, and one that keeps forking is always ahead of it. So
// the ids that the kernel has given out since then are tried as well, until there are no new ones.
// To try an id takes far less time than to fork, and a process that was killed forks no more.
func killStrays(mark uint64) (alive []int) {
	try := func(pid int) {
		if hasMark(pid, mark) {
			_ = syscall.Kill(pid, syscall.SIGKILL) // If that is not allowed, it is reported as a survivor.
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

// hasMark reports whether a process carries a tree's mark, which is its limit of file locks.
func hasMark(pid int, mark uint64) bool {
	var limit unix.Rlimit
	err := unix.Prlimit(pid, unix.RLIMIT_LOCKS, nil, &limit)
	if err != nil && !errors.Is(err, unix.ESRCH) { // The file is slower, but also covers other users' processes.
		return field(fmt.Sprintf("/proc/%d/limits", pid), "Max file locks") == strconv.FormatUint(mark, 10)
	}
	return err == nil && limit.Cur == mark
}

// newestPID returns the id that the kernel has given out last, or 0 if it does not say.
func newestPID() int {
	b, _ := os.ReadFile("/proc/loadavg")
	text := strings.TrimSpace(string(b))
	pid, _ := strconv.Atoi(text[strings.LastIndexByte(text, ' ')+1:])
	return pid
}
