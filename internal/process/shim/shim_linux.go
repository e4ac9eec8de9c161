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
	watch     = 100 * time.Millisecond // between two looks at the limits of a tree
	line      = 3                      // descriptor of the line to the host
	rescan    = 2 * time.Millisecond   // between two looks at a tree that is to end
	subreaper = 36                     // PR_SET_CHILD_SUBREAPER
	limit     = 10                     // RLIMIT_LOCKS
)

// A shim is the state of this process. One goroutine has it, which both
// signals and reaps: so it never signals a pid that belongs to somebody else
// by now.
type shim struct {
	program int
	exited  bool // the program is reaped
	ending  bool // all are to be killed
	leaf    Leaf // where it runs, if it has one

	lingers bool             // see Linger
	timeout <-chan time.Time // fires when LingerTime is over; nil while the program runs
	killed  uint32           // how many were killed after the program had ended

	limits   Limits
	exceeded bool // whether a limit was reported
}

// Main is all that a shim does. It does not return.
func Main() {
	job, err := parse(os.Args)
	if err != nil {
		_, _ = os.Stderr.WriteString(err.Error() + "\n")
		os.Exit(2)
	}
	// Whoever ends this process by a signal that can be caught ends the tree. To
	// catch them also means that the program does not inherit that they are ignored.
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
	go listen(orders) // Ends with the process.
	s.run(signals, orders)
	s.leaf.Remove()
	report(Gone, s.killed)
	job.Restrictions.release() // The host does that, too, but it may have been killed.
	syscall.Exit(0)            // Not os.Exit, which in a test binary would first write what the tests covered.
}

// start starts the program and lets go of its files.
func (s *shim) start(job Job) error {
	if _, _, errno := syscall.RawSyscall(syscall.SYS_PRCTL, subreaper, 1, 0); errno != 0 {
		return errno
	}
	mark(job.Mark)
	closeOnExec()
	attr := syscall.ProcAttr{
		Dir:   job.Dir,
		Env:   os.Environ(),
		Files: []uintptr{0, 1, 2},
		// Should this process be killed, then the program at least goes, too.
		// No thread of it ends before it does.
		Sys: &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL},
	}
	for i := range job.Files {
		attr.Files = append(attr.Files, uintptr(line+1+i))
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
	// Who is at the other end of a file shall see when the program closes it.
	for i := range job.Files {
		_ = syscall.Close(line + 1 + i)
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

// fork starts the program in a control group of its own, or without if there
// can be none: that is a help and no need.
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

// run returns when the kernel says that there is no child, and so no
// descendant, left.
func (s *shim) run(signals <-chan os.Signal, orders <-chan byte) {
	var tick, look <-chan time.Time
	if len(s.limits) > 0 {
		look = time.NewTicker(watch).C
		defer s.checkLimits()
	}
	for {
		select {
		case <-look:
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
				tick = time.NewTicker(rescan).C // A look can miss a process that moves.
			}
			_ = s.leaf.Kill()
			for _, pid := range Children() {
				_ = syscall.Kill(pid, syscall.SIGKILL)
			}
		}
	}
}

// reap collects all the dead and reports whether nobody else is left.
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

// hasLinger reports whether the first order is Linger. It leaves the order to listen.
func hasLinger() bool {
	var b [1]byte
	n, _, _ := syscall.Recvfrom(line, b[:], syscall.MSG_PEEK|syscall.MSG_DONTWAIT)
	return n == 1 && b[0] == Linger
}

// listen passes on what the host wants until it is gone.
func listen(orders chan<- byte) {
	var b [1]byte
	for {
		n, err := syscall.Read(line, b[:])
		switch {
		case n == 1:
			orders <- b[0]
		case err != syscall.EINTR:
			orders <- End
			return
		}
	}
}

// report writes a Record. A host that is gone does not get it.
func report(kind byte, value uint32) {
	_, _ = syscall.Write(line, binary.LittleEndian.AppendUint32([]byte{kind}, value))
}

func mark(m uint64) {
	var l syscall.Rlimit
	if syscall.Getrlimit(limit, &l) == nil {
		l.Cur = m
		_ = syscall.Setrlimit(limit, &l)
	}
}

// closeOnExec sees to it that the program inherits no descriptor but those
// that it is given: this process may have more, from the host's own parent.
func closeOnExec() {
	const closeRange, cloexec = 436, 4
	if _, _, errno := syscall.RawSyscall(closeRange, line, ^uintptr(0)>>1, cloexec); errno == 0 {
		return
	}
	for _, fd := range numbers("/proc/self/fd") { // Before Linux 5.11.
		if fd >= line {
			syscall.CloseOnExec(fd)
		}
	}
}

// Children returns the ids of this process's children, the dead and the
// adopted too. It may miss one that comes meanwhile.
func Children() []int {
	var pids []int
	known := false
	for _, tid := range numbers("/proc/self/task") {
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
	for _, pid := range numbers("/proc") { // A kernel without CONFIG_PROC_CHILDREN.
		if _, parent := Stat(pid); parent == os.Getpid() {
			pids = append(pids, pid)
		}
	}
	return pids
}

// Stat returns the state of a process, as a letter, and its parent's id; zeros
// if there is no such process.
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

// numbers returns the numeric names in a directory.
func numbers(dir string) []int {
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
