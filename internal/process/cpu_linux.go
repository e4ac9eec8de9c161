package process

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"
)

// CPU returns the processor time, in user and system mode, that the processes of the tree have used so far. Those that
// have ended count, unless their parent ignores SIGCHLD. A process that ends during the call may be missing.
func (t *Tree) CPU() (time.Duration, error) {
	// Parents are read before their children, so a child that is reaped meanwhile does not count twice.
	members, err := t.walk(func(member) bool { return false })
	if len(members) == 0 {
		return 0, fmt.Errorf("processor time of process %d: %w", t.PID(), cmp.Or(err, os.ErrProcessDone))
	}
	_, orphans := cpuOf(t.shimPID())
	sum := max(0, orphans-time.Duration(t.earlierCPU.Load()))
	for _, p := range members {
		own, reaped := cpuOf(p.pid)
		sum += own + reaped
	}
	select {
	case <-t.exited: // The IDs may belong to other processes by now.
		return 0, fmt.Errorf("processor time of process %d: %w", t.PID(), os.ErrProcessDone)
	default:
		return sum, nil
	}
}

// noteEarlierCPU records the processor time of the trees that a lasting shim has had before t.
func (t *Tree) noteEarlierCPU() {
	if t.lasting != nil {
		_, reaped := cpuOf(t.shimPID())
		t.earlierCPU.Store(int64(reaped))
	}
}

// cpuOf returns the processor time of a process, and that of the descendants that it has reaped. Both are 0 if the
// process is gone.
func cpuOf(pid int) (own, reaped time.Duration) {
	// Positions after the name, see proc_pid_stat(5).
	const (
		user        = 11
		system      = 12
		childUser   = 13
		childSystem = 14
	)
	b, _ := os.ReadFile(procPath(pid, "stat"))
	fields := strings.Fields(string(b[bytes.LastIndexByte(b, ')')+1:]))
	if len(fields) <= childSystem {
		return 0, 0
	}
	read := func(i int) time.Duration {
		ticks, _ := strconv.ParseInt(fields[i], 10, 64)
		return time.Duration(ticks) * clockTick
	}
	return read(user) + read(system), read(childUser) + read(childSystem)
}
