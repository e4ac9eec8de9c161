// Package joiner runs a node on a machine that has joined the cluster of a server, or that joins it with a token. It stops
// the node if the machine is removed. Package membership does the joining.
package joiner

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/enroll/membership"
	"github.com/tandem-actors/tandem/internal/node/runner"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// A Config says how a machine finds its cluster.
type Config = membership.Config

// NodeDefaults returns the default settings of a node on a machine that has joined.
func NodeDefaults() runner.Config {
	cfg := runner.Defaults()
	cfg.Name = enroll.HostName()
	cfg.Ring = ""                      // The machine only dials out.
	cfg.JoinTimeout = 10 * time.Minute // After a power failure, the servers may start later than this machine.
	cfg.DrainGrace = runner.MachineDrainGrace
	return cfg
}

// A Joiner runs one node in the cluster of its machine.
type Joiner struct {
	*membership.Joiner
	notesDir string
}

// Open chooses the directories of the machine. It does not use the network. The caller must close the result.
func Open(cfg Config) (*Joiner, error) {
	j, err := membership.Open(cfg)
	switch {
	case err != nil:
		return nil, err
	case cfg.IsExclusive:
		return &Joiner{j, cfg.StateDir}, nil
	}
	return &Joiner{j, sideNotes(j.Dir())}, nil
}

// sideNotes returns where nodes note their runs if they run beside the process that has locked the state directory dir.
func sideNotes(dir string) string { return filepath.Join(membership.SharedDir(dir), "serve") }

// Configure gives cfg the keys and directories of the machine.
func (j *Joiner) Configure(cfg *runner.Config) {
	cfg.UseServerKeys(enroll.KeysIn(j.Dir()))
	cfg.StateDir = j.NodeDir()
	cfg.Notes = runner.Notes{ClusterDir: j.notesDir}
}

// Run runs a node in the machine's cluster until ctx is done. If the machine is removed meanwhile, it stops the node
// without a drain, and returns that as its error. cfg must have passed through [Joiner.Configure]. Run may be called
// once.
func (j *Joiner) Run(ctx context.Context, cfg runner.Config) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	n, err := runner.Prepare(ctx, cfg)
	if err != nil {
		return err
	}
	access, err := j.Connect(ctx, cfg.Name, cfg.JoinTimeout, n.Logger())
	if err != nil {
		return err
	}

	staying, leave := context.WithCancel(context.WithoutCancel(ctx)) // A machine may be removed while it drains.
	defer leave()
	var wg sync.WaitGroup
	var removal error // It is read after the wait.
	removed := make(chan struct{})
	uplink := runner.Uplink{
		URLs:       access.URLs,
		Post:       access.Post,
		Hear:       j.Hear,
		IsTunneled: access.IsTunneled,
		Tunnels:    j.TunnelEnds(),
		Keys:       access.Keys, // A host that shares its home may just have got keys of its own.
		Boot:       access.Boot,
		Removed:    removed,
		Policy:     j.AskPolicy,
		Joined: func(isConnected func() bool) {
			wg.Go(func() {
				removal = j.Stay(staying, isConnected)
				stop(removal)
				close(removed)
			})
		},
	}
	uplink.Home, uplink.EarlierHomes = j.Homes()
	if err = n.Run(ctx, uplink); errors.As(err, new(*runner.JoinError)) && j.RejoinIfExpired(ctx) {
		err = n.Run(ctx, uplink)
	}
	leave()
	wg.Wait()
	return cmp.Or(removal, explainNATS(err))
}

// RunBesideServer runs a node on the machine of a server, with the keys in the server's state directory dir. addr is the
// host:port of its NATS.
func RunBesideServer(ctx context.Context, dir, addr string, cfg runner.Config) error {
	cfg.UseServerKeys(enroll.KeysIn(dir))
	cfg.Notes = runner.Notes{ClusterDir: sideNotes(dir)}
	n, err := runner.Prepare(ctx, cfg)
	if err != nil {
		return err
	}
	url := "tls://" + addr
	if err := enroll.CheckPort(ctx, addr, "the server of this machine"); err != nil {
		n.Logger().Warn("waiting for a server", slog.String("url", url), slog.String("error", err.Error()))
	}
	return explainNATS(n.Run(ctx, runner.Uplink{URLs: url}))
}

// explainNATS replaces the hint of an error with which the node has not reached NATS, because that names the flags for a
// cluster without a server. It returns other errors, and nil, as they are.
func explainNATS(err error) error {
	e, hasCode := errors.AsType[*usererr.Error](err)
	if !hasCode || !errors.As(err, new(*runner.JoinError)) {
		return err
	}
	switch e.Code {
	case usererr.Permission:
		return usererr.Errorf(e.Code, "if this machine was removed, or the cluster's keys were replaced, join again; "+enroll.TokenHint(enroll.Join), "%w", err)
	case usererr.Unreachable:
		return usererr.Errorf(e.Code, "check that a server runs, that its firewall opens this port, and that the clocks of both machines are right", "%w", err)
	default:
		return err
	}
}
