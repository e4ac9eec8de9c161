package gateway

import (
	"context"
	"errors"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

func (g *Gateway) registerQueues(routes huma.API) {
	op := operation("list-queues", http.MethodGet, "/v1/queues", "Count the queued runs of each name", 403, 501, 503)
	op.Description = "The status is 503 if no registrar serves the queue now, and 501 if the registrars keep no queue that this gateway can use."
	huma.Register(routes, op, g.listQueues)
}

func (g *Gateway) listQueues(ctx context.Context, _ *struct{}) (*output[api.Queues], error) {
	n, err := g.ready()
	if err != nil {
		return nil, err
	}
	switch status, err := queue.ClientOf(n.Internal(door.Key{}).Journal()).Status(ctx); {
	case errors.Is(err, queue.ErrNoQueue):
		return nil, web.Problemf(http.StatusNotImplemented, "no-queue", "%v", err).WithHint("start a server, which has a queue")
	case err != nil:
		return nil, web.Problemf(http.StatusServiceUnavailable, "no-dispatcher", "%v", err).WithRetry(2).WithHint("ask an operator to run tandem check")
	default:
		return &output[api.Queues]{api.Queues{API: apiVersion, Status: status}}, nil
	}
}
