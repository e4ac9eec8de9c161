package shim

import (
	"os"
	"runtime"
	"syscall"
)

// Arguments of prctl.
const (
	noNewPrivileges = 38 // PR_SET_NO_NEW_PRIVS
	ambient         = 47 // PR_CAP_AMBIENT
	ambientLower    = 3  // PR_CAP_AMBIENT_LOWER
	ambientClear    = 4  // PR_CAP_AMBIENT_CLEAR_ALL
)

// UserCapabilities are the capabilities that it takes to run and end programs of other users, by number.
var UserCapabilities = [...]struct {
	Number uintptr
	Name   string
}{{7, "CAP_SETUID"}, {6, "CAP_SETGID"}, {5, "CAP_KILL"}}

// forkRestricted starts the program of a Job with Restrictions.
func (s *shim) forkRestricted(t *tree, job Job, attr syscall.ProcAttr) (int, error) {
	r := job.Restrictions
	if err := setUser(r.User, attr); err != nil {
		return 0, err
	}
	s.score.set([]byte("1000")) // The program inherits it, and is the kernel's first victim when memory runs out.
	defer s.score.set(s.score.own)
	t.limits = r.Limits
	needsLeaf := false
	for _, l := range r.Limits {
		if !l.IsV1 {
			needsLeaf = true
			continue
		}
		if err := l.enter(); err != nil {
			return 0, errnoOf(err)
		}
		defer l.leave()
	}
	if !needsLeaf {
		return s.fork(t, job, attr)
	}
	fd, err := syscall.Open(job.Leaf, syscall.O_RDONLY|syscall.O_DIRECTORY|syscall.O_CLOEXEC, 0)
	if err != nil {
		return 0, err
	}
	defer func() { _ = syscall.Close(fd) }()
	t.leaf = Leaf(job.Leaf)
	attr.Sys.UseCgroupFD, attr.Sys.CgroupFD = true, fd
	return syscall.ForkExec(job.Path, job.Args, &attr)
}

// setUser makes the program run as u, or as the user of the shim if u is nil. It also drops the ambient
// capabilities with which a host that is not root changes users and hides files, because the program would inherit them.
func setUser(u *User, attr syscall.ProcAttr) error {
	if u == nil {
		for _, c := range UserCapabilities {
			_ = prctl(ambient, ambientLower, c.Number) // It fails if the kernel has no ambient capabilities.
		}
		_ = prctl(ambient, ambientLower, sysAdmin)
		return nil
	}
	if err := prctl(ambient, ambientClear, 0); err != nil {
		return err
	}
	attr.Sys.Credential = &syscall.Credential{Uid: u.UID, Gid: u.GID, Groups: u.Groups}
	if u.Private {
		syscall.Umask(0o077)
	}
	for _, fd := range attr.Files[:3] { // Only the owner of a pipe could otherwise open it as /dev/stdout.
		if st := new(syscall.Stat_t); syscall.Fstat(int(fd), st) == nil && st.Mode&syscall.S_IFMT == syscall.S_IFIFO {
			_ = syscall.Fchmod(int(fd), 0o666)
		}
	}
	return prctl(noNewPrivileges, 1, 0)
}

func prctl(option, a, b uintptr) error {
	if _, _, errno := syscall.RawSyscall6(syscall.SYS_PRCTL, option, a, b, 0, 0, 0); errno != 0 {
		return errno
	}
	return nil
}

// An oomScore is the setting by which the kernel chooses its victim when memory runs out. The file stays open, because
// a lasting shim loses the right to open it.
type oomScore struct {
	fd  int    // -1 without /proc.
	own []byte // The score with which this process has started.
}

func openOOMScore() oomScore {
	fd, _ := syscall.Open("/proc/self/oom_score_adj", syscall.O_RDWR|syscall.O_CLOEXEC, 0)
	own := make([]byte, 16)
	n, _ := syscall.Read(fd, own)
	return oomScore{fd, own[:max(0, n)]}
}

func (o oomScore) set(score []byte) { _, _ = syscall.Write(o.fd, score) }

// release removes the control groups and the temporary directory. r may be nil.
func (r *Restrictions) release() {
	if r == nil {
		return
	}
	r.Limits.Remove()
	if r.Tmp != "" {
		_ = r.User.Do(func() error { return RemoveAll(r.Tmp) }) // The host tries again, and reports a failure.
	}
}

// Do calls f with the rights of u over files, or with those of this process if u is nil. So a
// program cannot trick this process into changing files that the program could not change itself.
func (u *User) Do(f func() error) error {
	if u == nil {
		return f()
	}
	runtime.LockOSThread() // These ids belong to one thread.
	defer runtime.UnlockOSThread()
	// The kernel reports no failure of these calls. The host has checked that it may use the IDs.
	_, _ = syscall.Setfsgid(int(u.GID)), syscall.Setfsuid(int(u.UID))
	defer func() { _, _ = syscall.Setfsuid(os.Geteuid()), syscall.Setfsgid(os.Getegid()) }()
	return f()
}

// errnoOf returns the number of the error of a file operation.
func errnoOf(err error) error {
	if e, ok := err.(*os.PathError); ok { //nolint:errorlint // Package os does not wrap it.
		return e.Err
	}
	return err
}
