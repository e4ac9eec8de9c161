package process

import (
	"math/rand/v2"
	"os/exec"
	"runtime"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
)

// A process that was started with sudo cannot be killed. Its stop must not look clean.
func TestKillTagged_reportsWhatItMayNotKill(t *testing.T) {
	stray := exec.Command("sleep", "600")
	if err := stray.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = stray.Process.Kill(), stray.Wait() }()
	pid, tag := stray.Process.Pid, rand.Uint64()>>2
	if err := unix.Prlimit(pid, unix.RLIMIT_LOCKS, &unix.Rlimit{Cur: tag, Max: tag}, nil); err != nil {
		t.Skip("processes cannot be marked here: ", err)
	}
	become := func(uid uintptr) unix.Errno { // It changes the user of this thread only.
		_, _, errno := unix.RawSyscall(unix.SYS_SETRESUID, uid, uid, 0)
		return errno
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if errno := become(65534); errno != 0 {
		t.Skip("only root can become another user: ", errno)
	}
	alive := killTagged(tag)
	if errno := become(0); errno != 0 || !slices.Equal(alive, []int{pid}) {
		t.Errorf("%v are alive, want %d; back to root: %v", alive, pid, errno)
	}
}
