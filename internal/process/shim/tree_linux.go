package shim

import (
	"slices"
	"syscall"
	"time"
	"unsafe"
)

const (
	checkInterval = 100 * time.Millisecond // How often the limits of a tree are checked.
	killInterval  = 2 * time.Millisecond   // How often the children are killed while the tree is ending.
	// reapInterval is how long a dead orphan may stay a zombie. That is rare, because its SIGCHLD ends the shim's
	// wait, unless it comes just before the wait.
	reapInterval = time.Second
	// watchInterval replaces reapInterval when the next SIGCHLD may be the end of the program or of the tree.
	watchInterval = 10 * time.Millisecond
)

// A tree is a program and its descendants. One goroutine owns it, and both signals and reaps the children. So it never
// kills an ID that the kernel has given to another process.
type tree struct {
	program int  // The process ID of the program.
	pidfd   int  // Readable when the program has ended; -1 if the kernel has none, or the program is reaped.
	exited  bool // Whether the program has been reaped.
	ending  bool // Whether the whole tree is to be killed.
	leaf    Leaf // The control group of the program, or empty.

	lingers   bool      // Whether the host has ordered Linger.
	lingerEnd time.Time // When LingerTime is over. It is zero while the program runs.
	killed    uint32    // The number of processes killed after the program had ended.
	hasKilled bool      // Whether the shim has killed the control group.

	trackers    []int // The processes that are killed last; see trackers_linux.go.
	hasSearched bool  // Whether no further trackers are looked for.

	deadlines deadlines
	answers   int // The pipe of a worker's frames, or -1.

	limits   Limits
	exceeded bool // Whether an exceeded limit has been reported.

	mayBeShort bool // Whether the next wait is brief, see briefWait.
	hostIsGone bool
	pending    []byte // Records that are not written yet, so that the host wakes only once for Exited and Gone.
}

// run reports the start, carries out orders, and reaps children. It returns when the kernel says that the shim has no
// children, which means that the whole tree is gone.
func (t *tree) run() {
	defer t.checkLimits()
	defer t.deadlines.removeAll()
	t.pending = appendRecord(nil, Started, uint32(t.program))
	for checked := time.Now(); ; {
		flush(t.pending)
		t.pending = t.pending[:0]
		t.await()
		t.checkDeadlines()
		now := time.Now()
		if now.Sub(checked) >= checkInterval {
			checked = now
			t.checkLimits()
		}
		t.ending = t.ending || t.exited && now.After(t.lingerEnd)
		if t.ending && !t.exited && !t.spareTrackers() {
			_ = syscall.Kill(-t.program, syscall.SIGKILL)
		}
		if t.reap() {
			return
		}
		if t.ending {
			t.killChildren()
		}
	}
}

// killChildren kills the children of the shim, except for trackers that may go on. The children of a killed child become
// children of the shim, and are killed in the next round.
func (t *tree) killChildren() {
	isSparing := t.spareTrackers()
	if !isSparing {
		_ = t.leaf.Kill()
	}
	for _, pid := range Children() {
		if !slices.Contains(t.trackers, pid) {
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
	}
	if !isSparing {
		t.hasKilled = true
		t.deadlines.removeAll()
	}
}

// await waits until something may have happened, and carries out an order if one has come.
func (t *tree) await() {
	limit := reapInterval
	switch {
	case t.ending: // One scan can miss a process that forks and exits.
		limit = killInterval
	case t.pidfd < 0, t.deadlines.first != 0 && t.deadlines.alarm.fd < 0:
		limit = watchInterval
	case len(t.limits) > 0:
		limit = checkInterval
	}
	polled := [...]pollFD{{fd: hostFD, wanted: readable}, {fd: int32(t.pidfd), wanted: readable}, {fd: t.deadlines.alarm.fd, wanted: readable}}
	if t.hostIsGone {
		polled[0].fd = -1
	}
	poll(polled[:], limit, t.mayBeShort)
	t.mayBeShort = false
	if polled[0].returned != 0 {
		t.takeOrder()
	}
}

// takeOrder reads one order, and carries it out.
func (t *tree) takeOrder() {
	var order [1]byte
	n, err := syscall.Read(hostFD, order[:])
	if err == syscall.EINTR { // The order is still there for the next call.
		return
	}
	switch {
	case n <= 0:
		t.ending, t.hostIsGone = true, true
	case order[0] == End:
		t.ending = true
	case order[0] == Disown:
		t.disown()
	case order[0] == Probe:
		t.noteSignal()
		t.pending = appendRecord(t.pending, Added, 1)
	case isDeadlineOrder(order[0]):
		t.changeDeadline(order[0])
		t.mayBeShort = true // A worker with short runs may get two such orders for each.
	case order[0] != Linger && !t.exited:
		_ = syscall.Kill(-t.program, syscall.Signal(order[0]))
	}
}

// reap reaps all children that have ended, and reports whether no child is left.
func (t *tree) reap() bool {
	for {
		var status syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &status, syscall.WNOHANG, nil)
		killsLeftovers := t.lingers && t.exited && t.ending
		switch {
		case err == syscall.ECHILD:
			return true
		case err == nil && pid == 0:
			return false
		case err == nil && pid == t.program && !t.exited:
			_ = syscall.Close(t.pidfd)
			t.pidfd = -1
			t.noteSignal()
			t.exited = true
			t.lingerEnd = time.Now().Add(LingerTime)
			t.checkLimits()
			t.ending = t.ending || !t.lingers
			t.pending = appendRecord(t.pending, Exited, uint32(status))
		case err == nil && killsLeftovers && status.Signal() == syscall.SIGKILL:
			t.killed++
		}
	}
}

// checkLimits ends the tree if it has exceeded a limit.
func (t *tree) checkLimits() {
	if r := t.limits.Exceeded(); r != 0 && !t.exceeded {
		t.exceeded, t.ending = true, true
		t.pending = appendRecord(t.pending, Exceeded, uint32(r))
	}
}

// A pollFD is the kernel's struct pollfd. A negative fd is skipped.
type pollFD struct {
	fd               int32
	wanted, returned int16
}

// readable is POLLIN.
const readable = 1

// briefWait is the longest wait of which Go's scheduler is not told. When it is told, it wakes other threads to look
// for work, and there is none. For short programs, that would double the shim's own cost. Only the goroutine for
// signals can be held up by such a wait.
const briefWait = 50 * time.Millisecond

// poll waits until one of fds is readable or closed, a signal comes, or limit has passed. With isBrief, it waits for
// briefWait at most.
func poll(fds []pollFD, limit time.Duration, isBrief bool) {
	if isBrief {
		timeout := syscall.NsecToTimespec(int64(min(limit, briefWait)))
		_, _, _ = syscall.RawSyscall6(syscall.SYS_PPOLL, uintptr(unsafe.Pointer(&fds[0])), uintptr(len(fds)), uintptr(unsafe.Pointer(&timeout)), 0, 0, 0)
		return
	}
	timeout := syscall.NsecToTimespec(int64(limit))
	_, _, _ = syscall.Syscall6(syscall.SYS_PPOLL, uintptr(unsafe.Pointer(&fds[0])), uintptr(len(fds)), uintptr(unsafe.Pointer(&timeout)), 0, 0, 0)
}
