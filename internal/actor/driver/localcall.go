package driver

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/mailbox"
	"github.com/tandem-actors/tandem/internal/actor/shutdown"
	"github.com/tandem-actors/tandem/internal/actor/stacks"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/protocol/calls"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

// A LocalCall is the fast path for a call within a node. It has no sides, because most such calls return a
// result before they are canceled, listed or waited for in any other way.
//
// Returning a result is all that a LocalCall can do. For anything else it expands: it creates the two sides
// that an ordinary call has from the start, and they take over. That way the rules of contexts are implemented
// only once. Every heartbeat expands all running calls. A call gets its ID, which holds its start time, only
// when it expands, so lists may understate its age by up to a heartbeat.
//
// A LocalCall is also the ctx of its endpoint.
type LocalCall struct {
	host     *Host
	owner    owner // The actor that runs the endpoint.
	endpoint *Endpoint
	caller   *identity.ActorID
	descent  work.Descent
	turn     *mailbox.Turn // nil if the endpoint needs none.
	deadline time.Time     // The caller's deadline, or zero.
	label    atomic.Uint64 // The [stacks.Label] of the endpoint's goroutine.
	keeps    atomic.Bool   // The endpoint has returned, so a cancel must not replace its result.
	watch    stopwatch

	// changed is what the caller waits on; it is nil if the call is inline. It receives a token when the call
	// returns. If the call expands instead, it becomes Side.changed of the parent, which closes it.
	changed chan struct{}

	// These fields are written with host.localCalls.mu held. With a pointer to the whole Child, each package that uses a
	// node would compile a wrapper for every method of Side.
	child    atomic.Pointer[Side] // The child's side; nil until the call expands.
	result   []byte               // Once it has returned, this belongs to the caller.
	index    int32                // Index in host.localCalls.all.
	returned atomic.Bool          // It has ended without sides.
}

// localCalls are the calls of a node that have neither returned nor expanded. MaxTasks bounds them.
type localCalls struct {
	mu  sync.Mutex // Held before the locks of links, actors and sides.
	all []*LocalCall
	// callers counts the ended calls from all nodes. It is here so that a local call needs no further lock.
	callers calls.Table
	begun   uint64 // How many have begun since the last heartbeat.

	// channels holds spare values for LocalCall.changed. Each node has its own pool, because a channel cannot
	// leave its synctest bubble.
	channels sync.Pool
}

// remove takes c out in constant time, by moving the last call to its index. l.mu is held.
func (l *localCalls) remove(c *LocalCall) {
	last := len(l.all) - 1
	l.all[last].index = c.index
	l.all[c.index], l.all[last] = l.all[last], nil
	l.all = l.all[:last]
}

// NewLocalCall begins a call of e, an endpoint of the actor o. It returns nil if the call might be refused, which
// only the ordinary path can report. Otherwise the caller must have [LocalCall.Run] called. Only the deadline of ctx
// is used here; Leave watches for its cancel. t is as for Run.
func NewLocalCall(ctx context.Context, h *Host, o owner, e *Endpoint, t *mailbox.Turn, caller *identity.ActorID, descent work.Descent) *LocalCall {
	c := &LocalCall{host: h, owner: o, endpoint: e, caller: caller, descent: descent, turn: t}
	t.SetLazy(true) // Only a call that has expanded can be canceled.
	if deadline, ok := ctx.Deadline(); ok {
		c.deadline = deadline
	}
	if !e.Inline {
		if c.changed, _ = h.localCalls.channels.Get().(chan struct{}); c.changed == nil {
			c.changed = make(chan struct{}, 1)
		}
	}
	h.localCalls.mu.Lock()
	defer h.localCalls.mu.Unlock()
	// IsEnding is checked under the lock that ExpandAll takes. So an actor that ends either refuses the call here, or
	// finds it among its tasks.
	if h.Count.Tasks.Add(1) > int64(h.Cfg.MaxTasks) || o.IsEnding() {
		h.Count.Tasks.Add(-1)
		return nil
	}
	if h.localCalls.begun++; h.localCalls.begun <= alwaysTimed {
		c.watch.start(h, 1)
	} else if h.localCalls.begun%sampleWeight == 0 {
		c.watch.start(h, sampleWeight)
	}
	c.index = int32(len(h.localCalls.all))
	h.localCalls.all = append(h.localCalls.all, c)
	return c
}

// Run runs the endpoint, and gives the caller its outcome. label identifies the goroutine, in case the endpoint is
// abandoned.
func (c *LocalCall) Run(label stacks.Label, e *Endpoint, t *mailbox.Turn, arg []byte) {
	c.label.Store(uint64(label))
	// If the call has expanded already, makeSides may have found no label to copy.
	if s := c.child.Load(); s != nil {
		s.AsChild().label.Store(uint64(label))
	}
	var result []byte
	shutdown.Guard(func() (err error) {
		result, err = e.run(c, t, c, nil, arg)
		return err
	}, func(err error) {
		// Only sides can report an error.
		if err != nil || !c.finish(result) {
			s := c.expand()
			s.end(s.cloneLarge(result), err)
		}
	})
}

// finish gives the caller its result, and reports whether that was possible without sides.
func (c *LocalCall) finish(result []byte) bool {
	h := c.host
	// A result that is too large becomes an error, which needs sides.
	if c.child.Load() != nil || h.CheckSize(result) != nil {
		return false
	}
	if !c.endpoint.ownsResult() {
		result = Clone(result) // The endpoint may reuse its slice. The copy is made before locking.
	}
	h.localCalls.mu.Lock()
	if c.child.Load() != nil { // The call has expanded meanwhile.
		h.localCalls.mu.Unlock()
		return false
	}
	h.localCalls.remove(c)
	h.Count.Tasks.Add(-1)
	if !c.owner.IsService() && !value.IsAskForJSON(result) {
		function := h.localCalls.callers.Add(c.owner.Self(), c.caller, c.endpoint.Name, 1, 0)
		if function != nil && c.watch.isSet() {
			function.Add(c.watch.stop(h))
		}
	}
	c.result = result
	c.returned.Store(true)
	h.localCalls.mu.Unlock()
	if c.changed != nil {
		c.changed <- struct{}{} // It has room for this one token.
	}
	return true
}

// Clone returns a copy of b. It leaves no room to grow, which makes it faster than [slices.Clone]. A nil slice stays
// nil.
func Clone(b []byte) []byte {
	if b == nil {
		return nil
	}
	c := make([]byte, len(b))
	copy(c, b)
	return c
}

// Leave waits for the call's result, like [Parent.Leave].
func (c *LocalCall) Leave(ctx context.Context) (result []byte, err error) {
	if c.changed != nil { // An inline call has ended already.
		c.awaitChange(ctx)
	}
	if c.returned.Load() {
		result, c.result = c.result, nil // The endpoint may keep c alive as its ctx.
		return result, nil
	}
	return c.Parent().Leave(ctx, ctx, nil)
}

// awaitChange waits until the call has returned, or its sides have changed. If ctx is done first, it expands the call,
// because only sides can cancel the endpoint.
func (c *LocalCall) awaitChange(ctx context.Context) {
	var gotToken bool
	if ctx.Done() == nil { // ctx cannot end, and a plain receive is cheaper than a select.
		_, gotToken = <-c.changed
	} else {
		select {
		case _, gotToken = <-c.changed:
		case <-ctx.Done():
			c.expand()
		}
	}
	// Only a channel whose token was taken can be reused. Any other may be closed, or still get its token.
	if gotToken {
		c.host.localCalls.channels.Put(c.changed)
	}
}

// ExpandAll expands all running local calls. Call it before iterating over the sides of the node or of an
// actor, or those calls are missed.
func (h *Host) ExpandAll() {
	h.localCalls.mu.Lock()
	defer h.localCalls.mu.Unlock()
	for len(h.localCalls.all) > 0 {
		h.localCalls.all[0].makeSides()
	}
}

// expand creates the call's sides if it has none, and returns the child.
func (c *LocalCall) expand() *Child {
	if s := c.child.Load(); s != nil {
		return s.AsChild()
	}
	c.host.localCalls.mu.Lock()
	defer c.host.localCalls.mu.Unlock()
	if c.child.Load() == nil {
		c.makeSides()
	}
	return c.child.Load().AsChild()
}

// makeSides creates a parent and a child in the call's current state. host.localCalls.mu is held.
func (c *LocalCall) makeSides() {
	h := c.host
	parent := NewParent(h, h.Here, actorcontext.Call, actorcontext.About{
		Side: actorcontext.Parent, Me: *c.caller, Peer: *c.owner.Self(), Context: identity.New(), Endpoint: c.endpoint.Name,
	}, h.Cfg.Buffer)
	msg := parent.Opening(c, actorcontext.Call, nil, work.AppendDescent("", c.descent))
	child, _ := NewChild(h, h.Here, c.owner, nil, c.endpoint, &msg, parent) // A new machine accepts any Call.
	child.watch = &c.watch
	if c.returned.Load() {
		// The endpoint has kept its ctx and uses it after returning. The sides only provide a ctx that is done, so
		// they enter no table.
		child.CountAs(0) // The call has been counted, and the lock of the counts is held.
		child.finish(nil, nil)
	} else {
		// The sides take over the channel on which the caller waits, and the slot that NewLocalCall acquired.
		parent.changed, child.counted = c.changed, true
		h.localCalls.remove(c)
		h.Here.Enter(&parent.Side, &child.Side)
		child.Begin() // It cannot fail, see owner.IsEnding.
	}
	c.child.Store(&child.Side)
	child.label.CompareAndSwap(0, c.label.Load()) // Run may have stored the label since the line above.
	if c.keeps.Load() {
		child.KeepResult()
	}
	c.turn.SetLazy(false)
}

// KeepResult says that the endpoint has returned, so that a cancel of its actor no longer replaces its result.
func (c *LocalCall) KeepResult() {
	c.keeps.Store(true)
	if s := c.child.Load(); s != nil { // Otherwise makeSides finds the flag.
		s.AsChild().KeepResult()
	}
}

// Peer returns the caller.
func (c *LocalCall) Peer() identity.ActorID { return *c.caller }

// Parent returns the caller's side of a call that has failed.
func (c *LocalCall) Parent() *Parent { return c.expand().localPeer.parent }

// LeaveForCaller ends the call after an inline endpoint has called runtime.Goexit, which also ends the caller's
// goroutine.
func (c *LocalCall) LeaveForCaller() { c.expand().LeaveForCaller() }

// IsLocal returns true, because the caller is on this node. See [Side.IsLocal].
func (*LocalCall) IsLocal() bool { return true }

// Owner implements [Peer].
func (c *LocalCall) Owner() any { return c.host.Owner }

// String keeps package fmt from reading fields that change concurrently when a program prints its ctx.
func (c *LocalCall) String() string { return "call of " + c.endpoint.Name }

// Deadline implements [context.Context].
func (c *LocalCall) Deadline() (time.Time, bool) { return c.deadline, !c.deadline.IsZero() }

// Done implements [context.Context]. It expands the call, because only a side has a ctx that can be canceled.
func (c *LocalCall) Done() <-chan struct{} { return c.expand().scope.Done() }

// Err implements [context.Context]. A cancel expands the call, so a call without sides that still runs within its
// deadline has no error, and need not expand to say so.
func (c *LocalCall) Err() error {
	if c.child.Load() == nil && !c.returned.Load() && !isPast(c) {
		return nil
	}
	return c.expand().scope.Err()
}

// Value implements [context.Context].
func (c *LocalCall) Value(key any) any {
	switch key.(type) {
	case ActorKey:
		return c.owner
	case SelfKey:
		return c.owner.Self()
	case work.ReceivedKey:
		return c.descent
	// Only a side can answer these keys, so they expand the call.
	case CurrentKey, endpointKey, shutdown.WaiterKey:
	default:
		// An endpoint does not inherit its caller's values. Once there is a side, its ctx must answer, because
		// package context finds the cause through Value.
		if c.child.Load() == nil {
			return nil
		}
	}
	return c.expand().scope.Value(key)
}
