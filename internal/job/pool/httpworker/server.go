// Package httpworker makes an existing HTTP server look like a worker.
//
// A [Server] runs in the process of the node. It speaks the protocol of package worker with a pool, and turns
// each job into one request to a loopback port. The pool starts and ends the server's processes. So cancels,
// concurrency and flow control work as they do for any worker.
//
// The settings alone decide the host, the path and the headers of a request. A caller supplies only the body,
// or the query of a request without a body.
package httpworker

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/worker"
)

// A Process is the running program of a server, with everything that it has started.
type Process interface {
	// Done returns a channel that is closed when all of these processes have ended.
	Done() <-chan struct{}
	// OutsiderListens reports whether a process outside of the program is known to listen at addr.
	OutsiderListens(addr netip.AddrPort) bool
}

// A Server is the node's side of one HTTP server. Call [Server.AwaitReady] once the program runs, then
// [Server.Serve], and [Server.Close] after the program has ended.
type Server struct {
	cfg       Config
	addr      netip.AddrPort
	transport *http.Transport
	process   Process // Set by AwaitReady.

	mu     sync.Mutex // Guards health.
	health health
}

// New reserves a port for a server. cfg must have passed [Config.Check].
func New(cfg Config) (*Server, error) {
	addr, err := reservePort()
	if err != nil {
		return nil, err
	}
	cfg.HealthInterval = cmp.Or(cfg.HealthInterval, 5*time.Second)
	// Requests go straight to a Transport without a Proxy, so neither a redirect nor $HTTP_PROXY leads elsewhere.
	return &Server{cfg: cfg, addr: addr, transport: &http.Transport{
		// A compressor would hold back the messages of a stream.
		DisableCompression: true,
		// A server may close an idle connection just as a job is sent on it, and a job is never sent twice.
		DisableKeepAlives:      true,
		MaxResponseHeaderBytes: 1 << 20,
	}}, nil
}

// Close releases the port.
func (s *Server) Close() { reserved.Delete(s.addr.Port()) }

// Serve reads the frames of a pool from in, writes its own to out, and keeps checking the health of the server. If
// the server stops working, Serve calls failed with the reason, which is [io.EOF] if the program has exited. Serve
// returns when in has ended, or soon after the program. It closes in and out.
func (s *Server) Serve(in io.ReadCloser, out io.WriteCloser, concurrency int, failed func(why error)) {
	ctx, cancel := context.WithCancel(context.Background())
	hangUp := func() {
		// Close out first. Closing in cancels the running jobs, which must not report that to the pool as their answer.
		_, _ = out.Close(), in.Close()
		cancel()
	}
	conn := worker.NewConn(input{in, hangUp}, out)
	var wg sync.WaitGroup
	wg.Go(func() { // Ends with ctx.
		err := s.watch(ctx, conn)
		if ctx.Err() == nil {
			failed(err)
		}
	})
	wg.Go(func() { // Ends with ctx or the program.
		defer hangUp()
		select {
		case <-s.process.Done():
			failed(io.EOF)
		case <-ctx.Done():
		}
		if s.isBusy() { // The last messages of the server may still be on their way.
			pause(ctx, exitWait)
		}
	})
	_ = worker.ServeConn(conn, concurrency, s.endpoints()...) // The pool notices a broken pipe itself.
	hangUp()
	wg.Wait()
}

// An input is a reader that calls ended before it returns an error.
type input struct {
	r     io.Reader
	ended func()
}

// Read reads from in.r. At the end of the input or any other error, it calls in.ended before the caller sees the error.
func (in input) Read(p []byte) (int, error) {
	n, err := in.r.Read(p)
	if err != nil {
		in.ended()
	}
	return n, err
}

// pause waits for d. It reports false if ctx is done first.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// endpoints returns a worker endpoint for each configured route, which forwards jobs to the server as HTTP requests.
// Those in Calls return only a result, and those in Streams also pass on messages.
func (s *Server) endpoints() (all []worker.Endpoint) {
	for _, name := range slices.Sorted(maps.Keys(s.cfg.Calls)) {
		r := s.route(name, s.cfg.Calls)
		all = append(all, worker.Func(name, func(ctx context.Context, arg argument) (any, error) { return s.call(ctx, r, arg) }))
	}
	for _, name := range slices.Sorted(maps.Keys(s.cfg.Streams)) {
		r := s.route(name, s.cfg.Streams)
		all = append(all, worker.Stream(name, func(ctx context.Context, job *worker.Job, arg argument) (any, error) {
			return s.forward(ctx, r, arg, func(v json.RawMessage) error { return job.Send(v) })
		}))
	}
	return all
}

// route returns the route of the endpoint name, which is one of routes.
func (s *Server) route(name string, routes map[string]string) route {
	r, _ := parseRoute(routes[name]) // Check has accepted it.
	r.hasTextEvents = slices.Contains(s.cfg.TextEvents, name)
	return r
}

// call runs a job whose caller takes no messages. If the server streams, the result is the list of the messages.
func (s *Server) call(ctx context.Context, r route, arg argument) (any, error) {
	var list []byte
	result, err := s.forward(ctx, r, arg, func(v json.RawMessage) error {
		if limit := sizeLimit(ctx); len(list)+len(v) > limit {
			return tooLargeError(limit)
		}
		list = append(append(list, ','), v...)
		return nil
	})
	if err != nil || list == nil {
		return result, err
	}
	list[0] = '[' // It replaces the comma before the first message.
	return json.RawMessage(append(list, ']')), nil
}

// isDialError reports whether err says that no connection was made.
func isDialError(err error) bool {
	e, ok := errors.AsType[*net.OpError](err)
	return ok && e.Op == "dial"
}
