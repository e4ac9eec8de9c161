package runner

import (
	"cmp"
	"context"
	"errors"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/job/runs/manager"
)

// programOnServer returns the Config of a program that embeds a server. own has what the server has chosen for its node.
func (m *Member) programOnServer(own cluster.Config) cluster.Config {
	cfg := *m.Program
	cfg.Name = own.Name
	cfg.Join, cfg.Keys = own.Join, own.Keys
	cfg.StateDir = own.StateDir
	cfg.Direct = own.Direct
	cfg.OpenTimeout = cmp.Or(cfg.OpenTimeout, own.OpenTimeout) // Calls through the gateway may wait in a pool.
	return cfg
}

// drainWork drains the node once: first the caller's own sources of work, then the runs and actors.
func (n *Node) drainWork(ctx context.Context, runs *manager.Manager) error {
	if n.cfg.BeforeDrain != nil {
		runs.StopTaking()
		n.cfg.BeforeDrain(ctx)
		if errors.Is(ctx.Err(), context.Canceled) { // The drain is aborted, or begins again with another deadline.
			return context.Cause(ctx)
		}
	}
	return runs.Drain(ctx)
}
