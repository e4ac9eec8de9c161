package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/large"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs/runlog"
	"github.com/tandem-actors/tandem/internal/job/runs/succession"
	"github.com/tandem-actors/tandem/internal/link/signpost"
	"github.com/tandem-actors/tandem/internal/link/tunneling"
	"github.com/tandem-actors/tandem/internal/node/poolset"
	"github.com/tandem-actors/tandem/internal/serve/drain"
	"github.com/tandem-actors/tandem/transport"
)

// StartTimeout is how long a node may take to be ready, apart from the time that its workers need.
const StartTimeout = 15 * time.Second

// A Node is one start of a node. Its methods are not safe for concurrent use.
type Node struct {
	cfg    Config
	log    *slog.Logger
	uplink Uplink

	successor *succession.Successor // nil without a directory for notes
	notesDir  string                // Empty if successor is nil.
	runLogs   *runlog.Dir           // nil without RunLogDir
	http      *httpServer
	cluster   *cluster.Node
	pools     *poolset.Set
	values    large.Carrier // shared by the gateways and the pools

	mu       sync.Mutex          // guards what follows, and keeps the descriptions in order
	workload Workload            // what the pools run now
	policy   enroll.PolicyNotice // what the servers have last said of the machine
}

// A ReadyNode is a [Node] that takes work, as the callbacks of its [Config] see it. The interface saves each package that
// uses a Config from compiling the generic types of pools, runs and the gateway.
type ReadyNode interface {
	Cluster() *cluster.Node
	GatewayURL() string
	Health() error
	Logger() *slog.Logger
	TryKey(ctx context.Context, name string, cfg pool.Config) error
	UpdatePools(ctx context.Context, w Workload, replace ...string) (changes []string, applied bool, err error)
}

// An Uplink is a node's way to the servers of its cluster. It is zero in a cluster without a server.
type Uplink struct {
	// URLs lead to the NATS of the servers, and replace the URL of the [Config].
	URLs string
	// Post keeps URLs up to date. It may be nil.
	Post *signpost.Post
	// Hear takes the messages of [enroll.ServersSubject]. It may be nil.
	Hear func(subject, reply string, data []byte)
	// Home and EarlierHomes are the results of [enroll.Member.Homes]. A copy without state has only Home.
	Home         string
	EarlierHomes []string
	// IsTunneled says that they lead through a tunnel.
	IsTunneled bool
	// Tunnels carry the direct connections between a machine and the node of a server.
	Tunnels tunneling.Ends
	// Keys replaces the directory of the [Config], unless it is empty.
	Keys string
	// Boot identifies this boot of the system, so that the servers can tell a clone of its disk. It may be empty.
	Boot string
	// Joined is called when the node has joined. isConnected reports whether it has a connection to NATS. It may be nil.
	Joined func(isConnected func() bool)
	// Policy asks the servers for the policy of the machine without NATS. After an error, it returns the last one known. It
	// is called only before Joined, and is nil unless the machine has joined with a token.
	Policy func(context.Context) (enroll.Policy, error)
	// Removed is closed when the servers have removed this machine, which ends a drain. It may be nil.
	Removed <-chan struct{}
}

// A JoinError says that a node has failed while it joined its cluster, and not before or afterwards.
type JoinError struct{ Err error }

// Error returns the text of the cause.
func (e *JoinError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *JoinError) Unwrap() error { return e.Err }

// Run runs a node until ctx is done or an operator has drained it. It returns nil after an orderly stop.
func Run(ctx context.Context, cfg Config) error {
	n, err := Prepare(ctx, cfg)
	if err != nil {
		return err
	}
	return n.Run(ctx, Uplink{})
}

// Prepare checks cfg, and kills the processes that crashed nodes of this machine have left. That must come before any
// wait for a server, which may be away for long.
func Prepare(ctx context.Context, cfg Config) (*Node, error) {
	if _, err := cfg.Check(); err != nil {
		return nil, err
	}
	n := &Node{cfg: cfg, workload: cfg.Workload, log: cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))}
	n.takeOverNotes(ctx)
	return n, nil
}

// Logger returns the logger of the node, which is never nil.
func (n *Node) Logger() *slog.Logger { return n.log }

// Cluster returns the node of the library, with which the caller can spawn and call actors once n is ready.
func (n *Node) Cluster() *cluster.Node { return n.cluster }

// Health returns nil while a load balancer should send work to a node that has been ready. Any goroutine may call it.
func (n *Node) Health() error { return errors.Join(n.cluster.Ready(), n.cfg.Fitness.Ready()) }

// GatewayURL returns the URL of a ready node's HTTP API, or "" if it has none.
func (n *Node) GatewayURL() string { return n.http.url }

// Run joins the cluster, and takes work until ctx is done or an operator has drained the node. It may be called once,
// and again after a [JoinError].
func (n *Node) Run(ctx context.Context, uplink Uplink) (err error) {
	n.uplink = uplink
	n.cfg.serverURLs, n.cfg.tunnels = uplink.URLs, uplink.Tunnels
	n.cfg.Keys = cmp.Or(uplink.Keys, n.cfg.Keys)
	n.cfg.NoteSecrets()
	n.moveNotes(uplink.Home, uplink.EarlierHomes)
	unlock, err := n.openLogs()
	if err != nil {
		return err
	}
	defer unlock()
	if n.cfg.Program == nil {
		n.prepareEnvironment()
	}
	// HTTP comes first, so that /livez answers while the node joins.
	if n.http, err = n.startHTTP(); err != nil {
		return err
	}
	defer n.http.close()
	if n.cfg.Listening != nil {
		if err := n.cfg.Listening(n.http.url); err != nil {
			return err
		}
	}
	if n.cluster, err = n.cfg.Join(signpost.With(ctx, uplink.Post), n.log); err != nil {
		return &JoinError{err}
	}
	ctx, release := n.adoptMachine(ctx)
	defer func() { err = cmp.Or(release(), err) }()
	n.pools = poolset.New(n.cluster, n.log)
	unfollow, err := n.followPolicy(ctx)
	if err != nil {
		return errors.Join(err, n.cluster.Close())
	}
	defer unfollow()
	defer n.hearServers()()
	if bus, ok := queue.ClientOf(n.cluster.Internal(door.Key{}).Journal()).Bus.(transport.Bus); ok && uplink.Joined != nil {
		uplink.Joined(func() bool { return bus.Err() == nil })
	}
	return n.serve(ctx)
}

// prepareEnvironment changes the variables that workers inherit.
func (n *Node) prepareEnvironment() {
	if err := completeAccount(); err != nil && len(n.cfg.Pools) > 0 {
		// Log: The node's user has none, and the node could not make one in `$TMPDIR`. Set `$HOME`.
		n.log.Warn("workers have no home directory", slog.Any("error", err))
	}
	// If a job has started this node, its jobs must not inherit the rights of that one.
	_ = os.Unsetenv(grant.EnvGateway) // It fails only for an invalid name.
	_ = os.Unsetenv(grant.EnvToken)
}

// serve runs the actors of a node that has joined until it must stop, and then leaves the cluster.
func (n *Node) serve(ctx context.Context) error {
	n.pools.Hold = n.cfg.Hold
	n.pools.Values = &n.values
	n.pools.Secrets = n.cfg.Secrets
	n.hideWork()
	defer n.serveJobs()()
	runs, err := n.newManager()
	if err != nil {
		return errors.Join(err, n.cluster.Close())
	}
	running, stopRunning := context.WithCancelCause(ctx)
	defer stopRunning(nil)
	drainer, err := drain.Provide(n.cluster, n.cfg.DrainGrace, func(asked drain.Request) { stopRunning(fmt.Errorf("draining %v", asked)) })
	if err != nil {
		return errors.Join(err, n.cluster.Close())
	}
	drainer.Work = func(ctx context.Context) error { return n.drainWork(ctx, runs) }
	defer n.cfg.Systemd.Hold(ctx, n.log)()
	why, abort := ErrStopping, n.cfg.Abort
	if err = n.spawn(ctx); err == nil {
		n.maintain(running)
		// Log: The node got a signal.
		n.log.Info("stopping", slog.String("reason", context.Cause(running).Error()))
		if given, ok := errors.AsType[StopError](context.Cause(ctx)); ok {
			why = given
		}
		if n.allowsDrain(ctx) {
			drainer.Begin()
		}
		if begun, _ := drainer.State(); begun {
			n.http.refuseWaiting()
			abort, why, err = n.awaitDrain(ctx, drainer, abort)
		}
	}
	if n.cfg.BeforeClose != nil {
		n.cfg.BeforeClose()
	}
	if n.cfg.AfterClose != nil {
		defer n.cfg.AfterClose()
	}
	runs.CancelAll(why)
	n.http.drain(why)
	closed := make(chan error, 1)
	// After an abort, serve does not wait for this goroutine. The process ends, and the workers end with it.
	go func() { closed <- n.leave(runs, why) }()
	select {
	case e := <-closed:
		return errors.Join(err, e)
	case <-abort:
		return errors.Join(err, errors.New("exited without telling the cluster"))
	}
}

// spawn starts the actors and pools, opens the gateway, and reports that the node is ready.
func (n *Node) spawn(ctx context.Context) error {
	pools, err := n.admit(n.cfg.Pools)
	if err != nil {
		return err
	}
	n.mu.Lock()
	n.workload.Pools = pools
	n.mu.Unlock()
	n.warnOf(n.cfg.Workload)
	n.pools.Register = func(try func(context.Context) error) error { return register(ctx, n.cfg.JoinTimeout, n.log, try) }
	if n.cfg.Program != nil && n.cfg.serverURLs == "" {
		if err := n.pools.Register(n.askRegistrar); err != nil {
			return err
		}
	}
	for _, actor := range n.cfg.Actors {
		err := n.pools.Register(func(ctx context.Context) error {
			_, err := n.cluster.Spawn(ctx, actor.Name, actor.Endpoints...)
			return err
		})
		if err != nil {
			return err
		}
	}
	limited, cancel := context.WithTimeout(ctx, StartTimeout+n.cfg.Pools.StartTimeout())
	defer cancel()
	if err := n.pools.Start(limited, pools); err != nil {
		return err
	}
	if tools := n.cfg.Toolset; tools != nil {
		if err := n.pools.Register(func(ctx context.Context) error { return tools.Announce(ctx, n.cluster) }); err != nil {
			return err
		}
	}
	n.http.use(n.cluster) // Before Ready, which may tell clients the gateway's address.
	if n.cfg.AwaitsWorkers {
		n.pools.AwaitWorkers(limited)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
	if n.cfg.Ready == nil {
		return nil
	}
	return n.cfg.Ready(n)
}

// maintain lets the caller reload the node, and keeps the servers informed of its pools, until ctx is done.
func (n *Node) maintain(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	if n.cfg.Reload != nil {
		wg.Go(func() { n.cfg.Reload(ctx, n) })
	}
	n.describe()
	for sleep.For(ctx, enroll.DescribeInterval) == nil {
		n.describe()
	}
}
