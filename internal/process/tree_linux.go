package process

import (
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tandem-actors/tandem/internal/process/shim"
)

// shimTimeout is how long a new shim may take to report whether its program runs.
const shimTimeout = 10 * time.Second

// A program without a shim beside it starts itself as the shim, under the name shim.Name. The check is in init,
// so that it runs before main and before most other initialization, and no program or test can forget it.
func init() {
	if len(os.Args) > 0 && os.Args[0] == shim.Name {
		shim.Main()
	}
}

// A sysTree is the part of a Tree that is specific to Linux: the connection with its shim, see package shim.
type sysTree struct {
	conn *os.File
	tag  uint64    // Identifies the processes of the tree, see hasTag.
	leaf shim.Leaf // The control group of the tree, or empty.
	dir  string    // The working directory of the program, or empty.

	hasDeadline bool // Whether the shim has a deadline to end the tree. Guarded by mu.
	firstMark   Mark // The first result of Mark. Guarded by mu.
}

// startTree starts the shim. It runs on the spawner.
func (g *Group) startTree(t *Tree, c Command) error {
	program := exec.Command(c.Path, c.Args...)
	if program.Err != nil {
		return program.Err
	}
	program.Dir = c.Dir
	program.Env = append([]string{}, c.Env...) // If it were nil, the program would inherit everything.
	m, err := findFeatures()
	if err != nil {
		return err
	}
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return os.NewSyscallError("socketpair", err)
	}
	theirs := os.NewFile(uintptr(pair[1]), "shim")
	defer theirs.Close()
	_ = unix.SetNonblock(pair[0], true) // So that reads can have deadlines.
	t.conn = os.NewFile(uintptr(pair[0]), "shim")
	if c.Linger {
		_, _ = t.conn.Write([]byte{shim.Linger}) // A new socket has room for it.
	}
	t.tag, t.dir = t.reservation.tag, c.Dir
	t.leaf = m.leaf(t.tag)

	job := shim.Job{Tag: t.tag, Files: len(c.Files), Leaf: string(t.leaf), Dir: c.Dir, Path: program.Path, Args: program.Args}
	if c.Restrictions != nil {
		if job.Restrictions = &t.reservation.Restrictions; !m.restricts {
			m.shim = self // The shim is of an earlier release.
		}
	}
	t.cmd = &exec.Cmd{
		Path:       m.shim,
		Args:       job.Argv(),
		Env:        program.Environ(),
		ExtraFiles: append([]*os.File{theirs}, c.Files...),
		WaitDelay:  waitDelay,
		// In a new session, the shim and its program have no terminal.
		SysProcAttr: &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGTERM},
	}
	t.cmd.Stdout, t.cmd.Stderr, t.lines = relay(c)
	attach(t.cmd, c)

	g.mu.Lock() // Held, so that Close sees every tree.
	defer g.mu.Unlock()
	if g.closed {
		err = ErrClosed
	} else {
		g.adopt()
		err = t.cmd.Start()
	}
	if err != nil {
		_ = t.conn.Close()
		return err
	}
	g.trees = append(g.trees, t)
	g.wg.Go(t.watch) // Ends when the shim does, which Close ensures.
	return nil
}

// watch handles the records of the shim until it ends, and then finishes the tree.
func (t *Tree) watch() {
	defer t.conn.Close()
	_ = t.conn.SetReadDeadline(time.Now().Add(shimTimeout))
	gone, leftovers := false, 0
	for {
		kind, value, err := t.read()
		if err != nil {
			if !gone && t.PID() == 0 {
				t.started <- fmt.Errorf("shim %s: %w; %w", t.cmd.Path, err, ErrMayHaveRun)
			}
			break
		}
		switch kind {
		case shim.Started:
			t.setRunning(int(value))
			t.clearDeadline()
			t.started <- nil
		case shim.Failed:
			t.started <- t.explain(syscall.Errno(value))
			gone = true
		case shim.Exited:
			status := syscall.WaitStatus(value)
			if status.Signaled() {
				t.ended(-1, status.Signal())
			} else {
				t.ended(status.ExitStatus(), 0)
			}
			t.setDeadline(t.linger)
		case shim.Exceeded:
			t.exceed(Resource(value))
		case shim.Gone:
			gone, leftovers = true, int(value)
		}
	}
	survivors := 0
	if !gone { // The shim was killed, or is stuck.
		_ = t.cmd.Process.Kill()
		t.exceed(t.Exceeded())
		survivors = t.sweep()
	}
	_ = t.cmd.Wait()
	select {
	case <-t.exited:
	default:
		t.ended(-1, syscall.SIGKILL) // The kernel sends it when the shim dies.
	}
	t.finish(leftovers, survivors)
}

// exceed records which limit the tree has exceeded.
func (t *Tree) exceed(r Resource) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.exit.Exceeded = r
}

// read returns the next record of the shim.
func (t *Tree) read() (kind byte, value uint32, err error) {
	var b [shim.RecordSize]byte
	if _, err := io.ReadFull(t.conn, b[:]); err != nil {
		return 0, 0, err
	}
	return b[0], binary.LittleEndian.Uint32(b[1:]), nil
}

// explain returns why the program could not be started. A missing directory has the same errno as a missing
// program, so explain checks the directory first.
func (t *Tree) explain(err error) error {
	if t.dir != "" {
		if _, statErr := os.Stat(t.dir); statErr != nil {
			return statErr
		}
	}
	return err
}

// signal asks the shim to send sig to the program's process group.
func (t *Tree) signal(sig syscall.Signal) { _, _ = t.conn.Write([]byte{byte(sig)}) }

// end asks the shim to kill all processes of the tree.
func (t *Tree) end() {
	t.setDeadline(0)
	_, _ = t.conn.Write([]byte{shim.End})
}

// setDeadline gives the shim delay plus Ladder.Kill to end the tree. After that, watch kills the shim.
func (t *Tree) setDeadline(delay time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.hasDeadline = true
	_ = t.conn.SetReadDeadline(time.Now().Add(delay + t.ladder.Kill))
}

// clearDeadline removes the deadline for the start of the program, unless the tree is being ended already.
func (t *Tree) clearDeadline() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.hasDeadline {
		_ = t.conn.SetReadDeadline(time.Time{})
	}
}

// widePipe is the size of the largest pipe that Linux gives to every user, by default.
const widePipe = 1 << 20

// Widen lets the pipe of f hold 1 MiB, if the system allows that. A program can then write that much without
// waiting for a reader.
func Widen(f *os.File) {
	if raw, err := f.SyscallConn(); err == nil {
		// Otherwise it stays as it is.
		_ = raw.Control(func(fd uintptr) { _, _ = unix.FcntlInt(fd, unix.F_SETPIPE_SZ, widePipe) })
	}
}

// IsFull reports whether the pipe of f is more than half full, so that its writers may have had to wait.
func IsFull(f *os.File) (isFull bool) {
	if raw, err := f.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // It fails only if f is closed.
			size, err := unix.FcntlInt(fd, unix.F_GETPIPE_SZ, 0)
			used, failure := unix.IoctlGetInt(int(fd), unix.TIOCINQ)
			isFull = err == nil && failure == nil && 2*used > size
		})
	}
	return isFull
}
