package remote

import (
	"context"

	"github.com/tandem-actors/tandem/internal/job/queue"
)

func (c viaGateway) Queues(ctx context.Context) (queue.Status, error) {
	status, err := c.gw.Queues(ctx)
	if err != nil && ctx.Err() != nil {
		return status, context.Cause(ctx)
	}
	return status, ExplainGateway(err)
}
