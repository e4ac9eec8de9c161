package pool

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"reflect"
	"slices"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/internal/base/process"
	"github.com/tandem-actors/tandem/worker"
)

// An Early is a process that loads a program to learn the settings of its pool, and that may then become the first worker,
// so that the program need not load twice. It is prepared for a guess of the settings.
//
// The variables of a worker would change what the program does while it loads. So they come as a JSON list in
// [envEarly], and the program sets them later. It writes its settings to descriptor 4. If it can be a worker, it adds
// [earlyWaits], and reads a byte from descriptor 3. Then it says hello; without the byte, it exits.
type Early struct {
	// Settings is what the program has written to descriptor 4.
	Settings []byte

	w       *proc
	guess   *settings
	group   *process.Group
	environ []string // That of this process at the start.
	stdout  earlyOutput
	stderr  earlyOutput
	took    time.Duration // How long the program has loaded.
	isTaken atomic.Bool   // By a pool, or by Close.
}

const (
	envEarly   = "TANDEM_WORKER_EARLY"
	earlyWaits = "\nworker waits\n"
	// maxHeld limits each output that waits for the log. A program that prints more must start again.
	maxHeld = 1 << 20
)

// MayStartEarly reports whether this process has none of the variables that pools with Calls keep from their workers.
func MayStartEarly() bool {
	withCalls := Config{Calls: []string{"any"}}
	return !slices.ContainsFunc(withCalls.withheld(), func(name string) bool {
		_, isSet := os.LookupEnv(name)
		return isSet
	})
}

// An EarlyStart says how an [Early] starts.
type EarlyStart struct {
	Guess       Config
	Env         []string // Variables that the program removes before it loads.
	Gateway     string   // The URL that the gateway for jobs will have.
	MaxSettings int64
	// Stdout and Stderr get the output in lines, until the start returns.
	Stdout, Stderr io.Writer
}

// StartEarly returns when the program waits for its pool, or has ended. The caller must close the result.
func StartEarly(ctx context.Context, how EarlyStart) (*Early, error) {
	s, err := newSettings(how.Guess)
	if err != nil {
		return nil, err
	}
	s.gateway = how.Gateway
	e := &Early{w: newProc(s, true), guess: s, group: process.NewGroup(), environ: ownEnviron()}
	e.stdout.to, e.stderr.to = how.Stdout, how.Stderr
	c := s.workerCommand(0)
	c.Stdout, c.Stderr = &e.stdout, &e.stderr
	c.Tap = e.w.router.Tap
	c = e.w.withProtocol(c)
	later, _ := json.Marshal(slices.Concat(c.Env, protocolEnv())) // It cannot fail.
	c.Env = append(slices.Clip(how.Env), envEarly+"="+string(later))
	begun := time.Now()
	if e.w.tree, e.w.in, e.w.out, err = startWithPipes(ctx, e.group, c); err == nil {
		err = e.await(ctx, how.MaxSettings)
	}
	if err != nil {
		e.closeGroup()
		e.closePipes()
		return nil, err
	}
	e.took = time.Since(begun)
	return e, nil
}

// await reads up to limit bytes of settings, and returns when the program waits or has ended. Its further output is then
// only held for the pool.
func (e *Early) await(ctx context.Context, limit int64) error {
	defer e.stdout.detach()
	defer e.stderr.detach()
	defer context.AfterFunc(ctx, e.closePipes)()
	for buf := make([]byte, 32<<10); !bytes.HasSuffix(e.Settings, []byte(earlyWaits)); {
		n, err := e.w.out.Read(buf)
		if e.Settings = append(e.Settings, buf[:n]...); int64(len(e.Settings)) > limit {
			return fmt.Errorf("its settings and code have more than %d bytes", limit)
		}
		if err != nil {
			e.awaitEnd(ctx)
			break
		}
	}
	return context.Cause(ctx)
}

// Exit returns how the program has ended. It is zero while the program runs.
func (e *Early) Exit() process.Exit { return e.w.tree.Exit() }

// Fits reports whether e can be the first worker of a pool with the settings cfg. Apart from the arguments of the program,
// a worker that such a pool starts now must not differ from it.
func (e *Early) Fits(cfg Config) bool {
	select {
	case <-e.w.tree.Exited():
		return false
	default:
	}
	if cfg.PerKey || cfg.Fork || cfg.User != "" || cfg.Limits != (Limits{}) || cfg.Protocol != "" && cfg.Protocol != Worker {
		return false
	}
	s, err := newSettings(cfg)
	if err != nil || e.took > s.StartTimeout || e.stdout.hasOverflowed() || e.stderr.hasOverflowed() || !slices.Equal(e.environ, ownEnviron()) {
		return false
	}
	if len(s.Calls) > 0 {
		s.gateway = e.guess.gateway
	}
	want, have := s.workerCommand(0), e.guess.workerCommand(0)
	want.Args, have.Args = nil, nil
	return reflect.DeepEqual(want, have)
}

func ownEnviron() []string { return slices.Sorted(slices.Values(os.Environ())) }

// take returns the worker to the first pool that asks for slot 0, and has the gateway that was guessed. All others get
// nil. e may be nil. The pool must then call resume, and closeGroup when the worker has ended.
func (e *Early) take(slot int, s *settings) *proc {
	if e == nil || slot != 0 || s.gateway != e.guess.gateway || e.isTaken.Swap(true) {
		return nil
	}
	e.w.early = e
	return e.w
}

// resume lets the program go on as a worker, with that output. A program that has died meanwhile sends no hello.
func (e *Early) resume(stdout, stderr io.Writer) {
	e.w.conn = worker.NewConn(e.w.out, e.w.in)
	e.stdout.release(stdout)
	e.stderr.release(stderr)
	_, _ = e.w.in.Write([]byte{1})
}

// closeGroup releases the process group. It kills what is left.
func (e *Early) closeGroup() {
	now, cancel := context.WithCancel(context.Background())
	cancel()
	_ = e.group.Close(now) // A pool reports the processes that survive.
}

// Close ends the program and waits for that, unless a pool has taken it. It kills a program that has not exited within the
// default of [Config.StartTimeout], or when ctx is done. It may be called twice.
func (e *Early) Close(ctx context.Context) {
	if e.isTaken.Swap(true) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, e.guess.StartTimeout)
	defer cancel()
	e.closePipes()
	e.awaitEnd(ctx)
	e.closeGroup()
}

func (e *Early) awaitEnd(ctx context.Context) {
	select {
	case <-e.w.tree.Done():
	case <-ctx.Done():
	}
}

func (e *Early) closePipes() {
	_ = e.w.in.Close() // Closing a nil file is harmless.
	_ = e.w.out.Close()
}
