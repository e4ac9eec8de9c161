// Package daemon runs a registrar with all of its parts: a NATS server, gossip with other
// registrars, and the APIs over HTTP and NATS. It does not know flags or signals.
package daemon

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/actor/staying"
	"github.com/tandem-actors/tandem/internal/base/address"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/statedir"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/link/fitness"
	"github.com/tandem-actors/tandem/internal/registrar/clocks"
	"github.com/tandem-actors/tandem/internal/registrar/handover"
	"github.com/tandem-actors/tandem/internal/registrar/history"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
	"github.com/tandem-actors/tandem/internal/registrar/machines"
	"github.com/tandem-actors/tandem/internal/registrar/natsapi"
	"github.com/tandem-actors/tandem/internal/registrar/outcomes"
	"github.com/tandem-actors/tandem/internal/runproto/owners"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/internal/trust/serverlist"
	"github.com/tandem-actors/tandem/internal/user/weblink"
	"github.com/tandem-actors/tandem/transport"
	"github.com/tandem-actors/tandem/transport/broker"
)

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
	r.copies = newCopyKeeper(r)
	// This runs last, because the history must be closed before it is uploaded for a successor.
	defer r.handOver(ctx)
	defer func() {
		if e := stopParts(r.parts(), cfg.StopGrace, cfg.Abort); e != nil {
			err = errors.Join(err, fmt.Errorf("stop registrar: %w", e))
			return
		}
		// Wait only after a clean stop. The goroutines of a stuck part might never end.
		r.wg.Wait()
	}()
	if err := r.start(ctx); err != nil {
		return err
	}
	if err := r.joinCopies(ctx); err != nil {
		return err
	}
	if cfg.Opened != nil {
		cfg.Opened(r.history.HasWork)
	}
	if cfg.Started != nil {
		cfg.Started(r.votes())
	}
	if err := cfg.Ready(r.addresses()); err != nil {
		return fmt.Errorf("announce registrar: %w", err)
	}
	background, stopBackground := context.WithCancel(ctx)
	defer stopBackground()
	r.wg.Go(func() { returnMemory(background) })
	r.wg.Go(func() { r.followServers(background) })
	r.wg.Go(func() { r.logTokens(background) })
	// Handover servers carry the history from a lone registrar to its successor. Their copies are outdated from now on,
	// and are withdrawn. If other registrars outlive this one, no new copy is needed.
	if r.handover != nil {
		r.retiringArchives.Go(func() { r.handover.Sweep(background) })
		defer func() { r.leavesOthers = len(r.group().Others) > 0 }()
	}
	select {
	case <-ctx.Done():
		if r.staying != nil {
			r.staying.Stay(cfg.Abort)
		}
		return nil
	case err := <-r.served:
		// The HTTP server stopped.
		return err
	case err := <-r.failed:
		// The history cannot go on, or the server was removed.
		return err
	}
}

// maxQueued is how many messages of a registrar wait while its connection is blocked. Further
// ones are lost, and later heartbeats repair that.
const maxQueued = 4096

// registrar holds the parts, in the order in which they start. Parts that have not started are
// nil.
type registrar struct {
	cfg          Config
	keys         *credentials    // nil without keys
	state        discovery.Store // nil without a state directory
	stateLock    io.Closer
	tenure       *statedir.Tenure // stateLock, unless the directory is a default one
	record       *lease.Record    // of the last voter that has stopped in that directory; nil if unknown
	stopLocator  func()
	listener     net.Listener
	broker       *broker.Broker
	bus          *standbyBus // carries only registry traffic
	ring         *discovery.Ring
	ringID       identity.UUID
	discovery    *discovery.Registrar
	started      time.Time       // of discovery; unlike the time in its status, this one is monotonic
	voter        *lease.Server   // nil if the registrar is stateless
	shared       *sharedVoter    // nil unless it is
	staying      *staying.Server // nil without Config.Server
	copies       *copyKeeper     // nil without Config.IsStateless
	mesh         mesh
	stopMesh     func() // stops mesh.run
	fitness      *fitnessMonitor
	node         *sharedNode
	http         *httpapi.Server
	data         *guardedBus // For events and requests, so that the registry never waits for them.
	journal      *journal.Collector
	history      *history.History
	storeMeter   *httpapi.StoreMeter
	outcomes     *outcomes.Meter
	machines     *machines.Tracker // nil without Config.Server
	clocks       *clocks.Monitor
	nodeCount    atomic.Int64 // size of the registry, as of the last round of fitness
	hasMet       atomic.Bool  // whether another registrar has been alive since the start
	stopService  func()       // stops the NATS API on data
	stopStalling func()       // ends the stallHistoryQuestions of the start
	stopBatches  func()       // stops the answers about batches
	served       chan error   // receives the result of the HTTP server, once for each port
	failed       chan error   // receives why the registrar cannot go on, at most once
	wg           sync.WaitGroup

	hasDefaultDir    bool
	beganIdle        atomic.Bool      // whether a default directory had no waiting runs at the start
	handover         *handover.Client // nil without Config.Handover
	retiringArchives sync.WaitGroup
	leavesOthers     bool // whether other registrars were alive when the stop began
	isHistoryClosed  atomic.Bool
}

// start starts the parts in order. After an error, the caller stops those that have started.
func (r *registrar) start(ctx context.Context) (err error) {
	if r.keys, err = openKeys(r.cfg.Keys, r.cfg.Realm); err != nil {
		return err
	}
	if r.cfg.Server != nil {
		// cfg.Server lets machines join with keys of their own, which must be accepted, too. It requires cfg.Keys, so
		// r.keys is not nil.
		r.keys.server = r.cfg.Server
	}
	// Fail early if the TLS files are unusable.
	if _, err := r.clusterCertificate(); err != nil {
		return err
	}
	if err := r.openState(); err != nil {
		return err
	}
	if err := r.awaitOwnProtocol(ctx); err != nil {
		return err
	}
	// The previous registrar may have uploaded its history to another process when it stopped. Fetch it from there.
	if err := r.takeOver(ctx); err != nil {
		return err
	}
	if r.listener, err = web.Listen(r.cfg.HTTP); err != nil {
		return &ListenError{PortHTTP, r.cfg.HTTP, err}
	}
	url, err := r.startBus(ctx)
	if err != nil {
		return err
	}
	if err := r.startDiscovery(ctx); err != nil {
		return err
	}
	// If no storage is configured, pick a directory for the history. The choice depends on the bound addresses, so the
	// ports must be open by now.
	r.claimDefaultDir()
	// Registrars vote on who holds the name of an actor that must run only once.
	if err := r.startVoter(); err != nil {
		return err
	}
	if err := r.startStaying(); err != nil {
		return err
	}
	// This opens r.history and r.data, the second NATS connection, which the HTTP API needs.
	if err := r.startService(ctx, url); err != nil {
		return err
	}
	r.stopStalling()
	// Link the embedded NATS server to those of the other registrars.
	r.startMesh()
	if err := r.startFitness(); err != nil {
		return err
	}
	return r.startAPIs(ctx, url)
}

// startBus opens r.bus, and returns the URL of its NATS server. Without an external one, it runs an embedded one.
func (r *registrar) startBus(ctx context.Context) (url string, err error) {
	if url = r.cfg.NATS; url == "" {
		if r.broker, err = r.startBroker(ctx); err != nil {
			return "", err
		}
		url = withLoopbackHost(r.broker.URL())
	}
	if r.bus, err = r.dial(ctx, url, "registrar "+r.cfg.Name, maxQueued); err != nil {
		return "", err
	}
	r.stopStalling, err = r.stallHistoryQuestions(ctx)
	return url, err
}

// startAPIs starts what answers clients, over HTTP and over the NATS at url. The other parts must be running.
func (r *registrar) startAPIs(ctx context.Context, url string) (err error) {
	// Only nodes can call actors and cancel work, so the HTTP API starts one whenever it needs to do that.
	r.node = &sharedNode{start: r.nodeStarter(url), log: r.cfg.Logger}
	links := r.cfg.dashboardAddress(r.listener.Addr().String(), r.discovery.GossipAddr(), r.keys.tlsFiles().Server() != nil)
	r.http = httpapi.NewServer(httpapi.Config{
		Registrar: r.discovery, Journal: r.journal, Runs: r.history, History: r.history, DeclareDead: r.history.DeclareDead, Voter: r.vote(), TraceURL: r.cfg.TraceURL, Cancel: r.canceller(), DrainNode: r.drainer(), ReadOnly: !r.cfg.Actions,
		Tokens: r.keys.apiTokens(), Sessions: r.keys.dashboardSessions(), Public: !address.IsLoopback(r.listener.Addr().String()),
		Ring: r.ring.Members, Ready: r.isServing, Probe: r.probe, Certificate: r.certificates, Version: r.cfg.Version, Logger: r.cfg.Logger,
		Links: links, Trouble: r.cfg.Fitness.Trouble, RegistryTroubles: r.registryTroubles,
		Clocks: r.clocks.Report, AskCheckup: r.askCheckup, Backups: r.history, Locate: r.locate, Enrolling: r.cfg.Enrolling, Beside: r.mounts(),
		Queue: (&queue.Client{Bus: r.data, Realm: r.cfg.Realm}).Status,
		Pools: r.journal.AskWork, GlanceAtQueue: (&queue.Client{Bus: r.data, Realm: r.cfg.Realm}).Glance,
		Work: r.work(), Server: r.cfg.Server, Machines: r.machines, IsServer: r.isServerFunc(),
		Servers: serverAdmin{r}, Meters: r.cfg.Meters, StoreMeter: r.storeMeter, Outcomes: r.outcomes, FailingFunctions: r.history.FailingFunctions,
	})
	// The following services answer requests over NATS.
	if err := errors.Join(r.serveCheckups(ctx), r.serveBatches(), weblink.Serve(r.data, r.cfg.Realm, links)); err != nil {
		return err
	}
	if err := errors.Join(grant.Serve(r.data, r.cfg.Realm, r.keys.apiTokens()), owners.Serve(r.data, r.cfg.Realm, r.accessOfMachines)); err != nil {
		return err
	}
	if _, err := r.journal.ServeExplanations(r.http.Explain); err != nil { // It serves until its bus closes.
		return err
	}
	r.served = make(chan error, 2)
	// A registrar that is private to one OS user refuses connections from other users.
	listener := r.restrictListener(r.listener)
	// Serve HTTPS if there is a certificate. Brought is an additional one that the operator supplied.
	if c := r.keys.tlsFiles().Web(r.cfg.Brought); c != nil {
		listener = tls.NewListener(listener, c)
	}
	r.wg.Go(func() { r.served <- r.http.Serve(listener) })
	return r.servePlain()
}

// brokerTimeout is how long a registrar waits for its built-in NATS if ctx has no deadline. The
// NATS is running by then, but a busy host may be slow.
const brokerTimeout = time.Minute

// dial connects to the registrar's NATS. The embedded server is known to be running, so it gets a generous timeout
// unless ctx has a deadline. The error is a [*DialError]. queued is how many outgoing messages are buffered; with 0,
// publishing waits for the connection.
func (r *registrar) dial(ctx context.Context, url, name string, queued int) (*standbyBus, error) {
	if _, ok := ctx.Deadline(); !ok && r.broker != nil {
		limited, stop := context.WithTimeout(ctx, brokerTimeout)
		defer stop()
		ctx = limited
	}
	// Nodes judge a built-in broker by its registrar, so the registrar must not use another.
	ctx = fitness.WithPolicy(ctx, fitness.Policy{IsPinned: r.broker != nil})
	bus, err := transport.Dial(ctx, r.dialConfig(url, name, queued))
	if err != nil {
		return nil, &DialError{err}
	}
	return newStandbyBus(bus), nil
}

// dialConfig says how to connect to a NATS: with the credentials, if there are any, or with the cluster's keys. The
// certificate of the built-in NATS need not match its address, which appears in no certificate. queued is how many
// outgoing messages are buffered; with 0, publishing waits for the connection.
func (r *registrar) dialConfig(url, name string, queued int) transport.DialConfig {
	c := transport.DialConfig{
		URL: url, Name: name, Credentials: r.cfg.Credentials, Login: r.keys.natsLogin(), Queue: queued, Logger: r.cfg.Logger,
		TLS: r.keys.tlsFiles().Client(), Certificates: r.keys.tlsFiles(),
	}
	// The credentials file is meant only for an external NATS server.
	if r.broker != nil {
		c.Credentials, c.TLS = "", r.keys.tlsFiles().Peer()
	}
	return c
}

// startService opens r.data, the NATS connection for events and requests, and starts what uses it. That is the history,
// the tracking of machines that joined, the service that finds work by its id, the services by which registrars probe
// each other's ports and compare their clocks, and the API over NATS.
func (r *registrar) startService(ctx context.Context, url string) (err error) {
	if err := r.dialData(ctx, url, natsapi.Name+" "+r.cfg.Name); err != nil {
		return err
	}
	r.storeMeter, r.outcomes = httpapi.NewStoreMeter(r.cfg.Meters), outcomes.NewMeter()
	if err := r.startHistory(); err != nil {
		return err
	}
	if err := r.recordMachines(); err != nil {
		return err
	}
	locator := &journal.Locator{Bus: r.data, Realm: r.cfg.Realm, Match: r.discovery.Match, Doubt: r.whyNodesMayBeMissing, Collector: r.journal}
	locator.MatchUUID = r.discovery.Internal(door.Key{}).MatchUUID
	if r.stopLocator, err = locator.Serve(); err != nil {
		return err
	}
	if err := errors.Join(r.servePorts(), r.startClocks(), r.refuseUnnumberedQueue()); err != nil {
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
	// Try the port first, because the gossip library gives a less helpful error if it is taken.
	if err = address.CheckFree(r.cfg.Gossip, "tcp", "udp"); err != nil {
		return &ListenError{PortGossip, r.cfg.Gossip, err}
	}
	advertise := ""
	if r.cfg.Advertise != "" {
		advertise = net.JoinHostPort(r.cfg.Advertise, "0") // Port 0 stands for the port that is bound.
	}
	// The ring is a second gossip group, in which nodes and registrars watch each other for failures. NewRegistrar
	// needs it.
	if err := r.startRing(advertise); err != nil {
		return err
	}
	r.started = time.Now()
	r.discovery, err = discovery.NewRegistrar(serverlist.With(ctx, r.servers), discovery.RegistrarConfig{
		Name: r.cfg.Name, Realm: r.cfg.Realm, Bus: r.bus, Ring: r.ring, State: r.state, Logger: r.cfg.Logger,
		// Route tells the other registrars how to link to the embedded NATS server.
		Gossip: &discovery.GossipConfig{
			Bind: r.cfg.Gossip, Advertise: advertise, Seeds: r.cfg.Join, Route: r.route(), Keys: r.gossipKeys(),
		},
		// NATS helps to detect failures: it shows whether a silent node still subscribes (Oracle), which connections
		// ended, and whether its servers are cut off from each other (Split).
		Oracle: &limitedOracle{next: r.bus, nodes: &r.nodeCount}, Disconnects: r.bus.Disconnects, Split: r.mesh.splitReason,
	})
	return err
}

// startMesh links the built-in NATS to those of the other registrars. A server whose routes change
// rejects clients that are just logging in, so the registrar's own connections must be there before.
func (r *registrar) startMesh() {
	// An external NATS is linked by its operator.
	if r.broker == nil {
		return
	}
	meshing, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	r.stopMesh = func() { stop(); running.Wait() } // The server must not get new routes while it shuts down.
	r.mesh.broker, r.mesh.log = r.broker, r.cfg.Logger
	running.Go(func() { r.mesh.run(meshing, r.discovery.Status) })
}

// startRing joins the ring, the gossip group in which registrars and nodes watch each other for failures. By default it
// listens on a free port of the host that the registrars' own gossip uses. The ring is encrypted with the node key, so
// that nodes can take part, and finds its other members over NATS.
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

// addresses returns the addresses that the started registrar announces. An embedded NATS server (r.broker) supplies its
// own addresses, and the URL of an external one is stripped of credentials.
func (r *registrar) addresses() Ready {
	ready := Ready{
		Name:       r.cfg.Name,
		PID:        os.Getpid(),
		HTTPURL:    "http://" + withLoopbackHost(r.listener.Addr().String()),
		NATSURL:    address.Strip(r.cfg.NATS),
		GossipAddr: r.discovery.GossipAddr(),
		RingAddr:   r.ring.Addr(),
	}
	// A TLS configuration exists only if the registrar has a certificate.
	if r.keys.tlsFiles().Server() != nil {
		ready.HTTPURL = "https://" + withLoopbackHost(r.listener.Addr().String())
	}
	if r.broker != nil {
		ready.NATSURL = withLoopbackHost(r.broker.URL())
		if addr := r.broker.ClusterAddr(); addr != "" {
			ready.NATSRoute = "nats://" + withLoopbackHost(addr)
		}
	}
	return ready
}

// joinTimeout is how long a registrar waits for the others that it should join before it is
// ready without them.
const joinTimeout = 10 * time.Second

// isReady returns why the registrar's answers may be out of date, or nil. It is not ready without a working registry,
// or on the smaller side of a partition. After a start, it also waits for the other registrars and the links to their
// NATS servers, but only for joinTimeout, because they may be down.
func (r *registrar) isReady() error {
	// Denied reports permissions that the NATS server withholds from this registrar.
	if err := errors.Join(r.discovery.Ready(), r.bus.Denied()); err != nil {
		return err
	}
	if r.copies != nil { // The database decides which side of a partition serves.
		return r.copies.checkJoined()
	}
	if split := r.mesh.split.Load(); split != nil && split.isMinority {
		return split.err
	}
	s := r.discovery.Status()
	if time.Since(r.started) >= joinTimeout {
		return nil
	}
	// Members includes this registrar.
	if r.hasSeeds() && len(s.Members) < 2 {
		return errors.New("no other registrar has answered yet")
	}
	// With an external NATS, there are no links to wait for.
	if r.broker == nil {
		return nil
	}
	if name := firstUnlinked(s, r.broker); name != "" {
		return fmt.Errorf("its NATS is not linked to that of registrar %s yet", name)
	}
	return nil
}
