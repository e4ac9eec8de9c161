package daemon

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/registrar/dashboard"
	"github.com/tandem-actors/tandem/internal/serve/drain"
	"github.com/tandem-actors/tandem/internal/viewer"
	"github.com/tandem-actors/tandem/journal"
)

// cancelTimeout bounds a cancel by the dashboard. It is shorter than the deadline of the
// HTTP connection, so that the user gets an answer.
const cancelTimeout = 8 * time.Second

// canceller returns the function that cancels actors and contexts for API clients and dashboard users.
func (r *registrar) canceller() func(context.Context, dashboard.Cancel) (int, error) {
	return func(ctx context.Context, c dashboard.Cancel) (goOn int, err error) {
		ctx, stop := context.WithTimeout(ctx, cancelTimeout)
		defer stop()
		err = r.node.use(ctx, 0, func(n *cluster.Node) (err error) {
			// Log: The user in `by` cancels something through the dashboard or the API.
			r.cfg.Logger.Info("dashboard cancels", slog.String("actor", c.Actor.String()), slog.String("id", c.ID), slog.String("owner", c.Owner), slog.Bool("all", c.All), slog.Bool("tree", c.Tree), slog.String("by", c.By), slog.String("reason", c.Reason))
			goOn, err = cancel(n.As(ctx, c.By, identity.New()), n, c)
			return err
		})
		return goOn, err
	}
}

// drainer returns the function that drains nodes for API clients.
func (r *registrar) drainer() func(context.Context, identity.NodeID, drain.Request) (time.Duration, error) {
	return func(ctx context.Context, node identity.NodeID, request drain.Request) (left time.Duration, err error) {
		err = r.node.use(ctx, 0, func(n *cluster.Node) (err error) {
			left, err = drain.Ask(ctx, n, node, request)
			return err
		})
		return left, err
	}
}

// cancel cancels what c names, through n. goOn counts the descendants that outlast the cancel of an id.
func cancel(ctx context.Context, n *cluster.Node, c dashboard.Cancel) (goOn int, err error) {
	var cause error
	if c.Reason != "" {
		cause = errors.New(c.Reason)
	}
	if c.Kill {
		cause = cluster.Kill(cause)
	}
	client := runs.Client{Node: n, Kill: c.Kill}
	switch {
	case c.ID != "":
		goOn, err = cancelID(ctx, client, c.Order(c.ID), c.Viewer)
	case c.Owner != "":
		var stopped []journal.Target
		if stopped, err = client.StopOwner(ctx, c.Owner, c.Reason); errors.Is(err, context.DeadlineExceeded) && len(stopped) > 0 {
			err = dashboard.ErrEnding
		}
	case c.All:
		_, err = n.CancelAll(ctx, c.Actor.Name, cause)
	default:
		err = n.Portal(c.Actor).Cancel(ctx, cause)
	}
	return goOn, err
}

// cancelID carries out order, and counts the descendants that go on. Work that had ended before counts as not found,
// unless the order is for its tree. The error is [dashboard.ErrEnding] if the work has not ended yet.
func cancelID(ctx context.Context, client runs.Client, order runs.Order, v viewer.Viewer) (goOn int, _ error) {
	stopped, err := client.Stop(ctx, order)
	switch {
	case err != nil:
		return 0, err
	case stopped.HadEnded && !order.Tree:
		return 0, viewer.Show(v, stopped).NotFound()
	case stopped.IsEnding:
		return stopped.GoOn, dashboard.ErrEnding
	}
	return stopped.GoOn, nil
}

// locate asks the nodes for the work with that id.
func (r *registrar) locate(ctx context.Context, id string) (journal.Located, error) {
	return journal.Locate(ctx, r.data, r.cfg.Realm, id)
}
