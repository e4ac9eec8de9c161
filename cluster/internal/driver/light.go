package driver

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/cluster/internal/endings"
	"github.com/tandem-actors/tandem/cluster/internal/stacks"
	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/identity"
)

// A Light is a call within a node that has no sides yet. Most such calls return a result before anybody
// has canceled, listed or awaited them, and never need any.
//
// That is all that a Light can do. For anything else it expands: it gets the twins that it would have
// had from the start, and they take over. So the rules of contexts are written only once. Every
// heartbeat expands all calls. Their IDs are made then, so lists may show a call that much too young.
//
// A Light is also the ctx of its endpoint.
type Light struct {
	host     *Host
	owner    owner
	endpoint *Endpoint
	caller   *identity.ActorID
	deadline time.Time     // Of the caller, or zero.
	mark     atomic.Uint64 // See Side.mark.

	// The caller waits for changed, which is nil if the call is inline. It gets a token when the call has
	// returned. If the call expands instead, it becomes that of the parent's side, which closes it.
	changed chan struct{}

	// These are written with the lock of the host's lights held.
	child    atomic.Pointer[Side] // nil until it expands.
	result   []byte               // Once it has returned, this belongs to the caller.
	place    int32                // Among the host's lights.
	returned atomic.Bool          // It has ended without sides.
}

// lights are the calls of a node that have neither returned nor expanded. MaxTasks bounds them.
type lights struct {
	mu  sync.Mutex // Held before the locks of links, actors and sides.
	all []*Light

	channels sync.Pool // For Light.changed. Not one for all nodes: a channel cannot leave its synctest bubble.
}

// remove takes c out. l.mu is held.
func (l *lights) remove(c *Light) {
	last := len(l.all) - 1
	l.all[last].place = c.place
	l.all[c.place], l.all[last] = l.all[last], nil
	l.all = l.all[:last]
}

// NewLight begins a call of e, which belongs to the actor o. It returns nil if the call might be refused.
// Otherwise [Light.Run] must follow.
func NewLight(ctx context.Context, h *Host, o owner, e *Endpoint, caller *identity.ActorID) *Light {
	c := &Light{host: h, owner: o, endpoint: e, caller: caller}
	if deadline, ok := ctx.Deadline(); ok {
		c.deadline = deadline
	}
	if !e.Inline {
		if c.changed, _ = h.lights.channels.Get().(chan struct{}); c.changed == nil {
			c.changed = make(chan struct{}, 1)
		}
	}
	h.lights.mu.Lock()
	defer h.lights.mu.Unlock()
	if h.Count.Tasks.Add(1) > int64(h.Cfg.MaxTasks) || o.IsEnding() {
		h.Count.Tasks.Add(-1)
		return nil
	}
	c.place = int32(len(h.lights.all))
	h.lights.all = append(h.lights.all, c)
	return c
}

// Run is like [Side.Run].
func (c *Light) Run(m stacks.Mark, e *Endpoint, arg []byte) {
	c.mark.Store(uint64(m))
	if s := c.child.Load(); s != nil {
		s.mark.Store(uint64(m))
	}
	var result []byte
	endings.Guard(func() (err error) {
		result, err = e.Func(c, c, arg)
		return err
	}, func(err error) {
		if err != nil || !c.finish(result) {
			c.expand().end(result, err)
		}
	})
}

// finish gives the caller its result, and reports whether that was possible without sides.
func (c *Light) finish(result []byte) bool {
	h := c.host
	if c.child.Load() != nil || h.CheckSize(result) != nil {
		return false
	}
	result = Clone(result)
	h.lights.mu.Lock()
	if c.child.Load() != nil {
		h.lights.mu.Unlock()
		return false
	}
	h.lights.remove(c)
	h.Count.Tasks.Add(-1)
	c.result = result
	c.returned.Store(true)
	h.lights.mu.Unlock()
	if c.changed != nil {
		c.changed <- struct{}{}
	}
	return true
}

// Clone is [slices.Clone], but faster: it leaves no room to grow.
func Clone(b []byte) []byte {
	if b == nil {
		return nil
	}
	c := make([]byte, len(b))
	copy(c, b)
	return c
}

// Leave is [Side.Leave] for the caller.
func (c *Light) Leave(ctx context.Context) (result []byte, err error) {
	var gotToken bool
	switch {
	case c.changed == nil:
	case ctx.Done() == nil:
		_, gotToken = <-c.changed
	default:
		select {
		case _, gotToken = <-c.changed:
		case <-ctx.Done():
			c.expand()
		}
	}
	if gotToken {
		c.host.lights.channels.Put(c.changed)
	}
	if c.returned.Load() {
		result, c.result = c.result, nil // The endpoint may have kept its ctx.
		return result, nil
	}
	return c.expand().twin.Leave(ctx, ctx, nil)
}

// ExpandAll gives sides to all calls that run. It comes before a look at the sides of the node or of an actor.
func (h *Host) ExpandAll() {
	h.lights.mu.Lock()
	defer h.lights.mu.Unlock()
	for len(h.lights.all) > 0 {
		h.lights.all[0].makeSides()
	}
}

// expand returns the child's side of the call.
func (c *Light) expand() *Side {
	if s := c.child.Load(); s != nil {
		return s
	}
	c.host.lights.mu.Lock()
	defer c.host.lights.mu.Unlock()
	if c.child.Load() == nil {
		c.makeSides()
	}
	return c.child.Load()
}

// makeSides makes twins in the call's current state. The lock of the host's lights is held.
func (c *Light) makeSides() {
	h := c.host
	parent := New(h, h.Here, actorcontext.Call, actorcontext.About{
		Side: actorcontext.Parent, Me: *c.caller, Peer: *c.owner.Self(), Context: identity.New(), Endpoint: c.endpoint.Name,
	}, h.Cfg.Buffer)
	msg := parent.Opening(c, actorcontext.Call, nil, "")
	child, _ := NewChild(h, h.Here, c.owner, nil, c.endpoint, &msg, parent) // A new machine accepts any Call.
	if c.returned.Load() {
		child.finish(nil, nil)
	} else {
		parent.changed, child.counted = c.changed, true
		h.lights.remove(c)
		h.Here.Enter(parent, child)
		child.Begin() // It succeeds, see IsEnding.
	}
	c.child.Store(child)
	child.mark.CompareAndSwap(0, c.mark.Load())
}

// LeaveForCaller is like [Side.LeaveForCaller].
func (c *Light) LeaveForCaller() { c.expand().LeaveForCaller() }

// IsLocal is like [Side.IsLocal].
func (*Light) IsLocal() bool { return true }

// IsBrief is like [Side.IsBrief].
func (*Light) IsBrief() bool { return false }

// IsOld implements [Peer].
func (c *Light) IsOld(context.Context) bool {
	isRich, _ := c.host.IsRich(c.host.ID.UUID)
	return !isRich
}

// Owner implements [Peer].
func (c *Light) Owner() any { return c.host.Owner }

// String keeps those who print a ctx from reading fields that change.
func (c *Light) String() string { return "call of " + c.endpoint.Name }

// Deadline implements [context.Context].
func (c *Light) Deadline() (time.Time, bool) { return c.deadline, !c.deadline.IsZero() }

// Done implements [context.Context].
func (c *Light) Done() <-chan struct{} { return c.expand().scope.Done() }

// Err implements [context.Context].
func (c *Light) Err() error {
	if c.child.Load() == nil && !c.returned.Load() && !isPast(c) {
		return nil
	}
	return c.expand().scope.Err()
}

// Value implements [context.Context].
func (c *Light) Value(key any) any {
	switch key.(type) {
	case SelfKey:
		return c.owner.Self()
	case CurrentKey, endpointKey, endings.WaiterKey:
	default:
		if c.child.Load() == nil {
			return nil
		}
	}
	return c.expand().scope.Value(key)
}
