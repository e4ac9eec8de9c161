package shim

import (
	"encoding/binary"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
)

const (
	hostFD       = 3  // The descriptor of the socket to the host.
	setSubreaper = 36 // PR_SET_CHILD_SUBREAPER
	rlimitLocks  = 10 // RLIMIT_LOCKS
)

// A shim is the state of this process that outlasts a tree.
type shim struct {
	failure  error // Why this process cannot adopt orphans, or nil.
	leaf     Leaf  // The control group that the shim has created, or empty.
	leafFD   int   // Its descriptor.
	score    oomScore
	alarm    *alarm
	killPipe killPipe
}

// A program without a shim beside it starts itself as the shim, under the name [Name]. The check is in init, so that no
// program or test can forget it, and so that the shim pays for the initialization of few other packages.
func init() {
	if len(os.Args) > 0 && os.Args[0] == Name {
		Main()
	}
}

// Main runs the shim. It does not return.
func Main() {
	// Programs inherit capabilities and control groups from the thread that starts them, and it gets their SIGCHLD.
	runtime.LockOSThread()
	if len(os.Args) > 1 && os.Args[1] == Hiding {
		runHiding(os.Args[2:])
	}
	isLasting := slices.Equal(os.Args, []string{Name, Lasting})
	job, err := parse(os.Args)
	if err != nil && !isLasting {
		_, _ = os.Stderr.WriteString(err.Error() + "\n")
		os.Exit(2)
	}
	catchSignals()
	closeOnExec()
	passOnLock()
	s := &shim{failure: prctl(setSubreaper, 1, 0), score: openOOMScore(), alarm: newAlarm(), killPipe: newKillPipe()}
	if isLasting {
		s.serve()
	} else {
		s.runOnce(job)
	}
	syscall.Exit(0) // In a test binary, os.Exit would first write coverage data.
}

// runOnce runs the program of the command line, with the files and variables of this process.
func (s *shim) runOnce(job Job) {
	defer job.Restrictions.release() // The host does this too, but it may have been killed.
	files := []uintptr{0, 1, 2}
	for i := range job.Files {
		files = append(files, uintptr(hostFD+1+i))
	}
	t, err := s.start(Request{Job: job, Env: os.Environ(), Linger: hasLinger()}, files)
	if err != nil {
		reportFailure(err)
		return
	}
	if job.IsWorker {
		t.answers = openAnswers(files)
	}
	// The other end of a pipe sees EOF only when the shim has closed its copy too.
	null, err := syscall.Open("/dev/null", syscall.O_RDWR|syscall.O_CLOEXEC, 0)
	for _, fd := range files {
		if err == nil && fd < hostFD {
			_ = syscall.Dup3(null, int(fd), 0)
		} else {
			_ = syscall.Close(int(fd))
		}
	}
	t.run()
	s.dropLeaf()
	report(t.pending, Gone, t.killed)
}

// start starts the program of r. files become its descriptors.
func (s *shim) start(r Request, files []uintptr) (t *tree, err error) {
	if s.failure != nil {
		return nil, s.failure
	}
	setTag(r.Tag)
	t = &tree{pidfd: -1, answers: -1, lingers: r.Linger, deadlines: deadlines{alarm: s.alarm}}
	if r.Deadline != 0 && !t.deadlines.add(ProgramID, r.Deadline) {
		return nil, syscall.ETIME
	}
	// If the shim is killed, the kernel kills the program. The signal is tied to the forking thread, but no thread
	// of the shim ends early.
	sys := &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	if hasPidfds() {
		sys.PidFD = &t.pidfd
	}
	fork := s.fork
	if r.IsForked {
		fork = s.adopt
	} else if r.Restrictions != nil {
		fork = s.forkRestricted
	}
	t.program, err = fork(t, r.Job, syscall.ProcAttr{Dir: r.Dir, Env: r.Env, Files: files, Sys: sys})
	if err != nil {
		t.deadlines.removeAll()
		return nil, err
	}
	s.killPipe.setGroup(t.program)
	return t, nil
}

// hasPidfds reports whether a descriptor can tell of the end of a process. Sandboxes that lack the feature refuse to
// fork with it, so package os tests it first.
var hasPidfds = sync.OnceValue(func() bool {
	self, err := os.FindProcess(os.Getpid())
	if err != nil {
		return false
	}
	defer self.Release() //nolint:errcheck // It cannot fail here.
	return self.WithHandle(func(uintptr) {}) == nil
})

// fork starts the program in a control group of its own. If that fails, it starts the program without one: the
// group only makes the kill faster.
func (s *shim) fork(t *tree, job Job, attr syscall.ProcAttr) (int, error) {
	if s.leaf == "" && job.Leaf != "" {
		if fd, err := Leaf(job.Leaf).Open(); err == nil {
			s.leaf, s.leafFD = Leaf(job.Leaf), fd
		}
	}
	if s.leaf != "" {
		in := *attr.Sys
		in.UseCgroupFD, in.CgroupFD = true, s.leafFD
		with := attr
		with.Sys = &in
		if pid, err := syscall.ForkExec(job.Path, job.Args, &with); err == nil {
			t.leaf = s.leaf
			return pid, nil
		}
		s.dropLeaf()
	}
	return syscall.ForkExec(job.Path, job.Args, &attr)
}

// dropLeaf removes the control group that the shim has created, if any.
func (s *shim) dropLeaf() {
	if s.leaf != "" {
		_ = syscall.Close(s.leafFD)
		s.leaf.Remove()
		s.leaf = ""
	}
}

// hasLinger reports whether the first order is Linger. It does not consume the order.
func hasLinger() bool {
	var b [1]byte
	n, _, _ := syscall.Recvfrom(hostFD, b[:], syscall.MSG_PEEK|syscall.MSG_DONTWAIT)
	return n == 1 && b[0] == Linger
}

// report sends the host the pending records, and one more.
func report(pending []byte, kind byte, value uint32) { flush(appendRecord(pending, kind, value)) }

// reportFailure sends the host the error of [shim.start].
func reportFailure(err error) {
	errno, _ := err.(syscall.Errno) //nolint:errorlint // start returns nothing else, and does not wrap it.
	report(nil, Failed, uint32(errno))
}

func appendRecord(records []byte, kind byte, value uint32) []byte {
	return binary.LittleEndian.AppendUint32(append(records, kind), value)
}

// flush sends records to the host. The write fails if the host is gone, which the next read notices.
func flush(records []byte) {
	if len(records) > 0 {
		_, _ = syscall.Write(hostFD, records)
	}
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

// passOnLock lets programs inherit [LockFD], if the host has given it.
func passOnLock() {
	if path, _ := os.Readlink("/proc/self/fd/" + strconv.Itoa(LockFD)); strings.HasSuffix(path, "/"+LockFile) {
		fcntl(LockFD, syscall.F_SETFD, 0)
	}
}

// Children returns the IDs of this process's children, including zombies and adopted orphans. It may miss a child
// that appears meanwhile.
func Children() []int {
	pids, known := listedChildren("self")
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

// listedChildren returns the children of the process with that name in /proc. known is false if the kernel has no list.
func listedChildren(name string) (pids []int, known bool) {
	tasks := "/proc/" + name + "/task/"
	for _, tid := range numericNames(tasks) {
		b, err := os.ReadFile(tasks + strconv.Itoa(tid) + "/children")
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
	return pids, known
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
