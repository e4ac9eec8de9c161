package daemon

import (
	"cmp"
	"fmt"
	"log/slog"
	"os"
	"time"

	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/link/fitness"
	"github.com/tandem-actors/tandem/internal/registrar/history/postgres"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/trust/keys"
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
	// PlainHTTP is a further host:port for the routes of HTTP, without TLS, for a proxy that ends TLS. It may be empty.
	PlainHTTP string
	// NATS is the URL of a NATS to use. If empty, one is started here.
	NATS string
	// Credentials is the path of a credentials file for that NATS. If empty, the URL may have
	// a user and password.
	Credentials string
	// Keys is the directory with the cluster's keys. If empty, everyone who can connect may do
	// everything. If it cannot be used, the error is a [*keys.Error].
	Keys string
	// OwnUserOnly refuses the other users of this machine, except root, and their registrars. It is for a registrar
	// without Keys on the loopback interface.
	OwnUserOnly bool
	// UserKey is the secret by which registrars with OwnUserOnly recognize each other. Without it, no other one can join.
	UserKey []byte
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
	// zero, the registrar votes only while it is alone. With Server, the list of servers decides.
	Voters int
	// IsFoundedByAll says that a majority does not found a group for the history while one of the Voters is missing. That
	// one may have the only file, because the others have joined with empty directories.
	IsFoundedByAll bool
	// Server has the tokens and machines of the server to which the registrar belongs. It may be nil. It needs Keys,
	// and the NATS that is started here.
	Server *enroll.Service
	// Fitness receives the registrar's verdicts on whether it can serve. It may be nil.
	Fitness *fitness.State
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
	// IsStateless says that the registrar is one of equal copies that keep all their state in Database. It needs no
	// majority of them. It needs Server and Database.
	IsStateless bool
	// QueueFor are names for which queued runs are accepted before any pool has had them.
	QueueFor []string
	// IsStateTemporary says that StateDir ends with the machine. The registrar then warns of queued runs as if it had
	// none.
	IsStateTemporary bool
	// StopGrace is how long an orderly stop may take. Parts that have not ended a quarter of a
	// second later are abandoned. If zero, 5 seconds.
	StopGrace time.Duration
	// Abort, once closed, ends StopGrace early.
	Abort <-chan struct{}
	// Ready is called once, when all parts are ready. If nil, it is not called.
	Ready func(Ready) error
	// Started is called before Ready. It may be nil.
	Started func(Votes)
	// Opened is called before Ready. hasWork reports whether the store may have a run or a schedule. It may be nil.
	Opened func(hasWork func() bool)
	// TraceURL is the URL of a trace, with {trace_id} in place of its id. If empty, there are no
	// links to traces.
	TraceURL string
	// DashboardURL is where users reach the dashboard, or [NoLinks]. If empty, it follows from HTTP, and from Advertise
	// if HTTP stands for all interfaces.
	DashboardURL string
	// Actions lets users of the dashboard cancel actors. Without keys, they must be on this host.
	Actions bool
	// Traces makes the spans of cancels in the queue and from the dashboard. If nil, it is the global provider.
	Traces trace.TracerProvider
	// Version is shown in the description of the HTTP API.
	Version string
	// Meters gets the registrar's metrics. It may be nil.
	Meters metric.MeterProvider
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

// withDefaults returns c with defaults for its unset fields. It fails only if it needs the host's name and cannot get
// it.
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
	c.Fitness = cmp.Or(c.Fitness, new(fitness.State))
	if c.Ready == nil {
		c.Ready = func(Ready) error { return nil }
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c, nil
}
