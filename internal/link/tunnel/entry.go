package tunnel

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coder/websocket"

	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/link/webcore"
)

const (
	// maxConns is how many connections an Entry carries at once. It closes further ones.
	maxConns = 256
	// acceptPause is the pause after a failure to accept, as when the process has too many files.
	acceptPause = 100 * time.Millisecond
)

// A Route leads to the handler of [To] or [ToNode].
type Route struct {
	URL       string
	Transport *http.Transport
}

// dial opens a tunnel. If the server refuses that and says why, the error is a [*webcore.Problem].
func (r Route) dial(ctx context.Context, timeout time.Duration) (net.Conn, error) {
	ctx, stop := context.WithTimeout(ctx, timeout)
	defer stop()
	var carrier net.Conn // The upgrader dials once, on this goroutine.
	transport := upgrader{gathering(r.Transport, func(dialed net.Conn) { carrier = dialed })}
	client := &http.Client{Transport: transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	socket, resp, err := websocket.Dial(ctx, r.URL, &websocket.DialOptions{HTTPClient: client}) //nolint:bodyclose // Dial closes it.
	if err == nil {
		return newConn(socket, carrier), nil
	}
	if p := problemIn(resp); p != nil {
		err = p
	}
	return nil, fmt.Errorf("open a WebSocket to %s: %w", r.URL, err)
}

// problemIn returns the problem with which one of our servers has answered, or nil. resp may be nil.
func problemIn(resp *http.Response) *webcore.Problem {
	if resp == nil || resp.Body == nil {
		return nil
	}
	p := new(webcore.Problem)
	if json.NewDecoder(resp.Body).Decode(p) != nil || p.Code == "" {
		return nil
	}
	return p
}

// An upgrader opens WebSockets. For those, [http.Transport.RoundTrip] leaves out the protocols of TLS, so a server would
// show its operator's certificate.
type upgrader struct{ transport *http.Transport }

// RoundTrip implements [http.RoundTripper].
func (u upgrader) RoundTrip(req *http.Request) (*http.Response, error) {
	conn, err := u.transport.NewClientConn(req.Context(), req.URL.Scheme, req.URL.Host)
	if err != nil {
		return nil, err
	}
	resp, err := conn.RoundTrip(req) // Without keep-alives, the connection ends with the answer.
	if err != nil {
		_ = conn.Close() // The first error says more.
	}
	return resp, err
}

// Check returns an error unless r leads to a tunnel now.
func (r Route) Check(ctx context.Context) error {
	framed, err := r.dial(ctx, dialTimeout)
	if err == nil {
		_ = framed.Close() // Nothing was sent.
	}
	return err
}

// An Entry is the near end of tunnels: a port on the loopback interface. Each connection to it gets a tunnel of its own,
// and is closed if that cannot be opened. Connections take the routes in turn, so that a node can reach each server.
type Entry struct {
	routes    func() []Route
	log       *slog.Logger
	rotation  rotation
	isFailing atomic.Bool
	listener  net.Listener
	stop      context.CancelFunc
	wg        sync.WaitGroup
}

// Listen returns an entry, which the caller must close. routes is called for each connection, and returns at least one.
func Listen(ctx context.Context, routes func() []Route, log *slog.Logger) (*Entry, error) {
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("listen for a tunnel: %w", err)
	}
	ctx, stop := context.WithCancel(context.WithoutCancel(ctx))
	e := &Entry{routes: routes, log: log, listener: l, stop: stop}
	e.wg.Go(func() { e.acceptAll(ctx) })
	return e, nil
}

// Addr returns the host:port of e.
func (e *Entry) Addr() string { return e.listener.Addr().String() }

// Close ends all connections, and waits for their goroutines.
func (e *Entry) Close() {
	e.stop()
	_ = e.listener.Close() // It fails only the second time.
	e.wg.Wait()
}

func (e *Entry) acceptAll(ctx context.Context) {
	slots := make(chan struct{}, maxConns)
	for ctx.Err() == nil {
		plain, err := e.listener.Accept()
		if err != nil {
			_ = sleep.For(ctx, acceptPause) // The loop notices the stop.
			continue
		}
		select {
		case slots <- struct{}{}:
			e.wg.Go(func() {
				defer func() { <-slots }()
				e.carry(ctx, plain)
			})
		default:
			_ = plain.Close() // Nothing was written.
		}
	}
}

// carry opens a tunnel for the local connection plain, and relays until either ends. If it cannot, it closes plain, and
// avoids that route for a while. It logs only the first failure in a row.
func (e *Entry) carry(ctx context.Context, plain net.Conn) {
	route := e.rotation.next(time.Now(), e.routes())
	framed, err := route.dial(ctx, dialTimeout)
	if wasFailing := e.isFailing.Swap(err != nil); err != nil && !wasFailing && ctx.Err() == nil {
		// Log: The machine reaches NATS through the port of a server's API, and that server or a proxy in between does not
		// answer. It keeps trying.
		e.log.Warn("tunnel not opened", slog.String("error", err.Error()))
	}
	if err != nil {
		e.rotation.avoid(time.Now(), route)
		_ = plain.Close() // Its client sees that, and tries again.
		return
	}
	relay(ctx, framed, plain)
}
