package runner

import (
	"context"
	"log/slog"
	"net/http"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/gateway/mcphost"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/job/runs/manager"
	"github.com/tandem-actors/tandem/internal/job/runs/runlog"
	"github.com/tandem-actors/tandem/internal/job/secrets"
	"github.com/tandem-actors/tandem/internal/link/fitness"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
	"github.com/tandem-actors/tandem/internal/serve/drain"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// A Config says how to run a node. Begin with [Defaults], because zero is a valid choice for some settings.
type Config struct {
	Member
	Workload
	Gateway
	Runs
	Shutdown

	// Actors are spawned before the pools start.
	Actors []Actor
	// Toolset has the tools for agents. If nil, the node announces none, and its gateway does not speak MCP.
	Toolset Toolset
	// Insecure allows other addresses than those of the loopback interface, although there are no keys.
	Insecure bool
	// Secrets are hidden from jobs, together with Keys and Credentials. If nil, nothing is.
	Secrets *secrets.Machine
	// IsLocal says that the node is in the cluster of tandem local.
	IsLocal bool
	// IsServer says that the node has all keys of its cluster. It then runs no pool whose jobs could read them.
	IsServer bool
	// OwnerMemory limits the HTTP bodies of one owner, and separately the arguments of its runs. Zero means no limit.
	OwnerMemory pool.Bytes
	// AwaitsWorkers delays Ready until all workers have started, and not only the first of each pool.
	AwaitsWorkers bool
	// Logger gets messages for operators. If nil, nothing is logged.
	Logger *slog.Logger

	// Ready is called once, when the node takes work. An error stops the node. It may be nil.
	Ready func(ReadyNode) error
	// Reload is called after Ready, and may update the workload of the node until ctx is done. The node begins to stop only
	// when Reload has returned. It may be nil.
	Reload func(ctx context.Context, n ReadyNode)
	// Hold is called before each job, and may delay it until a reload has ended. It may be nil.
	Hold func(context.Context) error
}

// A Toolset is the part of a node that speaks MCP. Package toolset implements it, and a Go service does not link that.
type Toolset interface {
	// NewServer returns the server for the node's gateway. It is called again if the node starts again.
	NewServer(mcphost.Host) mcphost.Server
	// Announce tells all gateways of the tools of the apps of n, whose pools have started.
	Announce(ctx context.Context, n *cluster.Node) error
}

// An Actor is written in Go, and runs in the process of its node.
type Actor struct {
	Name      string
	Endpoints []cluster.Endpoint
}

// Gateway has the settings of a node's HTTP API.
type Gateway struct {
	// HTTP is its host:port. Port 0 is a free port. If empty, the node serves no HTTP.
	HTTP string
	// HTTPFlag names the flag for HTTP in hints, if that is not --http.
	HTTPFlag string
	// Origins are the sites whose pages may use the API.
	Origins []string
	// HTTPMemory limits the bodies of all running requests. If zero, it follows from the memory of the process.
	HTTPMemory pool.Bytes
	// OwnerRequests limits the running requests of one owner. Zero means no limit.
	OwnerRequests int
	// IsOwnUserOnly refuses the other users of this machine.
	IsOwnUserOnly bool
	// HasLocalOwners gives work an owner although there are no keys, so that apps behave as they will on a server.
	HasLocalOwners bool
	// Metrics serves /metrics. It may be nil.
	Metrics http.Handler
	// OpenRoutes are further routes, which need no token.
	OpenRoutes web.Mount
	// Fitness says whether the server of this node can serve. It is nil outside a server.
	Fitness *fitness.State
	// Standby gets the requests that the gateway of a server cannot serve. It may be nil.
	Standby *web.Standby
	// SharedPort gets the routes of the gateway, so that a server can offer them at its one port. It may be nil.
	SharedPort *web.Pending
	// Certificate is the operator's own, which is served besides the one among the keys. It may be nil.
	Certificate *keys.Brought
	// Listening is called with the URL of the API before the node joins. An error stops the node. It may be nil.
	Listening func(url string) error
}

// Runs has the settings of a node's manager of runs.
type Runs struct {
	// MaxRuns limits the runs that the node keeps at once, and OwnerRuns those of one owner, unless it is zero.
	MaxRuns, OwnerRuns int
	// MaxQueued limits the queued runs that wait for each pool.
	MaxQueued int
	// RunOutput is how much output of each run stays in memory, and RunMemory how much of all. If zero, they have defaults.
	RunOutput, RunMemory pool.Bytes
	// RunLogDir gets the whole output of the runs, up to RunLogSize. It may be empty.
	RunLogDir  string
	RunLogSize pool.Bytes
	// LostAfter is the lease of runs that set none.
	LostAfter runopt.LostAfter
	// Notes says where the node records its runs, so that they can be settled after a crash.
	Notes Notes
}

// MachineDrainGrace is the default DrainGrace of the commands for machines. Finishing is better than repeating.
//
// Limit (failures): Time for work to finish when `tandem join`, `start` or `server` drains: {}. The work is canceled, and
// queued runs start again. Setting: `--drain-grace`.
const MachineDrainGrace = time.Hour

// Shutdown says how a node stops when its context is done.
type Shutdown struct {
	// ShouldDrain gets that context, and reports whether running work may finish. If nil, the work is canceled at once.
	ShouldDrain func(context.Context) bool
	// DrainGrace is how long the work may then take. It also applies when an operator drains the node.
	DrainGrace time.Duration
	// BeforeDrain is called when the node takes no more queued runs, but still does all else. ctx has the deadline of the
	// drain, and it is called again if that moves. It may be nil.
	BeforeDrain func(ctx context.Context)
	// BeforeClose is called before the remaining work is canceled. It may be nil.
	BeforeClose func()
	// AfterClose is called when the node has closed, or an abort has ended the wait for that. It may be nil.
	AfterClose func()
	// PoolGrace is how long workers may take to end before they are killed. If zero, the settings of each pool decide.
	PoolGrace time.Duration
	// Abort, once closed, ends a drain. Outside of a drain, it makes Run return without waiting for the workers or telling
	// the cluster, so the process must then exit.
	Abort <-chan struct{}
	// Systemd is asked for more time while the node stops. It may be empty.
	Systemd drain.Systemd
}

// Defaults returns the settings of a node without pools and without HTTP, in the cluster at [DefaultURL].
func Defaults() Config {
	return Config{
		Member: Member{
			URL:         DefaultURL,
			JoinTimeout: DefaultJoinTimeout,
			Realm:       identity.DefaultRealm,
			Ring:        "127.0.0.1:0",
			CancelGrace: 3 * time.Second,
			LinkTimeout: 3 * time.Second,
			MaxTasks:    100000,
			Buffer:      64,
			MaxMessage:  64 << 20,
		},
		Runs: Runs{
			MaxRuns:    manager.Defaults.Runs,
			MaxQueued:  manager.Defaults.Queued,
			RunOutput:  pool.Bytes(manager.Defaults.Output),
			RunLogSize: runlog.DefaultSize,
		},
		// Limit (failures): Time for work to finish on a draining Go service or `node run`: {}. The work is canceled, and
		// queued runs start again. Setting: `--drain-grace`.
		Shutdown: Shutdown{DrainGrace: 30 * time.Second},
	}
}

// UseServerKeys makes the node use the keys that a server has put into dir. It resets the settings that apply only to a
// cluster without a server.
func (c *Config) UseServerKeys(dir string) {
	c.Keys = dir
	c.URL = DefaultURL // The node gets the real one with its Uplink.
	c.Realm = identity.DefaultRealm
	c.Credentials = ""
	c.Insecure, c.IsOwnUserOnly = false, false
}
