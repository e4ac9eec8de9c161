package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/gateway"
)

// ForPrograms returns a client of [gateway.ForPrograms]. It need not be closed.
func ForPrograms(mayWait context.Context, n *cluster.Node) *Client {
	return &Client{base: "http://in-process", inProcess: gateway.ForPrograms(mayWait, n)}
}

// headerKey is the context key of [WithHeader].
type headerKey struct{}

// WithHeader returns a ctx whose requests also have the fields of h, in place of the client's claim or trace. So one
// client can act for many users at once.
func WithHeader(ctx context.Context, h http.Header) context.Context {
	return context.WithValue(ctx, headerKey{}, h)
}

// Await returns the state of a run when that has ended, or after wait. withTree also waits for its descendants.
func (c *Client) Await(ctx context.Context, run identity.UUID, wait time.Duration, withTree bool) (state gateway.RunState, err error) {
	query := url.Values{"wait": {seconds(wait.Seconds())}, "tree": {strconv.FormatBool(withTree)}}
	err = c.call(ctx, request{method: http.MethodGet, path: "/v1/runs/" + run.String(), query: query}, &state)
	return state, err
}
