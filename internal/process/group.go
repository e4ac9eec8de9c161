package process

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/process/shim"
)

// ErrClosed is returned by an attempt to start a program in a closed Group.
var ErrClosed = errors.New("process: group closed")

// ErrMayHaveRun is matched by the error of a start that may have failed after the program began.
var ErrMayHaveRun = errors.New("the program may have run")

// LingerTime is how long processes may outlive their program, see [Command].Linger.
const LingerTime = shim.LingerTime

// A Command describes a program to run.
type Command struct {
	// Path is the program, as in os/exec. Args do not include its name.
	Path string
	Args []string
	// Env is added to the environment of this process; later entries win.
	Env []string
	// Dir is the working directory. If it is empty, that of this process is used.
	Dir string
	// Stdout and Stderr receive the output of the program, one whole line with its newline per Write. Writes never
	// overlap. A line longer than [MaxLine] is split. If a writer is nil, the output is discarded. Write must not
	// block, because the tree is not done until its output is written.
	Stdout, Stderr io.Writer
	// Tap, if not nil, gets the output before these do.
	Tap Tap
	// TapEnv, if not empty, names a variable for the program. It lists the inodes of the pipes that lead to Tap.
	TapEnv string
	// Restrictions apply to the program. If nil, it has the rights of this process.
	Restrictions *Restrictions
	// Scratch, if not nil, has the user, the limits and the temporary directory of the tree, in place of Restrictions.
	Scratch *Scratch
	// Ladder is how the program is ended.
	Ladder Ladder
	// Linger lets the processes that the program has started go on for [LingerTime] after it has ended by
	// itself, for example to write the rest of its output. Then they are killed, see [Exit].Leftovers.
	Linger bool
	// Deadline, unless it is zero, is the deadline of the tree with [ProgramID], see [Tree.AddDeadline]. If it has
	// passed, the start fails with [ErrExpired].
	Deadline Instant
	// IsWorker says that the second of Files is a pipe for the frames of package worker. A deadline then does not apply
	// if that pipe holds the answer of the job with its ID.
	IsWorker bool
	// Files are descriptors 3, 4, … of the program.
	Files []*os.File
	// Input is the program's standard input, which is otherwise empty. Output and Errors become its standard
	// output and standard error, in place of Stdout and Stderr. A program that has these three and no Files starts
	// much faster on Linux, because it needs no new shim.
	Input, Output, Errors *os.File
	// Parent, if not nil, forks the program in place of a start of Path, and has ForkTimeout for that. The program needs a
	// Tap and two Files. It has the user of the parent, and also its directory unless the tree has a temporary one.
	Parent      *Parent
	ForkTimeout time.Duration

	lifeline *os.File // A pipe whose EOF ends the child. Closed when the tree is done; may be nil.
	becomes  *Parent  // Set by StartParent.
}

// A Stdio has our ends of the standard streams of a program.
type Stdio struct{ In, Out, Errs *os.File }

// NewStdio creates three pipes, and gives c its ends, which StartTree closes. With merge, standard error goes to Out,
// and nothing comes on Errs.
func NewStdio(c *Command, merge bool) (s Stdio, err error) {
	var wrong [3]error
	s.In, c.Input, wrong[0] = pipe(false)
	s.Out, c.Output, wrong[1] = pipe(true)
	s.Errs, c.Errors, wrong[2] = pipe(true)
	if err = errors.Join(wrong[:]...); err != nil {
		s.Close()
		// Closing a nil file is harmless.
		_ = c.Input.Close()
		_ = c.Output.Close()
		_ = c.Errors.Close()
	} else if merge {
		_ = c.Errors.Close() // Nothing was written.
		c.Errors = c.Output
	}
	return s, err
}

// Close closes our ends.
func (s Stdio) Close() {
	_ = s.In.Close()
	_ = s.Out.Close()
	_ = s.Errs.Close()
}

// A Group is a set of trees that end when it is closed. Create it with [NewGroup]. It is safe for concurrent use.
type Group struct {
	spawns chan func() // Unbuffered: StartTree waits for the spawner.
	done   chan struct{}
	wg     sync.WaitGroup // the spawner, one watcher per tree, and those that end idle shims

	paths pathCache

	mu     sync.Mutex // guards what follows
	closed bool
	trees  []*Tree // those that are not done
	idle   idleShims
	adopts bool // whether this Group has called adopt, and so must call disown
}

// NewGroup returns an empty Group. The caller must close it.
func NewGroup() *Group {
	g := &Group{spawns: make(chan func()), done: make(chan struct{})}
	g.wg.Go(g.spawn) // Ends when Close closes done.
	return g
}

// spawn is the spawner goroutine. It starts all trees on one thread that lives until they are gone, because
// Linux sends a process its parent-death signal when the thread that started it ends.
func (g *Group) spawn() {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	for {
		select {
		case f := <-g.spawns:
			f()
		case <-g.done:
			return
		}
	}
}

// onSpawner runs f on the spawner's thread, and returns its error. f must not block for longer than a fork and
// exec.
func (g *Group) onSpawner(ctx context.Context, f func() error) error {
	result := make(chan error, 1)
	select {
	case g.spawns <- func() { result <- f() }:
		return <-result
	case <-g.done:
		return ErrClosed
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// adopt makes this process adopt and reap the orphans of its descendants until Close. mu is held.
func (g *Group) adopt() {
	if !g.adopts {
		g.adopts = adopt() == nil
	}
}

// forget removes a tree that is done from the group.
func (g *Group) forget(t *Tree) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.trees = slices.DeleteFunc(g.trees, func(o *Tree) bool { return o == t })
}

// Close stops all trees concurrently, as [Tree.Stop] does, and returns when they are done. When ctx ends, all
// that is left is killed at once. The error lists the processes that the kernel did not end in time. Close may
// be called twice; then both calls wait.
func (g *Group) Close(ctx context.Context) error {
	g.mu.Lock()
	first := !g.closed
	g.closed = true
	trees := slices.Clone(g.trees)
	g.mu.Unlock()
	var wg sync.WaitGroup
	errs := make([]error, len(trees))
	for i, t := range trees {
		wg.Go(func() {
			if exit := t.Stop(ctx, nil); exit.Survivors > 0 {
				errs[i] = fmt.Errorf("process %d: %d of its processes were killed and have not ended", t.PID(), exit.Survivors)
			}
		})
	}
	wg.Wait()
	if first {
		g.closeIdleShims()
		close(g.done)
	}
	g.wg.Wait()
	if first && g.adopts {
		disown()
	}
	return errors.Join(errs...)
}

// pathTime is how long a program that was found in $PATH is not searched for again.
const pathTime = 100 * time.Millisecond

// A pathCache remembers the latest search in $PATH, which takes a system call for each directory. The zero pathCache
// is ready for use.
type pathCache struct {
	mu         sync.Mutex // Guards what follows.
	name, path string
	found      time.Time
}

// find returns the file of a program, as [exec.Command] finds it.
func (c *pathCache) find(name string) (path string, err error) {
	if filepath.Base(name) != name {
		return name, nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if name == c.name && time.Since(c.found) < pathTime {
		return c.path, nil
	}
	if path, err = exec.LookPath(name); err == nil {
		c.name = name
		c.path = path
		c.found = time.Now()
	}
	return path, err
}
