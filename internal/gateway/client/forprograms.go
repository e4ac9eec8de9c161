package client

import (
	"bufio"
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/runproto/attempt"
)

// headerKey is the context key of [WithHeader].
type headerKey struct{}

// WithHeader returns a ctx whose requests also have the fields of h, in place of the client's claim or trace. So one
// client can act for many users at once.
func WithHeader(ctx context.Context, h http.Header) context.Context {
	return context.WithValue(ctx, headerKey{}, h)
}

// Await returns the state of a run when that has ended, or after wait. withTree also waits for its descendants.
func (c *Client) Await(ctx context.Context, run identity.UUID, wait time.Duration, withTree bool) (state api.RunState, err error) {
	query := url.Values{"wait": {seconds(wait.Seconds())}, "tree": {strconv.FormatBool(withTree)}}
	err = c.call(ctx, request{method: http.MethodGet, path: "/v1/runs/" + run.String(), query: query}, &state)
	return state, err
}

// A page of [Client.ReadAfter] ends before it exceeds afterPage bytes, or after afterPageTime. It has at least one line.
const (
	afterPage     = 512 << 10
	afterPageTime = 5 * time.Second
)

// ReadAfter returns the next lines of what a run has waited for. Only a client of the gateway for programs can do that.
func (c *Client) ReadAfter(ctx context.Context, a *attempt.Awaited, part string, from int) (page []byte, _ error) {
	query := url.Values{"awaited": {string(must.Get(json.Marshal(a)))}, "part": {part}, "from": {strconv.Itoa(from)}}
	resp, _, err := c.send(ctx, request{method: http.MethodGet, path: attempt.AfterPath, query: query})
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close() //nolint:errcheck // Nothing was written.
	lines, begun := bufio.NewReader(resp.Body), time.Now()
	page, err = lines.ReadBytes('\n')
	for err == nil && len(page) < afterPage && time.Since(begun) < afterPageTime {
		line, cut := lines.ReadBytes('\n')
		if cut != nil || len(page)+len(line) > afterPage {
			break
		}
		page = append(page, line...)
	}
	return page, err
}
