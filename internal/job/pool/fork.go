package pool

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/worker"
)

// This file forks workers from a parent process, which has loaded the program; see [Config].Fork.

const (
	envFork     = "TANDEM_WORKER_FORK" // It tells a program to be a parent.
	featureFork = worker.Feature("fork")
)

// ErrFork is matched by the error of a worker that could not be forked. Its program may work without [Config].Fork.
var ErrFork = errors.New("fork")

var errCannotFork = fmt.Errorf("%w: the program cannot fork workers; that takes Python, with the package tandem or a current worker.py; "+
	"update it, or leave fork out", ErrFork)

// checkFork calls wrong for each setting that contradicts Fork, with which workers are forked from a preloaded Python
// process.
func (c Config) checkFork(wrong func(format string, args ...any)) {
	if !c.Fork {
		return
	}
	if err := process.CanFork(); err != nil {
		wrong("fork: %w; leave it out", err)
	}
	if c.Protocol != "" && c.Protocol != Worker {
		wrong("fork: only a worker in Python can fork, and no program with protocol: %s; leave it out", c.Protocol)
	}
	if user, _ := c.user(); user.IsRange() { // checkRights reports the error.
		wrong("fork: forked workers have the user of their parent, so they cannot get ids from the range %s; give one user, or leave fork out", c.User)
	}
}

// A forker has the parents for the workers with the same settings. A parent starts when a worker needs it, and stays
// until life is done and its workers are gone. A forker is safe for concurrent use.
type forker struct {
	cfg   *settings
	group *process.Group
	log   *slog.Logger
	wg    *sync.WaitGroup // Gets a goroutine for each parent.
	life  context.Context // It belongs to the settings, not to a call.

	mu     sync.Mutex          // Guards bySlot.
	bySlot map[int]*parentProc // Each slot has a parent, which loads the program with its variables. Without slots, there is one.
}

// A parentProc is a parent and its process.
type parentProc struct {
	ready   chan struct{} // Closed when process or err is set.
	process *process.Parent
	err     error
	life    context.Context // Done when the parent is of no more use.
	end     context.CancelCauseFunc
}

// startForker prepares s to fork its workers from parent processes, which load the program once. It does nothing
// without Fork, or if s already has a forker, as in a pool that starts a worker for each key (per_key), where all keys
// share one. s.release then also ends the parents.
func (s *settings) startForker(group *process.Group, log *slog.Logger, wg *sync.WaitGroup) {
	if !s.Fork || s.forker != nil {
		return
	}
	life, end := context.WithCancel(context.Background())
	s.forker = &forker{cfg: s, group: group, log: log, wg: wg, life: life, bySlot: map[int]*parentProc{}}
	release := s.release
	s.release = func() {
		end()
		release()
	}
}

// dial forks a worker from the slot's parent process, and returns it with our ends of its pipes. A parent that fails to
// fork is ended, and a new one is tried once if time remains. A canceled start is not held against the parent.
func (f *forker) dial(ctx context.Context, slot int, c process.Command) (tree *process.Tree, in, out *os.File, err error) {
	for range 2 {
		var p *parentProc
		if p, err = f.parent(ctx, slot); err != nil {
			return nil, nil, nil, err
		}
		// A parent gets as long to fork as a worker gets to answer a ping.
		c.Parent, c.ForkTimeout = p.process, f.cfg.Ping.Timeout
		tree, in, out, err = Dial(ctx, f.group, c)
		if !errors.Is(err, process.ErrNotForked) || errors.Is(ctx.Err(), context.Canceled) {
			break
		}
		p.end(err)
		if ctx.Err() != nil {
			break
		}
	}
	// ErrFork suggests turning forking off, which would not help after a cancel or a timeout.
	if err != nil && ctx.Err() == nil {
		err = fmt.Errorf("%w: %w", ErrFork, err)
	}
	return tree, in, out, err
}

// parent returns the preloaded process from which the workers of a slot are forked, once it is ready. It starts one if
// the slot has none that is usable.
func (f *forker) parent(ctx context.Context, slot int) (*parentProc, error) {
	// A slot is a worker's numbered place in the pool. Unless Slots gives each its own environment variables, all
	// workers share one parent.
	if len(f.cfg.Slots) == 0 {
		slot = 0
	}
	f.mu.Lock()
	p := f.bySlot[slot]
	if p == nil || !p.isUsable() {
		p = &parentProc{ready: make(chan struct{})}
		p.life, p.end = context.WithCancelCause(f.life)
		f.bySlot[slot] = p
		f.wg.Go(func() { f.run(p, slot) }) // Ends with p.life.
	}
	f.mu.Unlock()
	select {
	case <-p.ready:
		return p, p.err
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// isUsable reports whether the parent process p can fork workers, or is still starting. It ends a parent that is
// outdated, which means that its forks would see other files than a newly started program.
func (p *parentProc) isUsable() bool {
	select {
	case <-p.ready:
		if p.err == nil && p.process.IsOutdated() {
			p.end(nil)
		}
	default:
	}
	return p.life.Err() == nil
}

// run supervises p, the preloaded process from which workers are forked. slot selects its environment if the pool gives
// each worker different variables. run closes p.ready when the process can fork or failed to start, and returns when
// the process is gone: by itself, or because p.life ended.
func (f *forker) run(p *parentProc, slot int) {
	// Jobs call other actors through a local HTTP gateway. Keep it running as long as p, which may outlast a reload.
	// That cannot fail, because the gateway already runs for a worker or for the pool.
	_, release, _ := f.cfg.holdGateway()
	defer release()
	// w is no worker. It collects the parent's output and exit for error messages, which also depend on whether the
	// parent was still loading the program (isImporting).
	w := &proc{slot: slot, cfg: f.cfg, isImporting: true}
	w.failure = f.start(p, w)
	isReady := w.failure == nil
	if isReady {
		w.isImporting = false
		close(p.ready)
		select {
		case <-p.life.Done():
			w.failure = context.Cause(p.life)
		case <-w.tree.Exited():
			// describeFailure replaces this error with the exit status.
			w.failure = os.ErrClosed
		}
	}
	// Mark p as unusable, so that the next worker starts a new parent.
	p.end(nil)
	// A plain cancel means that the parent is healthy but no longer needed, so it may wait for its workers to exit.
	if isReady && errors.Is(w.failure, context.Canceled) {
		p.process.Retire()
	}
	// There is no process if the program could not even be launched.
	if p.process != nil {
		w.exit = p.process.Close()
	}
	if !isReady {
		p.err = w.describeFailure()
		close(p.ready)
	} else if !errors.Is(w.failure, context.Canceled) {
		// Log: The process from which a pool forks its workers has died or hangs. They go on, and the next worker waits for a
		// new parent.
		f.log.Warn("parent of workers failed", slog.String("program", f.cfg.commandLine()), slog.Int("slot", slot), slog.String("error", w.describeFailure().Error()))
	}
}

// start starts p, the process that preloads the program, and waits until it can fork workers. It refuses a program that
// does not support forking, or that left files or processes behind while it loaded. w collects its output.
func (f *forker) start(p *parentProc, w *proc) error {
	ctx, cancel := context.WithTimeoutCause(p.life, f.cfg.StartTimeout, fmt.Errorf("%w within %v", errNotReady, f.cfg.StartTimeout))
	defer cancel()
	c := f.cfg.workerCommand(w.slot)
	// A slot is a worker's numbered place in the pool. Unless Slots gives each its own environment variables, one
	// parent serves all slots, so it gets no slot number.
	if len(f.cfg.Slots) == 0 {
		c.Env = slices.DeleteFunc(c.Env, func(variable string) bool { return strings.HasPrefix(variable, worker.EnvSlot+"=") })
	}
	// Announce the node's protocol version and features, and tell the program to act as a parent.
	c.Env = append(c.Env, worker.Env+"="+strconv.Itoa(worker.Version), nodeFeatures, envFork+"=1")
	c.Stdout, c.Stderr = w.echo(f.log, "stdout"), w.echo(f.log, "stderr")
	// The program writes its protocol messages to answers, and they are read from out.
	out, answers, err := os.Pipe()
	if err != nil {
		return err
	}
	defer out.Close()
	if p.process, err = f.group.StartParent(ctx, c, answers); err != nil {
		return err
	}
	w.link = link{tree: p.process.Tree, out: out, conn: worker.NewConn(out, nil)}
	hello, err := w.firstFrame(ctx)
	switch {
	// The program is about to exit, and a kill would hide its exit status. Give it as long as a worker gets to obey a
	// cancel (Ladder.Ask).
	case errors.Is(err, io.EOF):
		select {
		case <-w.tree.Exited():
		case <-time.After(f.cfg.Ladder.Ask):
		}
		return err
	case err != nil:
		return err
	case hello.Kind == worker.KindError:
		return fmt.Errorf("%w: %.2000s", ErrFork, hello.Message)
	case hello.Kind != worker.KindHello || !slices.Contains(hello.Features, featureFork):
		return errCannotFork
	case p.process.HasFiles():
		return fmt.Errorf("%w: the program has left files in its temporary directory, which its workers would not have; create them in setup, or leave fork out", ErrFork)
	}
	// Release allows the parent to fork, unless loading the program left another process running.
	if err = p.process.Release(ctx); errors.Is(err, process.ErrNotAlone) {
		return fmt.Errorf("%w: %w, which its workers would share; start that in setup, or leave fork out", ErrFork, err)
	}
	return err
}

// Preload starts the process from which k forks a worker for each key that callers name, and waits until it is ready,
// so that the first key need not wait. Without [Config].Fork, it does nothing.
func (k *Keyed) Preload(ctx context.Context) error {
	if k.cfg.forker == nil {
		return nil
	}
	// Such a pool cannot give workers different variables (Slots), so all share the parent process with number 0.
	if _, err := k.cfg.forker.parent(ctx, 0); err != nil {
		return fmt.Errorf("pool: start %s: %w", k.cfg.commandLine(), err)
	}
	return nil
}
