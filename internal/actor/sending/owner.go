package sending

import (
	"context"
	"errors"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/engine"
	"github.com/tandem-actors/tandem/internal/actor/entity"
	"github.com/tandem-actors/tandem/internal/actor/mailbox"
	"github.com/tandem-actors/tandem/internal/actor/nurseries"
)

// nameDelay is how long pending messages keep the name of a sender that has ended, so that its successor does not
// overtake them.
const nameDelay = time.Second

// An ownerKey says whose a message is: that of a nursery, else of an actor or a singleton, else of the node.
type ownerKey struct {
	scope *nurseries.Scope // The nursery that waits for it. An actor's own does not, or one failed message would end the actor.
	life  context.Context  // That of a nursery or a singleton, or nil.
	actor *engine.Actor    // It is set only without life.
	term  *engine.Term     // The name that the message keeps, or nil.
}

// An owner has the pending batches of one key. If its actor or singleton ends in order, as an entity that moves does, the
// node takes them over. Any other end cancels them.
type owner struct {
	key     ownerKey
	ctx     context.Context // That of its calls.
	cancel  context.CancelCauseFunc
	batches map[*batch]struct{}
	idle    chan struct{} // Closed when the last batch has ended.
	release func()        // Lets the nursery finish. It is nil if none waits.
}

// ownerOf returns the owner of a message that me sends in ctx.
func (o *Outbox) ownerOf(ctx context.Context, me *identity.ActorID, to *Target) (k ownerKey) {
	scope := nurseries.Of(ctx)
	term, actor := engine.TermOf(ctx), engine.ActorOf(ctx)
	isInScope := scope != nil && (term == nil || scope.Host.Term == term) // Not a nursery around a singleton.
	switch {
	case isInScope && scope.IsOfActor():
		k.life = scope.Ctx
	case isInScope:
		k.life, k.scope = scope.Ctx, scope
	case actor != nil && actor.ID.UUID == me.UUID:
		k.actor = actor
	case term != nil:
		k.life = term.Context()
	}
	if !to.isSelf(me) { // Otherwise the message may need the successor.
		k.term = term
	}
	return k
}

// isOrderly reports whether the end of an actor or a singleton with cause leaves its messages to the node.
func isOrderly(cause error) bool {
	return engine.IsOrderly(cause) || entity.IsOrderly(cause) || errors.Is(cause, fault.ErrMoved)
}

// isCleanup reports whether ctx, which is not done although its actor is canceled, is a hook's or is shielded. That of a
// timer just ends a moment later.
func isCleanup(ctx context.Context) bool {
	_, hasDeadline := ctx.Deadline()
	return hasDeadline || ctx.Done() == nil
}

// end returns why the owner has ended, or nil. By then the ctxs of its tasks are done.
func (k ownerKey) end() error {
	if k.life != nil && k.life.Err() != nil {
		return context.Cause(k.life)
	}
	if k.actor != nil {
		if c, ok := k.actor.CanceledBy(); ok {
			return c
		}
	}
	return nil
}

// isCanceled reports whether the end of the nursery or actor cancels the messages. If so, it ends by.ctx.
func (by *owner) isCanceled() bool {
	if by.key.scope != nil && by.release == nil { // The nursery had finished before.
		return false
	}
	cause := by.key.end()
	if cause == nil || by.key.scope == nil && isOrderly(cause) {
		return false
	}
	by.cancel(cause)
	return true
}

// own gives b to the owner with that key. o.mu is held.
func (o *Outbox) own(b *batch, key ownerKey) {
	by := o.owners[key]
	if by == nil {
		by = &owner{key: key, batches: make(map[*batch]struct{}), idle: make(chan struct{})}
		by.ctx, by.cancel = context.WithCancelCause(context.Background())
		o.owners[key] = by
		o.watch(by)
	}
	b.owner, by.batches[b] = by, struct{}{}
}

// disown undoes own. o.mu is held.
func (o *Outbox) disown(b *batch) {
	by := b.owner
	delete(by.batches, b)
	if len(by.batches) == 0 {
		delete(o.owners, by.key)
		by.cancel(nil)
		close(by.idle)
	}
}

// watch ties a new owner to its nursery, actor and term, until it is idle. o.mu is held.
func (o *Outbox) watch(by *owner) {
	k := by.key
	switch {
	case k.scope != nil:
		if by.release = k.scope.Hold(); by.release != nil {
			by.ctx = mailbox.WithChain(by.ctx, mailbox.Chain(k.life)) // A turn that has opened the nursery waits, too.
			o.running.Go(func() {
				defer by.release()
				o.followEnd(by, k.life.Done())
			})
		}
	case k.life != nil:
		o.running.Go(func() { o.followEnd(by, k.life.Done()) })
	case k.actor != nil:
		o.running.Go(func() { o.followEnd(by, k.actor.Canceled()) })
	}
	if k.term != nil && k.term.Enter() {
		o.running.Go(func() {
			defer k.term.Leave()
			pause(k.term.Context(), by.idle, 0)
			pause(o.Node.Hard, by.idle, nameDelay)
		})
	}
}

// followEnd returns when the batches of by have ended, or the node has taken them over. After a cancel it drops those
// that wait, because the messages of others may be stuck ahead of them.
func (o *Outbox) followEnd(by *owner, ended <-chan struct{}) {
	select {
	case <-by.idle:
		return
	case <-ended:
	}
	if !by.isCanceled() {
		return
	}
	var dropped []*batch
	o.mu.Lock()
	for b := range by.batches {
		if b.queue.batches.Front() != b.element {
			o.remove(b)
			dropped = append(dropped, b)
		}
	}
	o.mu.Unlock()
	for _, b := range dropped {
		o.fail(b, b.pending, by.key.end(), false)
	}
	<-by.idle
}
