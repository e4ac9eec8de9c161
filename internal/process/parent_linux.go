package process

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tandem-actors/tandem/internal/process/shim"
)

// exitNotice is how long the report of a parent's death may take, after its descriptors were closed.
const exitNotice = 2 * time.Second

// CanFork returns an error if this process cannot use a [Parent].
func CanFork() error {
	if !canTag() {
		return errors.New("it needs 64 bits, and no hard limit of file locks (ulimit -Hx)")
	}
	return checkProc()
}

// StartParent starts a program that gets requests on descriptor 3, and has answers as descriptor 4. It closes answers.
// When the program is ready, the caller calls [Parent.Release]. In the end, it calls [Parent.Close].
func (g *Group) StartParent(ctx context.Context, c Command, answers *os.File) (*Parent, error) {
	ours, theirs, err := socketPair()
	if err != nil {
		closeAll(answers)
		return nil, err
	}
	p := &Parent{requests: ours, turn: make(chan struct{}, 1)}
	c.Files, c.becomes = []*os.File{theirs, answers}, p
	if p.Tree, err = g.StartTree(ctx, c); err != nil {
		closeAll(ours)
		return nil, err
	}
	return p, nil
}

// Release lets p fork. From now on, it must start no other processes. It leaves its control groups, because its forks
// would count toward its limits. The error is [ErrNotAlone] if p has left a process behind.
func (p *Parent) Release(ctx context.Context) error {
	p.order(shim.Disown)
	select {
	case isAlone := <-p.added:
		if !isAlone {
			return ErrNotAlone
		}
	case <-p.exited:
		return os.ErrProcessDone
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	members, err := p.walk(func(member) bool { return false }) // The program may be a launcher.
	if err != nil {
		return err
	}
	var groups []string
	if p.leaf != "" {
		groups = append(groups, ownGroup())
	}
	for _, l := range p.reservation.Limits {
		if l.IsV1 {
			groups = append(groups, filepath.Dir(l.Group))
		}
	}
	for _, group := range groups {
		for _, m := range members {
			if err := moveTo(group, m.pid); err != nil && m.isAlive {
				return err
			}
		}
	}
	return nil
}

// IsOutdated reports whether a new program would see other files than the forks of p do; see [Hiding].
func (p *Parent) IsOutdated() bool {
	v, err := p.rights.view()
	return err != nil || v.parentKey() != p.view
}

// moveTo moves a process into a control group.
func moveTo(group string, pid int) error {
	return shim.WriteControl(filepath.Join(group, "cgroup.procs"), strconv.Itoa(pid))
}

// startForked has c.Parent fork the program of r and its shim, and adds t to g. The program waits at a pipe, its gate,
// until it is in its control groups.
func (g *Group) startForked(ctx context.Context, t *Tree, c Command, r shim.Request) (err error) {
	if t.leaf != "" && os.Mkdir(string(t.leaf), 0o755) != nil && !t.hasLimitInLeaf() {
		t.leaf = "" // The group only makes the kill faster.
	}
	t.isForked = true
	r.Leaf, r.IsForked = string(t.leaf), true
	conn, theirs, err := socketPair()
	gate, opener, gateErr := os.Pipe()
	defer closeAll(opener) // If nothing was written, the program exits.
	t.conn, t.records = conn, conn
	if err = errors.Join(err, gateErr); err == nil {
		err = c.Parent.fork(ctx, t, c, r, theirs, gate)
	}
	closeAll(theirs, gate)
	if err == nil {
		err = g.add(t, func() error { return nil })
	}
	if err != nil {
		t.abandon()
		return err
	}
	c.Parent.remember(t)
	_, _ = opener.Write([]byte{1}) // If the program has died, the shim reports that.
	return nil
}

// hasLimitInLeaf reports whether the control group of t enforces a limit.
func (t *Tree) hasLimitInLeaf() bool {
	for _, l := range t.reservation.Limits {
		if !l.IsV1 {
			return true
		}
	}
	return false
}

// fork has p start the processes of t, and confines them. host is the shim's end of t.conn. The program waits at gate.
func (p *Parent) fork(ctx context.Context, t *Tree, c Command, r shim.Request, host, gate *os.File) error {
	select {
	case p.turn <- struct{}{}:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	deadline := time.Now().Add(c.ForkTimeout)
	_, _ = p.requests.SetWriteDeadline(deadline), t.conn.SetReadDeadline(deadline)
	err := p.request(t, c, r, host, gate)
	closeAll(host) // If the parent dies, that ends the wait.
	var shimID, program int
	isSent := err == nil
	if isSent {
		shimID, program, err = t.awaitFork(ctx)
	}
	<-p.turn
	switch {
	case err == nil:
		return t.confine(shimID, program)
	case errors.Is(err, os.ErrDeadlineExceeded):
		return fmt.Errorf("%w within %v", ErrNotForked, c.ForkTimeout)
	case isSent && ctx.Err() == nil && !p.exitsWithin(exitNotice):
		return errNoShim
	}
	return fmt.Errorf("%w: %w", ErrNotForked, err)
}

// request sends p the frame that asks for a fork, with the descriptors that the new program and its shim need. host and
// gate are as for fork.
func (p *Parent) request(t *Tree, c Command, r shim.Request, host, gate *os.File) error {
	stdout, _ := t.stdout.(*os.File)
	stderr, _ := t.stderr.(*os.File)
	if stdout == nil || stderr == nil || len(c.Files) != 2 {
		return errors.New("a forked program needs a Tap and two Files")
	}
	m, _ := findFeatures()                                 // StartTree has returned the error.
	executable, err := os.OpenFile(m.shim, unix.O_PATH, 0) // Its directory may be closed to the parent's user.
	if err != nil {
		return err
	}
	defer closeAll(executable)
	pipes := []*os.File{stdout, stderr, c.Files[0], c.Files[1]}
	var fds []int
	for _, f := range append(pipes, host, executable, gate) {
		fds = append(fds, int(f.Fd()))
	}
	for _, f := range pipes {
		if t.reservation.User != nil {
			_ = f.Chmod(0o666) // Only the owner of a pipe could otherwise open it through /proc.
		}
	}
	dir := "" // The program stays where its parent has gone.
	if r.Dir == t.reservation.Tmp {
		dir = r.Dir
	}
	body, err := json.Marshal(map[string]any{"frame": "fork", "env": changes(p.env, c.Env), "dir": dir, "shim": r.Argv()})
	if err != nil {
		return err
	}
	raw, err := p.requests.SyscallConn()
	if err != nil {
		return err
	}
	length := binary.BigEndian.AppendUint32(nil, uint32(len(body)))
	failure := raw.Write(func(fd uintptr) bool {
		err = unix.Sendmsg(int(fd), length, unix.UnixRights(fds...), nil, unix.MSG_NOSIGNAL) // So few bytes are written whole.
		return !errors.Is(err, unix.EAGAIN) && !errors.Is(err, unix.EINTR)
	})
	if failure != nil || err != nil {
		return errors.Join(failure, err)
	}
	_, err = p.requests.Write(body)
	return err
}

// changes returns the variables that differ in the environment to. Those that it lacks are nil.
func changes(from, to []string) map[string]*string {
	values := func(env []string) map[string]string {
		all := make(map[string]string)
		for _, variable := range env { // Later entries win.
			name, value, _ := strings.Cut(variable, "=")
			all[name] = value
		}
		return all
	}
	before, after := values(from), values(to)
	changed := make(map[string]*string)
	for name := range before {
		if _, stays := after[name]; !stays {
			changed[name] = nil
		}
	}
	for name, value := range after {
		if old, ok := before[name]; !ok || old != value {
			changed[name] = &value
		}
	}
	return changed
}

// awaitFork returns the process IDs that the new shim of t reports.
func (t *Tree) awaitFork(ctx context.Context) (shimID, program int, err error) {
	stop := context.AfterFunc(ctx, func() { _ = t.conn.Close() })
	var ids [2]int
	for i := 0; i < len(ids) && err == nil; i++ {
		var kind byte
		var value uint32
		if kind, value, err = readRecord(t.conn, t.records); err == nil && kind != shim.Forked {
			err = syscall.Errno(value)
		}
		ids[i] = int(value)
	}
	if !stop() {
		err = context.Cause(ctx)
	}
	return ids[0], ids[1], err
}

// confine makes a forked shim that of t, and moves its program into the control groups of t. It first checks that both
// IDs are those of processes of t.
func (t *Tree) confine(shimID, program int) error {
	found, err := os.FindProcess(shimID)
	if err != nil {
		return err
	}
	if _, parent := shim.Stat(program); parent != shimID || !hasTag(shimID, t.tag) || !hasTag(program, t.tag) {
		_ = found.Release()
		return errors.New("the forked process has died, or has another id here; with fork, a launcher must not create a PID namespace")
	}
	m, _ := findFeatures() // StartTree has returned the error.
	t.cmd = &exec.Cmd{Path: m.shim, Process: found}
	t.forkedShim = shimID
	if score, err := os.ReadFile("/proc/self/oom_score_adj"); err == nil { // The shim has inherited that of a program.
		_ = shim.WriteControl(procPath(shimID, "oom_score_adj"), string(score))
	}
	if t.leaf != "" && !t.hasLimitInLeaf() {
		_ = moveTo(string(t.leaf), program) // The group only makes the kill faster.
	}
	for _, l := range t.reservation.Limits {
		if err := moveTo(l.Group, program); err != nil {
			return err
		}
	}
	return nil
}

// abandon ends a forked shim, if there is one, whose program has not begun.
func (t *Tree) abandon() {
	if t.cmd != nil {
		_ = t.conn.SetDeadline(time.Now().Add(t.ladder.Kill))
		_, _ = t.conn.Write([]byte{shim.End})
		_, _ = io.Copy(io.Discard, t.conn) // It ends with the shim.
		_ = t.cmd.Process.Kill()
		_, _ = t.cmd.Process.Wait()
	}
	closeAll(t.conn)
	t.forgetFork()
}

// forgetFork cleans up after a forked shim that has ended.
func (t *Tree) forgetFork() {
	t.leaf.Remove() // The shim may lack the right.
	if t.cmd != nil {
		_ = t.cmd.Process.Release()
		collect() // Its parent reaps the shim, unless that has died meanwhile.
	}
}

// shimPID returns the process id of the shim, also after its end.
func (t *Tree) shimPID() int {
	if t.isForked {
		return t.forkedShim
	}
	return t.cmd.Process.Pid
}
