package cluster

import (
	"context"

	"github.com/tandem-actors/tandem/internal/actor/driver"
)

// Kill returns a cause for a cancel that leaves no time to clean up: pools kill the processes of the
// job at once. The reason is that of cause, which may be nil. Use it wherever a cancel takes a cause:
//
//	ctx, cancel := context.WithCancelCause(ctx)
//	...
//	cancel(cluster.Kill(errors.New("it is stuck")))
//
// The cancels that follow from it are kills, too. A kill also reaches a context that another party has
// canceled before and that is cleaning up; the first canceller stays. A kill does not hurry the end
// of an actor in a process of its own.
func Kill(cause error) error { return driver.Kill(cause) }

// Killed returns a channel that is closed when the endpoint that runs in ctx is canceled by a [Kill].
// That may be long after another cancel has ended ctx. An endpoint that cleans up slowly should then
// stop doing so. The channel is nil if ctx is not that of an endpoint.
func Killed(ctx context.Context) <-chan struct{} { return driver.Killed(ctx) }
