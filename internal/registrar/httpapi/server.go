package httpapi

import (
	"cmp"
	"context"
	"crypto/x509"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/link/finding"
	"github.com/tandem-actors/tandem/internal/lookup"
	"github.com/tandem-actors/tandem/internal/protocol/work"
	"github.com/tandem-actors/tandem/internal/registrar/clocks"
	"github.com/tandem-actors/tandem/internal/registrar/dashboard"
	"github.com/tandem-actors/tandem/internal/registrar/machines"
	"github.com/tandem-actors/tandem/internal/registrar/outcomes"
	"github.com/tandem-actors/tandem/internal/serve/drain"
	"github.com/tandem-actors/tandem/internal/serve/openapi"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/internal/user/weblink"
	"github.com/tandem-actors/tandem/internal/viewer"
)

// A Registrar provides the data that the API serves. [*discovery.Registrar] implements it.
type Registrar interface {
	List(query discovery.Query) []discovery.Record
	Nodes() []discovery.NodeRecord
	Status() discovery.Status
	Watch() *discovery.Watcher
	Evict(ctx context.Context, target discovery.EvictTarget) (discovery.EvictResult, error)
	Drain(ctx context.Context) error
}

// A Config says what to serve. Only Registrar is needed.
type Config struct {
	Registrar Registrar
	// Journal has the events that /v1/events shows and /v1/explain explains. If nil,
	// there are none.
	Journal Journal
	// Runs finds the runs of nodes. If nil, there are none.
	Runs RunIndex
	// History has the cancels that Journal has dropped. If nil, there are none.
	History History
	// Locate asks the nodes for the work with an id; see [journal.Locate]. If nil, only events explain an id.
	Locate func(ctx context.Context, id string) (journal.Located, error)
	// Queue returns the state of the queue, as [queue.Client.Status] does. If nil, the registrar keeps no queue.
	Queue func(ctx context.Context) (queue.Status, error)
	// GlanceAtQueue is Queue for the history of pools, as [queue.Client.Glance] is. If nil, that has no queued runs.
	GlanceAtQueue func(ctx context.Context) (queue.Status, error)
	// Pools asks a node for its pools. If nil, there are none.
	Pools func(ctx context.Context, node identity.UUID, jobsOf string) ([]journal.PoolLoad, *work.Actors, error)
	// Backups serves /v1/backup. If nil, there are none.
	Backups Backups
	// DeclareDead is that of the history. If nil, there are no runs to lose.
	DeclareDead func(name, by, reason string) (node identity.NodeID, lost int, err error)
	// Ring returns the processes in the ring, by which the dashboard tells nodes from clients. It may be nil.
	Ring func() []discovery.RingMember
	// Voter has the leases that /v1/leases shows, and says which registrars do not vote. If nil, there are none.
	Voter Voter
	// TraceURL is the URL of a trace, with {trace_id} in place of its id. If empty, answers
	// have no links to traces.
	TraceURL string
	// Links is the address of the dashboard, which clients are told.
	Links weblink.Address
	// Cancel cancels an actor or a context for a client. If nil, clients cannot cancel.
	Cancel func(ctx context.Context, c lookup.Cancel) (goOn int, err error)
	// Work is how the dashboard reaches runs, batches and jobs.
	Work dashboard.Work
	// DrainNode asks a node to drain, as [drain.Ask] does. If nil, clients cannot drain nodes.
	DrainNode func(ctx context.Context, node identity.NodeID, r drain.Request) (time.Duration, error)
	// ReadOnly says that users of the dashboard may not cancel anything there.
	ReadOnly bool
	// Ready returns why /readyz shall fail, or nil. If nil, the server is
	// ready until it is closed.
	Ready func() error
	// Trouble is that of [web.Guard].
	Trouble func() error
	// Probe returns what the registrar cannot reach, within seconds. If nil, it reaches everything.
	Probe func(ctx context.Context) []finding.Finding
	// RegistryTroubles returns Degraded and StateError of Registrar's status as errors that carry their findings. If nil,
	// those findings have only texts.
	RegistryTroubles func() (degraded, unsaved error)
	// AskCheckup returns what [Server.Checkup] returns at another registrar, within seconds. The error is
	// fault.ErrUnreachable if that one cannot be reached. If nil, no other is asked.
	AskCheckup func(ctx context.Context, registrar identity.UUID) (Checkup, error)
	// Clocks says how the clocks of the registrars compare. If nil, they are not compared.
	Clocks func() clocks.Report
	// Certificate returns the certificate that expires first, or nil, and what is wrong with the files
	// for TLS. If nil, there is no TLS.
	Certificate func() (*x509.Certificate, error)
	// Tokens say who may do what. If nil, everyone can read everything, and processes on this
	// host can change it.
	Tokens *keys.TokenSet
	// Sessions let in browsers whose users have entered one of the Tokens. If nil, there is
	// no page for that.
	Sessions *keys.Sessions
	// Server has the tokens, and Machines the machines, of the server to which the registrar belongs. IsServer reports
	// whether a node is that of any server. All three may be nil.
	Server   *enroll.Service
	Machines *machines.Tracker
	IsServer func(identity.NodeID) bool
	// Servers has the list of servers, and StoreMeter metrics of their store. Both may be nil, but the second needs the first.
	Servers    ServerAdmin
	StoreMeter *StoreMeter
	// Meters gets the metrics of /metrics, but for those of the process. It may be nil.
	Meters metric.MeterProvider
	// Outcomes has the counts of ended runs, and FailingFunctions is that of the history. Both are set, or neither.
	Outcomes         *outcomes.Meter
	FailingFunctions func(context.Context) ([]outcomes.Function, error)
	// Enrolling answers the requests of machines that join. If its Handler is nil, there are no such routes.
	Enrolling web.Mount
	// Beside has the routes of other parts of this process, which guard themselves.
	Beside []web.Mount
	// Public says that other hosts can connect. See [web.Guard].
	Public bool
	// Heartbeat is how often a stream without events sends a heartbeat. If zero, every 15
	// seconds.
	Heartbeat time.Duration
	// MaxWatchers is how many streams may be open. Further clients get a 503 with
	// Retry-After. If zero, 256.
	MaxWatchers int
	// MaxWaiters is how many queries may wait for a change. Further ones get a 503. If zero, 1024.
	MaxWaiters int
	// Version is the version in the description of the API.
	Version string
	// Logger gets errors of connections. If nil, nothing is logged.
	Logger *slog.Logger
}

// withDefaults returns c with default limits, and with stubs for some optional parts, which then need no test for nil.
func (c Config) withDefaults() Config {
	c.Heartbeat = cmp.Or(c.Heartbeat, web.Heartbeat)
	// Limit (cluster): Open streams of a registrar's HTTP API: {}. Status 503.
	c.MaxWatchers = cmp.Or(c.MaxWatchers, 256)
	c.MaxWaiters = cmp.Or(c.MaxWaiters, 1024)
	c.Version = cmp.Or(c.Version, "unknown")
	if c.Journal == nil {
		c.Journal = emptyJournal{journal.NewRing[journal.Event](0, 0)}
	}
	if c.GlanceAtQueue == nil {
		c.GlanceAtQueue = func(context.Context) (queue.Status, error) { return queue.Status{}, queue.ErrNoQueue }
	}
	if c.Pools == nil {
		c.Pools = func(context.Context, identity.UUID, string) ([]journal.PoolLoad, *work.Actors, error) {
			return nil, nil, nil
		}
	}
	if c.Ready == nil {
		c.Ready = func() error { return nil }
	}
	if c.Probe == nil {
		c.Probe = func(context.Context) []finding.Finding { return nil }
	}
	if c.Certificate == nil {
		c.Certificate = func() (*x509.Certificate, error) { return nil, nil }
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c
}

// A Server answers HTTP requests about one registrar.
type Server struct {
	cfg          Config
	web          *web.Server
	explainer    *lookup.Explainer
	ui           *dashboard.Dashboard
	snapshots    *snapshotter
	feed         *feed
	journalEpoch string // the RUN part of the indexes of journal events
	loads        loadCache
	queue        *queueAsker
	pools        *poolWatch
	metrics      *metrics
	stopExport   func(context.Context)
	streamSlots  chan struct{} // semaphore for streams; a request is refused if it is full
	waitSlots    chan struct{} // semaphore for blocking queries
	probes       chan struct{} // semaphore for requests that probe ports
	backups      chan struct{} // semaphore for backups
	stop         sync.Once
	stopping     chan struct{} // Closed when the server stops.
	wg           sync.WaitGroup
}

// NewServer returns a server that does not listen yet. It watches the registrar
// until Close, or until the registrar is closed.
func NewServer(cfg Config) *Server {
	// A random epoch lets the server recognize event indexes that another process issued.
	s := &Server{cfg: cfg.withDefaults(), journalEpoch: epochOf(identity.New()), stopping: make(chan struct{})}
	s.snapshots = newSnapshotter(s.cfg.Registrar)
	s.feed = newFeed(s.cfg.Registrar)
	s.queue = newQueueAsker(s.cfg.Queue)
	s.pools = newPoolWatch(&s.cfg)
	s.wg.Go(s.pools.sample)
	s.metrics = newMetrics(s)
	// These channels are semaphores that limit concurrent requests.
	s.streamSlots = make(chan struct{}, s.cfg.MaxWatchers)
	s.waitSlots = make(chan struct{}, s.cfg.MaxWaiters)
	s.probes = make(chan struct{}, maxProbes)
	s.backups = make(chan struct{}, maxBackups)
	s.wg.Go(func() { s.feed.follow(s.stopping) })
	s.explainer = &lookup.Explainer{
		Journal: s.cfg.Journal, History: s.cfg.History, Runs: s.findRuns, Actors: s.cfg.Registrar.List,
		Locate: s.cfg.Locate, TraceURL: s.cfg.TraceURL,
	}
	if h := s.cfg.Work.History; h != nil {
		s.explainer.Stored, s.explainer.Record = h.Scan, h.ReadRecord
	}
	s.ui = s.dashboard()
	// Other parts of this process serve their routes on the same port.
	s.web = web.NewServer(web.Beside(s.handler(), s.cfg.Beside...), s.cfg.Logger)
	s.stopExport = s.metrics.export()
	return s
}

// Serve answers on l until Close, then returns nil. It closes l.
func (s *Server) Serve(l net.Listener) error { return s.web.Serve(l) }

// Close stops accepting requests, ends all streams, and waits for running requests. When ctx is
// done, it cuts off the rest. It may be called twice.
func (s *Server) Close(ctx context.Context) error {
	s.stop.Do(func() {
		s.stopExport(ctx)
		close(s.stopping)
	})
	s.pools.stop()
	// Wait for the goroutines that sample pools and follow the registry.
	s.wg.Wait()
	s.queue.close()
	// The dashboard closes last, because running requests may still use it.
	defer s.ui.Close()
	return s.web.Close(ctx)
}

// scopeOf returns the scope that a token needs for a request that changes something. Every DELETE route is a cancel,
// and all other changes are for admins.
func scopeOf(r *http.Request) keys.Scope {
	if r.Method == http.MethodDelete {
		return keys.Cancel
	}
	return keys.Admin
}

// handler returns the API, the metrics and the dashboard behind a guard, which checks tokens and counts responses.
func (s *Server) handler() http.Handler {
	mux := http.NewServeMux()
	// viewer.Filter removes from each response the fields that the client may not read.
	s.register(openapi.New(mux, viewer.Filter, "Tandem registrar", s.cfg.Version,
		"The actors, nodes and registrars of a Tandem cluster. /metrics has metrics for Prometheus."))
	mux.Handle("GET /metrics", s.metrics.handler)
	mux.HandleFunc("/", web.NotFound(mux))
	s.ui.Mount(mux)
	// The routes by which machines join are open, so the guard asks for no token there.
	guard := &web.Guard{
		Where: "registrar", Tokens: s.cfg.Tokens, Needs: scopeOf, Sessions: s.cfg.Sessions, Public: s.cfg.Public, Count: s.metrics.count, Open: s.cfg.Enrolling,
	}
	guard.Trouble = s.cfg.Trouble
	// The dashboard's static files need no token, and its other routes check scopes themselves.
	guard.Exempts, guard.Defers = dashboard.Rules(mux)
	// WhileValid ends a request when its token becomes invalid. WithLinks tells clients the dashboard's address.
	return guard.Protect(web.WhileValid(web.WithLinks(web.Traced(mux), func() weblink.Address { return s.cfg.Links })), s.cfg.Logger)
}
