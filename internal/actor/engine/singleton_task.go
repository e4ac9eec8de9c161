package engine

import (
	"context"
	"errors"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/actor/shutdown"
	"github.com/tandem-actors/tandem/internal/base/stopping"
)

// competeAsTask is [Node.compete] in a task of a service. The service cancels its tasks before the node drains, and that
// would drop the singleton's messages and take it from the work that still runs. So the singleton ignores this one cancel,
// and the drain hands it over.
func (n *Node) competeAsTask(ctx context.Context, task stopping.Task, name string, body func(context.Context) error) error {
	drained, release := task.Outlast()
	defer release()
	outlasting, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	defer cancel(nil)
	deadline, hasDeadline := ctx.Deadline()
	if hasDeadline {
		var stop context.CancelFunc
		outlasting, stop = context.WithDeadline(outlasting, deadline)
		defer stop()
	}
	defer context.AfterFunc(drained, func() { cancel(context.Cause(drained)) })()
	defer context.AfterFunc(ctx, func() {
		latest := task.Deadline()
		if latest.IsZero() {
			if !hasDeadline || time.Now().Before(deadline) {
				cancel(context.Cause(ctx))
			}
		} else if allow := shutdown.Waiter(ctx); allow != nil { // Otherwise a supervisor would abandon the singleton.
			allow(time.Until(latest) + n.Cfg.CancelGrace)
		}
	})()
	err := n.compete(outlasting, name, body)
	if ctx.Err() != nil && n.closed.Load() && errors.Is(err, fault.ErrClosed) {
		return context.Cause(ctx) // The task has obeyed its cancel, if late.
	}
	return err
}
