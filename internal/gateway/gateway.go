package gateway

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/gateway/budget"
	"github.com/tandem-actors/tandem/internal/gateway/mcphost"
	"github.com/tandem-actors/tandem/internal/gateway/upload"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/large"
	"github.com/tandem-actors/tandem/internal/job/parent"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/link/fitness"
	"github.com/tandem-actors/tandem/internal/serve/openapi"
	"github.com/tandem-actors/tandem/internal/serve/web"
	tokens "github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/internal/user/weblink"
	"github.com/tandem-actors/tandem/internal/viewer"
)

// A Config says how to serve. Its zero value works.
type Config struct {
	// Tokens say what each client may do. If nil, every client may read, and only clients
	// on this host may run and cancel work.
	Tokens *tokens.TokenSet
	// Insecure lets clients on other hosts run and cancel work, too. It has no effect if
	// there are Tokens.
	Insecure bool
	// LocalOwners is that of [web.Guard].
	LocalOwners bool
	// Hold returns when a call need not wait for a reload, which may add its endpoint. It may be nil.
	Hold func(context.Context) error
	// Values lets pools reach large arguments and results while they arrive. If nil, these are held whole.
	Values *large.Carrier
	// Origins are the sites whose pages may use the gateway; see [web.Guard].
	Origins []string
	// Open has further routes, which check credentials of their own.
	Open web.Mount
	// IsOfServer says that the gateway has the file of tokens of a registrar.
	IsOfServer bool
	// Fitness says whether the server of this gateway can serve. It is nil outside a server.
	Fitness *fitness.State
	// Share gets all routes with their guard, so that another [web.Server] can have them, too. It may be nil.
	Share func(http.Handler)
	// Standby is that of [web.Guard].
	Standby *web.Standby
	// MaxContexts is how many requests may run something at once, how many more may read runs,
	// and how many may send messages. Further ones get status 429. If zero, 1024.
	MaxContexts int
	// MaxBody is how many bytes the body of a request may have. If zero, 64 MiB. Bytes and
	// CBOR must also fit into a message of the cluster.
	MaxBody int64
	// MaxMemory is how many bytes the bodies of all unanswered requests may take together, including their copies.
	// Clients that would exceed it get status 429. If zero, 128 MiB, or a quarter of MemoryLimit if that is less.
	// Large results and frames of runs may take half as much on their way to clients.
	MaxMemory int64
	// MemoryLimit is how many bytes the whole process may take. Zero means that it has no limit.
	MemoryLimit int64
	// OwnerRequests and OwnerMemory are MaxContexts and MaxMemory for each owner. Zero means no limit.
	OwnerRequests int
	OwnerMemory   int64
	// MaxWait is how long a call, or the wait for a worker, may take unless its request says otherwise. If zero, an
	// hour. A stream may last as long as its client reads.
	MaxWait time.Duration
	// Heartbeat is how long a stream may be silent before it sends a heartbeat. If zero,
	// 15 seconds. For clients that ask for a stream, it is at most 3 seconds.
	Heartbeat time.Duration
	// MaxKeys is how many answers are kept for requests that are repeated with the same
	// Idempotency-Key. If zero, 1024. They are kept for an hour after their call, and take 64 MiB at most.
	MaxKeys int
	// Tools returns the server for MCP clients, which the gateway closes. If nil, the gateway offers no tools.
	Tools func(mcphost.Host) mcphost.Server
	// Version is shown in the description of the API.
	Version string
	// Metrics serves /metrics. If nil, there is no such page.
	Metrics http.Handler
	// Meters get the metrics of the gateway. If nil, the global provider of OpenTelemetry does.
	Meters metric.MeterProvider
	// Logger logs canceled requests and failed connections. If nil, nothing is logged.
	Logger *slog.Logger
}

const (
	// Limit (gateway): Body of a request, or a line of streamed input: {bytes}, if [memory allows](#large-bodies).
	// Status 413. Setting: `limits.max_message`.
	defaultMaxBody = 64 << 20
	// Limit (gateway): Memory for the bodies of all requests: {bytes}, or a quarter of the node's memory limit if that
	// is less. Status 429. Setting: `limits.http_memory`, `limits.owner_memory`.
	defaultMemory       = 128 << 20 // With this much, a node fits into 256 MiB.
	maxSpool      int64 = 4 << 30   // for answers that wait in temporary files
)

// memoryShare returns MemoryLimit divided by divisor, but no more than most. If the process has no limit, it returns
// most.
func (c Config) memoryShare(divisor, most int64) int64 {
	if c.MemoryLimit > 0 {
		return min(most, c.MemoryLimit/divisor)
	}
	return most
}

// maxCost returns how much memory one body may take. A body that needs more than MaxMemory runs without other large
// ones. It may then take a quarter of the process's limit or, if there is none, at least the default memory.
func (c Config) maxCost() int64 {
	switch {
	case c.MemoryLimit > 0:
		return max(c.MaxMemory, c.MemoryLimit/4)
	case c.MaxBody > defaultMaxBody: // The operator has asked for such bodies.
		return max(c.MaxMemory, costJSON*c.MaxBody)
	}
	return max(c.MaxMemory, defaultMemory)
}

func (c Config) withDefaults() Config {
	// Limit (gateway): Open requests: {} that run work, {} that send messages, and {} that read runs. Status 429.
	// Setting: `limits.owner_requests` for each owner.
	c.MaxContexts = cmp.Or(c.MaxContexts, 1024)
	c.MaxBody = cmp.Or(c.MaxBody, defaultMaxBody)
	c.MaxMemory = cmp.Or(c.MaxMemory, c.memoryShare(4, defaultMemory))
	// Limit (gateway): Duration of a call, or a stream's wait for a worker: {}. The work is canceled, with status 504.
	// Setting: `X-Request-Timeout`, `X-Tandem-No-Timeout`.
	c.MaxWait = cmp.Or(c.MaxWait, time.Hour)
	c.Heartbeat = cmp.Or(c.Heartbeat, web.Heartbeat)
	// Limit (gateway): Answers kept for `Idempotency-Key`: {} for {keyTTL}, in at most {maxKeyBytes bytes}. The owner
	// with the most loses the oldest, or gets 429 if all still run. A repeat of a larger answer gets 409.
	c.MaxKeys = cmp.Or(c.MaxKeys, 1024)
	c.Version = cmp.Or(c.Version, "unknown")
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c
}

// A Gateway is an HTTP server that runs endpoints for its clients.
type Gateway struct {
	cfg     Config
	web     *web.Server
	node    atomic.Pointer[cluster.Node]   // nil before Use and after Drain
	links   atomic.Pointer[weblink.Finder] // nil before Use
	mcp     mcphost.Server                 // nil without Config.Tools
	relay   upload.Relay
	spool   upload.Spool
	jobs    job.Table
	readers job.Table // requests that read or await runs
	parents parent.Watcher
	series  seriesTable
	origins *grant.Checker
	awaited runs.MemberCache
	keys    keyTable
	memory  budget.Memory // bytes for bodies
	outputs budget.Quota  // bytes for large results and frames of runs
	sends   budget.Quota  // requests that send messages
	listens budget.Quota  // requests that wait for a change of the tools

	startDelay    time.Duration   // Tests lengthen it.
	startTime     time.Duration   // Likewise.
	draining      context.Context // done once work may no longer wait for a worker
	startDraining context.CancelFunc
	closed        context.Context // done at the end of Close
	markClosed    context.CancelFunc
}

// New returns a gateway. It does not listen before Serve, and runs nothing before Use.
func New(cfg Config) *Gateway {
	g := newGateway(cfg)
	mux := http.NewServeMux()
	g.register(openapi.New(mux, viewer.Filter, api.Title, g.cfg.Version,
		"Runs endpoints of actors in a Tandem cluster, for programs in any language. When a client disconnects, its work is canceled."))
	g.mcp = g.newMCP()
	mux.Handle("POST "+pathMCP, handler(g.serveMCP))
	if g.cfg.Metrics != nil {
		mux.Handle("GET /metrics", g.cfg.Metrics)
	}
	mux.HandleFunc("/", web.NotFound(mux))
	guard := &web.Guard{Where: "node", Tokens: g.cfg.Tokens, Needs: scopeOf, Defers: checksScopes, Insecure: g.cfg.Insecure, Origins: g.cfg.Origins, Open: g.cfg.Open}
	guard.LocalOwners = g.cfg.LocalOwners
	guard.Trouble, guard.Holds = g.cfg.Fitness.Trouble, g.holds
	guard.OtherWorks = func() bool { return g.cfg.Fitness.Verdict().IsUnready }
	guard.Standby = g.cfg.Standby
	guard.Count = countResponses(g.cfg.Meters, mux)
	routes := web.WithLinks(web.Traced(refuseOutdated(withParent(mux))), func() weblink.Address { return g.links.Load().Address() })
	guarded := guard.Protect(web.WhileValid(g.closeWhenStopping(routes)), g.cfg.Logger)
	if g.cfg.Share != nil {
		g.cfg.Share(guarded)
	}
	g.web = web.NewServer(guarded, g.cfg.Logger)
	return g
}

// newGateway returns a gateway that has its limits, but no routes and no server.
func newGateway(cfg Config) *Gateway {
	g := &Gateway{cfg: cfg.withDefaults(), origins: grant.NewChecker(), startDelay: startDelay, startTime: startTime}
	if cfg.Values != nil {
		cfg.Values.Add(&g.jobs)
	}
	var jobs, readers budget.Quota
	for _, q := range []*budget.Quota{&jobs, &readers, &g.sends, &g.listens} {
		q.Max, q.PerOwner = int64(g.cfg.MaxContexts), int64(g.cfg.OwnerRequests)
	}
	g.spool.Max, g.spool.Log = maxSpool, g.cfg.Logger
	g.draining, g.startDraining = context.WithCancel(context.Background())
	g.closed, g.markClosed = context.WithCancel(context.Background())
	g.jobs.Slots = &jobs
	g.jobs.Draining = g.draining
	g.readers.Slots = &readers
	g.keys.Max, g.keys.MaxBytes = g.cfg.MaxKeys, int(g.cfg.memoryShare(8, maxKeyBytes))
	g.memory.Max = g.cfg.MaxMemory
	g.memory.PerOwner = g.cfg.OwnerMemory
	g.memory.MaxCost = g.cfg.maxCost()
	g.outputs.Max, g.outputs.PerOwner = g.cfg.MaxMemory/2, (g.cfg.OwnerMemory+1)/2 // Zero would mean no limit.
	return g
}

// scopeOf returns the scope that a token needs for a request that changes something.
func scopeOf(r *http.Request) tokens.Scope {
	if r.Method == http.MethodDelete {
		return tokens.Cancel
	}
	return tokens.Call
}

// checksScopes reports whether the handler of r decides which scope it needs. On these routes, the scope depends on who
// owns the work, or is the scope tools, so the guard cannot decide by the method alone.
func checksScopes(r *http.Request) bool {
	switch r.URL.Path {
	case pathSchedules, pathContexts, pathJobs, pathBatches, pathRelease, pathFailures, pathRetryFailures, pathMCP, pathRuns:
		return true
	}
	for _, prefix := range [...]string{pathSchedules + "/", pathBatches + "/", pathRuns + "/", pathExplain} {
		if strings.HasPrefix(r.URL.Path, prefix) {
			return true
		}
	}
	return r.Method == http.MethodDelete && strings.HasPrefix(r.URL.Path, pathContexts+"/")
}

// closeWhenStopping returns h, but closes connections while the node leaves its cluster.
// Clients behind a load balancer then reconnect to other nodes.
func (g *Gateway) closeWhenStopping(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if n := g.node.Load(); n == nil || n.Err() != nil {
			w.Header().Set("Connection", "close")
		}
		h.ServeHTTP(w, r)
	})
}

// Serve answers on l until Close, then returns nil. It closes l.
func (g *Gateway) Serve(l net.Listener) error { return g.web.Serve(l) }

// Use makes the gateway run endpoints through n, which the caller closes. Before Use,
// only /livez succeeds.
func (g *Gateway) Use(n *cluster.Node) {
	if err := g.serveInput(n); err != nil {
		// Log: This gateway takes no input for its requests from other gateways. Restart the node.
		g.cfg.Logger.Warn("input not relayed", slog.Any("error", err))
	}
	if g.cfg.Tokens != nil {
		_ = grant.Provide(n, g.cfg.Tokens) // It fails only where serveInput has.
	}
	registrars := queue.ClientOf(n.Internal(door.Key{}).Journal())
	g.links.Swap(weblink.Watch(registrars.Bus, registrars.Realm)).Close()
	g.node.Store(n)
}

// errClosed is the cause if Close is called without Drain.
var errClosed = errors.New("the node is stopping")

// RefuseWaiting refuses all work that waits for a worker, now and from now on, because it might not end before the node
// does. Running work continues, and new work that finds a free worker still runs.
func (g *Gateway) RefuseWaiting() { g.startDraining() }

// Drain refuses new work and cancels what runs, because of why. It does not wait.
func (g *Gateway) Drain(why error) {
	if n := g.node.Swap(nil); n != nil { // The canceller is the node, not the client.
		why = &cluster.Canceled{Canceller: n.ID(), Cause: why, Wave: identity.New()}
	}
	if g.mcp != nil {
		g.mcp.Stop()
	}
	g.jobs.Close(why)
	g.readers.Close(why)
}

// Close drains the gateway and waits until every client has its answer. When ctx is
// done, it closes the connections of the others. It may be called twice.
func (g *Gateway) Close(ctx context.Context) error {
	g.Drain(errClosed)
	defer g.markClosed()
	defer g.origins.Close()
	if g.mcp != nil {
		defer g.mcp.Close()
	}
	defer g.links.Load().Close()
	return g.web.Close(ctx)
}

// ready returns the node, or a problem if there is none.
func (g *Gateway) ready() (*cluster.Node, error) {
	if n := g.node.Load(); n != nil {
		return n, nil
	}
	return nil, web.Problemf(http.StatusServiceUnavailable, "not-ready", "the node is starting or stopping").
		WithHint("try again in a moment, or use another node").WithRetry(2)
}
