package remote

import (
	"context"
	"errors"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/job/queue"
)

func (c viaGateway) Queues(ctx context.Context) (queue.Status, error) {
	status, err := c.gw.Queues(ctx)
	switch {
	case err != nil && ctx.Err() != nil:
		return status, context.Cause(ctx)
	case errors.Is(err, queue.ErrNoDispatcher):
		return status, cli.Errorf(cli.Unreachable, "tandem check says why", "%w", err)
	}
	return status, ExplainGateway(err)
}
