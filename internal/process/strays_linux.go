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
	look  = 2 * time.Millisecond  // between two looks for strays
	quiet = 20 * time.Millisecond // without a sign of them: they are gone
	looks = 5                     // at the least in that time: on a busy machine one look may take as long

	chases = 100 // how often one look goes on to the processes that have begun meanwhile
)

// sweep kills what a shim that is gone has left, and returns how many the
// kernel does not end in time.
//
// That nobody is found is no proof: one may start its successor and end while
// we look. But its dead then come to us, so as long as there are any, it goes on.
//
// Nor is who is found when the time is up a survivor: it was killed just now, and gets a
// few looks more to end.
func (t *Tree) sweep() int {
	var (
		begin = time.Now()
		calm  = begin // since when there is no sign of life
		n     = 0     // looks since then
		late  = 0     // looks since the time is up
		dead  = orphanage.collected.Load()
	)
	defer t.leaf.Remove()
	for {
		_ = t.leaf.Kill()
		alive := killStrays(t.mark)
		collect()
		now, collected := time.Now(), orphanage.collected.Load()
		n++
		if len(alive) > 0 || collected != dead {
			calm, dead, n = now, collected, 0
		}
		if now.Sub(calm) >= quiet && n >= looks {
			return 0
		}
		if now.Sub(begin) > t.ladder.Kill {
			if late++; late > looks {
				return len(alive)
			}
		}
		time.Sleep(look)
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
	for range chases {
		newest := newestPID()
		if tried == 0 || newest <= tried { // If ids have wrapped around, the next look goes on.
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
	entries, _ := os.ReadDir("/proc") // Without it, nobody can be found.
	for _, e := range entries {
		if pid, err := strconv.Atoi(e.Name()); err == nil {
			pids = append(pids, pid)
		}
	}
	return pids
}

func hasEnded(pid int) bool {
	state, _ := shim.Stat(pid)
	return state == 'Z' || state == 'X' || state == 0
}

// hasMark reports whether a process carries a tree's mark.
func hasMark(pid int, mark uint64) bool {
	var limit unix.Rlimit
	err := unix.Prlimit(pid, unix.RLIMIT_LOCKS, nil, &limit)
	if err != nil && !errors.Is(err, unix.ESRCH) { // The file is slower, but also tells of other users' processes.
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
