package process

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/tandem-actors/tandem/internal/process/shim"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// succeedInContainer is the first process of a PID namespace. It ends the lineage in $LINEAGE, which it cannot see.
func succeedInContainer() error {
	var l Lineage
	if err := errors.Join(syscall.Mount("proc", "/proc", "proc", 0, ""), json.Unmarshal([]byte(os.Getenv("LINEAGE")), &l)); err != nil {
		return err
	}
	l.Lock.Dir = os.Getenv("LOCK_DIR")
	_, err := l.End(context.Background())
	fmt.Println(err)
	return nil
}

func init() { programs["successor"] = succeedInContainer }

func TestLineage_endsInAnotherContainerOnlyWithItsLastProcess(t *testing.T) {
	t.Parallel()
	dir, copied := t.TempDir(), t.TempDir()
	os.WriteFile(filepath.Join(copied, shim.LockFile), nil, 0o444)
	host, l, _ := startHost(t, "USE_GROUPS=", "SCRIPT="+daemons, "LOCK_DIR="+dir)
	startHost(t, "USE_GROUPS=", "SCRIPT="+daemons, "LOCK_DIR="+dir) // Its lock is another.
	end := func(dir string) string {
		cmd, out := process("successor", &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID, Unshareflags: syscall.CLONE_NEWNS})
		text, _ := json.Marshal(l)
		cmd.Env = append(cmd.Env, "LINEAGE="+string(text), "LOCK_DIR="+dir)
		if err := cmd.Run(); forbidden(err) {
			t.Skipf("this machine does not allow it: %v", err)
		}
		return fmt.Sprint(out)
	}
	shims, _ := childrenOf(l.PID)
	host.Process.Signal(syscall.SIGSTOP)
	syscall.Wait4(l.PID, nil, syscall.WUNTRACED, nil)
	syscall.Kill(shims[0], syscall.SIGKILL)
	host.Process.Kill()
	host.Wait()
	testkit.Eventually(t, "the end of the shim", func() bool { return hasEnded(shims[0]) })

	for dir, want := range map[string]error{dir: errLockHeld, copied: ErrCannotTell, t.TempDir(): ErrCannotTell} {
		if got := end(dir); !strings.Contains(got, want.Error()) {
			t.Errorf("while daemons live, End = %s, want %v", got, want)
		}
	}
	if _, err := l.End(deadline(t)); err != nil { // As the end of their container would.
		t.Fatal(err)
	}
	testkit.Eventually(t, "the proof of their end", func() bool { return strings.Contains(end(dir), "<nil>") })
}

func TestLineage_keepsTheLockThatAProgramReleases(t *testing.T) {
	t.Parallel()
	if exec.Command("/usr/bin/python3", "-c", "from fcntl import F_OFD_SETLK").Run() != nil {
		t.Skip("needs /usr/bin/python3")
	}
	const unlock = `/usr/bin/python3 -c 'import struct; from fcntl import *; fcntl(47, F_OFD_SETLK, struct.pack("h62x", F_UNLCK))'`
	dir := t.TempDir()
	_, l, _ := startHost(t, "USE_GROUPS=", "SCRIPT="+unlock+" && test ! -e /proc/self/fd/48 && echo up; sleep 1000", "LOCK_DIR="+dir)
	l.Lock.Dir = dir
	if err := l.Lock.checkFree(); !errors.Is(err, errLockHeld) {
		t.Errorf("got %v", err)
	}
}

func TestLineage_doesNotEndByItsLockWhileItsContainerRuns(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	var file syscall.Stat_t
	path := filepath.Join(dir, shim.LockFile)
	if err := errors.Join(os.WriteFile(path, nil, 0o444), syscall.Stat(path, &file)); err != nil {
		t.Fatal(err)
	}
	own := OwnLineage()
	const beforeAll = -1 // The namespace is then a new one with the same number.
	for start, want := range map[int64]error{own.Start: ErrCannotTell, beforeAll: nil} {
		untagged := Lineage{Namespace: own.Namespace, PID: -1, Start: start, Lock: Lock{Inode: file.Ino, Dir: dir}}
		if _, err := untagged.endProcesses(t.Context()); !errors.Is(err, want) {
			t.Errorf("start %d: got %v, want %v", start, err, want)
		}
	}
}
