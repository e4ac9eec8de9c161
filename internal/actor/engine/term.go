package engine

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/actor/lease"
)

// A Term is the time for which this node holds a name, together with all that runs under the name: the code that has
// the term's ctx, and the actors that this code starts on this node.
//
// A term has three stages before its name is free. When it is shut, its actors refuse new calls; see [gate]. When it is
// canceled, its ctx is done and its actors are canceled. When its last user has left, the name is given back.
type Term struct {
	node  *Node
	id    *identity.ActorID // Has the name. The body of a singleton acts under it.
	hold  *lease.Hold
	outer *Term // The term within which this one was begun, or nil. This one counts as its user.
	ctx   context.Context
	stop  context.CancelCauseFunc

	mu        sync.Mutex    // Guards what follows. It is locked before the mutex of an actor.
	actors    []*Actor      // Those that have not ended. Each knows its index. A map would be a tenth of an idle entity.
	owner     Owner         // May be nil. It is fixed once the term has an actor, so actors read it without the lock.
	ending    *ending       // nil until it is to end after its calls.
	notice    chan struct{} // Closed when a drain reaches it. It is nil until its work asks for it.
	following *following    // nil until its own work subscribes to a topic.
	gate      gate
	users     int32 // The owner until End, and each goroutine that runs under the name.

	isDismissed    bool // Somebody has canceled it by its name.
	hasEndedItself bool // One of its own calls has asked for its end.
	hasPublished   bool // It has published in a topic.
	isNeeded       bool // The node drains, and has begun it for its work. It never changes.
}

// An Owner learns what happens to the actors of its term. Only Admit and Resume may block.
type Owner interface {
	Admit(a *Actor, caller identity.ActorID) error // Returns why caller may not use a, or nil.
	Actor() *Actor                                 // The actor that has the name.
	HasStopped() bool                              // Its work is canceled, and only cleans up.
	IsRoutine(cause error) bool                    // The node ends it for that cause in the normal course of things.
	Pace() *Pace                                   // Limits how many such terms the node ends at a time. It may be nil.

	Ended(cause error)                    // The term has been canceled.
	Used()                                // An endpoint has ended.
	Panicked(a *Actor)                    // An endpoint of a is panicking.
	Canceled(a *Actor, c *fault.Canceled) // a has been canceled with c.
	Resume(ctx context.Context)           // A drain has ended the term while it followed a topic, and its name is given back.
}

// termKey is the ctx key for the innermost *Term.
type termKey struct{}

// TermOf returns the innermost term in which ctx runs, or nil.
func TermOf(ctx context.Context) *Term {
	t, _ := ctx.Value(termKey{}).(*Term)
	return t
}

// WithTerm returns a ctx that runs in t, or in no term if t is nil. It does not change when ctx is done.
func WithTerm(ctx context.Context, t *Term) context.Context {
	if TermOf(ctx) == t {
		return ctx
	}
	return context.WithValue(ctx, termKey{}, t)
}

// AsHolder returns a ctx that runs in t, and acts under its name. It does not change when ctx is done.
func (t *Term) AsHolder(ctx context.Context) context.Context { return &holderCtx{ctx, t} }

// A holderCtx takes a quarter of the memory of two calls of [context.WithValue].
type holderCtx struct {
	context.Context
	term *Term
}

// Value implements [context.Context].
func (c *holderCtx) Value(key any) any {
	switch key.(type) {
	case termKey:
		return c.term
	case driver.SelfKey:
		return c.term.id
	case driver.ActorKey:
		if owner := c.term.Owner(); owner != nil {
			return owner.Actor()
		}
		return nil
	}
	return c.Context.Value(key)
}

// BeginTerm claims the name of id once, and keeps id. ctx bounds only the claim. A node that drains begins a term only if
// its work needs that, and the caller must then drain the term. The caller must call [Term.End], also after the term was
// canceled. The error is a [*lease.RefusalError], [fault.ErrDraining], [fault.ErrClosed], or the cause of ctx.
func (n *Node) BeginTerm(ctx context.Context, id *identity.ActorID, isNeeded bool) (*Term, error) {
	return n.beginTerm(context.Background(), id, isNeeded, func(lost func(error)) (*lease.Hold, error) { return n.Leases.Try(ctx, id.Name, lost) })
}

// beginTerm returns a term whose ctx derives from parent, if claim gets the name.
func (n *Node) beginTerm(parent context.Context, id *identity.ActorID, isNeeded bool, claim func(lost func(error)) (*lease.Hold, error)) (t *Term, err error) {
	if err := identity.CheckName(id.Name); err != nil {
		return nil, err
	}
	if err := n.terms.checkOpen(isNeeded); err != nil {
		return nil, err
	}
	t = &Term{node: n, id: id, outer: TermOf(parent), users: 1, isNeeded: isNeeded}
	t.ctx, t.stop = context.WithCancelCause(parent)
	if t.hold, err = claim(t.cancel); err != nil {
		t.stop(err)
		return nil, err
	}
	if t.outer != nil && !t.outer.Enter() {
		err = context.Cause(t.outer.ctx)
		t.stop(err)
		t.hold.Release("its node no longer wanted it")
		return nil, err
	}
	if err := n.terms.add(t); err != nil {
		t.End(err)
		return nil, err
	}
	return t, nil
}

// Context returns a ctx that is done when the term is canceled. Its cause is a [*fault.Canceled] that names this node.
func (t *Term) Context() context.Context { return t.ctx }

// SetOwner sets the owner of a term that has no actor yet.
func (t *Term) SetOwner(o Owner) {
	t.mu.Lock()
	t.owner = o
	t.mu.Unlock()
	if t.ctx.Err() != nil {
		o.Ended(context.Cause(t.ctx))
	}
}

// Owner returns the owner of the term, or nil.
func (t *Term) Owner() Owner {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.owner
}

// Outer returns the term within which t was begun, or nil.
func (t *Term) Outer() *Term { return t.outer }

// Fence returns the fencing number of the term.
func (t *Term) Fence() uint64 { return t.hold.Fence() }

// IsValid reports whether the node holds the name now. A canceled term stays valid until its name is given back, unless
// its lease runs out.
func (t *Term) IsValid() bool { return t.hold.IsValid() && (t.outer == nil || t.outer.IsValid()) }

// Check returns the refusal for work that would begin after the term, or nil. t may be nil.
func (t *Term) Check() error {
	if t == nil || t.IsValid() {
		return nil
	}
	return t.refusal()
}

func (t *Term) refusal() error {
	return fmt.Errorf("%w: it gives up the name %q", fault.ErrDraining, t.id.Name)
}

// End cancels the term because of cause, unless it is canceled already, and leaves it. End does not wait. The name is
// given back when the last goroutine of the term has ended, so an abandoned one keeps it.
func (t *Term) End(cause error) {
	t.cancel(cause)
	t.Leave()
}

// cancel ends the ctx and the actors of the term in the name of the node. It does not block.
func (t *Term) cancel(cause error) {
	t.Shut()
	t.stop(driver.NewCancel(t.node.ID, cause))
	t.mu.Lock()
	actors, owner := slices.Clone(t.actors), t.owner
	t.mu.Unlock()
	if owner != nil {
		owner.Ended(context.Cause(t.ctx))
	}
	for _, a := range actors {
		t.node.CancelActor(a, t.canceled())
	}
}

// canceled returns a copy of the cancel that has ended the term's ctx. If the ctx has ended with its parent, the node
// passes that cause on.
func (t *Term) canceled() *fault.Canceled {
	cause := context.Cause(t.ctx)
	if c, ok := cause.(*fault.Canceled); ok && c.Canceller.Equal(t.node.ID) { //nolint:errorlint // Not a wrapped cancel.
		same := *c
		return &same
	}
	return driver.NewCancel(t.node.Canceller(t.ctx, t.node.ID), cause)
}

// reason returns why the term was canceled.
func (t *Term) reason() string {
	c := t.canceled().Origin()
	if c.Canceller.Equal(t.node.ID) && c.Cause != nil {
		return c.Reason()
	}
	return c.Error()
}

// Enter adds a goroutine to the users of the term, which must then call Leave. It returns false if the name has been
// given back.
func (t *Term) Enter() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.users == 0 {
		return false
	}
	t.users++
	return true
}

// Leave undoes Enter. The last user gives the name back.
func (t *Term) Leave() {
	t.mu.Lock()
	t.users--
	isLast, ending := t.users == 0, t.ending
	hasPublished := t.hasPublished
	resumes := ending != nil && ending.wasFollowing && t.owner != nil
	t.mu.Unlock()
	switch {
	case isLast && (hasPublished || resumes):
		t.node.tasks.Go(func() {
			if hasPublished { // The values of its successor must not overtake its own.
				t.node.Topics.flush()
			}
			t.giveBack(ending, resumes)
		})
	case isLast:
		t.giveBack(ending, false)
	}
}

// giveBack releases the name of a term that has no users. ending may be nil. With resumes, it waits for [Owner.Resume].
func (t *Term) giveBack(ending *ending, resumes bool) {
	t.hold.Release(t.reason())
	if resumes { // While the table has the term, so that the drain waits.
		t.Owner().Resume(t.node.running)
	}
	t.node.terms.remove(t)
	if ending != nil {
		close(ending.over)
	}
	if t.outer != nil {
		t.outer.Leave()
	}
}

// SetTerm makes a an actor of t, if that is a term of the actor's node. t may be nil. The caller has not yet called
// [Node.Enter].
func (a *Actor) SetTerm(t *Term) {
	if t != nil && t.id.Node == a.ID.Node {
		a.term = t
	}
}

// adopt adds a to the actors of t. It fails if t is canceled. t may be nil.
func (t *Term) adopt(a *Actor) error {
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ctx.Err() != nil {
		return context.Cause(t.ctx)
	}
	a.termIndex, t.actors = int32(len(t.actors)), append(t.actors, a)
	guardAll(a)
	return nil
}

// forget undoes adopt. t may be nil.
func (t *Term) forget(a *Actor) {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if last := len(t.actors) - 1; int(a.termIndex) <= last && t.actors[a.termIndex] == a {
		t.actors[last].termIndex = a.termIndex
		t.actors[a.termIndex] = t.actors[last]
		t.actors[last], t.actors = nil, t.actors[:last]
	}
}
