package remote

import (
	"context"
	"errors"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/job/queue"
)

func (c *joined) Queues(ctx context.Context) (queue.Status, error) {
	status, err := queue.ClientOf(c.Node.Journal()).Status(ctx)
	return status, explainQueues(ctx, err)
}

func (c viaGateway) Queues(ctx context.Context) (queue.Status, error) {
	status, err := c.gw.Queues(ctx)
	return status, explainQueues(ctx, ExplainGateway(err))
}

// explainQueues gives an error of Queues an exit code and a hint.
func explainQueues(ctx context.Context, err error) error {
	switch {
	case err != nil && ctx.Err() != nil:
		return context.Cause(ctx)
	case errors.Is(err, queue.ErrNoDispatcher):
		return cli.Errorf(cli.Unreachable, "registrar check says why", "%w", err)
	}
	return err
}
