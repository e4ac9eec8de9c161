// Package daemon runs a registrar with all of its parts: a NATS server, gossip with other
// registrars, and the APIs over HTTP and NATS. It does not know flags or signals.
package daemon

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/address"
	"github.com/tandem-actors/tandem/internal/base/keys"
	"github.com/tandem-actors/tandem/internal/base/lease"
	"github.com/tandem-actors/tandem/internal/base/weblink"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/clocks"
	"github.com/tandem-actors/tandem/internal/registrar/handover"
	"github.com/tandem-actors/tandem/internal/registrar/history"
	"github.com/tandem-actors/tandem/internal/registrar/history/postgres"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
	"github.com/tandem-actors/tandem/internal/registrar/machines"
	"github.com/tandem-actors/tandem/internal/registrar/natsapi"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/journal"
	"github.com/tandem-actors/tandem/transport"
	"github.com/tandem-actors/tandem/transport/broker"
)

// A Config says how to run a registrar. Its zero value is a registrar without others, on the
// default ports of the loopback interface.
type Config struct {
	// Name of the registrar. If empty, the host's name.
	Name string
	// Realm is the name of the cluster. It keeps clusters apart that share a NATS. If empty,
	// "default".
	Realm string
	// HTTP is the host:port of the HTTP API. Port 0 is a free port. If empty, 127.0.0.1:8400.
	HTTP string
	// NATS is the URL of a NATS to use. If empty, one is started here.
	NATS string
	// Credentials is the path of a credentials file for that NATS. If empty, the URL may have
	// a user and password.
	Credentials string
	// Keys is the directory with the cluster's keys. If empty, everyone who can connect may do
	// everything. If it cannot be used, the error is a [*keys.Error].
	Keys string
	// OwnUserOnly refuses the other users of this machine, except root, and all other registrars. It is for a registrar
	// without Keys on the loopback interface.
	OwnUserOnly bool
	// NATSListen is the host:port where the NATS that is started here listens.
	// If empty, 127.0.0.1:4222.
	NATSListen string
	// NATSClusterPort is the port, on the same host, where the NATS that is started here
	// accepts those of other registrars. If zero, a free port. Registrars that gossip link
	// their NATS by themselves.
	NATSClusterPort int
	// NATSRoutes are nats://host:port of other NATS servers, which gossip does not find.
	NATSRoutes []string
	// Gossip is the host:port of the gossip with other registrars. If empty,
	// 127.0.0.1:7946.
	Gossip string
	// Advertise is the host at which other registrars reach the gossip of this one, and nodes
	// its NATS, if that listens on more than the loopback interface. If empty, it follows from
	// the addresses on which they listen.
	Advertise string
	// Ring is the host:port for the membership of all processes. Port 0 is a free port. If
	// empty, a free port on Gossip's host.
	Ring string
	// Join are host:port of other registrars' gossip.
	Join []string
	// Voters is how many registrars the cluster has. A majority of them grants the names of singletons and entities. If
	// zero, the registrar votes only while it is alone.
	Voters int
	// MoreVoters raises Voters while the registrar runs, if it returns more. It may be nil, and must not block.
	MoreVoters func() int
	// Server has the tokens and machines of the server to which the registrar belongs. It may be nil. It needs Keys, and
	// the NATS that is started here.
	Server *enroll.Service
	// Enrolling answers the requests of machines that join. If its Handler is nil, there are no such routes.
	Enrolling web.Mount
	// Beside has further routes for the port of the API. They guard themselves.
	Beside []web.Mount
	// Brought is a further certificate for the port of the API. It may be nil.
	Brought *keys.Brought
	// MaxLease is the longest lease on such a name. If zero, 10 seconds.
	MaxLease time.Duration
	// Fresh says that the cluster is new, so the registrar need not wait for earlier leases to expire.
	Fresh bool
	// StateDir is a directory for this registrar alone. There it remembers the addresses of
	// other registrars, which nodes are dead, and the history. If empty, see StateRoots.
	// If it cannot be used, the error is a [*StateError].
	StateDir string
	// StateRoots apply without StateDir and Database. The history is then kept below the first one that can be used.
	// If there is none, nothing outlasts the process.
	StateRoots []StateRoot
	// Handover is the host:port of the servers that carry the history in StateDir to the registrar's successor. It is
	// for a lone registrar. If empty, the history stays where it is.
	Handover string
	// HistoryAge and HistorySize bound the history of runs and cancels. If zero, they have defaults.
	HistoryAge  time.Duration
	HistorySize int64
	// Database keeps the history, the keys and the queue of all registrars. If nil, each has a file.
	Database *postgres.Address
	// QueueFor are names for which queued runs are accepted before any pool has had them.
	QueueFor []string
	// IsStateTemporary says that StateDir ends with the machine. The registrar then warns of queued runs as if it had none.
	IsStateTemporary bool
	// StopGrace is how long an orderly stop may take. Parts that have not ended a quarter of a
	// second later are abandoned. If zero, 5 seconds.
	StopGrace time.Duration
	// Abort, once closed, ends StopGrace early.
	Abort <-chan struct{}
	// Ready is called once, when all parts are ready. If nil, it is not called.
	Ready func(Ready) error
	// TraceURL is the URL of a trace, with {trace_id} in place of its id. If empty, there are no
	// links to traces.
	TraceURL string
	// DashboardURL is where users reach the dashboard, or [NoLinks]. If empty, it follows from HTTP, and from Advertise if
	// HTTP stands for all interfaces.
	DashboardURL string
	// Actions lets users of the dashboard cancel actors. Without keys, they must be on this host.
	Actions bool
	// Version is shown in the description of the HTTP API.
	Version string
	// Logger gets messages for operators. If nil, nothing is logged.
	Logger *slog.Logger
}

// Ready holds the addresses of a registrar that has started.
type Ready struct {
	Name       string `json:"name"`
	PID        int    `json:"pid"`
	HTTPURL    string `json:"http_url"`
	NATSURL    string `json:"nats_url"`
	NATSRoute  string `json:"nats_route,omitempty"`
	GossipAddr string `json:"gossip_addr"`
	RingAddr   string `json:"ring_addr"`
}

func (c Config) withDefaults() (Config, error) {
	if c.Name == "" {
		host, err := os.Hostname()
		if err != nil {
			return c, fmt.Errorf("name of the registrar: %w", err)
		}
		c.Name = host
	}
	c.Realm = cmp.Or(c.Realm, identity.DefaultRealm)
	c.HTTP = cmp.Or(c.HTTP, "127.0.0.1:8400")
	c.NATSListen = cmp.Or(c.NATSListen, "127.0.0.1:4222")
	c.Gossip = cmp.Or(c.Gossip, "127.0.0.1:7946")
	c.StopGrace = cmp.Or(c.StopGrace, 5*time.Second)
	if c.Ready == nil {
		c.Ready = func(Ready) error { return nil }
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c, nil
}

// Registrar runs a registrar until ctx is done, then stops it in order and returns nil. It
// returns an error if the registrar cannot start or fails later, or if parts of it do not stop in
// time. If it cannot listen on an address, the error is a [*ListenError]; if it cannot reach its
// NATS, a [*DialError].
func Registrar(ctx context.Context, cfg Config) (err error) {
	cfg, err = cfg.withDefaults()
	if err != nil {
		return err
	}
	r := &registrar{cfg: cfg, failed: make(chan error, 1)}
	defer r.handOver(ctx)
	defer func() {
		if e := stop(r.parts(), cfg.StopGrace, cfg.Abort); e != nil {
			err = errors.Join(err, fmt.Errorf("stop registrar: %w", e))
			return
		}
		r.wg.Wait()
	}()
	if err := r.start(ctx); err != nil {
		return err
	}
	if err := cfg.Ready(r.ready()); err != nil {
		return fmt.Errorf("announce registrar: %w", err)
	}
	calm, stopCalm := context.WithCancel(ctx)
	defer stopCalm()
	r.wg.Go(func() { returnMemory(calm) })
	r.wg.Go(func() { r.refuseOldProcesses(calm) })
	if r.handover != nil {
		r.sweeping.Go(func() { r.handover.Sweep(calm) })
		defer func() { r.leavesOthers = len(r.group().Others) > 0 }()
	}
	select {
	case <-ctx.Done():
		return nil
	case err := <-r.served:
		return err
	case err := <-r.failed:
		return err
	}
}

// maxQueued is how many messages of a registrar wait while its connection is blocked. Further
// ones are lost, and later heartbeats repair that.
const maxQueued = 4096

// registrar holds the parts, in the order in which they start. Parts that have not started are
// nil.
type registrar struct {
	cfg         Config
	keys        *credentials    // nil without keys
	state       discovery.Store // nil without a state directory
	stateLock   io.Closer
	stopLocator func()
	listener    net.Listener
	broker      *broker.Broker
	bus         *transport.NATS // carries only registry traffic
	ring        *discovery.Ring
	ringID      identity.UUID
	discovery   *discovery.Registrar
	started     time.Time // of discovery; unlike the time in its status, this one is monotonic
	voter       *lease.Server
	mesh        mesh
	stopMesh    func() // stops mesh.run
	node        *sharedNode
	http        *httpapi.Server
	data        *guardedBus // For events and requests, so that the registry never waits for them.
	journal     *journal.Collector
	history     *history.History
	machines    *machines.Keeper // nil without Config.Server
	clocks      *clocks.Monitor
	oldNodes    oldNodes
	hasMet      atomic.Bool // whether another registrar has been alive since the start
	stopService func()      // stops the NATS API on data
	stopBatches func()      // stops the answers about batches
	served      chan error  // receives the result of the HTTP server, once
	failed      chan error  // receives why the history cannot go on, at most once
	wg          sync.WaitGroup

	hasDefaultDir   bool
	beganIdle       atomic.Bool      // whether a default directory had no waiting runs at the start
	handover        *handover.Client // nil without Config.Handover
	sweeping        sync.WaitGroup
	leavesOthers    bool // whether other registrars were alive when the stop began
	isHistoryClosed atomic.Bool
}

// start starts the parts in order. After an error, the caller stops those that have started.
func (r *registrar) start(ctx context.Context) (err error) {
	if r.keys, err = openKeys(r.cfg.Keys, r.cfg.Realm); err != nil {
		return err
	}
	if r.cfg.Server != nil {
		r.keys.server = r.cfg.Server
	}
	if _, err := r.certificate(); err != nil {
		return err
	}
	if err := r.openState(); err != nil {
		return err
	}
	if err := r.takeOver(ctx); err != nil {
		return err
	}
	if r.listener, err = web.Listen(r.cfg.HTTP); err != nil {
		return &ListenError{PortHTTP, r.cfg.HTTP, err}
	}
	url := r.cfg.NATS
	if url == "" {
		if r.broker, err = r.startBroker(ctx); err != nil {
			return err
		}
		url = reachable(r.broker.URL())
	}
	if r.bus, err = r.dial(ctx, url, "registrar "+r.cfg.Name, maxQueued); err != nil {
		return err
	}
	if err := r.startDiscovery(ctx); err != nil {
		return err
	}
	r.claimDefaultDir()
	if err := r.startVoter(); err != nil {
		return err
	}
	if err := r.startService(ctx, url); err != nil {
		return err
	}
	r.startMesh()
	r.node = &sharedNode{start: r.nodeStarter(url), log: r.cfg.Logger}
	links := r.cfg.dashboardAddress(r.listener.Addr().String(), r.discovery.GossipAddr(), r.keys.encrypted().Server() != nil)
	r.http = httpapi.NewServer(httpapi.Config{
		Registrar: r.discovery, Journal: r.journal, Runs: r.history, History: r.history, DeclareDead: r.history.DeclareDead, Voter: r.voter, TraceURL: r.cfg.TraceURL, Cancel: r.canceller(), DrainNode: r.drainer(), ReadOnly: !r.cfg.Actions,
		Tokens: r.keys.clients(), Sessions: r.keys.browsers(), Public: !address.IsLoopback(r.listener.Addr().String()),
		Ring: r.ring.Members, Ready: r.isServing, Probe: r.probe, Certificate: r.certificates, Version: r.cfg.Version, Logger: r.cfg.Logger,
		Links:  links,
		Clocks: r.clocks.Report, AskCheckup: r.askCheckup, Backups: r.history, Locate: r.locate, Enrolling: r.cfg.Enrolling, Beside: r.cfg.Beside,
		Queue: (&queue.Client{Bus: r.data, Realm: r.cfg.Realm}).Status,
		Pools: r.journal.Pools, GlanceAtQueue: (&queue.Client{Bus: r.data, Realm: r.cfg.Realm}).Glance,
		Work: r.work(), Server: r.cfg.Server, Machines: r.machines, IsServer: r.serverTest(),
	})
	if err := errors.Join(r.serveCheckups(ctx), r.serveBatches(), weblink.Serve(r.data, r.cfg.Realm, links)); err != nil {
		return err
	}
	if err := grant.Serve(r.data, r.cfg.Realm, r.keys.clients()); err != nil {
		return err
	}
	if _, err := r.journal.ServeExplanationsFor(r.http.ExplainFor); err != nil { // It serves until its bus closes.
		return err
	}
	if _, err := r.journal.ServeExplanations(r.http.Explain); err != nil { // It serves until its bus closes.
		return err
	}
	r.served = make(chan error, 1)
	listener := r.admitting(r.listener)
	if c := r.keys.encrypted().Web(r.cfg.Brought); c != nil {
		listener = tls.NewListener(listener, c)
	}
	r.wg.Go(func() { r.served <- r.http.Serve(listener) })
	return nil
}

// brokerTimeout is how long a registrar waits for its built-in NATS if ctx has no deadline. The
// NATS is running by then, but a busy host may be slow.
const brokerTimeout = time.Minute

// dial connects to the registrar's NATS. Its error is a [*DialError].
func (r *registrar) dial(ctx context.Context, url, name string, queued int) (*transport.NATS, error) {
	if _, ok := ctx.Deadline(); !ok && r.broker != nil {
		limited, stop := context.WithTimeout(ctx, brokerTimeout)
		defer stop()
		ctx = limited
	}
	bus, err := transport.Dial(ctx, r.dialConfig(url, name, queued))
	if err != nil {
		return nil, &DialError{err}
	}
	return bus, nil
}

// dialConfig says how to connect to a NATS: with the credentials, if there are any, or with the
// cluster's keys. The certificate of the built-in NATS is accepted whatever name it has.
func (r *registrar) dialConfig(url, name string, queued int) transport.DialConfig {
	c := transport.DialConfig{
		URL: url, Name: name, Credentials: r.cfg.Credentials, Login: r.keys.dial(), Queue: queued, Logger: r.cfg.Logger,
		TLS: r.keys.encrypted().Client(), Certificates: r.keys.encrypted(),
	}
	if r.broker != nil {
		c.Credentials, c.TLS = "", r.keys.encrypted().Peer()
	}
	return c
}

// startService starts the API over NATS, and collects the events of nodes.
func (r *registrar) startService(ctx context.Context, url string) (err error) {
	if err := r.dialData(ctx, url, natsapi.Name+" "+r.cfg.Name); err != nil {
		return err
	}
	if err := r.startHistory(); err != nil {
		return err
	}
	if err := r.startKeeper(); err != nil {
		return err
	}
	locator := &journal.Locator{Bus: r.data, Realm: r.cfg.Realm, Match: r.discovery.Match, Doubt: r.doubt, Collector: r.journal}
	if r.stopLocator, err = locator.Serve(); err != nil {
		return err
	}
	if err := errors.Join(r.servePorts(), r.startClocks()); err != nil {
		return err
	}
	if r.stopService, err = natsapi.Serve(r.data, r.discovery, r.cfg.Version); err != nil {
		return err
	}
	// Wait until the broker has the subscriptions, or the first request could find no responder. If the
	// connection is down, they are sent when it is back.
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	_ = r.data.Flush(ctx)
	return nil
}

// startDiscovery joins the other registrars.
func (r *registrar) startDiscovery(ctx context.Context) (err error) {
	if err = checkFree(r.cfg.Gossip, "tcp", "udp"); err != nil {
		return &ListenError{PortGossip, r.cfg.Gossip, err}
	}
	advertise := ""
	if r.cfg.Advertise != "" {
		advertise = net.JoinHostPort(r.cfg.Advertise, "0") // Port 0 stands for the port that is bound.
	}
	if err := r.startRing(advertise); err != nil {
		return err
	}
	r.started = time.Now()
	r.discovery, err = discovery.NewRegistrar(ctx, discovery.RegistrarConfig{
		Name: r.cfg.Name, Realm: r.cfg.Realm, Bus: r.bus, Ring: r.ring, State: r.state, Logger: r.cfg.Logger,
		Gossip: &discovery.GossipConfig{
			Bind: r.cfg.Gossip, Advertise: advertise, Seeds: r.cfg.Join, Route: r.route(), Keys: r.gossipKeys(),
		},
		Oracle: r.bus, Disconnects: r.bus.Disconnects, Split: r.mesh.why,
	})
	if err != nil {
		return err
	}
	return r.refuseOldCluster(ctx)
}

// startMesh links the built-in NATS to those of the other registrars. A server whose routes change
// rejects clients that are just logging in, so the registrar's own connections must be there before.
func (r *registrar) startMesh() {
	if r.broker == nil {
		return
	}
	meshing, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	r.stopMesh = func() { stop(); running.Wait() } // The server must not get new routes while it shuts down.
	r.mesh.broker, r.mesh.log = r.broker, r.cfg.Logger
	running.Go(func() { r.mesh.run(meshing, r.discovery.Status) })
}

// startRing joins the membership of all processes.
func (r *registrar) startRing(advertise string) (err error) {
	bind := r.cfg.Ring
	if bind == "" {
		host, _, err := net.SplitHostPort(r.cfg.Gossip)
		if err != nil {
			return err
		}
		bind = net.JoinHostPort(host, "0")
	}
	r.ringID = identity.New()
	r.ring, err = discovery.JoinRing(discovery.RingConfig{
		GossipConfig: discovery.GossipConfig{Bind: bind, Advertise: advertise, Keys: r.keys.gossip(keys.Node, r.cfg.Logger)},
		Realm:        r.cfg.Realm, ID: r.ringID, Name: r.cfg.Name, Role: discovery.RoleRegistrar, Logger: r.cfg.Logger,
		Find: func(ctx context.Context) []string {
			addrs, _ := discovery.FindRing(ctx, r.bus, r.cfg.Realm) // After an error, the ring calls Find again.
			return addrs
		},
	})
	if err != nil {
		return &ListenError{PortRing, bind, err}
	}
	return nil
}

// ready returns the addresses of all parts.
func (r *registrar) ready() Ready {
	ready := Ready{
		Name:       r.cfg.Name,
		PID:        os.Getpid(),
		HTTPURL:    "http://" + reachable(r.listener.Addr().String()),
		NATSURL:    address.Strip(r.cfg.NATS),
		GossipAddr: r.discovery.GossipAddr(),
		RingAddr:   r.ring.Addr(),
	}
	if r.keys.encrypted().Server() != nil {
		ready.HTTPURL = "https://" + reachable(r.listener.Addr().String())
	}
	if r.broker != nil {
		ready.NATSURL = reachable(r.broker.URL())
		if addr := r.broker.ClusterAddr(); addr != "" {
			ready.NATSRoute = "nats://" + reachable(addr)
		}
	}
	return ready
}

// joinTimeout is how long a registrar waits for the others that it should join before it is
// ready without them.
const joinTimeout = 10 * time.Second

// isReady returns why answers may be out of date, or nil.
func (r *registrar) isReady() error {
	if err := errors.Join(r.discovery.Ready(), r.bus.Denied()); err != nil {
		return err
	}
	if split := r.mesh.split.Load(); split != nil && split.isMinority {
		return errors.New(split.text)
	}
	s := r.discovery.Status()
	if time.Since(r.started) >= joinTimeout {
		return nil
	}
	if len(r.cfg.Join) > 0 && len(s.Members) < 2 {
		return errors.New("no other registrar has answered yet")
	}
	if r.broker == nil {
		return nil
	}
	if name := apart(s, r.broker); name != "" {
		return fmt.Errorf("its NATS is not linked to that of registrar %s yet", name)
	}
	return nil
}
