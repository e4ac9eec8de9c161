package process

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"sync"
	"syscall"
	"time"
)

// waitDelay is how long the end of a program may wait for output that another
// process holds open.
const waitDelay = time.Second

// A Ladder has the timeouts of the steps that end a program. Each step, or [Rung], is more forceful than the
// one before. A zero field has a default; a negative one skips its step.
type Ladder struct {
	Ask       time.Duration // after a request in the program's own protocol; 1 s
	Interrupt time.Duration // after SIGINT; 600 ms
	Terminate time.Duration // after SIGTERM; 1 s
	// Kill is how long the kernel may take to end the killed processes. Those that remain are counted as
	// survivors. This step cannot be skipped; 2 s.
	Kill time.Duration
}

func (l Ladder) withDefaults() Ladder {
	or := func(d *time.Duration, standard time.Duration) {
		if *d == 0 {
			*d = standard
		}
	}
	or(&l.Ask, time.Second)
	or(&l.Interrupt, 600*time.Millisecond)
	or(&l.Terminate, time.Second)
	if l.Kill <= 0 {
		l.Kill = 2 * time.Second
	}
	return l
}

// Longest returns the sum of all timeouts, which is how long it may take to end a program.
func (l Ladder) Longest() time.Duration {
	l = l.withDefaults()
	return max(0, l.Ask) + max(0, l.Interrupt) + max(0, l.Terminate) + l.Kill
}

// A Rung is a step of the [Ladder].
type Rung int

// The rungs, in the order in which they are tried.
const (
	Running     Rung = iota // No step: the program ended by itself.
	Asked                   // A request in the program's own protocol.
	Interrupted             // SIGINT to the program's process group.
	Terminated              // SIGTERM to the program's process group.
	Killed                  // SIGKILL to the whole tree.
)

func (r Rung) String() string {
	return [...]string{"running", "asked", "interrupted", "terminated", "killed"}[r]
}

// An Exit tells how a tree ended.
type Exit struct {
	// Code is the exit status of the program, or -1 if a signal ended it.
	Code int
	// Signal is what ended the program, or 0.
	Signal syscall.Signal
	// Rung is the last step that was needed to end the program.
	Rung Rung
	// Spent is the time spent on each Rung; the last one ends with the tree.
	Spent [Killed + 1]time.Duration
	// Leftovers is how many processes were killed after the program had ended. It is counted only
	// with [Command].Linger. On other systems than Linux it is at most 1.
	Leftovers int
	// Survivors is how many processes the kernel did not end in time. They have been sent SIGKILL, and end when
	// the kernel lets them. On other systems than Linux it is always 0, because processes that left the
	// program's group are not searched for.
	Survivors int
	// Exceeded is the resource whose limit the tree has exceeded, or 0. See [Restrictions].
	Exceeded Resource
	// Expired says that the shim has killed the program at a deadline.
	Expired bool
	// ShimDied says that the program has died with its shim. The kernel kills a shim that is stopped past a deadline.
	ShimDied bool
	// ShimSignaled says that a signal has asked the shim to end while the program ran, as happens when a machine shuts
	// down. The program may have got that signal too, so its exit status says nothing about its work.
	ShimSignaled bool
	// TmpError says why the temporary directory of the tree could not be removed, or is nil.
	TmpError error
}

// String returns how the program ended, in the format of package os.
func (e Exit) String() string {
	if e.Signal != 0 {
		return "signal: " + e.Signal.String()
	}
	return fmt.Sprintf("exit status %d", e.Code)
}

// A Tree is a running program and all of its descendants. When the program ends, for any reason, the descendants
// are killed: at once, or after [Command].Linger. It is safe for concurrent use.
type Tree struct {
	group  *Group
	ladder Ladder
	linger time.Duration // LingerTime, or zero.
	lines  []*lineWriter
	taps   []*tapped

	stdout, stderr io.Writer // For the program; see openOutput.

	reservation *reservation // Released when the tree is done, unless hasScratch is set.
	hasScratch  bool

	lifeline *os.File  // See Command.
	cmd      *exec.Cmd // The shim, or on other systems than Linux the program.
	sysTree            // See tree_linux.go and tree_other.go.

	started chan error    // Receives nil when the program runs, or the error of its start.
	exited  chan struct{} // Closed when the program is reaped.
	done    chan struct{} // Closed when all processes of the tree are reaped.

	mu       sync.Mutex // Guards the fields below.
	pid      int
	stopping bool      // Whether a call of Stop runs the ladder.
	since    time.Time // When exit.Rung began.
	exit     Exit      // Complete when done is closed.
}

// StartTree starts a program so that it can be ended with all of its descendants, even if this process is killed.
// It returns when the program runs. If ctx is done before that, it returns when the tree is gone. Later, ctx has
// no effect.
//
// The program has no terminal, and inherits only the files in c. StartTree closes those files in this process,
// even if it fails.
func (g *Group) StartTree(ctx context.Context, c Command) (*Tree, error) {
	defer func() {
		for _, f := range append(slices.Clip(c.Files), c.Input, c.Output, c.Errors) {
			_ = f.Close() // Closing a nil file is harmless.
		}
	}()
	if ctx.Err() != nil { // The selects below would choose at random between the start and ctx.
		return nil, fmt.Errorf("start %s: %w", c.Path, context.Cause(ctx))
	}
	t := &Tree{group: g, ladder: c.Ladder.withDefaults(), lifeline: c.lifeline, started: make(chan error, 1), exited: make(chan struct{}), done: make(chan struct{})}
	t.hasScratch = c.Scratch != nil
	if c.Linger {
		t.linger = LingerTime
	}
	theirs, err := t.openOutput(&c)
	if err == nil {
		err = g.launch(ctx, t, c)
	}
	for _, f := range theirs {
		_ = f.Close() // If no process has started, that ends its reader.
	}
	if err == nil {
		select {
		case err = <-t.started:
			if err != nil {
				<-t.done // The wait is bounded, because the shim still has its deadline.
			}
		case <-ctx.Done():
			t.end()
			<-t.done // The wait is bounded, because end sets a deadline.
			err = context.Cause(ctx)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("start %s: %w", c.Path, err)
	}
	return t, nil
}

// launch reserves for t the user, directory and control groups that c asks for, and starts its first process.
func (g *Group) launch(ctx context.Context, t *Tree, c Command) (err error) {
	if c.Scratch != nil {
		t.reservation, c.Restrictions = c.Scratch.reservation, c.Scratch.rights
	} else if t.reservation, err = c.Restrictions.reserve(); err != nil {
		return err
	}
	if c, err = t.reservation.restrict(c); err == nil {
		err = g.startTree(ctx, t, c)
	}
	if err != nil {
		_ = t.release() // No program has used it.
	}
	return err
}

// release frees the reservation of t, unless a [Scratch] holds it.
func (t *Tree) release() error {
	if t.hasScratch {
		return nil
	}
	return t.group.release(t.reservation)
}

// PID returns the id of the program and of its group.
func (t *Tree) PID() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.pid
}

// Exited is closed when the program itself has ended. Its descendants may live on for [LingerTime], plus the time
// that it takes to kill them.
func (t *Tree) Exited() <-chan struct{} { return t.exited }

// Done is closed when all processes of the tree are reaped, or counted in [Exit].Survivors.
func (t *Tree) Done() <-chan struct{} { return t.done }

// Exit returns how the tree ended. It is the zero Exit until Done is closed.
func (t *Tree) Exit() Exit {
	select {
	case <-t.done:
		return t.exit
	default:
		return Exit{}
	}
}

// Stop ends the tree by the steps of its Ladder, and returns when it is done. With [Command].Linger, the rest
// of the program's process group gets SIGTERM and [LingerTime] before it is killed.
//
// ask, if not nil, asks the program to end, in the program's own protocol. Its ctx is done when the program has
// ended or its time is over, and ask must return then. If it returns earlier, for example because the program
// does not listen, SIGINT follows at once. SIGTERM is next, and then everything is killed.
//
// When ctx ends, everything is killed at once. Stop may be called several times, also concurrently: the first
// call runs the ladder and the others wait, but the ctx of any call can kill the tree.
func (t *Tree) Stop(ctx context.Context, ask func(ctx context.Context)) Exit {
	defer context.AfterFunc(ctx, t.kill)()
	t.mu.Lock()
	first := !t.stopping
	t.stopping = true
	t.mu.Unlock()
	if first {
		var asker sync.WaitGroup
		t.escalate(ctx, ask, &asker)
		defer asker.Wait()
	}
	<-t.done // The wait is bounded by Ladder.Kill.
	return t.exit
}

// escalate runs the steps of the ladder until the program has ended or is killed. ask runs in a goroutine of
// asker.
func (t *Tree) escalate(ctx context.Context, ask func(ctx context.Context), asker *sync.WaitGroup) {
	if ask != nil && t.ladder.Ask > 0 && t.enter(ctx, Asked) {
		asking, cancel := context.WithTimeout(ctx, t.ladder.Ask)
		answered := make(chan struct{})
		asker.Go(func() { // Ends when asking is done, or when the program cannot be asked.
			defer close(answered)
			ask(asking)
		})
		select {
		case <-answered:
		case <-t.exited:
		case <-asking.Done():
		}
		cancel()
	}
	t.signalAndWait(ctx, Interrupted, syscall.SIGINT, t.ladder.Interrupt)
	t.signalAndWait(ctx, Terminated, syscall.SIGTERM, t.ladder.Terminate)
	if t.linger > 0 {
		t.endGroup(ctx)
	}
	t.kill()
}

// flushTime is how long filters such as tee -i may pass on the last output of a program that was stopped.
const flushTime = 50 * time.Millisecond

// endGroup lets the rest of the process group end, if the program has ended.
func (t *Tree) endGroup(ctx context.Context) {
	select {
	case <-t.exited:
	default:
		return
	}
	if !t.awaitGroup(ctx, flushTime) && ctx.Err() == nil {
		signalGroup(t.PID(), syscall.SIGTERM) // The kernel does not reuse the ID of a group that has members.
		t.awaitGroup(ctx, t.linger)
	}
}

// awaitGroup waits for at most limit until the program's process group is empty, and reports whether it is.
func (t *Tree) awaitGroup(ctx context.Context, limit time.Duration) bool {
	const poll = 2 * time.Millisecond
	for deadline := time.Now().Add(limit); ; {
		select {
		case <-t.done:
			return true
		case <-ctx.Done():
			return false
		case now := <-time.After(poll):
			if isEmpty := !groupLives(t.PID()); isEmpty || now.After(deadline) {
				return isEmpty
			}
		}
	}
}

// signalAndWait enters rung r, sends sig to the program's group, and waits at most limit for the program to
// end. A negative limit skips the rung.
func (t *Tree) signalAndWait(ctx context.Context, r Rung, sig syscall.Signal, limit time.Duration) {
	if limit < 0 || !t.enter(ctx, r) {
		return
	}
	t.signal(sig)
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case <-t.exited:
	case <-timer.C:
	case <-ctx.Done():
	}
}

// kill enters the last rung and kills the tree. If the program has ended, it kills only the lingering
// processes.
func (t *Tree) kill() {
	if t.enter(context.Background(), Killed) || t.linger > 0 {
		t.end()
	}
}

// enter begins rung r. It reports false if the rung must be skipped: the program has ended, r or a later rung
// has begun, or ctx is done, so that the tree is about to be killed.
func (t *Tree) enter(ctx context.Context, r Rung) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	select {
	case <-t.exited:
		return false
	default:
	}
	if ctx.Err() != nil || t.exit.Rung >= r {
		return false
	}
	t.setRung(r)
	return true
}

// setRung adds the elapsed time to the current rung, and makes next the current one. mu is held.
func (t *Tree) setRung(next Rung) {
	now := time.Now()
	if !t.since.IsZero() {
		t.exit.Spent[t.exit.Rung] += now.Sub(t.since)
	}
	t.exit.Rung, t.since = next, now
}

// setRunning records that the program runs with that pid.
func (t *Tree) setRunning(pid int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pid = pid
	if t.exit.Rung == Running { // Otherwise the ladder has begun already.
		t.setRung(Running)
	}
}

// ended records how the program ended. It must be called only once.
func (t *Tree) ended(code int, sig syscall.Signal) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.exit.Code, t.exit.Signal = code, sig
	close(t.exited)
}

// finish completes t.exit, releases the resources of the tree, and closes done.
func (t *Tree) finish(leftovers, survivors int) {
	t.awaitTaps()
	for _, l := range t.lines {
		l.flush()
	}
	t.mu.Lock()
	t.exit.Leftovers, t.exit.Survivors = leftovers, survivors
	t.setRung(t.exit.Rung)
	t.mu.Unlock()
	t.reservation.hasSurvivors = survivors > 0
	t.exit.TmpError = t.release() // No lock: it is read only after done is closed.
	_ = t.lifeline.Close()        // Closing a nil file is harmless.
	t.group.forget(t)
	close(t.done)
}
