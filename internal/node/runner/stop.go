package runner

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job/runs/manager"
	"github.com/tandem-actors/tandem/internal/serve/drain"
)

// A StopError is the cause with which a stopping node cancels its pools. The node's own cancel may reach a caller
// first, so both have the same text and match [cluster.ErrClosed]. To give callers a reason of your own, cancel the
// context of the node with a StopError.
type StopError string

// These are the causes that a node gives by itself.
const (
	ErrStopping StopError = "the node is stopping"
	errDrained  StopError = "its node was drained"
)

// Error returns the reason.
func (e StopError) Error() string { return string(e) }

// Unwrap returns [cluster.ErrClosed].
func (StopError) Unwrap() error { return cluster.ErrClosed }

// allowsDrain reports whether ctx has ended in a way that leaves time for running work.
func (n *Node) allowsDrain(ctx context.Context) bool {
	if ctx.Err() == nil || n.cfg.ShouldDrain == nil {
		return false
	}
	return n.cfg.ShouldDrain(ctx) && n.cfg.DrainGrace > 0
}

// awaitDrain waits until running work has ended, its time is over, or a signal ends the drain. ctx is done after the
// first signal, and abort is closed after the second. It returns the cause for the work that still runs, and the
// channel that aborts the rest of the shutdown. That is nil if abort has ended the drain; the next signal then ends the
// process. failed reports the actors that have failed at their end.
func (n *Node) awaitDrain(ctx context.Context, d *drain.Drainer, abort <-chan struct{}) (next <-chan struct{}, why StopError, failed error) {
	draining, stop := context.WithCancelCause(context.WithoutCancel(ctx))
	defer stop(nil)
	drained := make(chan error, 1)
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { drained <- d.Wait(draining) })
	for signaled, ended := ctx.Done(), n.uplink.Removed; ; {
		select {
		case <-signaled: // If an operator has begun the drain, the first signal may come only now.
			signaled = nil
			if n.allowsDrain(ctx) {
				d.Begin()
			} else {
				stop(context.Cause(ctx))
			}
		case <-ended:
			ended = nil
			stop(ErrStopping)
		case <-abort:
			abort = nil
			stop(context.Cause(ctx))
		case err := <-drained:
			if e, ok := errors.AsType[*cluster.EndError](err); ok {
				failed = e
			}
			if err != failed { //nolint:errorlint // The error has more than the failed ends.
				// Log: Work did not end in time. Raise `--drain-grace` if it should.
				n.log.Warn("canceling what still runs", slog.String("reason", err.Error()))
			}
			if _, asked := d.State(); asked != nil && draining.Err() == nil {
				return abort, StopError(fmt.Sprint(errDrained, " ", asked)), failed
			}
			return abort, errDrained, failed
		}
	}
}

// leave stops the pools, reports the ends of the runs, and closes the node. Its error names the runs that the stop has cost.
func (n *Node) leave(m *manager.Manager, why StopError) error {
	n.cluster.Internal(door.Key{}).BeginStop() // The pools may end their entities before the node closes.
	// No timeout is needed: the ladders of the pools limit the time.
	limited, stop := context.WithCancel(context.Background())
	if n.cfg.PoolGrace > 0 {
		limited, stop = context.WithTimeout(limited, n.cfg.PoolGrace)
	}
	defer stop()
	stopping, stopped := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	var failure error
	wg.Go(func() {
		defer stopped()
		failure = n.pools.Stop(limited, why)
	})
	m.Leave(stopping)
	if why != ErrStopping && why != errDrained {
		wg.Wait() // The cause of the node's own cancel would not name the operator.
	}
	err := n.cluster.Close()
	wg.Wait()
	losses := m.Losses()
	m.Wait()
	unsaved := m.CloseNotes(failure == nil)
	return errors.Join(err, failure, unsaved, losses.Err(unsaved == nil && n.keepsEnds()))
}
