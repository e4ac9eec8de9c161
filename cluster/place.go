package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/engine"
	"github.com/tandem-actors/tandem/internal/actor/entity"
	"github.com/tandem-actors/tandem/internal/actor/nurseries"
	"github.com/tandem-actors/tandem/internal/actor/shutdown"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/protocol/calls"
)

// A Place says where an actor runs. The zero Place is the node of the nursery.
//
// With Node, Label or Any, the actor runs on a node that has the kind in its Config and allows the
// caller to start it. If there are several, it is the one with the fewest actors and tasks. An
// actor that starts again may do so on another of them.
type Place struct {
	// Node is the name of the node.
	Node string

	// Label is one of the Labels in the node's Config.
	Label string

	// Any stands for any node that has the kind, including this one.
	Any bool

	// Process gives the actor a process of its own on this machine; see [RunChild]. It excludes
	// Node, Label and Any. The node must have joined a cluster over NATS.
	//
	// On Linux, a program with such actors also adopts and reaps orphaned descendants, until its
	// node closes. Meanwhile it reaps every dead child that was not started with package os and
	// has not been waited for within 20 milliseconds. A library that forks by itself, such as C
	// code, may therefore find that its child is gone.
	Process bool

	// Env is added to the environment of the process.
	Env []string

	// Output gets what the process writes to its standard output and error, a line at a time. If
	// nil, that goes to the standard output and error of this process. Write must not block.
	Output io.Writer
}

func (p Place) isElsewhere() bool { return p.Node != "" || p.Label != "" || p.Any }

// A candidate is a host that has reported its condition.
type candidate struct {
	*Portal
	condition
}

// elsewhere runs an actor on a node that fits place, until ctx is done or the actor ends. If there is no such
// node, it waits up to timeout for one.
func (nu *Nursery) elsewhere(ctx context.Context, name string, kind Kind, place Place, timeout time.Duration, up func(identity.ActorID)) error {
	n := nu.node
	for since, pause := time.Now(), 50*time.Millisecond; ; {
		fitting, err := n.candidates(ctx, kind.Name, place)
		if err == nil {
			if err = nu.onBest(ctx, fitting, name, kind, up); !errors.Is(err, ErrDraining) {
				return err
			}
			continue
		}
		left := timeout - time.Since(since)
		if timeout <= 0 || left <= 0 || n.engine.IsClosed() {
			return err
		}
		if sleep.For(ctx, min(pause, left)) != nil {
			return context.Cause(ctx)
		}
		pause = min(2*pause, time.Second)
	}
}

// onBest runs an actor on the candidate with the least load. If the actor ends because of that node,
// the error is a [*nurseries.Departure].
func (nu *Nursery) onBest(ctx context.Context, fitting []candidate, name string, kind Kind, up func(identity.ActorID)) error {
	n := nu.node
	host, arrived := n.orders.choose(fitting)
	defer arrived()
	var failure error // The context's own failure, without errors that this side adds.
	needs, err := nu.on(ctx, host.OnEnd(func(s State) { failure = s.Failure }), name, kind, 0, func(id identity.ActorID) {
		arrived()
		up(id)
	})
	node := host.id.Node
	if err == nil || node == n.ID().Node {
		return err
	}
	left := &nurseries.Departure{Err: err}
	if c := closedBy(failure, node); c != nil {
		left.IsPlanned = engine.IsDrain(c)
		return left
	}
	_, isLost := failure.(*LinkLost) //nolint:errorlint // A wrapped one is a failure of the actor.
	if isUnanswered := failure == nil && errors.As(err, new(*TooSlow)); !isLost && !isUnanswered {
		return err
	}
	if !n.engine.Links.HasExited(node.UUID) {
		left.Fence = shutdown.Clamp(host.Lease) + max(needs, n.cfg.CancelGrace)
	}
	return left
}

// closedBy returns the cancel with which a node that drains or closes has ended an actor, or nil. The
// actor may have added failures of its own while it ended.
func closedBy(err error, node identity.NodeID) *Canceled {
	switch e := err.(type) { //nolint:errorlint // The error is unwrapped, as it came from the wire.
	case *Canceled:
		if nurseries.IsClosing(e) && e.Canceller.UUID == node.UUID {
			return e
		}
	case *RemoteError:
		for _, member := range e.Members {
			if c := closedBy(member, node); c != nil {
				return c
			}
		}
	}
	return nil
}

// orders counts, for each host, the actors that this node is starting there and that are not up yet. This keeps
// actors that start at the same time, as after a drain, from all going to the same node.
type orders struct {
	mu   sync.Mutex // Guards open.
	open map[identity.UUID]int
}

// choose returns the candidate with the least load, and counts an order for it until done is first called.
func (o *orders) choose(fitting []candidate) (best candidate, done func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	// Each order will add an actor and the task that holds it.
	load := func(c candidate) int { return c.Load + 2*o.open[c.id.UUID] }
	best = slices.MinFunc(fitting, func(a, b candidate) int { return cmp.Compare(load(a), load(b)) })
	if o.open == nil {
		o.open = make(map[identity.UUID]int)
	}
	id := best.id.UUID
	o.open[id]++
	return best, sync.OnceFunc(func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		if o.open[id]--; o.open[id] == 0 {
			delete(o.open, id)
		}
	})
}

// candidates returns the hosts of kind that fit p. It is an error if there are none.
func (n *Node) candidates(ctx context.Context, kind string, p Place) (fitting []candidate, err error) {
	hosts, err := n.FindAll(ctx, entity.HostName(kind))
	if err != nil {
		return nil, err
	}
	hosts = slices.DeleteFunc(hosts, func(h *Portal) bool { return p.Node != "" && h.id.Node.Name != p.Node })
	for i, c := range n.examine(ctx, hosts) {
		if c != nil && (p.Label == "" || slices.Contains(c.Labels, p.Label)) {
			fitting = append(fitting, candidate{hosts[i], *c})
		}
	}
	switch {
	case fitting != nil:
		return fitting, nil
	case ctx.Err() != nil: // A host that has not answered yet might fit.
		return nil, context.Cause(ctx)
	}
	wanted := "node"
	if p.Node != "" {
		wanted += " " + p.Node
	}
	if p.Label != "" {
		wanted += " with label " + p.Label
	}
	return nil, fmt.Errorf("%w: no %s starts actors of kind %q: one needs it in Config.Kinds, with an Allow such as cluster.AllowAll", ErrNotFound, wanted, kind)
}

// on asks host to run an actor, which lives until ctx is done or it ends by itself. more is the time that the
// caller needs after the actor has ended. on returns how long the actor may take to end, as last reported by the
// host.
func (nu *Nursery) on(ctx context.Context, host *Portal, name string, kind Kind, more time.Duration, up func(identity.ActorID)) (needs time.Duration, err error) {
	_, err = ordering.Open(calls.Unrecorded(ctx), host, order{Kind: kind.Name, Name: name, Arg: kind.arg}, func(ctx context.Context, c *Parent[None, time.Duration, None], a arrival) error {
		grow := func(d time.Duration) {
			needs = max(needs, shutdown.Clamp(d))
			d = needs + nu.node.cfg.CancelGrace
			c.s.AsParent().Raise(d)
			nu.scope.Needs.Raise(d + more)
		}
		grow(a.Needs)
		up(a.Actor)
		defer nu.node.engine.OnDrain(func() { _ = c.Send(ctx, None{}) })() // Send fails only if the context does.
		for d, err := range c.All(ctx) {
			if err != nil {
				return err
			}
			if d == 0 {
				c.s.HoldActor()
				continue
			}
			grow(d)
		}
		return nil
	})
	return needs, err
}

// examiners is how many hosts are asked at a time.
const examiners = 16

// examine asks hosts for their condition. The entry is nil for a host that does not answer.
func (n *Node) examine(ctx context.Context, hosts []*Portal) []*condition {
	all := make([]*condition, len(hosts))
	room := make(chan struct{}, examiners)
	_ = n.Nursery(ctx, func(_ context.Context, nursery *Nursery) error {
		for i, h := range hosts {
			nursery.Go(func(ctx context.Context) error {
				room <- struct{}{}
				defer func() { <-room }()
				ctx, cancel := context.WithTimeout(ctx, n.cfg.CancelGrace)
				defer cancel()
				if c, err := examination.Call(ctx, h, None{}); err == nil {
					all[i] = &c
				}
				return nil
			})
		}
		return nil
	})
	return all
}
