package process

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tandem-actors/tandem/internal/process/shim"
)

// shimTimeout is how long a new shim may take to report whether its program runs.
const shimTimeout = 10 * time.Second

// secondRead is how long a shim gets after its deadline, see readRecord.
const secondRead = 500 * time.Millisecond

// A sysTree is the part of a Tree that is specific to Linux: the connection with its shim, see package shim.
type sysTree struct {
	conn    *os.File
	records io.Reader    // Reads conn.
	lasting *lastingShim // nil if the shim ends with the tree.
	tag     uint64       // Identifies the processes of the tree, see hasTag.
	leaf    shim.Leaf    // The control group of the tree, or empty.
	dir     string       // The working directory of the program, or empty.

	isForked   bool // Whether a [Parent] has started the shim.
	forkedShim int  // The id of a forked shim. The release of its os.Process overwrites the one there.

	earlierCPU atomic.Int64 // See noteEarlierCPU.

	ordering sync.Mutex // Held while an order is written, and while isDetached is set. It is locked before mu.
	adding   sync.Mutex // Held until the shim has answered shim.Add.
	added    chan bool  // Gets that answer.
	expired  []uint32   // The values of shim.Expired. Only watch uses it until the tree is done.
	lone     loneDeadline

	hasDeadline bool // Whether the shim has a deadline to end the tree. Guarded by mu.
	isDetached  bool // Whether the shim takes no more orders, because it may have another tree. Guarded by mu.
	firstMark   Mark // The first result of Mark. Guarded by mu.
}

// startTree gives the program of c to a shim.
func (g *Group) startTree(ctx context.Context, t *Tree, c Command) error {
	path, err := g.paths.find(c.Path)
	if err != nil {
		return err
	}
	program := exec.Cmd{Path: path, Args: append([]string{c.Path}, c.Args...), Env: c.Env}
	if c.Env == nil { // The program would inherit everything.
		program.Env = []string{}
	}
	m, err := findFeatures()
	if err != nil {
		return err
	}
	t.tag, t.dir = t.reservation.tag, c.Dir
	t.leaf = m.leaf(t.tag)
	r := shim.Request{Env: program.Environ(), Linger: c.Linger}
	r.Job = shim.Job{Tag: t.tag, Files: len(c.Files), Leaf: string(t.leaf), Dir: c.Dir, Path: program.Path, Args: program.Args}
	if c.Restrictions != nil {
		r.Restrictions = &t.reservation.Restrictions
	}
	r.Deadline, r.IsWorker = int64(c.Deadline), c.IsWorker
	t.added = make(chan bool, 1)
	if c.Parent != nil {
		return g.startForked(ctx, t, c, r)
	}
	hasAllStreams := c.Input != nil && c.Output != nil && c.Errors != nil
	if hasAllStreams && len(c.Files) == 0 {
		return g.startLasting(ctx, t, c, r)
	}
	v, err := c.Restrictions.view()
	if err != nil {
		return err
	}
	if c.becomes != nil {
		c.becomes.env = c.Env
		c.becomes.rights, c.becomes.view = c.Restrictions, v.parentKey()
	}
	return g.onSpawner(ctx, func() error { return g.startShim(t, c, m.shim, r, v) })
}

// startShim starts a shim for the one program of r. It runs on the spawner.
func (g *Group) startShim(t *Tree, c Command, path string, r shim.Request, v *view) (err error) {
	if t.cmd, t.conn, err = newShim(path, r.Argv(), r.Env); err != nil {
		return err
	}
	defer t.cmd.ExtraFiles[0].Close()
	t.records = t.conn
	if c.Linger {
		_, _ = t.conn.Write([]byte{shim.Linger}) // A new socket has room for it.
	}
	t.cmd.ExtraFiles = withLock(append(t.cmd.ExtraFiles, c.Files...))
	t.cmd.Stdout, t.cmd.Stderr = t.stdout, t.stderr
	attach(t.cmd, c)
	if err = g.add(t, func() error { return startIn(v, t.cmd) }); err != nil {
		_ = t.conn.Close()
	}
	return err
}

// newShim returns the command of a shim, and our end of its socket. The other end is the first of its ExtraFiles.
func newShim(path string, args, env []string) (*exec.Cmd, *os.File, error) {
	ours, theirs, err := socketPair()
	if err != nil {
		return nil, nil, err
	}
	return &exec.Cmd{
		Path: path, Args: args, Env: env,
		ExtraFiles: []*os.File{theirs},
		WaitDelay:  waitDelay,
		// In a new Unix session, the shim and its program have no terminal.
		// The signal comes once for each thread of a dying host, and a shim may not survive a quick second SIGTERM.
		SysProcAttr: &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGHUP},
	}, ours, nil
}

// socketPair returns a connection with a process that is yet to start.
func socketPair() (ours, theirs *os.File, err error) {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, os.NewSyscallError("socketpair", err)
	}
	_ = unix.SetNonblock(pair[0], true) // So that reads can have deadlines.
	return os.NewFile(uintptr(pair[0]), "shim"), os.NewFile(uintptr(pair[1]), "shim"), nil
}

// add calls start, and makes t a tree of g unless that fails.
func (g *Group) add(t *Tree, start func() error) error {
	g.mu.Lock() // Held, so that Close sees every tree.
	defer g.mu.Unlock()
	if g.closed {
		return ErrClosed
	}
	g.adopt()
	if err := start(); err != nil {
		return err
	}
	_ = t.conn.SetReadDeadline(time.Now().Add(shimTimeout))
	g.trees = append(g.trees, t)
	g.wg.Go(t.watch) // Ends with the tree, which Close ensures.
	return nil
}

// watch handles the records of the shim until the tree is gone, and then finishes the tree.
func (t *Tree) watch() {
	gone := false
	leftovers := 0
	survivors := 0
	for !gone || t.lasting == nil { // Another shim still cleans up after its last record.
		kind, value, err := readRecord(t.conn, t.records)
		if err != nil {
			if !gone && t.PID() == 0 {
				t.started <- fmt.Errorf("shim %s: %w; %w", t.cmd.Path, err, ErrMayHaveRun)
			}
			break
		}
		switch kind {
		case shim.Started:
			t.noteEarlierCPU()
			t.setRunning(int(value))
			t.clearDeadline()
			t.started <- nil
		case shim.Failed:
			t.started <- t.explain(syscall.Errno(value))
			gone = true
		case shim.NotHidden:
			t.started <- notHidden(value)
			gone = true
		case shim.Exited:
			t.reaped(syscall.WaitStatus(value))
		case shim.Added:
			select {
			case t.added <- value != 0:
			default: // Only one answer is due at a time, but after the end of the program nobody takes it.
			}
		case shim.Expired:
			t.expired = append(t.expired, value)
		case shim.Exceeded:
			t.exceed(Resource(value))
		case shim.Signaled:
			t.mu.Lock()
			t.exit.ShimSignaled = true
			t.mu.Unlock()
		case shim.Gone:
			gone, leftovers = true, int(value)
		}
	}
	t.detach()
	if !gone { // The shim was killed, or is stuck.
		_ = t.cmd.Process.Kill()
		t.exceed(t.knownExceeded())
		survivors = t.sweep()
	}
	if t.lasting == nil {
		_, _ = t.cmd.Wait(), t.conn.Close()
	} else if !gone {
		t.lasting.close()
	}
	if t.isForked {
		t.forgetFork()
	}
	select {
	case <-t.exited:
	default:
		t.exit.ShimDied = true       // No lock: it is read only after done is closed.
		t.ended(-1, syscall.SIGKILL) // The kernel sends it when the shim dies.
	}
	t.finish(leftovers, survivors)
}

// reaped records the end of the program, and limits the time in which the shim must end the rest. Only a killed program
// counts as expired, because it may have ended by itself just before a deadline.
func (t *Tree) reaped(status syscall.WaitStatus) {
	if status.Signaled() {
		t.exit.Expired = len(t.expired) > 0 && status.Signal() == syscall.SIGKILL // No lock: it is read only after done is closed.
		t.ended(-1, status.Signal())
	} else {
		t.ended(status.ExitStatus(), 0)
	}
	t.setDeadline(t.linger)
}

// IsShimSignaled returns what [Exit].ShimSignaled is so far. If the program runs, it asks the shim, and waits for the answer
// or the end of the program, so [Tree.Stop] ends the wait.
func (t *Tree) IsShimSignaled() bool {
	t.adding.Lock()
	defer t.adding.Unlock()
	t.order(shim.Probe) // A shim that refuses orders is killing the program.
	select {
	case <-t.added:
	case <-t.exited:
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.exit.ShimSignaled
}

// detach ends the orders to the shim.
func (t *Tree) detach() {
	t.ordering.Lock()
	defer t.ordering.Unlock()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.isDetached = true
}

// exceed records which limit the tree has exceeded.
func (t *Tree) exceed(r Resource) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.exit.Exceeded = r
}

// readRecord returns the next record of a shim. records reads conn. The deadline of conn may have passed while this
// process was frozen, so readRecord then tries once more.
func readRecord(conn *os.File, records io.Reader) (kind byte, value uint32, err error) {
	var b [shim.RecordSize]byte
	n, err := io.ReadFull(records, b[:])
	if errors.Is(err, os.ErrDeadlineExceeded) {
		_ = conn.SetReadDeadline(time.Now().Add(secondRead)) // If it fails, so does the read.
		_, err = io.ReadFull(records, b[n:])
	}
	if err != nil {
		return 0, 0, err
	}
	return b[0], binary.LittleEndian.Uint32(b[1:]), nil
}

// explain returns why the program could not be started. A missing directory has the same errno as a missing
// program, so explain checks the directory first.
func (t *Tree) explain(err error) error {
	if errors.Is(err, syscall.ETIME) {
		return ErrExpired
	}
	if t.dir != "" {
		if _, statErr := os.Stat(t.dir); statErr != nil {
			return statErr
		}
	}
	return err
}

// signal asks the shim to send sig to the program's process group.
func (t *Tree) signal(sig syscall.Signal) { t.order(byte(sig)) }

// end asks the shim to kill all processes of the tree.
func (t *Tree) end() {
	t.setDeadline(0)
	t.order(shim.End)
}

// order sends the shim an order. If the socket stays full for shimTimeout, the shim is stuck, and is killed.
func (t *Tree) order(b ...byte) {
	t.ordering.Lock()
	defer t.ordering.Unlock()
	if t.isDetached {
		return
	}
	for range 2 { // This process may be frozen during one try.
		_ = t.conn.SetWriteDeadline(time.Now().Add(shimTimeout / 2))
		if _, err := t.conn.Write(b); !errors.Is(err, os.ErrDeadlineExceeded) { // So few bytes are written whole.
			return
		}
	}
	_ = t.cmd.Process.Kill()
}

// setDeadline gives the shim delay plus Ladder.Kill to end the tree. After that, watch kills the shim.
func (t *Tree) setDeadline(delay time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.hasDeadline = true
	if !t.isDetached {
		_ = t.conn.SetReadDeadline(time.Now().Add(delay + t.ladder.Kill))
	}
}

// clearDeadline removes the deadline for the start of the program, unless the tree is being ended already.
func (t *Tree) clearDeadline() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.hasDeadline {
		_ = t.conn.SetReadDeadline(time.Time{})
	}
}

// pipe returns a pipe of which this process uses one end. The other end is for a program: it blocks, and the poller
// of this process does not know it.
func pipe(weRead bool) (ours, theirs *os.File, err error) {
	var ends [2]int
	if err := unix.Pipe2(ends[:], unix.O_CLOEXEC); err != nil {
		return nil, nil, os.NewSyscallError("pipe2", err)
	}
	if !weRead {
		ends[0], ends[1] = ends[1], ends[0]
	}
	_, _ = unix.FcntlInt(uintptr(ends[0]), unix.F_SETFL, unix.O_NONBLOCK) // It cannot fail for a new pipe.
	return os.NewFile(uintptr(ends[0]), "pipe"), os.NewFile(uintptr(ends[1]), "pipe"), nil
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
