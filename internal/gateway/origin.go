package gateway

import (
	"context"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// withOrigin returns ctx for the work that its request starts through n. The tokens of those jobs end with the token of
// the request; see package grant. The request of a job has its origin already.
func (g *Gateway) withOrigin(ctx context.Context, n *cluster.Node, isRun bool) context.Context {
	token, ok := web.TokenOf(ctx)
	if !ok {
		return ctx
	}
	origin := grant.Origin{Ref: token, Gateway: n.ID().Node.UUID}
	// A run may outlast this gateway, so the registrars should answer for its token. A plain call never waits for them.
	origin.IsListed = g.cfg.IsOfServer || isRun && g.origins.IsListed(ctx, n, token)
	return origin.Attach(ctx)
}
