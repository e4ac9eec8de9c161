package runner

import (
	"cmp"
	"context"
	"errors"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job/runs/manager"
)

// programConfig returns the Config of a program. own has what its embedded server, if any, has chosen for the node.
func (m *Member) programConfig(own cluster.Config) cluster.Config {
	cfg := *m.Program
	cfg.OpenTimeout = cmp.Or(cfg.OpenTimeout, own.OpenTimeout) // Jobs may wait in a pool.
	if m.serverURLs == "" {
		return cfg
	}
	cfg.Name = own.Name
	cfg.Join, cfg.Keys = own.Join, own.Keys
	cfg.StateDir = own.StateDir
	cfg.Direct = own.Direct
	return cfg
}

// askRegistrar returns nil if a registrar answers. A program spawns its actors by itself, and tries that only once.
func (n *Node) askRegistrar(ctx context.Context) error {
	_, err := n.cluster.Internal(door.Key{}).Expects(ctx, "any")
	return err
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
