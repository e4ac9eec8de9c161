package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/codec/value"
)

// A Middleware runs around each call, message, task and run, within its turn; see [Config.Middleware]. It calls next
// once, with a ctx derived from its own, or refuses by returning an error. For a task, next returns when that has ended.
//
// Its error or panic counts as the endpoint's. It cannot make up a result or run the endpoint again: nil without a
// successful next, and a second next, are an [ErrMisuse]. If it recovers a panic of the endpoint, the actor goes on with
// its state as the panic left it.
type Middleware func(ctx context.Context, call CallInfo, next func(context.Context) error) error

// CallInfo describes the work that a [Middleware] surrounds. For rights, use the name of Caller up to the first slash:
// that is its owner, and the client of a gateway can choose the rest.
type CallInfo struct {
	Actor, Caller identity.ActorID
	Endpoint      string
	_             [0]func()
}

// served returns the endpoints of a user's actor without their types, and within the middleware of n.
func (n *Node) served(endpoints []Endpoint) []driver.Endpoint {
	all := plain(endpoints)
	for i, e := range all {
		// A job of a pool needs a context of its own, whose id it has.
		// And a batch must not hide an internal endpoint from a gateway.
		all[i].TakesBatches = !e.TakesJSON && !strings.HasPrefix(e.Name, "pool:")
	}
	if len(n.cfg.Middleware) == 0 {
		return all
	}
	for i, e := range all {
		if e.Task != nil {
			all[i].Task = withMiddleware(n, e.Name, e.TakesJSON, e.Task)
		} else {
			all[i].Func = withMiddleware(n, e.Name, e.TakesJSON, e.Func)
		}
	}
	return all
}

// withMiddleware returns a function that runs endpoint within the middleware of n.
func withMiddleware[P driver.Peer](n *Node, name string, wantsJSON bool, endpoint func(context.Context, P, []byte) ([]byte, error)) func(context.Context, P, []byte) ([]byte, error) {
	return func(ctx context.Context, peer P, arg []byte) ([]byte, error) {
		if wantsJSON && value.HasJSONForm(arg) { // No handler runs: the endpoint only asks for the call again, in JSON.
			return endpoint(ctx, peer, arg)
		}
		c := &wrappedCall{ended: make(chan struct{}), endpoint: func(ctx context.Context) ([]byte, error) { return endpoint(ctx, peer, arg) }}
		c.info = CallInfo{Caller: any(peer).(interface{ Peer() identity.ActorID }).Peer(), Endpoint: name}
		c.info.Actor, _ = Self(ctx)
		return c.outcome(n, c.run(ctx, n.cfg.Middleware))
	}
}

// A wrappedCall is one call on its way through the middleware.
type wrappedCall struct {
	info     CallInfo
	endpoint func(context.Context) ([]byte, error)

	isTaken atomic.Bool   // The endpoint has begun, or the middleware has returned.
	ended   chan struct{} // Closed when the endpoint has ended, and the fields below are set.

	hasBegun     bool
	hasSucceeded bool
	result       []byte
	err          error // That of the endpoint.
}

// run returns the error of the middleware. If that has left the endpoint running on another goroutine, run waits for it,
// because the next turn must not begin.
func (c *wrappedCall) run(ctx context.Context, all []Middleware) (err error) {
	err = errMiddlewarePanic // Unless it returns.
	defer func() {
		if c.isTaken.Swap(true) {
			<-c.ended
		}
		// A middleware may commit what the handler has prepared, so its failure means that the work is not done.
		if c.hasSucceeded && err != nil {
			noteReturn(ctx, err)
		}
	}()
	return c.next(ctx, all)
}

var errMiddlewarePanic = errors.New("a middleware has panicked")

// next calls the first of rest, or the endpoint if there is none.
func (c *wrappedCall) next(ctx context.Context, rest []Middleware) error {
	if len(rest) > 0 {
		return rest[0](ctx, c.info, func(ctx context.Context) error { return c.next(ctx, rest[1:]) })
	}
	if c.isTaken.Swap(true) {
		return fmt.Errorf("%w: a middleware of endpoint %q has called next twice, or after it had returned", ErrMisuse, c.info.Endpoint)
	}
	defer close(c.ended)
	c.hasBegun = true
	c.result, c.err = c.endpoint(ctx)
	c.hasSucceeded = c.err == nil
	return c.err
}

// outcome returns what the caller gets after the middleware has returned err.
func (c *wrappedCall) outcome(n *Node, err error) ([]byte, error) {
	switch {
	case err == nil && c.hasSucceeded:
		return c.result, nil
	case err == nil && c.err != nil: // The failure is only text, so that it cannot pass as a refusal.
		const text = "%w: a middleware of endpoint %q has returned nil, but must return an error if next does: %s"
		return nil, fmt.Errorf(text, ErrMisuse, c.info.Endpoint, fault.Sane(c.err).Error())
	case err == nil && c.hasBegun:
		return nil, fmt.Errorf("%w: a middleware of endpoint %q has recovered its panic, and must then return an error", ErrMisuse, c.info.Endpoint)
	case err == nil:
		const text = "%w: a middleware of endpoint %q has returned nil without a result: call next, or return an error"
		return nil, fmt.Errorf(text, ErrMisuse, c.info.Endpoint)
	case c.hasBegun && addsRefusal(fault.Sane(err), fault.Sane(c.err)): // The caller would have the work done again.
		return nil, n.engine.AsNode(err)
	}
	return nil, err
}

// addsRefusal reports whether outer says that nothing has run, other than by passing inner on.
func addsRefusal(outer, inner error) bool {
	isRefusal := func(err error) bool { return errors.Is(err, ErrBusy) || errors.Is(err, ErrDraining) }
	return isRefusal(outer) && (!isRefusal(inner) || !errors.Is(outer, inner))
}

func checkMiddleware(all []Middleware) error {
	for i, m := range all {
		if m == nil {
			return fmt.Errorf("%w: Middleware[%d] is nil", ErrMisuse, i)
		}
	}
	return nil
}
