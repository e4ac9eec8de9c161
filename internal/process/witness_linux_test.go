package process

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"syscall"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A witness tells whether any process of a tree is left. It is a pipe that the program has as descriptor 3, and
// that all descendants inherit.
type witness struct{ ours, theirs *os.File }

func newWitness() (witness, error) {
	ours, theirs, err := os.Pipe()
	return witness{ours, theirs}, err
}

// alone reports whether all processes have closed the pipe.
func (w witness) alone() bool {
	fds := []unix.PollFd{{Fd: int32(w.ours.Fd())}}
	_, err := unix.Poll(fds, 0)
	return err == nil && fds[0].Revents&unix.POLLHUP != 0
}

// waitAlone waits until all processes have closed the pipe.
func (w witness) waitAlone(t *testing.T) {
	t.Helper()
	end, _ := deadline(t).Deadline()
	_ = w.ours.SetReadDeadline(end)
	if n, err := io.Copy(io.Discard, w.ours); err != nil {
		t.Fatalf("something of the tree lives on: %v", err)
	} else if n > 0 {
		t.Fatal("a hopper was never caught, and has ended by itself")
	}
}

// buildShim returns the path of a binary of cmd/shim, which is removed when the test ends.
func buildShim(t *testing.T) (string, error) {
	path := filepath.Join(t.TempDir(), "shim")
	cmd := exec.CommandContext(t.Context(), "go", "build", "-o", path, "../../cmd/shim")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOFLAGS=-buildvcs=false")
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = errors.Join(err, errors.New(string(out)))
	}
	return path, err
}

// eachMechanism runs f with the shim alone, and with a control group if this machine allows that.
func eachMechanism(t *testing.T, f func(t *testing.T)) {
	found := findFeatures
	best, err := found()
	if err != nil {
		t.Fatal(err)
	}
	with := func(name string, m features) {
		t.Run(name, func(t *testing.T) {
			findFeatures = func() (features, error) { return m, nil }
			defer func() { findFeatures = found }()
			f(t)
		})
	}
	with("shim", features{shim: "/proc/self/exe"})
	if best.groups != "" {
		with("cgroup", best)
	} else {
		t.Log("not tried with control groups: there is none that can be written")
	}
}

// leaveHopper starts a hopper: a process that repeatedly forks a successor in a new Unix session and exits, so every
// list of processes is out of date. It uses only system calls, because a forked child has no Go runtime. After
// some seconds it writes a byte to the witness and ends.
//
//go:norace
func leaveHopper() {
	signal.Ignore(syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	pause := unix.Timespec{Nsec: 20_000}
	if pid, _, _ := unix.RawSyscall6(unix.SYS_CLONE, uintptr(unix.SIGCHLD), 0, 0, 0, 0, 0); pid != 0 {
		return
	}
	for range 50_000 {
		if pid, _, _ := unix.RawSyscall6(unix.SYS_CLONE, uintptr(unix.SIGCHLD), 0, 0, 0, 0, 0); pid != 0 {
			unix.RawSyscall(unix.SYS_EXIT_GROUP, 0, 0, 0)
		}
		unix.RawSyscall(unix.SYS_SETSID, 0, 0, 0)
		unix.RawSyscall(unix.SYS_NANOSLEEP, uintptr(unsafe.Pointer(&pause)), 0, 0)
	}
	unix.RawSyscall(unix.SYS_WRITE, 3, uintptr(unsafe.Pointer(&pause)), 1)
	unix.RawSyscall(unix.SYS_EXIT_GROUP, 0, 0, 0)
}

// forbidden reports whether err means that this machine does not allow a test to
// do what it needs.
func forbidden(err error) bool {
	return errors.Is(err, os.ErrPermission) || errors.Is(err, syscall.EPERM) || errors.Is(err, syscall.ENOSYS) || errors.Is(err, syscall.ENOSPC)
}
