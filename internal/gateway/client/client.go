// Package client uses the HTTP API of a gateway, for the commands and for Go programs.
package client

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/codec/tagged"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/link/webcore"
	"github.com/tandem-actors/tandem/internal/lookup"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/user/weblink"
)

// maxAnswer is how many bytes of an answer a Client reads.
const maxAnswer = 256 << 20

const (
	connectTimeout = 10 * time.Second
	// Without pings, new requests would keep using a connection of HTTP/2 whose server has vanished.
	pingAfter   = 10 * time.Second
	pingTimeout = maxIdleChecks*idleCheckInterval - pingAfter
	// maxIdle is how many connections wait for another request. Without HTTP/2, each job of a batch needs one.
	maxIdle = 1024
)

// A Client starts and cancels work through a gateway, in the name that its token proves. If the gateway refuses, the
// error is a [*web.Problem], and without its answer a [*ConnectionError]. Requests may be concurrent.
type Client struct {
	base, claim, token string
	parent             Parent
	transport          http.Transport
	inProcess          http.RoundTripper // If not nil, it takes the place of transport.
	links              web.SeenLinks
	hasRightClock      atomic.Bool // The gateway has accepted a fresh id.
	isExpected         atomic.Bool // The address is known to be right.
	hasAnswered        atomic.Bool

	further  atomic.Pointer[[]string] // The gateways to try if base cannot serve.
	failover web.Failover             // Its server 0 is base, and the others are those of further.
	stamp    *webcore.ListStamp       // It may be nil.
	holders  sync.Map                 // By the id of work whose stream is open, the URL of its gateway.
}

// New returns a client of the gateway at addr, a URL or host:port. claim names the person for whom the client acts, and
// may be empty.
func New(addr, claim string) (*Client, error) {
	base, err := web.ParseBaseURL(addr)
	if err != nil {
		return nil, web.ErrBaseURL // The details could quote a part of a password.
	}
	return &Client{
		base: strings.TrimRight(base.String(), "/"), claim: claim,
		transport: http.Transport{
			Proxy: http.ProxyFromEnvironment, DialContext: (&net.Dialer{Timeout: connectTimeout}).DialContext, TLSHandshakeTimeout: connectTimeout,
			ForceAttemptHTTP2: true, DisableCompression: true, MaxIdleConnsPerHost: maxIdle, IdleConnTimeout: web.ClientIdleTimeout,
			HTTP2: &http.HTTP2Config{SendPingTimeout: pingAfter, PingTimeout: pingTimeout},
		},
	}, nil
}

// InProcess returns a client of l. It need not be closed.
func InProcess(l http.RoundTripper) *Client { return &Client{base: "http://in-process", inProcess: l} }

// IsInProcess reports whether the gateway is a part of this process.
func (c *Client) IsInProcess() bool { return c.inProcess != nil }

// IsAt reports whether c is a client of the gateway with that URL, which must not end with a slash.
func (c *Client) IsAt(base string) bool { return c.base == base }

// HasToken reports whether the client sends a token.
func (c *Client) HasToken() bool { return c.token != "" }

// Authorize sets the token that the client sends. It drops a claim that only repeats the token's name. A token begins
// with its name and a tilde, and such a claim would make the canceller alice/alice.
func (c *Client) Authorize(token string) {
	c.token = token
	if strings.HasPrefix(token, c.claim+"~") {
		c.claim = ""
	}
}

// Trust sets how the client verifies certificates. If cfg is nil, it uses the system's roots.
func (c *Client) Trust(cfg *tls.Config) { c.transport.TLSClientConfig = cfg }

// Hosts returns the name or the address of the gateway.
func (c *Client) Hosts() []string {
	base, _ := url.Parse(c.base) // New has parsed it.
	return []string{base.Hostname()}
}

// Expect says that the address is right. Otherwise a failure to connect counts as lasting until a server has answered.
func (c *Client) Expect() { c.isExpected.Store(true) }

// Links returns the dashboard that the answers so far have named. It is empty if none has.
func (c *Client) Links() weblink.Base { return c.links.Base() }

// Close closes the connections that no request uses.
func (c *Client) Close() { c.transport.CloseIdleConnections() }

// ErrNoGateway says that another kind of server has answered.
var ErrNoGateway = errors.New("it is not a gateway")

// Check returns an error unless a gateway answers and knows the client's token, whatever that token may do.
func (c *Client) Check(ctx context.Context) error {
	var document struct{ Info struct{ Title string } }
	if err := c.call(ctx, request{method: http.MethodGet, path: "/openapi.json"}, &document); err != nil {
		return err
	}
	if document.Info.Title != api.Title {
		return ErrNoGateway
	}
	_, err := c.Runs(ctx, journal.RunQuery{Limit: 1})
	if p, ok := errors.AsType[*web.Problem](err); ok && p.Status != http.StatusUnauthorized {
		return nil
	}
	return err
}

// Ping sends a request that a gateway answers without its cluster.
func (c *Client) Ping(ctx context.Context) error {
	return c.call(ctx, request{method: http.MethodGet, path: "/livez"}, new(any))
}

// CancelActor cancels the newest actor of that name, or all of them.
func (c *Client) CancelActor(ctx context.Context, name string, all bool, why api.Why) (answer api.Canceled, err error) {
	query := c.queryOf(why)
	if all {
		query.Set("all", "true")
	}
	err = c.delete(ctx, "/v1/actors/"+segment(name), query, &answer)
	return answer, err
}

// CancelID cancels the request, context or actor with that id.
func (c *Client) CancelID(ctx context.Context, id string, why api.Why) (answer api.Canceled, err error) {
	err = c.cancel(ctx, "/v1/contexts/", id, why, &answer)
	return answer, err
}

// CancelOwner cancels all work of owner.
func (c *Client) CancelOwner(ctx context.Context, owner string, why api.Why) (answer api.CanceledWork, err error) {
	query := c.queryOf(why)
	query.Set("by", owner)
	err = c.delete(ctx, "/v1/contexts", query, &answer)
	return answer, err
}

// CanceledRuns is a run that was canceled, or the newest run of a batch, or other work in the form of a run.
type CanceledRuns struct {
	journal.Run
	Canceled *int       // How many runs of the batch were canceled; nil for anything else.
	Stopped  *runs.Work // What was canceled, if that is neither a run nor a batch.
	api.TreeCounts
}

// Result returns what the gateway has stopped.
func (r *CanceledRuns) Result() runs.Stopped {
	s := r.work()
	s.Descendants, s.GoOn = r.Descendants, r.GoOn
	return s
}

// work returns the canceled work itself. The members that the answer has tell which kind of work was canceled.
func (r *CanceledRuns) work() runs.Stopped {
	switch {
	case r.Stopped != nil:
		return runs.Stopped{Work: *r.Stopped}
	case r.Canceled != nil:
		return runs.Stopped{Work: runs.Work{Kind: runs.KindBatch, ID: r.Batch}, Run: r.Run, Runs: *r.Canceled}
	}
	return runs.Stopped{Work: runs.Work{Kind: runs.KindRun, ID: r.ID}, Run: r.Run}
}

// CancelRun cancels what has that id, and returns when its work has ended.
func (c *Client) CancelRun(ctx context.Context, id string, why api.Why) (run CanceledRuns, err error) {
	err = c.cancel(ctx, "/v1/runs/", id, why, &run)
	return run, err
}

// queryOf returns the query parameters that all cancels share. The claim travels in a header instead.
func (c *Client) queryOf(why api.Why) url.Values {
	if !c.IsInProcess() {
		why.Reason = fmt.Sprintf("%.1024s", why.Reason) // Other gateways refuse a longer one.
	}
	query := url.Values{"reason": {why.Reason}}
	if why.Kill {
		query.Set("kill", "true")
	}
	if why.Chain {
		query.Set("chain", "true")
	}
	if why.Tree {
		query.Set("tree", "true")
	}
	if why.Wave != "" {
		query.Set("wave", why.Wave)
	}
	return query
}

// delete sends a DELETE request. Status 202 also counts as success: the work is canceled, and still cleans up.
func (c *Client) delete(ctx context.Context, path string, query url.Values, into any) error {
	return c.call(ctx, request{method: http.MethodDelete, path: path, query: query, header: c.callHeader(ctx)}, into)
}

// cancel cancels the work with that id, below the path kind. If its stream is open, the same gateway gets the request.
func (c *Client) cancel(ctx context.Context, kind, id string, why api.Why, into any) error {
	r := request{method: http.MethodDelete, path: kind + url.PathEscape(id), query: c.queryOf(why), header: c.callHeader(ctx), work: id}
	return c.call(ctx, r, into)
}

// headerContext has the id of a request's work. A problem gets it as its Instance.
const headerContext = "X-Tandem-Context"

// A ConnectionError says that no gateway has answered, or that its answer was cut off.
type ConnectionError struct {
	Err            error
	MayHaveArrived bool // A gateway may have begun to do what was asked.
	IsLasting      bool // The address, a certificate or a login seems to be wrong, so waiting does not help.
}

// Error returns the text of Err.
func (e *ConnectionError) Error() string { return e.Err.Error() }

// Unwrap returns Err.
func (e *ConnectionError) Unwrap() error { return e.Err }

// notGatewayError returns the error for an answer that comes from another server, such as a proxy. Only after a 5xx may
// that server have passed the request on.
func (c *Client) notGatewayError(resp *http.Response) error {
	err := &ConnectionError{Err: fmt.Errorf("the answer of %s is not that of a gateway: %s", resp.Request.URL.Host, resp.Status)}
	switch status := resp.StatusCode; {
	case status >= 500:
		err.MayHaveArrived = true
	case status == http.StatusNotFound: // Some proxies answer so while they have no gateway.
		err.IsLasting = !c.hasAnswered.Load()
	default:
		err.IsLasting = status != http.StatusTooManyRequests && status != http.StatusRequestTimeout
	}
	return err
}

// unanswered returns the error for a request to host that has failed with err. isConnected says that it had a connection,
// so that it may have arrived. The address then counts as right from now on.
func (c *Client) unanswered(host string, err error, isConnected bool) error {
	if isConnected {
		c.Expect()
	} else {
		err = unconnectedError{err}
	}
	isUntrusted := errors.As(err, new(*tls.CertificateVerificationError)) || errors.As(err, new(tls.RecordHeaderError))
	return &ConnectionError{
		Err: fmt.Errorf("no gateway answers at %s: %w", host, err), MayHaveArrived: isConnected,
		IsLasting: isUntrusted || !c.isExpected.Load(),
	}
}

type request struct {
	method, path string
	query        url.Values
	header       http.Header
	body         []byte
	work         string // The id of the work that the request follows up on, if any.
	failover     string // The value of [webcore.HeaderFailover], or "".
	isForAnyPart bool   // At the API port of a server, the request does not ask for the gateway.
}

// call sends r, and decodes the answer into into.
func (c *Client) call(ctx context.Context, r request, into any) error {
	resp, _, err := c.send(ctx, r)
	if err != nil {
		return err
	}
	return c.decode(ctx, resp, into)
}

// decode reads the body of resp into into, and closes it.
func (c *Client) decode(ctx context.Context, resp *http.Response, into any) error {
	defer resp.Body.Close() //nolint:errcheck // Nothing was written.
	data, err := io.ReadAll(io.LimitReader(newProgressReader(ctx, resp.Body), maxAnswer))
	if err != nil {
		return &ConnectionError{Err: fmt.Errorf("the answer of the gateway at %s was cut off: %w", resp.Request.URL.Host, err), MayHaveArrived: true}
	}
	if json.Unmarshal(data, into) != nil {
		return c.notGatewayError(resp)
	}
	return nil
}

// sendTo sends r to the gateway at base, and returns the answer if its status is 200 or 202.
func (c *Client) sendTo(ctx context.Context, base string, r request) (*http.Response, error) {
	var isConnected atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(string) { isConnected.Store(false) }, // The transport tries again only if that is safe.
		GotConn: func(httptrace.GotConnInfo) { isConnected.Store(true) },
	})
	req, err := http.NewRequestWithContext(ctx, r.method, base+r.path, bytes.NewReader(r.body))
	if err != nil {
		return nil, err
	}
	watchUpload(req, r.body)
	req.URL.RawQuery = r.query.Encode()
	maps.Copy(req.Header, r.header)
	if c.claim != "" {
		req.Header.Set(web.HeaderAs, c.claim)
	}
	if series, ok := ctx.Value(seriesKey{}).(string); ok && req.Header.Get("X-Tandem-Parent") != "" {
		req.Header.Add(web.HeaderPrefer, series)
	}
	req.Header.Set(api.HeaderClient, release.Version)
	req.Header.Set(api.HeaderReads, tagged.FormatTags) // Commands show them to people. Programs replace this header.
	more, _ := ctx.Value(headerKey{}).(http.Header)
	maps.Copy(req.Header, more)
	if !r.isForAnyPart {
		req.Header.Set(web.HeaderPart, web.PartGateway)
	}
	c.stamp.AddTo(req)
	if r.failover != "" {
		req.Header.Set(webcore.HeaderFailover, r.failover)
	}
	if c.token != "" {
		req.Header.Set("Authorization", "Bearer "+c.token)
	}
	if c.IsInProcess() {
		resp, err := c.inProcess.RoundTrip(req)
		if err != nil {
			return nil, err
		}
		resp, err = c.checkStatus(resp)
		if p, ok := errors.AsType[*web.Problem](err); ok && isCanceled(ctx) && !tellsOfWork(p) {
			return nil, context.Cause(ctx)
		}
		return resp, err
	}
	resp, err := c.transport.RoundTrip(req) // It follows no redirect, which would turn the request into a GET.
	if err != nil {
		return nil, c.unanswered(req.URL.Host, err, isConnected.Load())
	}
	c.Expect()
	c.links.Note(resp)
	c.stamp.Note(resp)
	return c.checkStatus(resp)
}

// tellsOfWork reports whether p says which work a cancel has reached, or that work may go on. A user needs that even
// after Ctrl-C.
func tellsOfWork(p *web.Problem) bool { return p.Stopped != nil || lookup.IsUnanswered(p) }

// checkStatus returns resp if its status is 200 or 202. Otherwise it closes the body, and returns the problem in it.
func (c *Client) checkStatus(resp *http.Response) (*http.Response, error) {
	if resp.StatusCode == http.StatusOK || resp.StatusCode == http.StatusAccepted {
		c.hasAnswered.Store(true)
		return resp, nil
	}
	defer resp.Body.Close() //nolint:errcheck // Nothing was written.
	problem := new(web.Problem)
	if data, _ := io.ReadAll(io.LimitReader(resp.Body, maxAnswer)); json.Unmarshal(data, problem) == nil && problem.Code != "" {
		problem.Instance = cmp.Or(problem.Instance, resp.Header.Get(headerContext))
		return nil, problem
	}
	return nil, c.notGatewayError(resp)
}
