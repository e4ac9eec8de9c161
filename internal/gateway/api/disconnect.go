package api

import (
	"context"
	"fmt"

	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// Disconnected returns the cause with which to cancel the work of the request of ctx, whose client is gone. It matches
// [job.ErrDisconnected], and says so if the server has sent the client away.
func Disconnected(ctx context.Context) error {
	if why := web.Revoked(ctx); why != nil {
		return fmt.Errorf("%w: %w", job.ErrDisconnected, why)
	}
	return job.ErrDisconnected
}
