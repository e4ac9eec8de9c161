package process

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A witness knows whether anything of a tree is left, by the kernel's word: it
// is a pipe that the program holds open as descriptor 3, and so does whatever
// it starts, however that hides.
type witness struct{ ours, theirs *os.File }

func newWitness() (witness, error) {
	ours, theirs, err := os.Pipe()
	return witness{ours, theirs}, err
}

// alone reports whether nobody holds the pipe any more.
func (w witness) alone() bool {
	fds := []unix.PollFd{{Fd: int32(w.ours.Fd())}}
	_, err := unix.Poll(fds, 0)
	return err == nil && fds[0].Revents&unix.POLLHUP != 0
}

// await waits until nobody holds the pipe.
func (w witness) await(t *testing.T) {
	t.Helper()
	end, _ := deadline(t).Deadline()
	_ = w.ours.SetReadDeadline(end)
	if n, err := io.Copy(io.Discard, w.ours); err != nil {
		t.Fatalf("something of the tree lives on: %v", err)
	} else if n > 0 {
		t.Fatal("a hopper was never caught, and has ended by itself")
	}
}

// built is the binary of cmd/shim.
var built = sync.OnceValues(func() (string, error) {
	dir, err := os.MkdirTemp("", "shim")
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, "shim")
	cmd := exec.Command("go", "build", "-o", path, "../../cmd/shim")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOFLAGS=-buildvcs=false")
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = errors.Join(err, errors.New(string(out)))
	}
	return path, err
})

// eachMeans runs f once with each of the ways in which this machine can hold
// trees.
func eachMeans(t *testing.T, f func(t *testing.T)) {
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

// leaveHopper starts a process that keeps moving: it forks a successor in a new
// session and ends, again and again, so a list of processes is old before it is
// complete. It has no runtime, only the kernel, and ends after some seconds.
// Then it writes a byte to the witness.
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
