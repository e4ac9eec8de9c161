package daemon

import (
	"context"
	"log/slog"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/lookup"
	"github.com/tandem-actors/tandem/internal/serve/drain"
)

// cancelTimeout bounds a cancel through the dashboard or the API. It is shorter than the deadline of the
// HTTP connection, so that the user gets an answer.
const cancelTimeout = 8 * time.Second

// canceller returns the function that cancels actors and contexts for API clients and dashboard users. That function
// acts in the name of the user, and returns how many descendants of the target keep running.
func (r *registrar) canceller() func(context.Context, lookup.Cancel) (int, error) {
	return func(ctx context.Context, c lookup.Cancel) (goOn int, err error) {
		ctx, stop := context.WithTimeout(ctx, cancelTimeout)
		defer stop()
		// A registrar is no node, so it joins the cluster with a temporary one. With 0, that need not stay after the
		// call.
		err = r.node.use(ctx, 0, func(n *cluster.Node) (err error) {
			// Log: The user in `by` cancels something through the dashboard or the API.
			r.cfg.Logger.Info("dashboard cancels", slog.String("actor", c.Actor.String()), slog.String("id", c.ID), slog.String("owner", c.Owner), slog.Bool("all", c.All), slog.Bool("tree", c.Tree), slog.String("by", c.By), slog.String("reason", c.Reason))
			// The user is no actor and has no id, so a fresh one goes with the name.
			goOn, err = c.Do(n.Internal(door.Key{}).As(ctx, c.By, identity.New()), n)
			return err
		})
		return goOn, err
	}
}

// drainer returns the function that drains nodes for API clients. That function returns how long the drain may still
// take.
func (r *registrar) drainer() func(context.Context, identity.NodeID, drain.Request) (time.Duration, error) {
	return func(ctx context.Context, node identity.NodeID, request drain.Request) (left time.Duration, err error) {
		// A registrar is no node, so it joins the cluster with a temporary one. With 0, that need not stay after the
		// call.
		err = r.node.use(ctx, 0, func(n *cluster.Node) (err error) {
			left, err = drain.Ask(ctx, n, node, request)
			return err
		})
		return left, err
	}
}

// locate asks the nodes for the work with that id.
func (r *registrar) locate(ctx context.Context, id string) (journal.Located, error) {
	return journal.Locate(ctx, r.data, r.cfg.Realm, id)
}
