package remote

import (
	"context"

	"github.com/tandem-actors/tandem/internal/job/listing"
)

func (c viaGateway) Jobs(ctx context.Context, q listing.Query) (listing.List, error) {
	list, err := c.gw.Jobs(ctx, q)
	return list, ExplainGateway(err)
}

func (c viaGateway) Names(ctx context.Context) ([]string, error) {
	names, err := c.gw.Names(ctx)
	return names, ExplainGateway(err)
}
