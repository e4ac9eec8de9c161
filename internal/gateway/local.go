package gateway

import (
	"context"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/protocol/work"
	"github.com/tandem-actors/tandem/internal/runproto/attempt"
	"github.com/tandem-actors/tandem/internal/serve/openapi"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/viewer"
)

// Limit (go): Open requests about runs at one node: {}. `Queue` fails with `ErrBusy`, and `Wait` asks again.
const maxProgramRequests = 100_000

// A Local is a gateway in the process of its client. It has no socket, and needs no closing. It answers as any other.
type Local struct {
	gateway   func() *Gateway
	guard     *web.Guard
	isCommand bool
	starts    chan func() // To the idle goroutines of [Local.Queue].

	mu       sync.Mutex              // Guards handlers.
	handlers map[string]http.Handler // By resource, such as "batches".
}

// ForPrograms returns the gateway at which Go programs use runs through n. They have the rights of a token with the scope
// call; [api.WithSender] names the owner. When mayWait is done, it refuses the work that waits for a worker.
func ForPrograms(mayWait context.Context, n *cluster.Node) *Local {
	return &Local{starts: make(chan func()), guard: &web.Guard{Where: "node", Delegates: admitSender}, gateway: sync.OnceValue(func() *Gateway {
		g := newGateway(Config{MaxContexts: maxProgramRequests, MaxBody: int64(n.MaxMessage())})
		g.node.Store(n)
		g.jobs.Draining = mayWait
		return g
	})}
}

// admitSender implements [web.Guard].Delegates.
func admitSender(ctx context.Context, _ string) (_ context.Context, caller string, refusal *web.Problem) {
	s := api.SenderOf(ctx)
	if s.Owner == "" { // To some routes, that would mean all owners.
		return nil, "", web.Problemf(http.StatusUnauthorized, "token", "the request names no owner")
	}
	if s.IsOwn {
		s.Origin = grant.OnlyProof(s.Origin)
	}
	return queue.WithProof(work.WithOrigin(ctx, s.Origin), queue.ProofFor(s)), s.Owner, nil
}

// No command reaches these limits, and sums with them do not overflow.
const (
	noSizeLimit = 1 << 40
	noTimeLimit = 100 * 365 * 24 * time.Hour
)

// ForCommand returns the gateway of a command that joins the cluster as a node; see [Local.Use]. The command holds the keys
// of the cluster, so its requests have every right, and act as that node itself. Only their own ctx limits them.
func ForCommand() *Local {
	return &Local{isCommand: true, guard: &web.Guard{Where: "node", Insecure: true}, gateway: sync.OnceValue(func() *Gateway {
		return newGateway(Config{MaxContexts: math.MaxInt32, MaxKeys: math.MaxInt32, MaxBody: noSizeLimit, MaxMemory: noSizeLimit, MaxWait: noTimeLimit})
	})}
}

// Use gives the gateway of a command its node. It must precede the first request.
func (l *Local) Use(n *cluster.Node) { l.gateway().node.Store(n) }

// Prepare builds the routes below /v1/resource, so that the first request need not. It needs no node.
func (l *Local) Prepare(resource string) { l.handlerFor(resource) }

// ownNodeKey marks the context of a request whose client is the node of the gateway.
type ownNodeKey struct{}

func isOwnNode(ctx context.Context) bool { return ctx.Value(ownNodeKey{}) != nil }

// gatewayName returns the name by which the dispatcher knows that the client of ctx cannot read a run while n is away. A
// command has none, because it is gone with its node.
func gatewayName(ctx context.Context, n *cluster.Node) string {
	if isOwnNode(ctx) {
		return ""
	}
	return n.ID().Node.Name
}

// RoundTrip implements [http.RoundTripper].
func (l *Local) RoundTrip(r *http.Request) (*http.Response, error) {
	if !l.isCommand { // The handler gets no other value of the caller, which may be an endpoint or another server's handler.
		return pipeTo(api.WithSender(context.Background(), api.SenderOf(r.Context())), l.handlerFor(""), r)
	}
	// Building all routes would make a short command take half as long again.
	resource, _, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/v1/"), "/")
	// A command cannot leave its gateway behind. So the handler ends with the request, and its answer is awaited.
	ctx := context.WithValue(r.Context(), ownNodeKey{}, true)
	return pipeTo(ctx, l.handlerFor(resource), r.WithContext(context.WithoutCancel(ctx)))
}

// handlerFor returns a handler with the routes below /v1/resource. It builds them at their first use.
func (l *Local) handlerFor(resource string) http.Handler {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.handlers == nil {
		l.handlers = make(map[string]http.Handler)
	}
	if l.handlers[resource] == nil {
		l.handlers[resource] = l.newHandler(resource)
	}
	return l.handlers[resource]
}

func (l *Local) newHandler(resource string) http.Handler {
	g, mux := l.gateway(), http.NewServeMux()
	mux.HandleFunc("/", web.NotFound(mux))
	if !l.isCommand {
		g.register(openapi.New(mux, viewer.Filter, api.Title, g.cfg.Version, ""))
		mux.Handle("GET "+attempt.AfterPath, handler(g.serveAfter))
		return l.guard.Protect(web.Traced(mux), g.cfg.Logger)
	}
	// The command has checked its flags against limits of its own, and reports mistakes in terms of those flags.
	g.registerResource(openapi.Undescribed(mux, viewer.Filter), resource)
	asNode := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		serveAnyName(mux, w, r.WithContext(web.For(r.Context(), g.node.Load().ID().Name)))
	})
	return l.guard.Protect(web.Traced(withParent(asNode)), g.cfg.Logger)
}

// registerResource declares the operations that commands use below /v1/resource. For an unlisted one, it declares all.
func (g *Gateway) registerResource(routes huma.API, resource string) {
	switch resource {
	case "actors":
		g.registerActors(routes)
	case "contexts":
		g.registerContexts(routes)
	case "exec":
		g.registerExec(routes)
	case "batches":
		g.registerBatches(routes)
	case "explain":
		g.registerExplain(routes)
	case "failures":
		g.registerFailures(routes)
	case "jobs", "names":
		g.registerListing(routes)
	case "queues":
		g.registerQueues(routes)
	case "runs":
		g.registerRuns(routes)
		g.registerRetry(routes)
	case "schedules":
		g.registerSchedules(routes)
	default:
		g.register(routes)
	}
}

// serveAnyName passes r to mux, also if its path has the name "/". A label or an actor may have that name, but
// [http.ServeMux] matches no wildcard to it, even if it is escaped.
func serveAnyName(mux *http.ServeMux, w http.ResponseWriter, r *http.Request) {
	segments := strings.Split(r.URL.EscapedPath(), "/")
	i := slices.Index(segments, "%2F")
	if i < 0 {
		mux.ServeHTTP(w, r)
		return
	}
	segments[i] = "name"
	h, pattern := mux.Handler(&http.Request{Method: r.Method, URL: &url.URL{Path: strings.Join(segments, "/")}})
	if wildcards := strings.Split(pattern, "/"); i < len(wildcards) {
		r.SetPathValue(strings.Trim(wildcards[i], "{}"), "/")
	}
	h.ServeHTTP(w, r)
}
