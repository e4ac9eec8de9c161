package client

import (
	"context"
	"errors"
	"net/http"

	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/link/lag"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// Queues describes the queued runs. Its errors include those of [queue.Client.Status].
func (c *Client) Queues(ctx context.Context) (queue.Status, error) {
	ctx, stop := lag.WithTimeout(ctx, pageTimeout)
	defer stop()
	var answer api.Queues
	err := c.call(ctx, request{method: http.MethodGet, path: "/v1/queues"}, &answer)
	if p, ok := errors.AsType[*web.Problem](err); ok && p.Code == "no-dispatcher" {
		err = queue.ErrNoDispatcher
	}
	return answer.Status, err
}
