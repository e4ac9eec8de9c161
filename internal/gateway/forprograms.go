package gateway

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"runtime/debug"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/protocol/work"
	"github.com/tandem-actors/tandem/internal/runproto/attempt"
	"github.com/tandem-actors/tandem/internal/runproto/runapi"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/viewer"
)

// Limit (go): Open requests about runs at one node: {}. `Queue` fails with `ErrBusy`, and `Wait` asks again.
const maxProgramRequests = 100_000

// senderKey is the context key of [WithSender].
type senderKey struct{}

// WithSender returns a ctx whose requests to [ForPrograms] act for s.
func WithSender(ctx context.Context, s runapi.Sender) context.Context {
	return context.WithValue(ctx, senderKey{}, s)
}

// senderOf returns the sender of the request of ctx. It is zero at all other gateways.
func senderOf(ctx context.Context) runapi.Sender {
	s, _ := ctx.Value(senderKey{}).(runapi.Sender)
	return s
}

// ForPrograms returns the gateway at which Go programs use runs through n. It has no socket, and needs no closing. Unlike
// [InProcess], it answers exactly as any gateway answers a token with the scope call; [WithSender] names the owner.
// When mayWait is done, it refuses the work that waits for a worker.
func ForPrograms(mayWait context.Context, n *cluster.Node) *Programs {
	gateway := sync.OnceValue(func() *Gateway {
		g := newGateway(Config{MaxContexts: maxProgramRequests, MaxBody: int64(n.MaxMessage())})
		g.node.Store(n)
		g.jobs.Draining = mayWait
		return g
	})
	routes := sync.OnceValue(func() http.Handler { // Building them takes milliseconds.
		g, mux := gateway(), http.NewServeMux()
		g.register(web.NewAPI(mux, viewer.Filter, Title, g.cfg.Version, ""))
		mux.Handle("GET "+attempt.AfterPath, handler(g.serveAfter))
		mux.HandleFunc("/", web.NotFound(mux))
		guard := &web.Guard{Where: "node", Delegates: admitSender}
		return guard.Protect(web.Traced(mux), g.cfg.Logger)
	})
	return &Programs{pipeTransport(routes), gateway}
}

// Programs is the gateway of [ForPrograms].
type Programs struct {
	http.RoundTripper
	gateway func() *Gateway
}

// admitSender implements [web.Guard].Delegates.
func admitSender(ctx context.Context, _ string) (_ context.Context, caller string, refusal *web.Problem) {
	s := senderOf(ctx)
	if s.Owner == "" { // To some routes, that would mean all owners.
		return nil, "", web.Problemf(http.StatusUnauthorized, "token", "the request names no owner")
	}
	return work.WithOrigin(ctx, s.Origin), s.Owner, nil
}

// A pipeTransport passes requests to the handler that it returns.
type pipeTransport func() http.Handler

// RoundTrip implements [http.RoundTripper]. Closing the body of the answer cancels the handler, and waits for it. If the
// request is canceled before there is an answer, the handler is left to end by its own deadline, as on a server: the
// start and the cancel of a run go on without their client.
func (t pipeTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	// The handler gets no other value of the caller, which may be an endpoint or the handler of another server.
	ctx, cancel := context.WithCancel(WithSender(context.Background(), senderOf(r.Context())))
	reader, writer := io.Pipe()
	body := &pipeBody{PipeReader: reader, cancel: cancel}
	w := &pipeResponse{header: make(http.Header), body: writer, head: make(chan *http.Response, 1)}
	unwatch := context.AfterFunc(r.Context(), body.disconnect)
	body.handler.Go(func() {
		defer unwatch()
		defer func() { w.finish(recover()) }()
		t().ServeHTTP(w, r.Clone(ctx))
	})
	select {
	case resp := <-w.head:
		resp.Body, resp.Request = body, r
		return resp, nil
	case <-r.Context().Done():
		return nil, context.Cause(r.Context())
	}
}

// A pipeBody is the body of an answer of a [pipeTransport].
type pipeBody struct {
	*io.PipeReader
	cancel  context.CancelFunc
	handler sync.WaitGroup
}

func (b *pipeBody) disconnect() {
	b.cancel()
	_ = b.PipeReader.Close() // It never fails.
}

// Close implements [io.Closer].
func (b *pipeBody) Close() error {
	b.disconnect()
	b.handler.Wait()
	return nil
}

// A pipeResponse is the [http.ResponseWriter] of a [pipeTransport].
type pipeResponse struct {
	header  http.Header
	body    *io.PipeWriter
	head    chan *http.Response // Gets the status and the header, once.
	hasHead bool
}

func (w *pipeResponse) Header() http.Header { return w.header }

func (w *pipeResponse) WriteHeader(status int) {
	if !w.hasHead && status >= http.StatusOK {
		w.hasHead = true
		w.head <- &http.Response{Status: http.StatusText(status), StatusCode: status, Header: w.header.Clone()}
	}
}

func (w *pipeResponse) Write(data []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	return w.body.Write(data)
}

// finish ends the answer. As on a server, a panic of the handler breaks off only that answer.
func (w *pipeResponse) finish(panicked any) {
	var err error
	if panicked != nil {
		err = fmt.Errorf("panic: %v\n%s", panicked, debug.Stack())
	}
	w.WriteHeader(http.StatusOK)
	_ = w.body.CloseWithError(err) // It never fails.
}

// Flush implements [http.Flusher]. A pipe has no buffer, so only the header can be unsent.
func (w *pipeResponse) Flush() { w.WriteHeader(http.StatusOK) }

// SetReadDeadline has no effect, because the request is in memory.
func (*pipeResponse) SetReadDeadline(time.Time) error { return nil }

// SetWriteDeadline has no effect, because the client reads until it closes the body.
func (*pipeResponse) SetWriteDeadline(time.Time) error { return nil }
