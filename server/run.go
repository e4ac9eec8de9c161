package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/node/runner"
	nodeserver "github.com/tandem-actors/tandem/internal/node/server"
	"github.com/tandem-actors/tandem/internal/registrar/daemon"
	"github.com/tandem-actors/tandem/internal/trust/secret"
	"github.com/tandem-actors/tandem/internal/user/usererr"
	"github.com/tandem-actors/tandem/transport"
)

const (
	// slowStart is the time after which a server says that it waits for the others.
	slowStart = 5 * time.Second
	// voteTimeout is how long a start waits for each vote of the server. It can work without them.
	voteTimeout = 30 * time.Second
	startPoll   = 50 * time.Millisecond
)

// run runs the server of c with that node until ctx is done. It fills in s, and then calls ready.
func (s *Server) run(ctx context.Context, c Config, node runner.Config, ready func() error) error {
	if c.err != nil {
		return c.err
	}
	if err := c.check(ctx); err != nil {
		return fmt.Errorf("%w: %w", cluster.ErrMisuse, err)
	}
	p, err := loadPorts(c.portsDir(), c.Listen)
	if err != nil {
		return err
	}
	hasFreePort := p.API == 0
	releasePorts, err := p.choose()
	if err != nil {
		return err
	}
	defer releasePorts()
	cfg, err := c.settings(&p)
	if err != nil {
		return err
	}
	cfg.HasFreePort = hasFreePort
	cfg.Registrar.Traces = c.Node.TracerProvider
	log := node.Logger
	var votes daemon.Votes
	cfg.Registrar.Started = func(v daemon.Votes) { votes = v }
	cfg.Ready = func(self enroll.Server, state *enroll.State) error {
		s.self, s.state = self, state
		if !c.isStateless() {
			p.save(c.Dir, log)
		}
		return nil
	}
	cfg.Await = func(ctx context.Context, n runner.ReadyNode) error {
		releasePorts()
		s.node = n.Cluster()
		if err := s.awaitQueue(ctx, node.JoinTimeout, log); err != nil {
			return err
		}
		awaitVotes(ctx, votes, len(c.Node.Kinds) > 0, log)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		return ready()
	}
	srv, err := nodeserver.Open(cfg)
	if err != nil {
		return err
	}
	defer srv.Close()
	origin, err := srv.Identify(ctx)
	if err != nil {
		return err
	}
	if origin == nodeserver.Lost {
		// Log: An embedded server starts a new cluster, which earlier machines and logins refuse. `hint` says how to undo that.
		log.Warn("this server has lost its keys", slog.String("hint", "stop it; then "+enroll.HintRestoreKeys(c.Dir)))
	}
	node.Direct = cmp.Or(c.Node.Direct, p.at(p.Direct))
	srv.Configure(&node)
	defer s.warnIfNeeded(log)
	return explainPort(srv.Run(ctx, node), c.portsDir())
}

// warnIfNeeded says so if the end of s leaves the only other server without a majority.
func (s *Server) warnIfNeeded(log *slog.Logger) {
	if s.state == nil || s.state.IsShared() {
		return
	}
	if ledger, err := s.state.Ledger(); err == nil && len(ledger.Others(s.self.Name)) == 1 {
		hint := "start it again with the same directory; if it is gone for good, run: tandem servers recover " + ledger.Others(s.self.Name)[0].Name
		// Log: An embedded server has stopped, and was one of two. The queue waits until it is back.
		log.Warn("the other server needs this one", slog.String("hint", hint))
	}
}

// settings returns the settings of the server at the ports p.
func (c *Config) settings(p *ports) (cfg nodeserver.Config, err error) {
	cfg = nodeserver.Defaults()
	cfg.StateDir = c.Dir
	cfg.Join, cfg.Token = c.Join, c.Token
	cfg.Gateway = p.at(p.Gateway)
	r := &cfg.Registrar
	r.Name, r.Advertise = c.Node.Name, c.Advertise
	cfg.Fleet.Peers, r.Voters = c.Peers, c.Voters
	r.HTTP = p.at(p.API)
	r.NATSListen, r.NATSClusterPort = p.at(p.NATS), int(p.Route)
	r.Gossip, r.Ring = p.at(p.Gossip), p.at(p.Ring)
	r.Fresh = c.Join == "" && !c.isStateless() && !hasServer(c.Dir) // No node has the new keys, so entities need not wait for earlier leases.
	r.MaxLease = min(max(c.Node.Lease, lease.Default), lease.Max)
	r.DashboardURL, r.TraceURL = c.dashboardURL, c.traceURL
	r.QueueFor, r.IsStateTemporary = c.queueFor, c.isStateTemporary
	r.Meters = c.RegistrarMeterProvider
	r.Actions = true // The buttons do only what the user's token may do through the API.
	if c.Listen != "" {
		cfg.DefaultName = fmt.Sprint(cmp.Or(enroll.HostName(), "server"), "-", p.API)
	}
	if cfg.Secret, err = secret.Parse(c.secretAsGiven); err != nil {
		return cfg, fmt.Errorf("%w: Secret: %w; %s", cluster.ErrMisuse, err, secret.Hint)
	}
	r.Database, err = c.database()
	return cfg, err
}

// hasServer reports whether dir has, or has had, the keys of a server.
func hasServer(dir string) bool {
	_, err := enroll.Open(dir)
	return err == nil || enroll.LastStartIn(dir).Pin != ""
}

// awaitQueue returns when the dispatcher answers the node of s.
func (s *Server) awaitQueue(ctx context.Context, timeout time.Duration, log *slog.Logger) error {
	ctx, stop := context.WithTimeout(ctx, timeout)
	defer stop()
	const hint = "start a majority of the cluster's servers, and their database if they have one"
	defer time.AfterFunc(slowStart, func() {
		// Log: An embedded server is not ready without a majority of the servers, or without its database.
		log.Warn("waiting for the queue", slog.String("hint", hint))
	}).Stop()
	for queue.ClientOf(s.node.Internal(door.Key{}).Journal()).Find(ctx) != nil {
		if sleep.For(ctx, startPoll) != nil {
			return usererr.Errorf(usererr.Unreachable, hint, "the queue does not answer")
		}
	}
	return nil
}

// awaitVotes waits until the server counts for the majority of the store. Only then may another one be lost. With
// entities, it also waits until they can start.
func awaitVotes(ctx context.Context, votes daemon.Votes, hasEntities bool, log *slog.Logger) {
	if timesOut(ctx, votes.OnStore) {
		// Log: An embedded server works, but has no vote yet. Stop no other while `tandem servers` shows it as joining.
		log.Warn("this server still copies the store")
	}
	if hasEntities && timesOut(ctx, votes.OnNames) {
		// Log: An embedded server works, but new entities may wait. A shorter `Lease` shortens that.
		log.Warn("this server still waits for earlier leases")
	}
}

// timesOut waits until hasVote holds or ctx is done, and reports whether voteTimeout has passed first.
func timesOut(ctx context.Context, hasVote func() bool) bool {
	for begun := time.Now(); !hasVote() && sleep.For(ctx, startPoll) == nil; {
		if time.Since(begun) > voteTimeout {
			return true
		}
	}
	return false
}

// explainPort replaces the hint of an error about a port, because that names flags.
func explainPort(err error, dir string) error {
	op, isOp := errors.AsType[*net.OpError](err)
	isListen := isOp && op.Op == "listen"
	if !isListen && !errors.Is(err, transport.ErrListen) && !errors.As(err, new(*daemon.ListenError)) {
		return err
	}
	hint := "is a server running already? set Listen or $TANDEM_LISTEN to a free port"
	if dir != "" {
		hint += "; a server that has run before has its other ports in " + filepath.Join(dir, portsFile)
	}
	return usererr.Errorf(usererr.Failed, hint, "%w", err)
}
