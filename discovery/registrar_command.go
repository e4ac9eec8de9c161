package discovery

import (
	"context"
	"errors"
	"fmt"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
)

// ErrAlive means that a node was not evicted because it answered a probe.
var ErrAlive = errors.New("the node answers")

// An EvictTarget says which instance of a node to evict.
type EvictTarget struct {
	Node   identity.UUID
	Force  bool   // evict without probing the node, even if evictions are suspended
	By     string // who ordered the eviction; if empty, the registrar's name
	Reason string // if empty, the result of the probe
}

// An EvictResult says what was evicted.
type EvictResult struct {
	Node   identity.NodeID `json:"node"`
	Actors int             `json:"actors"`
}

// Evict ends the registration of a node that does not answer, at all registrars. If the node
// answers, the error is [ErrAlive]. If it is unknown or evicted already, the error is
// [fault.ErrNotFound]. If this registrar is degraded and cannot tell, the error says why. With
// Force, the node is not asked: if it is alive, it refutes its eviction and is back within a
// moment.
func (r *Registrar) Evict(ctx context.Context, t EvictTarget) (EvictResult, error) {
	result, err := r.command(ctx, command{evict: &t})
	if err != nil {
		return EvictResult{}, fmt.Errorf("evict node %v: %w", t.Node, err)
	}
	return result, nil
}

// Drain prepares the registrar for shutdown. The registrar stops being ready, leaves queries and evictions to the
// other registrars, and tells them that it is leaving. It still replicates registrations and serves lists. Drain
// returns when no more queries arrive, or with an error if ctx is done first. It may be called twice. Call Close
// next.
func (r *Registrar) Drain(ctx context.Context) error {
	r.leaveQueries()
	r.stopDirectory()
	_, err := r.command(ctx, command{}) // A command without an eviction drains the core.
	if err == nil {
		// After Flush, the broker knows that this registrar takes no more queries.
		err = r.cfg.Bus.Flush(ctx)
	}
	if err != nil {
		return fmt.Errorf("drain registrar: %w", err)
	}
	return nil
}

// command passes a command to the core and returns its result. If ctx ends first, the command still runs. The channel
// has room for its result, so that the loop does not block.
func (r *Registrar) command(ctx context.Context, c command) (EvictResult, error) {
	type outcome struct {
		result EvictResult
		err    error
	}
	finished := make(chan outcome, 1)
	c.finish = func(result EvictResult, err error) { finished <- outcome{result, err} }
	if !r.submit(input{command: &c}) {
		return EvictResult{}, fault.ErrClosed
	}
	select {
	case o := <-finished:
		return o.result, o.err
	case <-ctx.Done():
		return EvictResult{}, context.Cause(ctx)
	case <-r.done.Done():
		return EvictResult{}, fault.ErrClosed
	}
}
