// Package drain decides when a node of "tandem start" begins to drain, and how long its work may go on. SIGTERM begins a
// drain, and so does an operator on another machine, through [Ask].
package drain

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
)

// service is the name under which a node offers its [Drainer].
const service = "drain"

// begin is the only endpoint of the service. Its result is how long the node's work may still go on.
const begin = cluster.Func[Request, time.Duration]("begin")

// A Request asks a node to drain.
type Request struct {
	By     string         // The operator's name.
	Reason string         `cbor:",omitempty"`
	Grace  *time.Duration `cbor:",omitempty"` // How long work may go on. If nil, the node's own setting applies.
}

// String says who has asked, and why.
func (r Request) String() string {
	if r.Reason == "" {
		return "at the request of " + r.By
	}
	return "at the request of " + r.By + ": " + r.Reason
}

// Ask makes a node drain and then exit. It returns how long the node's work may still go on. If the node has no
// [Drainer], the error matches [cluster.ErrNotFound].
func Ask(ctx context.Context, from *cluster.Node, node identity.NodeID, r Request) (left time.Duration, err error) {
	return begin.Call(ctx, from.Internal(door.Key{}).Service(node, service), r)
}

// A Drainer drains one node. The deadline of a drain can only move closer, because a service manager may rely on it.
type Drainer struct {
	// Work drains the node once. It is [cluster.Node.Drain], unless the caller replaces it before Wait.
	Work func(context.Context) error

	grace time.Duration
	asked func(Request)
	moved chan struct{} // Has a value if the deadline has changed.

	mu       sync.Mutex // Guards the fields below.
	deadline time.Time  // Zero until the drain has begun.
	request  *Request   // The request that has set the deadline, or nil.
}

// Provide returns the Drainer of n, and lets other nodes reach it. grace is how long work may go on by default. asked is
// called for each request, and must lead to a call of [Drainer.Wait].
func Provide(n *cluster.Node, grace time.Duration, asked func(Request)) (*Drainer, error) {
	d := &Drainer{Work: n.Drain, grace: grace, asked: asked, moved: make(chan struct{}, 1)}
	return d, n.Internal(door.Key{}).Offer(service, begin.Serve(d.serve))
}

func (d *Drainer) serve(_ context.Context, r Request) (time.Duration, error) {
	// Set the deadline first, so that Wait finds it.
	left := d.limit(&r)
	d.asked(r)
	return left, nil
}

// Begin lets the node's work go on for the default time, or less if a drain has begun before.
func (d *Drainer) Begin() { d.limit(nil) }

// limit moves the deadline if r, which may be nil, asks for an earlier one. It returns the time that is left.
func (d *Drainer) limit(r *Request) time.Duration {
	grace := d.grace
	if r != nil && r.Grace != nil {
		grace = *r.Grace
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	now := time.Now()
	if deadline := now.Add(grace); d.deadline.IsZero() || deadline.Before(d.deadline) {
		d.deadline, d.request = deadline, r
		select {
		case d.moved <- struct{}{}:
		default:
		}
	}
	return max(d.deadline.Sub(now), 0)
}

// State reports whether a drain has begun, and returns the request that has set its deadline. That is nil after
// [Drainer.Begin].
func (d *Drainer) State() (begun bool, by *Request) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return !d.deadline.IsZero(), d.request
}

// Wait drains the node, and returns when its work has ended. If the deadline passes or ctx is done before that, the
// error says how much still runs. The drain must have begun.
func (d *Drainer) Wait(ctx context.Context) error {
	for since := time.Now(); ; {
		select {
		case <-d.moved: // The new deadline is read below.
		default:
		}
		d.mu.Lock()
		deadline := d.deadline
		d.mu.Unlock()
		late := fmt.Errorf("it did not end within %v", max(deadline.Sub(since), 0).Round(100*time.Millisecond))
		limited, stop := context.WithDeadlineCause(ctx, deadline, late)
		var err error
		var wg sync.WaitGroup
		wg.Go(func() { defer stop(); err = d.Work(limited) })
		select {
		case <-limited.Done():
			wg.Wait()
			return err
		case <-d.moved:
			stop()
			wg.Wait()
		}
	}
}
