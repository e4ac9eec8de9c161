//go:build !linux

package process

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"time"
)

// A sysTree is empty on these systems, where a tree is only the program's process group.
type sysTree struct{}

// Only Linux has shims.
type (
	lastingShim struct{}
	idleShims   struct{}
)

func (g *Group) guard(context.Context, *reservation, *Restrictions) error { return nil }
func (g *Group) releaseShim(*reservation)                                 {}
func (g *Group) closeIdleShims()                                          {}

// pipe returns a pipe of which this process uses one end, and a program the other.
func pipe(weRead bool) (ours, theirs *os.File, err error) {
	ours, theirs, err = os.Pipe()
	if !weRead {
		ours, theirs = theirs, ours
	}
	return ours, theirs, err
}

func (g *Group) startTree(ctx context.Context, t *Tree, c Command) error {
	return g.onSpawner(ctx, func() error { return g.startProgram(t, c) })
}

// startProgram starts the program itself. It runs on the spawner.
func (g *Group) startProgram(t *Tree, c Command) error {
	if c.Deadline != 0 && c.Deadline <= Now() {
		return ErrExpired
	}
	t.cmd = exec.Command(c.Path, c.Args...)
	t.cmd.Env = append([]string{}, c.Env...) // If it were nil, the program would inherit everything.
	t.cmd.Dir = c.Dir
	t.cmd.WaitDelay = waitDelay
	t.cmd.SysProcAttr = withoutTerminal()
	t.cmd.ExtraFiles = c.Files
	t.cmd.Stdout, t.cmd.Stderr = t.stdout, t.stderr
	attach(t.cmd, c)
	g.mu.Lock() // Held, so that Close sees every tree.
	defer g.mu.Unlock()
	if g.closed {
		return ErrClosed
	}
	if err := t.cmd.Start(); err != nil {
		return err
	}
	t.setRunning(t.cmd.Process.Pid)
	t.started <- nil
	g.trees = append(g.trees, t)
	g.wg.Go(t.watch) // Ends when the program does, which Close ensures.
	return nil
}

// watch waits for the program, kills the rest of its process group, and then waits for the last output. The id
// of the group cannot be reused while the group has members.
func (t *Tree) watch() {
	state, err := t.cmd.Process.Wait()
	switch {
	case err != nil:
		t.ended(-1, syscall.SIGKILL) // Other code in this process has reaped it.
	case state.Exited():
		t.ended(state.ExitCode(), 0)
	default:
		t.ended(-1, endedBy(state))
	}
	leftovers := 0
	if t.linger > 0 && !t.awaitGroup(context.Background(), t.linger) {
		leftovers = 1
	}
	t.end()
	_ = t.cmd.Wait() // The program is reaped already. This waits for its output.
	t.finish(leftovers, 0)
}

// IsOrphan always reports true, because these systems do not list processes.
func (t *Tree) IsOrphan(int) bool { return true }

// HasSurvivors always reports false, because these systems count no survivors.
func (t *Tree) HasSurvivors() bool { return false }

// Widen does nothing here: pipes have a fixed size.
func Widen(*os.File) {}

// IsFull always reports false, because these systems do not expose how full a pipe is.
func IsFull(*os.File) bool { return false }

func (t *Tree) signal(sig syscall.Signal) { signalGroup(t.PID(), sig) }

func (t *Tree) end() {
	select {
	case <-t.done: // The kernel may have reused the ID of the group.
	default:
		signalGroup(t.PID(), syscall.SIGKILL)
	}
}

// Mark returns the zero Mark, because processes are not listed on these systems.
func (t *Tree) Mark() Mark { return Mark{} }

// StartedSince always returns an error that matches [ErrCannotTell] on these systems.
func (t *Tree) StartedSince(Mark, []int) ([]int, error) {
	return nil, fmt.Errorf("%w: %w", ErrCannotTell, errors.ErrUnsupported)
}

// Memory is not supported on these systems.
func (t *Tree) Memory(int64) (int64, error) {
	return 0, fmt.Errorf("memory of process %d: %w", t.PID(), errors.ErrUnsupported)
}

// CPU is not supported on these systems.
func (t *Tree) CPU() (time.Duration, error) {
	return 0, fmt.Errorf("processor time of process %d: %w", t.PID(), errors.ErrUnsupported)
}

// adopt does nothing: only Linux lets a process adopt orphans.
func adopt() error { return nil }
func disown()      {}

// ReapAsInit does nothing here, because containers run Linux.
func ReapAsInit() (done func()) { return func() {} }

// AddDeadline only returns [ErrExpired] if the moment has passed. On Linux, it also has the tree killed at that moment.
func (t *Tree) AddDeadline(_ uint64, at Instant) error {
	if at <= Now() {
		return ErrExpired
	}
	return nil
}

// ExtendDeadline does nothing, because [Tree.AddDeadline] keeps no deadline here that could be moved.
func (t *Tree) ExtendDeadline(uint64, Instant) {}

// HasExpired reports whether the tree was killed at a deadline, which it never is here.
func (t *Tree) HasExpired(uint64) bool { return false }

// AddLoneDeadline only returns [ErrExpired] here, if the moment has passed. Zero is no deadline.
func (t *Tree) AddLoneDeadline(id uint64, at Instant) error {
	if at == 0 {
		return nil
	}
	return t.AddDeadline(id, at)
}

// RemoveDeadline does nothing, because [Tree.AddDeadline] keeps no deadline here.
func (t *Tree) RemoveDeadline(uint64) {}

// IsShimSignaled returns false, because these systems have no shims.
func (t *Tree) IsShimSignaled() bool { return false }
