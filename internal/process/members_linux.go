package process

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tandem-actors/tandem/internal/process/shim"
)

const (
	// clockTick is the unit of the times in /proc. It is the same on all architectures that Go supports.
	clockTick = 10 * time.Millisecond
	// maxWalks is how often StartedSince lists a tree that keeps changing before it gives up.
	maxWalks = 8
)

// lastPIDFile has the process ID that the kernel assigned last in the PID namespace of this process. It stays
// open, because opening it would take longer than the rest of a Mark. It is -1 if the kernel lacks it.
var lastPIDFile = sync.OnceValue(func() int {
	fd, err := unix.Open("/proc/sys/kernel/ns_last_pid", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return -1
	}
	return fd
})

// Mark returns the present moment, for [Tree.StartedSince]. It takes a few microseconds.
func (t *Tree) Mark() Mark {
	// If the tick ends before the ID is read, all processes of that tick are rightly taken for older ones.
	m := Mark{tick: currentTick()}
	var b [16]byte
	n, _ := unix.Pread(lastPIDFile(), b[:], 0)
	m.lastPID, _ = strconv.Atoi(string(bytes.TrimSpace(b[:max(0, n)])))
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.firstMark == (Mark{}) {
		t.firstMark = m
	}
	return m
}

// currentTick reads the clock that the start times in /proc refer to.
func currentTick() int64 { return int64(Now()) / int64(clockTick) }

// StartedSince returns the IDs of the tree's live processes that started after m. Daemons and orphans count,
// and zombies do not. An empty result is reliable even while processes fork and exit: if StartedSince cannot
// be sure, it returns an error that matches [ErrCannotTell].
//
// The processes in except and their descendants are left out. These IDs are as the processes see themselves,
// which differs from the result in a PID namespace. An ID in except never stands for a process that is older
// than the tree's first Mark: a launcher outside the namespace may have the same number.
func (t *Tree) StartedSince(m Mark, except []int) ([]int, error) {
	t.mu.Lock()
	first := t.firstMark
	t.mu.Unlock()
	pidMax, _ := strconv.Atoi(field("/proc/sys/kernel/pid_max", ""))
	isExcepted := func(p member) bool {
		return len(except) > 0 && first.precedes(p.pid, p.start, pidMax) && slices.Contains(except, ownPID(p.pid))
	}

	// A walk can miss a process whose parent exits meanwhile, because the orphan moves to an ancestor that the
	// walk has passed. The next walk finds it there. So only two equal walks prove that nothing is new.
	var previous []member
	var err error
	for range maxWalks {
		var members []member
		members, err = t.walk(isExcepted)
		var started []int
		for _, p := range members {
			if p.isAlive && m.precedes(p.pid, p.start, pidMax) {
				started = append(started, p.pid)
			}
		}
		switch {
		case len(started) > 0:
			return started, nil
		case err != nil:
			previous = nil
		case previous != nil && slices.Equal(members, previous):
			return nil, nil
		default:
			previous, err = members, errors.New("they keep changing")
		}
	}
	return nil, fmt.Errorf("%w below process %d: %w", ErrCannotTell, t.PID(), err)
}

// IsOrphan reports whether the parent of the tree's process pid has ended. It is also true if pid itself has.
func (t *Tree) IsOrphan(pid int) bool {
	_, parent := shim.Stat(pid)
	return parent == 0 || parent == t.shimPID()
}

// Memory returns how many bytes the processes of the tree have resident together.
//
// Forked processes share pages. Counting each page once takes milliseconds per gigabyte, so Memory does that
// only if the plain sum is above limit. Pages of another user's processes may still count several times.
func (t *Tree) Memory(limit int64) (int64, error) {
	members, _ := t.walk(func(member) bool { return false }) // A process that ends meanwhile needs no memory.
	if len(members) == 0 {
		members = []member{{pid: t.PID()}} // The kernel does not list children.
	}
	var sum, largest int64
	resident := make([]int64, len(members))
	for i, p := range members {
		resident[i] = residentBytes(p.pid)
		sum, largest = sum+resident[i], max(largest, resident[i])
	}
	if sum > limit && sum > largest {
		sum = 0
		for i, p := range members {
			if kB, err := strconv.ParseInt(field(procPath(p.pid, "smaps_rollup"), "Pss:"), 10, 64); err == nil {
				resident[i] = kB << 10
			}
			sum += resident[i]
		}
		sum = max(sum, largest) // Pss also divides the pages that are shared with processes outside the tree.
	}
	select {
	case <-t.exited: // The IDs may belong to other processes by now.
		return 0, fmt.Errorf("memory of process %d: %w", t.PID(), os.ErrProcessDone)
	default:
	}
	if sum == 0 {
		return 0, fmt.Errorf("memory of process %d: /proc does not show it", t.PID())
	}
	return sum, nil
}

// A member is a process of a tree.
type member struct {
	pid     int
	start   int64 // The tick in which it started.
	isAlive bool
}

// walk lists the descendants of the tree's shim, without those for which skip is true and their descendants.
// With an error, the list may be incomplete: a process has ended during the walk, or /proc hides it.
func (t *Tree) walk(skip func(member) bool) (members []member, err error) {
	if err := checkProc(); err != nil {
		return nil, err
	}
	for queue := []int{t.shimPID()}; len(queue) > 0; queue = queue[1:] {
		children, listErr := childrenOf(queue[0])
		if listErr != nil {
			err = listErr
		}
		for _, pid := range children {
			// If a child is reaped while the kernel writes the list, the list may lack the next child. So a
			// child that is gone makes the walk incomplete.
			p, statErr := readMember(pid)
			if statErr != nil {
				err = statErr
			} else if !skip(p) {
				members = append(members, p)
				if p.isAlive {
					queue = append(queue, pid)
				}
			}
		}
	}
	select {
	case <-t.exited: // The ID of the shim may belong to another process by now.
		return nil, os.ErrProcessDone
	default:
		return members, err
	}
}

// checkProc returns an error unless the IDs in /proc are those that this process uses.
func checkProc() error {
	if self, _ := os.Readlink("/proc/self"); self != strconv.Itoa(os.Getpid()) {
		return errors.New("/proc is missing or belongs to another PID namespace")
	}
	return nil
}

// childrenOf returns the children of all threads of a process. With an error, the list may be incomplete.
func childrenOf(pid int) (children []int, err error) {
	threads, err := os.ReadDir(procPath(pid, "task"))
	for _, thread := range threads {
		list, readErr := os.ReadFile(procPath(pid, "task/"+thread.Name()+"/children"))
		// Other threads may end at any time. Their children then move to the main thread, where the next walk
		// finds them.
		if readErr != nil && thread.Name() == strconv.Itoa(pid) {
			err = readErr
		}
		for word := range strings.FieldsSeq(string(list)) {
			if child, err := strconv.Atoi(word); err == nil {
				children = append(children, child)
			}
		}
	}
	slices.Sort(children)
	return children, err
}

// readMember reads the state and the start time of a process.
func readMember(pid int) (member, error) {
	// Positions after the name, see proc_pid_stat(5).
	const (
		state     = 0
		threads   = 17
		startTime = 19
	)
	path := procPath(pid, "stat")
	b, err := os.ReadFile(path)
	if err != nil {
		return member{}, err
	}
	fields := strings.Fields(string(b[bytes.LastIndexByte(b, ')')+1:]))
	if len(fields) <= startTime || fields[startTime] == "0" { // gVisor reports 0.
		return member{}, fmt.Errorf("%s has no start time", path)
	}
	start, err := strconv.ParseInt(fields[startTime], 10, 64)
	// A process whose main thread has exited looks like a zombie while its other threads run.
	looksDead := fields[state] == "Z" || fields[state] == "X"
	hasOtherThreads := fields[threads] != "1" && fields[threads] != "0"
	return member{pid: pid, start: start, isAlive: !looksDead || hasOtherThreads}, err
}

// ownPID returns the ID that a process has in its own PID namespace, or 0 if the process is gone.
func ownPID(pid int) int {
	status, err := os.ReadFile(procPath(pid, "status"))
	if err != nil {
		return 0
	}
	for line := range strings.Lines(string(status)) {
		if strings.HasPrefix(line, "NSpid:") {
			ids := strings.Fields(line)
			pid, _ = strconv.Atoi(ids[len(ids)-1])
		}
	}
	return pid
}

// residentBytes returns the size of the resident set of a process, or 0 if the process is gone.
func residentBytes(pid int) int64 {
	b, _ := os.ReadFile(procPath(pid, "statm"))
	var size, resident int64
	_, _ = fmt.Sscan(string(b), &size, &resident)
	return resident * int64(os.Getpagesize())
}

func procPath(pid int, name string) string { return "/proc/" + strconv.Itoa(pid) + "/" + name }
