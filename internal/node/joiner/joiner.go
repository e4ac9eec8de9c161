// Package joiner runs a node on a machine that has joined the cluster of a server, or that joins it with a token. It gets
// the machine's key, finds the servers, opens tunnels if only their one port is reachable, and stops the node if the
// machine is removed.
package joiner

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"path/filepath"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/base/usererr"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/node/runner"
)

// A Config says how a machine finds its cluster.
type Config struct {
	// StateDir has the keys of the machine, and the addresses of its servers.
	StateDir string
	// IsInHome says that StateDir is in a home directory, which other hosts may share.
	IsInHome bool
	// IsExclusive makes this the machine's main node, which locks StateDir and keeps its own state there. Any number of other
	// nodes may run beside it.
	IsExclusive bool
	// Addrs has each host:port that the address of the server may mean, as from [enroll.ParseServer]. A machine that has
	// joined before needs neither Addrs nor Token.
	Addrs []string
	Token string
	// Name is that of the machine. If empty, that of its node.
	Name string
	// RemoveAfter, unless it is zero, makes the machine ephemeral. That of its token takes precedence.
	RemoveAfter time.Duration
	// UsageHint is the hint of the error for a token without Addrs.
	UsageHint string
}

// NodeDefaults returns the default settings of a node on a machine that has joined.
func NodeDefaults() runner.Config {
	cfg := runner.Defaults()
	cfg.Name = enroll.HostName()
	cfg.Ring = ""                      // The machine only dials out.
	cfg.JoinTimeout = 10 * time.Minute // After a power failure, the servers may start later than this machine.
	return cfg
}

// A Joiner connects one node to the servers of its machine.
type Joiner struct {
	// ExpectsServer makes a new machine wait for a server at whose address nothing listens yet. Set it before Run.
	ExpectsServer bool

	cfg      Config
	lock     io.Closer // nil unless cfg.IsExclusive
	nodeDir  string    // the state directory of the node; empty unless cfg.IsExclusive
	notesDir string
	timeout  time.Duration
	log      *slog.Logger

	dir     string         // has the keys
	hostDir string         // with a shared home, where this host may get keys of its own; otherwise empty
	addrs   []string       // cfg.Addrs, or the address that the machine remembers
	member  *enroll.Member // nil until the machine has joined; once the node has, only stayMember uses it
	urls    string         // those of the member at the start
	tunnels tunnels
	expiry  expiry
}

// Open chooses the directories of the machine. It does not use the network. The caller must close the result.
func Open(cfg Config) (j *Joiner, err error) {
	j = &Joiner{cfg: cfg, dir: cfg.StateDir, addrs: cfg.Addrs}
	own := cfg.StateDir
	if cfg.IsInHome {
		if own, err = ownDir(cfg.StateDir, enroll.HostName()); err != nil {
			return nil, err
		}
	}
	j.preferOwnKeys(own)
	if !cfg.IsExclusive {
		j.notesDir = sideNotes(j.dir)
		return j, nil
	}
	j.nodeDir = own
	j.notesDir = cfg.StateDir
	if j.lock, err = enroll.LockDir(own); err != nil {
		return nil, err
	}
	return j, nil
}

// sideNotes returns where nodes note their runs if they run beside the process that has locked the state directory dir.
func sideNotes(dir string) string { return filepath.Join(SharedDir(dir), "serve") }

// Close unlocks the state directory.
func (j *Joiner) Close() {
	if j.lock != nil {
		_ = j.lock.Close() // Nothing was written.
	}
}

// Configure gives cfg the keys and directories of the machine.
func (j *Joiner) Configure(cfg *runner.Config) {
	cfg.UseServerKeys(enroll.KeysIn(j.dir))
	cfg.StateDir = j.nodeDir
	cfg.Notes = runner.Notes{ClusterDir: j.notesDir}
}

// URLs returns the NATS servers that the machine knew at its start, once the node is ready.
func (j *Joiner) URLs() string { return j.urls }

// Run runs a node in the machine's cluster until ctx is done. If the machine is removed meanwhile, it stops the node
// without a drain, and returns that as its error. cfg must have passed through [Joiner.Configure]. Run may be called
// once.
func (j *Joiner) Run(ctx context.Context, cfg runner.Config) error {
	defer j.tunnels.close()
	ctx, stop := context.WithCancelCause(j.tunnels.attachTo(ctx))
	defer stop(nil)
	n, err := runner.Prepare(ctx, cfg)
	if err != nil {
		return err
	}
	j.log = n.Logger()
	j.timeout = cfg.JoinTimeout
	j.cfg.Name = cmp.Or(j.cfg.Name, cfg.Name)
	urls, err := j.connect(ctx)
	if err != nil {
		return err
	}

	staying, leave := context.WithCancel(context.WithoutCancel(ctx)) // A machine may be removed while it drains.
	defer leave()
	var wg sync.WaitGroup
	var removal error // It is read after the wait.
	removed := make(chan struct{})
	err = j.runNode(ctx, n, runner.Uplink{
		URLs:       urls,
		IsTunneled: j.member.Route.IsTunneled,
		Keys:       enroll.KeysIn(j.dir), // A host that shares its home may just have got keys of its own.
		Boot:       j.bootWithKey(),
		Removed:    removed,
		Policy:     j.askPolicy,
		Joined: func(isConnected func() bool) {
			wg.Go(func() {
				removal = j.stayMember(staying, isConnected)
				stop(removal)
				close(removed)
			})
		},
	})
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
