package mailbox

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/shutdown"
)

// A Turn is one run of an endpoint or function that needs the turn of a box, or for which another turn waits. In the
// second case it may have no box, and only passes the chain on. A Turn is the ctx of its work.
type Turn struct {
	context.Context // Run sets it.

	box    *Box
	actor  Actor             // nil unless the work is an endpoint.
	caller *identity.ActorID // For an endpoint, who has called it; otherwise who runs the work.
	name   string            // The name of the endpoint or function. See also FromWire.
	waiter *waiter           // nil if the turn began at once. It is set under the mutex of box.

	up     atomic.Pointer[Turn] // The turn that waits for this one, or nil.
	token  atomic.Uint64        // Identifies the turn in a chain; see identify.
	isOver atomic.Bool          // The work has returned.
	isLazy atomic.Bool          // See SetLazy.
}

// An Actor is the actor whose endpoint takes a turn.
type Actor interface {
	Self() *identity.ActorID
	// IsCanceled reports whether the actor takes no more tasks.
	IsCanceled() bool
	// Refusal returns the error for a call that comes after the actor's end.
	Refusal() error
}

// New returns a turn in b for an endpoint of a. up is the chain of its caller. If both b and up are nil, so is the
// result. For work that is not an endpoint, a is nil.
func New(b *Box, up *Turn, a Actor, caller *identity.ActorID, name string) *Turn {
	if b == nil && up == nil {
		return nil
	}
	t := &Turn{box: b, actor: a, caller: caller, name: name}
	if up != nil {
		t.up.Store(up)
	}
	return t
}

// Join enters the queue. It does not block. The caller must have Run called, which also reports a refusal.
// t may be nil.
func (t *Turn) Join() {
	if t != nil && t.box != nil {
		t.box.join(t)
	}
}

// WaitingSince returns when t has entered the queue, or the zero time if it did not have to. It follows Join.
func (t *Turn) WaitingSince() time.Time {
	if t.waiter == nil {
		return time.Time{}
	}
	return t.waiter.since
}

// SetLazy says whether t may wait without asking its ctx for Done, which is expensive for a local call. Whoever sets it
// must clear it before that ctx can end. t may be nil.
func (t *Turn) SetLazy(isLazy bool) {
	if t == nil || t.box == nil {
		return
	}
	t.isLazy.Store(isLazy)
	if isLazy {
		return
	}
	t.box.mu.Lock()
	defer t.box.mu.Unlock()
	if t.waiter != nil {
		t.waiter.signal()
	}
}

// Run waits for the turn and calls work, with a ctx that derives from ctx. If the turn does not begin, Run returns why.
// If work panics, Run ends the actors of the box and returns a [*fault.Panic].
func (t *Turn) Run(ctx context.Context, work func(context.Context) error) (err error) {
	t.Context = ctx
	defer func() {
		t.isOver.Store(true)
		if t.up.Load() != nil { // Work that outlives its callers must not keep all of them in memory.
			t.up.Store(nil)
		}
		t.Release()
	}()
	if t.box == nil {
		return work(t)
	}
	if err := t.begin(); err != nil {
		return err
	}
	returned := false
	shutdown.Guard(func() error {
		err := work(t)
		returned = true
		return err
	}, func(failure error) {
		err = failure
		if !returned {
			p, _ := errors.AsType[*fault.Panic](failure)
			t.box.fail(p)
		}
	})
	return err
}

// Release lets the next turn begin, although the work of t may go on. t may be nil, or released already.
func (t *Turn) Release() {
	if t != nil && t.box != nil {
		t.box.leave(t)
	}
}

// Holds reports whether t has the turn of b. Both may be nil.
func (t *Turn) Holds(b *Box) bool {
	if t == nil || b == nil {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.holder == t
}

// Refuse ends the wait of t with why. It does nothing unless t waits in the queue. t may be nil.
func (t *Turn) Refuse(why error) {
	if t == nil || t.box == nil {
		return
	}
	t.box.mu.Lock()
	defer t.box.mu.Unlock()
	if t.waiter != nil && t.waiter.element != nil {
		t.box.dequeue(t, why)
	}
}

// begin returns nil when the work may begin, or else why it will not.
func (t *Turn) begin() error {
	err := t.await()
	_, isBroken := err.(brokenError) //nolint:errorlint // A cause of the ctx may wrap one of another box.
	switch {
	// The call is refused instead of canceled, so that its caller knows that it can be repeated.
	case t.actor != nil && (isBroken || t.actor.IsCanceled()):
		return t.actor.Refusal()
	case err == nil && t.Err() != nil:
		return context.Cause(t.Context)
	}
	return err
}

// await waits until t has left the queue or its ctx is done. It returns nil if t has the turn.
func (t *Turn) await() error {
	w := t.waiter
	if w == nil {
		return nil
	}
	for {
		t.box.mu.Lock()
		isQueued, refusal := w.element != nil, w.refusal
		t.box.mu.Unlock()
		switch {
		case !isQueued:
			return refusal
		case t.isLazy.Load():
			<-w.wake
			continue
		}
		select {
		case <-w.wake:
		case <-t.Done():
			return context.Cause(t.Context)
		}
	}
}

// turnKey is the ctx key for the innermost *Turn.
type turnKey struct{}

// Value implements [context.Context].
func (t *Turn) Value(key any) any {
	if _, ok := key.(turnKey); ok {
		return t
	}
	return t.Context.Value(key)
}

// String keeps package fmt from reading fields that change concurrently when a program prints its ctx.
func (t *Turn) String() string { return "turn of " + t.name }
