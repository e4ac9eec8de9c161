package client

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"github.com/tandem-actors/tandem/internal/serve/web"
)

// FailOverTo names further gateways of the same cluster. A request goes to the next one if it gets no connection, so it
// never arrives twice. URLs without https are left out, because nothing proves that they are of that cluster.
// FailOverTo must be called before the first request.
func (c *Client) FailOverTo(gateways []string) {
	c.further = nil
	for _, text := range gateways {
		if base, err := web.ParseBaseURL(text); err == nil && base.Scheme == "https" {
			c.further = append(c.further, strings.TrimRight(base.String(), "/"))
		}
	}
}

// hold sends all requests about the work with that id to the gateway at base, until release is called.
func (c *Client) hold(id, base string) (release func()) {
	c.holders.Store(id, base)
	return func() { c.holders.Delete(id) }
}

// send sends r to the first gateway that takes a connection, whose URL it returns. Later requests begin with that one.
// If none does, the error is that of the gateway that the user has named. A request about work that hold has tied to a
// gateway goes only there.
func (c *Client) send(ctx context.Context, r request) (resp *http.Response, base string, failure error) {
	if holder, ok := c.holders.Load(r.work); ok {
		base = holder.(string)
		resp, failure = c.sendTo(ctx, base, r)
		return resp, base, failure
	}
	all := append([]string{c.base}, c.further...)
	first := int(c.first.Load())
	for n := range all {
		i := (first + n) % len(all)
		resp, err := c.sendTo(ctx, all[i], r)
		if !errors.As(err, new(unconnectedError)) || errors.Is(ctx.Err(), context.Canceled) {
			return resp, all[i], err
		}
		c.first.CompareAndSwap(int32(i), int32((i+1)%len(all)))
		if ctx.Err() != nil {
			return nil, "", err
		}
		if i == 0 {
			failure = err
		}
	}
	return nil, "", failure
}

// An unconnectedError says that a request has got no connection, so that no byte of it was sent.
type unconnectedError struct{ error }

// Unwrap returns why there was no connection.
func (e unconnectedError) Unwrap() error { return e.error }
