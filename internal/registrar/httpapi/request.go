package httpapi

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/tandem-actors/tandem/internal/base/address"
	"github.com/tandem-actors/tandem/internal/link/webcore"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// noCache in the header Cache-Control asks for a fresh answer.
const noCache = "no-cache"

// A request describes one HTTP request of a Client.
type request struct {
	method   string
	path     string
	query    url.Values
	body     []byte
	accept   string // If empty, JSON.
	fresh    bool   // ask for an answer that is not cached
	mayLeave bool   // see [webcore.HeaderFailover]
	mustStay bool   // it is about the registrar that gets it, so no healthy one may take its place
	// timeout is how long the answer may take to begin, if ctx has no deadline.
	timeout time.Duration
}

// get returns the answer to a GET request.
func get[T any](ctx context.Context, c *Client, path string, query url.Values) (T, error) {
	return ask[T](ctx, c, request{method: http.MethodGet, path: path, query: query})
}

// submit returns the answer to a POST request with that body.
func submit[T any](ctx context.Context, c *Client, path string, body any) (v T, err error) {
	text, err := json.Marshal(body)
	if err != nil {
		return v, fmt.Errorf("encode request: %w", err)
	}
	return ask[T](ctx, c, request{method: http.MethodPost, path: path, body: text})
}

// ask sends r, and decodes the JSON answer. An answer that cannot be decoded counts as an unreachable registrar, unless
// the end of ctx cut it short.
func ask[T any](ctx context.Context, c *Client, r request) (v T, err error) {
	body, base, err := c.open(ctx, r)
	if err != nil {
		return v, err
	}
	defer body.Close() //nolint:errcheck // Nothing was written.
	if err := json.NewDecoder(io.LimitReader(body, maxAnswer)).Decode(&v); err != nil {
		if ctx.Err() != nil {
			return v, fmt.Errorf("ask %s: %w", base, context.Cause(ctx))
		}
		return v, &UnreachableError{URL: base, Err: fmt.Errorf("decode answer: %w", err)}
	}
	return v, nil
}

// open sends r to the registrars in turn, and returns the body and the address of the first that succeeds. It starts
// with the one that answered last, and gives each an equal share of the remaining time.
//
// Any status but 503 is final. A request other than GET moves on only if it was never sent or was refused, because it must
// not take effect twice. If all fail, a timeout or a 503 is reported in preference to a connection error, which would
// suggest that no registrar is running.
func (c *Client) open(ctx context.Context, r request) (body io.ReadCloser, from string, err error) {
	var slowOrBusy error
	var tried []string
	deadline, ok := ctx.Deadline()
	if !ok {
		deadline = time.Now().Add(cmp.Or(r.timeout, idleTimeout))
	}
	var urls []string
	for _, base := range c.bases {
		urls = append(urls, strings.TrimRight(base.String(), "/"))
	}
	var outcome web.Outcome
	c.failover.Do(ctx, c.http.Transport, urls, func(try web.Try) web.Outcome {
		r.mayLeave = try.MayLeave && !r.mustStay
		from = redactedURL(c.bases[try.Server])
		tried = append(tried, from)
		body, err = c.try(ctx, c.bases[try.Server], r, deadline, try.Left)
		outcome = outcomeOf(r.method, err)
		if outcome == web.Refused && r.mustStay {
			outcome = web.Final
		}
		if outcome == web.Refused && try.MayLeave {
			c.http.CloseIdleConnections() // They may lead to the same server.
		} else if !errors.As(err, new(*UnreachableError)) {
			slowOrBusy = cmp.Or(slowOrBusy, err)
		}
		return outcome
	})
	if outcome == web.Final || ctx.Err() != nil {
		return body, from, err
	}
	if unreachable, ok := errors.AsType[*UnreachableError](err); ok && slowOrBusy == nil {
		return nil, "", &UnreachableError{URL: strings.Join(tried, ", "), Err: unreachable.Err}
	}
	return nil, "", cmp.Or(slowOrBusy, err)
}

// outcomeOf says whether a request with that method may go to another registrar after err, which may be nil.
func outcomeOf(method string, err error) web.Outcome {
	status, isStatus := errors.AsType[*StatusError](err)
	switch {
	case err == nil, isStatus && status.Status != http.StatusServiceUnavailable:
		return web.Final
	case isStatus && status.Type == "urn:tandem:"+webcore.CodeCannotServe:
		return web.Refused
	case method == http.MethodGet, errors.As(err, new(unsentError)):
		return web.Unreached
	}
	return web.Final
}

// try sends r to the registrar at base, and returns the body of a successful answer of the expected type. The deadline
// applies only until the answer begins, so streams can last longer. Closing the body ends the request.
//
// The time is divided among the registrars that are left. A change that was sent goes to no other, so it gets all of it.
func (c *Client) try(ctx context.Context, base *url.URL, r request, deadline time.Time, left int) (body io.ReadCloser, err error) {
	ctx, stop := context.WithCancelCause(ctx)
	defer func() {
		if err != nil {
			stop(nil)
		}
	}()
	timer := time.AfterFunc(time.Until(deadline)/time.Duration(left), func() { stop(context.DeadlineExceeded) })
	defer timer.Stop()
	var isConnected atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) {
		isConnected.Store(true)
		if r.method != http.MethodGet {
			timer.Reset(time.Until(deadline))
		}
	}})
	u := base.JoinPath(r.path)
	u.RawQuery = r.query.Encode()
	req, err := http.NewRequestWithContext(ctx, r.method, u.String(), bytes.NewReader(r.body))
	if err != nil {
		return nil, fmt.Errorf("ask %s: %w", redactedURL(base), err)
	}
	accept := cmp.Or(r.accept, web.JSON)
	req.Header.Set("Accept", accept)
	if r.body != nil {
		req.Header.Set("Content-Type", web.JSON)
	}
	c.stamp.AddTo(req)
	if r.mayLeave {
		req.Header.Set(webcore.HeaderFailover, "true")
	}
	if r.fresh {
		req.Header.Set("Cache-Control", noCache)
	}
	if c.token != "" {
		req.Header.Set("Authorization", "Bearer "+c.token)
	}
	resp, err := c.http.Do(req)
	if err != nil {
		err = transportError(ctx, base, err)
		if !isConnected.Load() {
			err = unsentError{err}
		}
		return nil, err
	}
	// Remember the address of the dashboard, if the response names it.
	c.links.Note(resp)
	c.stamp.Note(resp)
	mediaType, _, _ := mime.ParseMediaType(resp.Header.Get("Content-Type"))
	if resp.StatusCode == http.StatusOK && mediaType == accept {
		return &answerBody{resp.Body, stop}, nil
	}
	defer resp.Body.Close() //nolint:errcheck // Nothing was written.
	return nil, responseError(base, resp, mediaType)
}

// An unsentError says that a request has got no connection.
type unsentError struct{ error }

// Unwrap returns why there was none.
func (e unsentError) Unwrap() error { return e.error }

// An answerBody ends its request when it is closed.
type answerBody struct {
	io.ReadCloser
	stop context.CancelCauseFunc
}

// Close implements [io.Closer].
func (b *answerBody) Close() error {
	defer b.stop(nil)
	return b.ReadCloser.Close()
}

// redactedURL returns a registrar's address without secrets, for use in messages.
func redactedURL(base *url.URL) string { return address.Hide(base.String()) }

// responseError converts an unsuccessful response with the media type kind to an error. A problem document becomes a
// [*StatusError]. Anything else is not from a registrar's API, and becomes an [*UnreachableError]. A 400 without a type
// is how Go's TLS server answers plain HTTP.
func responseError(base *url.URL, resp *http.Response, kind string) error {
	var problem huma.ErrorModel
	if err := json.NewDecoder(io.LimitReader(resp.Body, maxLine)).Decode(&problem); err != nil || kind != web.ProblemJSON {
		why := fmt.Errorf("the answer is %s, %q, not from a registrar", resp.Status, kind)
		if resp.StatusCode == http.StatusBadRequest && kind == "" && base.Scheme == "http" {
			why = errors.New("it does not accept plain HTTP; the address of a registrar with a certificate begins with https")
		}
		return &UnreachableError{URL: redactedURL(base), Err: why}
	}
	for _, detail := range problem.Errors {
		problem.Detail += "; " + detail.Error()
	}
	return &StatusError{resp.StatusCode, problem.Type, problem.Detail, resp.Header.Get(headerDegraded)}
}

// transportError converts the error of a request that got no response. If ctx ended and the error is not from dialing,
// the registrar may only be slow, so the result wraps the cause of ctx. Otherwise it is an [*UnreachableError].
func transportError(ctx context.Context, base *url.URL, err error) error {
	if wrapped, ok := errors.AsType[*url.Error](err); ok {
		// Drop the wrapper, whose text would repeat the address.
		err = wrapped.Err
	}
	op, ok := errors.AsType[*net.OpError](err)
	if dialing := ok && op.Op == "dial"; dialing || ctx.Err() == nil {
		return &UnreachableError{URL: redactedURL(base), Err: err}
	}
	return fmt.Errorf("ask %s: %w", redactedURL(base), context.Cause(ctx))
}
