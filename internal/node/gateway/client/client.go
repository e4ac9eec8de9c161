// Package client cancels work through the HTTP API of a gateway, for node cancel --gateway.
package client

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/tandem-actors/tandem/internal/node/gateway"
	"github.com/tandem-actors/tandem/internal/web"
	"github.com/tandem-actors/tandem/journal"
)

// maxAnswer is how many bytes of an answer a Client reads.
const maxAnswer = 16 << 20

// A Client cancels work through a gateway, in the name that its token proves. If the gateway
// refuses, the error is a [*web.Problem].
type Client struct {
	base, claim, token string
	transport          http.Transport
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
		transport: http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true},
	}, nil
}

// Authorize sets the token that the client sends. It drops a claim that only repeats the token's name. A token begins
// with its name and a tilde, and such a claim would make the canceller alice/alice.
func (c *Client) Authorize(token string) {
	if c.token = token; strings.HasPrefix(token, c.claim+"~") {
		c.claim = ""
	}
}

// Trust sets how the client verifies certificates. If cfg is nil, it uses the system's roots.
func (c *Client) Trust(cfg *tls.Config) { c.transport.TLSClientConfig = cfg }

// CancelActor cancels the newest actor of that name, or all of them.
func (c *Client) CancelActor(ctx context.Context, name string, all bool, why gateway.Why) (answer gateway.Canceled, err error) {
	query := queryOf(why)
	if all {
		query.Set("all", "true")
	}
	err = c.delete(ctx, "/v1/actors/"+url.PathEscape(name), query, &answer)
	return answer, err
}

// CancelID cancels the request, context or actor with that id.
func (c *Client) CancelID(ctx context.Context, id string, why gateway.Why) (answer gateway.Canceled, err error) {
	err = c.delete(ctx, "/v1/contexts/"+url.PathEscape(id), queryOf(why), &answer)
	return answer, err
}

// CancelOwner cancels all work of owner.
func (c *Client) CancelOwner(ctx context.Context, owner string, why gateway.Why) (answer gateway.CanceledWork, err error) {
	query := queryOf(why)
	query.Set("by", owner)
	err = c.delete(ctx, "/v1/contexts", query, &answer)
	return answer, err
}

// CancelRun cancels a run, and returns it when it has ended.
func (c *Client) CancelRun(ctx context.Context, id string, why gateway.Why) (run journal.Run, err error) {
	err = c.delete(ctx, "/v1/runs/"+url.PathEscape(id), queryOf(why), &run)
	return run, err
}

// queryOf returns the query parameters that all cancels share. The claim travels in a header instead.
func queryOf(why gateway.Why) url.Values {
	query := url.Values{"reason": {why.Reason}}
	if why.Kill {
		query.Set("kill", "true")
	}
	return query
}

// delete sends a DELETE request, and decodes a successful answer into into. Status 202 also counts as success: the work
// is canceled, and still cleans up. An answer that is neither a result nor a problem comes from another server, such as
// a proxy.
func (c *Client) delete(ctx context.Context, path string, query url.Values, into any) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodDelete, c.base+path+"?"+query.Encode(), nil)
	if err != nil {
		return err
	}
	req.Header.Set(web.HeaderFor, c.claim)
	if c.token != "" {
		req.Header.Set("Authorization", "Bearer "+c.token)
	}
	resp, err := c.transport.RoundTrip(req) // It follows no redirect, which would turn DELETE into GET.
	if err != nil {
		return fmt.Errorf("no gateway answers at %s: %w", req.URL.Host, err)
	}
	defer resp.Body.Close() //nolint:errcheck // Nothing was written.
	body, problem := json.NewDecoder(io.LimitReader(resp.Body, maxAnswer)), new(web.Problem)
	switch ok := resp.StatusCode == http.StatusOK || resp.StatusCode == http.StatusAccepted; {
	case ok && body.Decode(into) == nil:
		return nil
	case !ok && body.Decode(problem) == nil && problem.Code != "":
		return problem
	}
	return fmt.Errorf("the answer of %s is not that of a gateway: %s", req.URL.Host, resp.Status)
}
