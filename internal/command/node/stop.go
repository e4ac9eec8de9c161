package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/work"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/job/runs/manager"
	"github.com/tandem-actors/tandem/internal/node/poolset"
	"github.com/tandem-actors/tandem/internal/serve/drain"
)

// A stopError is the cause with which a stopping node cancels its pools. The node's own cancel may reach a caller
// first, so both have the same text and match [cluster.ErrClosed].
type stopError string

const (
	errStopping stopError = "the node is stopping"
	errDrained  stopError = "its node was drained"
)

// Error returns the reason.
func (e stopError) Error() string { return string(e) }

// Unwrap returns [cluster.ErrClosed].
func (stopError) Unwrap() error { return cluster.ErrClosed }

// allowsDrain reports whether a signal has ended ctx that leaves time for running work.
func (r *runner) allowsDrain(ctx context.Context) bool {
	return cli.IsTerminated(ctx) && !r.child && r.drain > 0
}

// drainNode waits until running work has ended, its time is over, or a signal ends the drain. ctx is done after the
// first signal, and abort is closed after the second. It returns the cause for the work that still runs, and the
// channel that aborts the rest of the shutdown. That is nil if abort has ended the drain; the next signal then ends the
// process. failed reports the actors that have failed at their end.
func (r *runner) drainNode(ctx context.Context, d *drain.Drainer, log *slog.Logger, abort <-chan struct{}) (next <-chan struct{}, why stopError, failed error) {
	draining, stop := context.WithCancelCause(context.WithoutCancel(ctx))
	defer stop(nil)
	drained := make(chan error, 1)
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { drained <- d.Wait(draining) })
	for signaled, ended := ctx.Done(), r.hosting.EndsDrain; ; {
		select {
		case <-signaled: // If an operator has begun the drain, the first signal may come only now.
			signaled = nil
			if r.allowsDrain(ctx) {
				d.Begin()
			} else {
				stop(context.Cause(ctx))
			}
		case <-ended:
			ended = nil
			stop(errStopping)
		case <-abort:
			abort = nil
			stop(context.Cause(ctx))
		case err := <-drained:
			if e, ok := errors.AsType[*cluster.EndError](err); ok {
				failed = e
			}
			if err != failed { //nolint:errorlint // The error has more than the failed ends.
				// Log: Work did not end in time. Raise `--drain-grace` if it should.
				log.Warn("canceling what still runs", slog.String("reason", err.Error()))
			}
			if _, asked := d.State(); asked != nil && draining.Err() == nil {
				return abort, stopError(fmt.Sprint(errDrained, " ", asked)), failed
			}
			return abort, errDrained, failed
		}
	}
}

// leave stops the pools, reports the ends of the runs, and closes the node.
func (r *runner) leave(n *cluster.Node, pools *poolset.Set, m *manager.Manager, why stopError) error {
	work.BeginStop(n) // The pools may end their entities before the node closes.
	// No timeout is needed: the ladders of the pools limit the time.
	limited, stop := context.WithCancel(context.Background())
	if r.child {
		limited, stop = context.WithTimeout(limited, poolGrace)
	}
	defer stop()
	stopping, stopped := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	var failure error
	wg.Go(func() {
		defer stopped()
		failure = pools.Stop(limited, why)
	})
	m.Leave(stopping)
	if why != errStopping && why != errDrained {
		wg.Wait() // The cause of the node's own cancel would not name the operator.
	}
	err := n.Close()
	wg.Wait()
	m.Wait()
	return errors.Join(err, failure, m.CloseNotes(failure == nil))
}

// holdSystemd keeps systemd from killing the node between the signal that ends ctx and the call of release.
func (r *runner) holdSystemd(ctx context.Context, log *slog.Logger) (release func()) {
	held, stop := context.WithCancel(context.WithoutCancel(ctx))
	var wg sync.WaitGroup
	wg.Go(func() {
		select {
		case <-held.Done():
		case <-ctx.Done():
			if err := r.systemd.Extend(held); err != nil {
				// Log: The node could not ask systemd for more time. Set `TimeoutStopSec` above `--drain-grace`.
				log.Warn("systemd may kill the node before it has drained", slog.String("error", err.Error()))
			}
		}
	})
	return func() { stop(); wg.Wait() }
}
