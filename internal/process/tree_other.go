//go:build !linux

package process

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"
)

// hold is nothing here: the program's group is all that there is to hold.
type hold struct{}

// startTree starts the program itself. It runs on the spawner.
func (g *Group) startTree(t *Tree, c Command) error {
	t.cmd = exec.Command(c.Path, c.Args...)
	t.cmd.Env = append([]string{}, c.Env...) // If it were nil, the program would inherit everything.
	t.cmd.Dir = c.Dir
	t.cmd.WaitDelay = waitDelay
	t.cmd.SysProcAttr = apart()
	t.cmd.ExtraFiles = c.Files
	t.cmd.Stdout, t.cmd.Stderr, t.lines = relay(c)
	attach(t.cmd, c)
	g.mu.Lock() // Held, so that Close sees every tree.
	defer g.mu.Unlock()
	if g.closed {
		return ErrClosed
	}
	if err := t.cmd.Start(); err != nil {
		return err
	}
	t.run(t.cmd.Process.Pid)
	t.started <- nil
	g.trees = append(g.trees, t)
	g.wg.Go(t.watch) // Ends when the program does, which Close sees to.
	return nil
}

// watch waits for the program, kills what is left of its group, whose id is
// taken as long as there is anything, and then for the last output.
func (t *Tree) watch() {
	state, err := t.cmd.Process.Wait()
	switch {
	case err != nil:
		t.ended(-1, syscall.SIGKILL) // Somebody else has collected it.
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
	_ = t.cmd.Wait() // It cannot find the program any more, but takes the output.
	t.finish(leftovers, 0)
}

// Widen does nothing here: pipes have a fixed size.
func Widen(*os.File) {}

// IsFull cannot tell here.
func IsFull(*os.File) bool { return false }

func (t *Tree) signal(sig syscall.Signal) { signalGroup(t.PID(), sig) }

func (t *Tree) end() {
	select {
	case <-t.done: // The id of the group may be another's by now.
	default:
		signalGroup(t.PID(), syscall.SIGKILL)
	}
}

// Memory returns how many bytes of the program itself are resident. It cannot
// tell here.
func (t *Tree) Memory() (int64, error) {
	return 0, fmt.Errorf("memory of process %d: %w", t.PID(), errors.ErrUnsupported)
}

// Orphans come to this process on Linux only.
func adopt() error { return nil }
func disown()      {}

// First does nothing here: containers run Linux.
func First() (done func()) { return func() {} }
