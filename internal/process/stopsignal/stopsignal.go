// Package stopsignal counts the signals that ask a process to stop. The first begins an orderly stop, the second aborts
// that, and the third exits.
package stopsignal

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
}

// Error names the signal.
func (s *signaled) Error() string { return "got signal " + s.signal.String() }

// Is makes a signaled match [context.Canceled].
func (s *signaled) Is(target error) bool { return target == context.Canceled }

// Of returns the signal that has canceled ctx, or nil.
func Of(ctx context.Context) os.Signal {
	if s, ok := errors.AsType[*signaled](context.Cause(ctx)); ok {
		return s.signal
	}
	return nil
}

// abortKey is the key of the channel that [Abort] returns.
type abortKey struct{}

// Abort returns a channel that is closed when a second signal asks to skip the
// orderly part of a stop. It is nil in a context that did not come from [Notify].
func Abort(ctx context.Context) <-chan struct{} {
	abort, _ := ctx.Value(abortKey{}).(chan struct{})
	return abort
}

// duplicateWindow is the time within which a repeated signal counts as the same request. timeout(1) and other tools
// signal both the process and its group. A person does not press Ctrl-C twice that fast.
const duplicateWindow = 100 * time.Millisecond

// stopRequests counts the signals that ask the process to stop.
type stopRequests struct {
	last os.Signal
	at   time.Time
	n    int
}

// add records sig, which arrived at now. It returns the number of requests so far, or 0 if sig is a duplicate.
func (w *stopRequests) add(sig os.Signal, now time.Time) int {
	if sig == w.last && now.Sub(w.at) < duplicateWindow {
		return 0
	}
	w.last, w.at = sig, now
	w.n++
	return w.n
}

// Notify returns a context that the first stop signal cancels. The second signal closes the channel of [Abort],
// and the third calls exit. Calling stop restores the default handling. If SIGHUP is ignored, as under nohup, it
// stays ignored.
func Notify(parent context.Context, exit func(os.Signal)) (ctx context.Context, stop func()) {
	signals := make(chan os.Signal, 8) // Only three signals matter, so dropping further ones is harmless.
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	if !signal.Ignored(syscall.SIGHUP) {
		signal.Notify(signals, syscall.SIGHUP)
	}
	abort := make(chan struct{})
	ctx, cancel := context.WithCancelCause(context.WithValue(parent, abortKey{}, abort))
	done := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		for all := (stopRequests{}); ; {
			select {
			case <-done:
				return
			case sig := <-signals:
				switch all.add(sig, time.Now()) {
				case 0:
				case 1:
					cancel(&signaled{sig})
				case 2:
					close(abort)
				default:
					exit(sig)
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
