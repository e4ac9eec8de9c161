package shim

import (
	"encoding/binary"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const (
	checkInterval = 100 * time.Millisecond // How often the limits of a tree are checked.
	hostFD        = 3                      // The descriptor of the socket to the host.
	killInterval  = 2 * time.Millisecond   // How often the children are killed while the tree is ending.
	setSubreaper  = 36                     // PR_SET_CHILD_SUBREAPER
	rlimitLocks   = 10                     // RLIMIT_LOCKS
)

// A shim is the state of this process. One goroutine owns it, and both signals and reaps the children. So it never
// signals an ID that the kernel has given to another process.
type shim struct {
	program int  // The process ID of the program.
	exited  bool // Whether the program has been reaped.
	ending  bool // Whether the whole tree is to be killed.
	leaf    Leaf // The control group of the program, or empty.

	lingers bool             // Whether the host has ordered Linger.
	timeout <-chan time.Time // Fires when LingerTime is over. It is nil while the program runs.
	killed  uint32           // The number of processes killed after the program had ended.

	limits   Limits
	exceeded bool // Whether an exceeded limit has been reported.
}

// Main runs the shim. It does not return.
func Main() {
	job, err := parse(os.Args)
	if err != nil {
		_, _ = os.Stderr.WriteString(err.Error() + "\n")
		os.Exit(2)
	}
	// A signal that asks this process to end kills the tree. Catching the signals also keeps the program from
	// inheriting them as ignored, if the host ignores them.
	signals := make(chan os.Signal, 16)
	signal.Notify(signals, syscall.SIGCHLD, syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGQUIT)
	s := &shim{lingers: hasLinger()}
	if err := s.start(job); err != nil {
		errno, _ := err.(syscall.Errno) //nolint:errorlint // start returns nothing else, and does not wrap it.
		report(Failed, uint32(errno))
		job.Restrictions.release()
		syscall.Exit(1)
	}
	report(Started, uint32(s.program))
	orders := make(chan byte)
	go readOrders(orders)
	s.run(signals, orders)
	s.leaf.Remove()
	report(Gone, s.killed)
	job.Restrictions.release() // The host does this too, but it may have been killed.
	syscall.Exit(0)            // In a test binary, os.Exit would first write coverage data.
}

// start starts the program, and closes the shim's copies of its files.
func (s *shim) start(job Job) error {
	if _, _, errno := syscall.RawSyscall(syscall.SYS_PRCTL, setSubreaper, 1, 0); errno != 0 {
		return errno
	}
	setTag(job.Tag)
	closeOnExec()
	attr := syscall.ProcAttr{
		Dir:   job.Dir,
		Env:   os.Environ(),
		Files: []uintptr{0, 1, 2},
		// If the shim is killed, the kernel kills the program. The signal is tied to the forking thread, but no
		// thread of the shim ends early.
		Sys: &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL},
	}
	for i := range job.Files {
		attr.Files = append(attr.Files, uintptr(hostFD+1+i))
	}
	fork := s.fork
	if job.Restrictions != nil {
		fork = s.forkRestricted
	}
	pid, err := fork(job, attr)
	if err != nil {
		return err
	}
	s.program = pid
	// The other end of a pipe sees EOF only when the shim has closed its copy too.
	for i := range job.Files {
		_ = syscall.Close(hostFD + 1 + i)
	}
	null, err := syscall.Open("/dev/null", syscall.O_RDWR|syscall.O_CLOEXEC, 0)
	for fd := range 3 {
		if err == nil {
			_ = syscall.Dup3(null, fd, 0)
		} else {
			_ = syscall.Close(fd)
		}
	}
	return nil
}

// fork starts the program in a control group of its own. If that fails, it starts the program without one: the
// group only makes the kill faster.
func (s *shim) fork(job Job, attr syscall.ProcAttr) (int, error) {
	if job.Leaf != "" {
		if fd, err := Leaf(job.Leaf).Open(); err == nil {
			s.leaf = Leaf(job.Leaf)
			in := *attr.Sys
			in.UseCgroupFD, in.CgroupFD = true, fd
			with := attr
			with.Sys = &in
			pid, err := syscall.ForkExec(job.Path, job.Args, &with)
			_ = syscall.Close(fd)
			if err == nil {
				return pid, nil
			}
			s.leaf.Remove()
			s.leaf = ""
		}
	}
	return syscall.ForkExec(job.Path, job.Args, &attr)
}

// run handles signals and orders, and reaps children. It returns when the kernel says that the shim has no
// children, which means that the whole tree is gone.
func (s *shim) run(signals <-chan os.Signal, orders <-chan byte) {
	var tick, check <-chan time.Time
	if len(s.limits) > 0 {
		check = time.NewTicker(checkInterval).C
		defer s.checkLimits()
	}
	for {
		select {
		case <-check:
			s.checkLimits()
		case sig := <-signals:
			s.ending = s.ending || sig != syscall.SIGCHLD
		case order := <-orders:
			if order == End {
				s.ending = true
			} else if order != Linger && !s.exited {
				_ = syscall.Kill(-s.program, syscall.Signal(order))
			}
		case <-s.timeout:
			s.ending = true
		case <-tick:
		}
		if s.ending && !s.exited {
			_ = syscall.Kill(-s.program, syscall.SIGKILL)
		}
		if s.reap() {
			return
		}
		if s.ending {
			if tick == nil {
				tick = time.NewTicker(killInterval).C // One scan can miss a process that forks and exits.
			}
			// The children of a killed child become children of the shim, and are killed in the next round.
			_ = s.leaf.Kill()
			for _, pid := range Children() {
				_ = syscall.Kill(pid, syscall.SIGKILL)
			}
		}
	}
}

// reap reaps all children that have ended, and reports whether no child is left.
func (s *shim) reap() bool {
	for {
		var status syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &status, syscall.WNOHANG, nil)
		switch {
		case err == syscall.ECHILD:
			return true
		case err == nil && pid == 0:
			return false
		case err == nil && pid == s.program:
			s.exited = true
			s.checkLimits()
			if s.lingers {
				s.timeout = time.After(LingerTime)
			} else {
				s.ending = true
			}
			report(Exited, uint32(status))
		case err == nil && s.lingers && s.exited && s.ending && status.Signal() == syscall.SIGKILL:
			s.killed++
		}
	}
}

// hasLinger reports whether the first order is Linger. It does not consume the order.
func hasLinger() bool {
	var b [1]byte
	n, _, _ := syscall.Recvfrom(hostFD, b[:], syscall.MSG_PEEK|syscall.MSG_DONTWAIT)
	return n == 1 && b[0] == Linger
}

// readOrders sends the host's orders to the channel, and End when the host is gone.
func readOrders(orders chan<- byte) {
	var b [1]byte
	for {
		n, err := syscall.Read(hostFD, b[:])
		switch {
		case n == 1:
			orders <- b[0]
		case err != syscall.EINTR:
			orders <- End
			return
		}
	}
}

// report sends a record to the host. The write fails if the host is gone, which readOrders notices.
func report(kind byte, value uint32) {
	_, _ = syscall.Write(hostFD, binary.LittleEndian.AppendUint32([]byte{kind}, value))
}

// setTag gives this process and its descendants the tag, see [Job].
func setTag(tag uint64) {
	var l syscall.Rlimit
	if syscall.Getrlimit(rlimitLocks, &l) == nil {
		l.Cur = tag
		_ = syscall.Setrlimit(rlimitLocks, &l)
	}
}

// closeOnExec keeps the program from inheriting descriptors that it was not given. The shim may have such
// descriptors from the host's own parent.
func closeOnExec() {
	const closeRange, cloexec = 436, 4
	if _, _, errno := syscall.RawSyscall(closeRange, hostFD, ^uintptr(0)>>1, cloexec); errno == 0 {
		return
	}
	for _, fd := range numericNames("/proc/self/fd") { // Before Linux 5.11.
		if fd >= hostFD {
			syscall.CloseOnExec(fd)
		}
	}
}

// Children returns the IDs of this process's children, including zombies and adopted orphans. It may miss a child
// that appears meanwhile.
func Children() []int {
	var pids []int
	known := false
	for _, tid := range numericNames("/proc/self/task") {
		b, err := os.ReadFile("/proc/self/task/" + strconv.Itoa(tid) + "/children")
		if err != nil {
			continue
		}
		known = true
		for f := range strings.FieldsSeq(string(b)) {
			if pid, err := strconv.Atoi(f); err == nil {
				pids = append(pids, pid)
			}
		}
	}
	if known {
		return pids
	}
	for _, pid := range numericNames("/proc") { // A kernel without CONFIG_PROC_CHILDREN.
		if _, parent := Stat(pid); parent == os.Getpid() {
			pids = append(pids, pid)
		}
	}
	return pids
}

// Stat returns the state letter of a process and the ID of its parent. Both are zero if the process does not
// exist.
func Stat(pid int) (state byte, parent int) {
	b, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	_, rest, _ := strings.Cut(string(b[max(0, strings.LastIndexByte(string(b), ')')):]), ") ")
	f := strings.SplitN(rest, " ", 3)
	if len(f) < 3 {
		return 0, 0
	}
	parent, _ = strconv.Atoi(f[1])
	return f[0][0], parent
}

// numericNames returns the names in a directory that are numbers.
func numericNames(dir string) []int {
	d, err := os.Open(dir)
	if err != nil {
		return nil
	}
	defer d.Close()
	names, _ := d.Readdirnames(-1)
	var ns []int
	for _, name := range names {
		if n, err := strconv.Atoi(name); err == nil {
			ns = append(ns, n)
		}
	}
	return ns
}
