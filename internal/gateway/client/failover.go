package client

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/internal/link/webcore"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// FailOverTo names further gateways of the same cluster. A request goes to the next one if it gets no connection or is
// refused, so it never runs twice. URLs without https are left out, because nothing proves that they are of that cluster.
func (c *Client) FailOverTo(gateways []string) {
	var further []string
	for _, text := range gateways {
		if base, err := web.ParseBaseURL(text); err == nil && base.Scheme == "https" {
			further = append(further, strings.TrimRight(base.String(), "/"))
		}
	}
	preferred := c.Preferred()
	c.further.Store(&further)
	c.Prefer(preferred) // Its place in the list may be another now.
}

// WatchServers lets s notice when the servers change. It must be called before the first request.
func (c *Client) WatchServers(s *webcore.ListStamp) { c.stamp = s }

// hold sends all requests about the work with that id to the gateway at base, until release is called.
func (c *Client) hold(id, base string) (release func()) {
	c.holders.Store(id, base)
	return func() { c.holders.Delete(id) }
}

// send sends r to the first gateway that can serve, whose URL it returns. Later requests begin with that one.
// If none takes a connection, the error is that of the gateway that the user has named. A request about work that hold
// has tied to a gateway goes only there.
func (c *Client) send(ctx context.Context, r request) (resp *http.Response, base string, failure error) {
	if holder, ok := c.holders.Load(r.work); ok {
		base = holder.(string)
		resp, failure = c.sendTo(ctx, base, r)
		return resp, base, failure
	}
	all := c.gateways()
	c.failover.Do(ctx, &c.transport, all, func(try web.Try) web.Outcome {
		r.failover = c.failoverFor(try)
		base = all[try.Server]
		var err error
		resp, err = c.sendTo(ctx, base, r) //nolint:bodyclose // The caller does.
		switch {
		case webcore.IsCannotServe(err):
			failure = err
			if r.failover != "" {
				c.transport.CloseIdleConnections() // They may lead to the same server.
			}
			if r.failover == webcore.FailoverLater {
				return web.SentOn
			}
			return web.Refused
		case !errors.As(err, new(unconnectedError)) || isCanceled(ctx):
			failure = err
			return web.Final
		case ctx.Err() != nil, try.Server == 0 && failure == nil:
			failure = err
		}
		return web.Unreached
	})
	return resp, base, failure
}

// failoverFor returns the value of [webcore.HeaderFailover] for a try, or "".
func (c *Client) failoverFor(try web.Try) string {
	switch {
	case c.IsInProcess():
		return ""
	case try.MayLeave:
		return "true"
	case try.MayLeaveLater:
		return webcore.FailoverLater
	default:
		return ""
	}
}

func (c *Client) gateways() []string {
	all := []string{c.base}
	if further := c.further.Load(); further != nil {
		all = append(all, *further...)
	}
	return all
}

// Prefer makes requests try that gateway first, if the client knows it.
func (c *Client) Prefer(gateway string) {
	c.failover.First.Store(int32(max(0, slices.Index(c.gateways(), gateway))))
}

// Preferred returns the further gateway that requests try first, or "" for the client's own.
func (c *Client) Preferred() string {
	all := c.gateways()
	if first := int(c.failover.First.Load()) % len(all); first > 0 {
		return all[first]
	}
	return ""
}

// An unconnectedError says that a request has got no connection, so that no byte of it was sent.
type unconnectedError struct{ error }

// Unwrap returns why there was no connection.
func (e unconnectedError) Unwrap() error { return e.error }

// isCanceled reports whether ctx has ended for another cause than a deadline. That says nothing about a gateway.
func isCanceled(ctx context.Context) bool {
	return errors.Is(ctx.Err(), context.Canceled) && !errors.Is(context.Cause(ctx), context.DeadlineExceeded)
}
