package program

import (
	"cmp"
	"context"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/node/runner"
)

// Defaults returns the settings of a program's node that a [cluster.Config] lacks.
func Defaults(isServer bool) runner.Config {
	cfg := runner.Defaults()
	cfg.JoinTimeout = 30 * time.Second
	if isServer {
		cfg.JoinTimeout = 10 * time.Minute // After a power failure, the other servers may start much later.
	}
	return cfg
}

// Configure returns cfg for a node that starts with the program's own Config.
func Configure(cfg runner.Config, node cluster.Config) runner.Config {
	cfg.Program = &node
	cfg.Logger = node.Logger
	cfg.Name = node.Name
	cfg.Realm = cmp.Or(node.Realm, cfg.Realm)
	cfg.Keys, cfg.Credentials = node.Keys, node.Credentials
	cfg.StateDir = node.StateDir
	cfg.MaxMessage = cmp.Or(pool.Bytes(node.MaxMessage), cfg.MaxMessage)
	return cfg
}

// RunMember runs the node of a program that embeds no server.
func RunMember(ctx context.Context, cfg runner.Config) error {
	cfg.Notes.IsOff = cfg.Program.Join == "" && cfg.StateDir == ""
	if ownsMachine(cfg.Program) { // Its notes hold whichever server Join names.
		cfg.Notes.ClusterDir = cfg.StateDir
	}
	n, err := runner.Prepare(ctx, cfg)
	if err != nil {
		return Explain(err)
	}
	return n.Run(ctx, runner.Uplink{})
}

// ownsMachine reports whether the StateDir of c has the key of a machine, or is about to get one.
func ownsMachine(c *cluster.Config) bool {
	if c.StateDir == "" {
		return false
	}
	_, err := enroll.OpenMember(c.StateDir)
	return err == nil || c.Token != ""
}
