package cli

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"
)

// A signaled is the cause of a context that a signal canceled.
type signaled struct {
	signal os.Signal
	code   Code
}

// Error names the signal.
func (s *signaled) Error() string { return "got signal " + s.signal.String() }

// Is makes a signaled match [context.Canceled], which it is a case of.
func (s *signaled) Is(target error) bool { return target == context.Canceled }

// abortKey is the key of the channel that [Abort] returns.
type abortKey struct{}

// Abort returns a channel that is closed when a second signal asks to skip the
// orderly part of a stop. It is nil in a context that did not come from [Main].
func Abort(ctx context.Context) <-chan struct{} {
	abort, _ := ctx.Value(abortKey{}).(chan struct{})
	return abort
}

// IsTerminated reports whether SIGTERM has ended ctx: who sends that gives time, and a
// terminal sends another signal.
func IsTerminated(ctx context.Context) bool { return isSignal(ctx, syscall.SIGTERM) }

// IsHungUp reports whether SIGHUP has ended ctx: the terminal is gone.
func IsHungUp(ctx context.Context) bool { return isSignal(ctx, syscall.SIGHUP) }

func isSignal(ctx context.Context, which os.Signal) bool {
	sig, ok := errors.AsType[*signaled](context.Cause(ctx))
	return ok && sig.signal == which
}

// codesOf are the signals that ask us to stop, and what we exit with if work is
// cut short.
var codesOf = map[os.Signal]Code{
	os.Interrupt:    Interrupted,
	syscall.SIGTERM: Terminated,
	syscall.SIGHUP:  Hungup,
}

// echo is how long after a signal another one of its kind is the same wish: timeout(1)
// and others send one to the process and one to its group. Nobody presses Ctrl-C twice so
// fast.
const echo = 100 * time.Millisecond

// wishes counts what signals want.
type wishes struct {
	last os.Signal
	at   time.Time
	n    int
}

// add counts sig, which came now, and returns which wish it is, or 0 for an echo.
func (w *wishes) add(sig os.Signal, now time.Time) int {
	if sig == w.last && now.Sub(w.at) < echo {
		return 0
	}
	w.last, w.at = sig, now
	w.n++
	return w.n
}

// withSignals returns a context that the first of those signals cancels. The
// second closes [Abort], the third exits at once. stop ends that; the signals
// then act as they do by default. Who runs us under nohup does not want SIGHUP
// to stop us: it stays ignored.
func withSignals(parent context.Context, exit func(int)) (ctx context.Context, stop func()) {
	signals := make(chan os.Signal, 8) // More than mean something; what does not fit is dropped.
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	if !signal.Ignored(syscall.SIGHUP) {
		signal.Notify(signals, syscall.SIGHUP)
	}
	abort := make(chan struct{})
	ctx, cancel := context.WithCancelCause(context.WithValue(parent, abortKey{}, abort))
	done := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		for all := (wishes{}); ; {
			select {
			case <-done:
				return
			case sig := <-signals:
				switch all.add(sig, time.Now()) {
				case 0:
				case 1:
					cancel(&signaled{sig, codesOf[sig]})
				case 2:
					close(abort)
				default:
					exit(int(codesOf[sig]))
				}
			}
		}
	})
	return ctx, func() {
		signal.Stop(signals)
		close(done)
		wg.Wait()
		cancel(context.Canceled)
	}
}
