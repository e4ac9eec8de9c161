package httpapi

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/address"
	"github.com/tandem-actors/tandem/internal/link/webcore"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/user/weblink"
)

const (
	maxAnswer = 1 << 30 // Bytes of an answer that are read. 100,000 actors take about 30 MiB.
	maxLine   = 1 << 20
)

// An UnreachableError says that no registrar answers at an address.
type UnreachableError struct {
	URL string
	Err error
}

// Error names the address and the reason.
func (e *UnreachableError) Error() string {
	return fmt.Sprintf("no registrar answers at %s: %v", e.URL, e.Err)
}

// Unwrap returns the reason.
func (e *UnreachableError) Unwrap() error { return e.Err }

// A StatusError is an answer with a status other than 200.
type StatusError struct {
	Status   int
	Type     string // The type of the problem, such as urn:tandem:not-found.
	Detail   string
	Degraded string // Why the answer may be out of date, or "".
}

// Doubt returns why the answer may be out of date, or "".
func (e *StatusError) Doubt() string { return e.Degraded }

// Error returns the answer's explanation.
func (e *StatusError) Error() string { return fmt.Sprintf("registrar says %d: %s", e.Status, e.Detail) }

// A Client asks one of several registrars: the first that answers, and then the same one for as
// long as it answers. It may be used concurrently.
type Client struct {
	bases    []*url.URL
	failover web.Failover
	http     http.Client
	token    string // If empty, none is sent.
	links    web.SeenLinks
	stamp    *webcore.ListStamp // It may be nil.
}

// WatchServers lets s notice when the servers change. It must be called before the first request.
func (c *Client) WatchServers(s *webcore.ListStamp) { c.stamp = s }

// NewClient returns a client of the registrars at addrs, which are URLs or host:port. It does not
// connect.
func NewClient(addrs ...string) (*Client, error) {
	c := new(Client)
	for _, addr := range addrs {
		base, err := web.ParseBaseURL(addr)
		if err != nil {
			return nil, fmt.Errorf("registrar address %q: %w", address.Hide(addr), err)
		}
		c.bases = append(c.bases, base)
	}
	if len(c.bases) == 0 {
		return nil, errors.New("no registrar address")
	}
	c.http.Transport = &http.Transport{
		Proxy:               http.ProxyFromEnvironment,
		DialContext:         (&net.Dialer{Timeout: 5 * time.Second}).DialContext,
		TLSHandshakeTimeout: 5 * time.Second,
		ForceAttemptHTTP2:   true,
		IdleConnTimeout:     web.ClientIdleTimeout,
	}
	return c, nil
}

// Authorize sets the token that the client sends, if it is not empty. It must be called before the
// first request.
func (c *Client) Authorize(token string) { c.token = token }

// Trust sets how the client verifies certificates. If cfg is nil, it uses the system's roots. It must be called
// before the first request.
func (c *Client) Trust(cfg *tls.Config) { c.http.Transport.(*http.Transport).TLSClientConfig = cfg }

// Hosts returns the names or the addresses of the registrars.
func (c *Client) Hosts() (all []string) {
	for _, base := range c.bases {
		all = append(all, base.Hostname())
	}
	return all
}

// Links returns the dashboard that the answers so far have named. It is empty if none has.
func (c *Client) Links() weblink.Base { return c.links.Base() }

// Close ends idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// Actors returns the actors that q selects.
func (c *Client) Actors(ctx context.Context, q Query) (Actors, error) {
	return get[Actors](ctx, c, "v1/actors", q.values())
}

// Await waits until the actors that q selects have changed since index, for about as long as wait
// says, and returns them. It may return earlier without a change.
func (c *Client) Await(ctx context.Context, q Query, index string, wait time.Duration) (Actors, error) {
	v := q.values()
	v.Set("index", index)
	v.Set("wait", wait.String())
	return get[Actors](ctx, c, "v1/actors", v)
}

// Actor returns the actor with that uuid. If there is none, the error is a
// [*StatusError] of status 404.
func (c *Client) Actor(ctx context.Context, id identity.UUID) (Actor, error) {
	return get[Actor](ctx, c, "v1/actors/"+id.String(), nil)
}

// Nodes returns the nodes that the registrar knows.
func (c *Client) Nodes(ctx context.Context) (Nodes, error) {
	return get[Nodes](ctx, c, "v1/nodes", nil)
}

// Registrars returns the registrars that are alive.
func (c *Client) Registrars(ctx context.Context) (Registrars, error) {
	return get[Registrars](ctx, c, "v1/registrars", nil)
}

// Status returns the state of the registrar.
func (c *Client) Status(ctx context.Context) (Status, error) {
	return get[Status](ctx, c, "v1/status", nil)
}

// Reach asks the registrar to probe the ports of the others, which takes up to 4 seconds if one is closed.
func (c *Client) Reach(ctx context.Context) (Reach, error) {
	return get[Reach](ctx, c, "v1/reach", nil)
}

// Evict evicts a node. If the node is alive, the error is a [*StatusError] of status 409; if it
// is unknown, of 404.
func (c *Client) Evict(ctx context.Context, node identity.UUID, how Eviction) (Evicted, error) {
	return submit[Evicted](ctx, c, "v1/nodes/"+node.String()+"/evict", how)
}

// Drain prepares to stop the registrar. If it is the only running server that machines can join, no job could start
// afterwards. Without force, it then answers with a [*StatusError] of status 409.
func (c *Client) Drain(ctx context.Context, force bool) (Drained, error) {
	r := request{method: http.MethodPost, path: "v1/drain", mustStay: true}
	if force {
		r.query = url.Values{"force": {"true"}}
	}
	return ask[Drained](ctx, c, r)
}

// Watch calls handle with every event until ctx is done or handle returns an error. If the
// registrar ends the stream, the error is an [*UnreachableError]. If it does not answer within
// timeout, or falls silent later, the error is [context.DeadlineExceeded]; the time that handle
// takes does not count.
//
// The stream begins with a snapshot or, if from is not empty, with the events after that index:
// see [Event]. Of q, only the name and the node matter. With a name, there are no events of nodes.
func (c *Client) Watch(ctx context.Context, q Query, from string, timeout time.Duration, handle func(Event) error) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	idleTimer := time.AfterFunc(idleTimeout, func() { stop(context.DeadlineExceeded) })
	defer idleTimer.Stop()
	// timeout applies only until the first event. Zero leaves the default.
	if timeout > 0 {
		idleTimer.Reset(timeout)
	}
	body, base, err := c.open(ctx, request{
		method: http.MethodGet, path: pathWatch, query: values("name", q.Name, "node", q.Node, "from", from), accept: web.Lines,
		timeout: timeout,
	})
	if err != nil {
		return err
	}
	defer body.Close() //nolint:errcheck // Nothing was written.
	ended := errors.New("the stream was cut off")
	lines := bufio.NewScanner(body)
	lines.Buffer(nil, maxLine)
	for lines.Scan() {
		idleTimer.Stop() // Time spent in handle does not count as silence.
		var e Event
		if err := json.Unmarshal(lines.Bytes(), &e); err != nil {
			return &UnreachableError{URL: base, Err: fmt.Errorf("decode event: %w", err)}
		}
		if err := handle(e); err != nil {
			return err
		}
		// The registrar announces an orderly end, whose reason becomes the error.
		if e.Type == TypeEnd {
			ended = errors.New(e.Reason)
		}
		idleTimer.Reset(idleTimeout)
	}
	if ctx.Err() != nil {
		return fmt.Errorf("watch: %w", context.Cause(ctx))
	}
	return &UnreachableError{URL: base, Err: cmp.Or(lines.Err(), ended)}
}

// values returns q as a query string.
func (q Query) values() url.Values {
	limit := ""
	if q.Limit != 0 {
		limit = strconv.Itoa(q.Limit)
	}
	return values("name", q.Name, "kind", q.Kind, "node", q.Node, "endpoint", q.Endpoint, "state", q.State, "sort", q.Sort, "limit", limit, "cursor", q.Cursor)
}

// values makes a query string of pairs of keys and values, without empty ones.
func values(pairs ...string) url.Values {
	v := url.Values{}
	for i := 0; i < len(pairs); i += 2 {
		if pairs[i+1] != "" {
			v.Set(pairs[i], pairs[i+1])
		}
	}
	return v
}
