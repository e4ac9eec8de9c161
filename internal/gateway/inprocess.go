package gateway

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/viewer"
)

// InProcess returns a gateway for a command that has joined the cluster as the node n. It has no socket: each request
// runs on the goroutine of its caller, and with its context. The answer is returned whole, so it cannot serve streams.
//
// The command holds the keys of the cluster, so its requests have every right. They act as n itself.
func InProcess(n *cluster.Node) http.RoundTripper {
	return &inProcess{node: n, handlers: make(map[string]http.Handler)}
}

type inProcess struct {
	node *cluster.Node

	mu       sync.Mutex              // Guards handlers.
	handlers map[string]http.Handler // By resource, such as "batches".
}

// handlerFor returns a handler that serves path. Building all routes would make a short command take half as long again,
// so each resource gets its routes when it is first used.
func (p *inProcess) handlerFor(path string) http.Handler {
	resource, _, _ := strings.Cut(strings.TrimPrefix(path, "/v1/"), "/")
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.handlers[resource] == nil {
		p.handlers[resource] = newInProcessHandler(p.node, resource)
	}
	return p.handlers[resource]
}

// registerResource declares the operations that commands use below /v1/resource. For an unlisted one, it declares all.
func (g *Gateway) registerResource(routes huma.API, resource string) {
	switch resource {
	case "actors", "contexts":
		g.registerContexts(routes)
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

func newInProcessHandler(n *cluster.Node, resource string) http.Handler {
	g := newGateway(Config{})
	g.node.Store(n)
	mux := http.NewServeMux()
	routes := web.NewAPI(mux, viewer.Filter, Title, g.cfg.Version, "")
	doc := routes.OpenAPI()
	// The command has checked its flags against limits of its own, and reports mistakes in terms of those flags.
	doc.OnAddOperation = append(doc.OnAddOperation, func(_ *huma.OpenAPI, op *huma.Operation) {
		op.SkipValidateParams, op.SkipValidateBody = true, true
	})
	routes.UseMiddleware(restoreLoneSlash)
	g.registerResource(routes, resource)
	mux.HandleFunc("/", web.NotFound(mux))
	guard := &web.Guard{Where: "node", Insecure: true}
	return guard.Protect(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r = r.Clone(web.For(r.Context(), n.ID().Name))
		hideLoneSlash(r.URL)
		mux.ServeHTTP(w, r)
	}), g.cfg.Logger)
}

// hideLoneSlash replaces the name "/" in the path of u by a zero byte, which no argument of a command can contain. A
// label or an actor may have that name, but [http.ServeMux] matches no wildcard to it, even if it is escaped.
func hideLoneSlash(u *url.URL) {
	segments := strings.Split(u.EscapedPath(), "/")
	if i := slices.Index(segments, "%2F"); i >= 0 {
		segments[i] = "%00"
		u.RawPath = strings.Join(segments, "/")
		u.Path, _ = url.PathUnescape(u.RawPath) // Its escapes are still valid.
	}
}

// restoreLoneSlash turns a wildcard that has matched a zero byte back into "/", before the handler reads it.
func restoreLoneSlash(ctx huma.Context, next func(huma.Context)) {
	r, _ := humago.Unwrap(ctx)
	for _, wildcard := range []string{"id", "name"} {
		if r.PathValue(wildcard) == "\x00" {
			r.SetPathValue(wildcard, "/")
		}
	}
	next(ctx)
}

// RoundTrip implements [http.RoundTripper]. If the handler has recorded the error of the cluster, RoundTrip returns that
// error in place of the problem that was made from it. The command can then give a hint that fits its flags.
func (p *inProcess) RoundTrip(r *http.Request) (*http.Response, error) {
	defer r.Body.Close() //nolint:errcheck // The body is in memory.
	var failure error
	w := &bufferedResponse{header: make(http.Header), status: http.StatusOK}
	p.handlerFor(r.URL.Path).ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), failureKey{}, &failure)))
	if failure != nil {
		return nil, failure
	}
	return &http.Response{Status: http.StatusText(w.status), StatusCode: w.status, Header: w.header, Body: io.NopCloser(&w.body), Request: r}, nil
}

// These are the keys of values in the context of an in-process request.
type (
	failureKey  struct{} // An *error. Every such request has it.
	canceledKey struct{} // A *[]string.
)

// isInProcess reports whether the request of ctx comes from the command that this gateway is a part of.
func isInProcess(ctx context.Context) bool { return ctx.Value(failureKey{}) != nil }

// recordError passes err on to the client if the request of ctx is in-process. err may be nil. A handler need not call
// it: the client then gets the problem, like any other.
func recordError(ctx context.Context, err error) {
	if failure, ok := ctx.Value(failureKey{}).(*error); ok {
		*failure = err
	}
}

// A FoundError tells an in-process client that the work with an id was found, and that only its cancel has failed.
type FoundError struct{ error }

// Unwrap returns why the cancel has failed.
func (e FoundError) Unwrap() error { return e.error }

// recordStop passes the error of a cancel by id on to an in-process client.
func recordStop(ctx context.Context, isFound bool, err error) {
	if isFound && err != nil {
		err = FoundError{err}
	}
	recordError(ctx, err)
}

// CollectCanceled returns a ctx in which an in-process cancel of actors, or of the work of an owner, appends a
// description of each thing that it has canceled to list. Unlike the answer, the list is also there if a part fails.
func CollectCanceled(ctx context.Context, list *[]string) context.Context {
	return context.WithValue(ctx, canceledKey{}, list)
}

// recordCanceled describes canceled to an in-process client that collects such descriptions.
func recordCanceled[T fmt.Stringer](ctx context.Context, canceled ...T) {
	if list, ok := ctx.Value(canceledKey{}).(*[]string); ok {
		for _, c := range canceled {
			*list = append(*list, c.String())
		}
	}
}

// contextForCancel returns the ctx in which a request cancels work and waits for its end. The cancel goes on for up to
// timeout if the client disconnects, because users press Stop and close the page. A command cannot leave its in-process
// gateway behind, so there its own deadline and its Ctrl-C apply instead.
func contextForCancel(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	if isInProcess(ctx) {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(context.WithoutCancel(ctx), timeout)
}

// A bufferedResponse is an [http.ResponseWriter] that keeps the response in memory.
type bufferedResponse struct {
	header http.Header
	status int
	body   bytes.Buffer
}

func (w *bufferedResponse) Header() http.Header            { return w.header }
func (w *bufferedResponse) WriteHeader(status int)         { w.status = status }
func (w *bufferedResponse) Write(data []byte) (int, error) { return w.body.Write(data) }

// SetReadDeadline lets the guard set its deadline, which has no effect because memory never blocks.
func (*bufferedResponse) SetReadDeadline(time.Time) error { return nil }

// SetWriteDeadline has no effect either.
func (*bufferedResponse) SetWriteDeadline(time.Time) error { return nil }
