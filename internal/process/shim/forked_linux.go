package shim

import (
	"os"
	"syscall"
	"unsafe"
)

const pidfdOpen = 434 // The number of that system call.

// adopt takes the only child of the shim as the program of t, for a Job with IsForked. It gives the child a process
// group and the tree's tag, and reports both process IDs to the host. The program has run nothing of its own yet.
func (s *shim) adopt(t *tree, job Job, _ syscall.ProcAttr) (int, error) {
	children := Children()
	if len(children) != 1 {
		return 0, syscall.ECHILD
	}
	pid := children[0]
	if err := syscall.Setpgid(pid, pid); err != nil {
		return 0, err
	}
	var tag syscall.Rlimit
	if syscall.Getrlimit(rlimitLocks, &tag) == nil { // The host checks the result.
		_, _, _ = syscall.RawSyscall6(syscall.SYS_PRLIMIT64, uintptr(pid), rlimitLocks, uintptr(unsafe.Pointer(&tag)), 0, 0, 0)
	}
	if fd, _, errno := syscall.RawSyscall(pidfdOpen, uintptr(pid), 0, 0); errno == 0 {
		t.pidfd = int(fd)
	}
	if job.Restrictions != nil {
		t.limits = job.Restrictions.Limits
	}
	t.leaf = Leaf(job.Leaf)
	s.leaf, s.leafFD = t.leaf, -1
	report(appendRecord(nil, Forked, uint32(os.Getpid())), Forked, uint32(pid))
	return pid, nil
}

// disown carries out [Disown]: the shim stops adopting orphans if its program is its only child. It answers 1 if so,
// and else 0.
func (t *tree) disown() {
	var answer uint32
	if !t.reap() && len(Children()) == 1 && prctl(setSubreaper, 0, 0) == nil {
		answer = 1
		t.hasSearched = true // The trackers below the program belong to other trees.
	}
	t.pending = appendRecord(t.pending, Added, answer)
}
