package sending

import (
	"context"
	"time"

	"github.com/tandem-actors/tandem/cluster/internal/engine"
	"github.com/tandem-actors/tandem/cluster/internal/entity"
	"github.com/tandem-actors/tandem/cluster/internal/nurseries"
	"github.com/tandem-actors/tandem/identity"
)

// nameDelay is how long pending messages keep the name of a sender that has ended, so that its successor does not
// overtake them.
const nameDelay = time.Second

// An ownerKey says whose a message is: that of a nursery, else of an actor, else of the node.
type ownerKey struct {
	scope *nurseries.Scope
	actor *engine.Actor
	term  *engine.Term // The name that the message keeps, or nil.
}

// An owner has the pending batches of one key. If its nursery or actor ends in order, as an entity that moves does, the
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
	if k.scope = nurseries.Of(ctx); k.scope == nil && me.UUID != o.Node.ID.UUID {
		k.actor = o.Node.Actor(me.UUID)
	}
	if !to.isSelf(me) { // Otherwise the message may need the successor.
		k.term = engine.TermOf(ctx)
	}
	return k
}

// end returns why the nursery or actor has ended, or nil. By then the ctxs of its work are done.
func (k ownerKey) end() error {
	if k.scope != nil && k.scope.Ctx.Err() != nil {
		return context.Cause(k.scope.Ctx)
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
	if cause == nil || engine.IsStop(cause) || entity.IsOrderly(cause) {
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
	if k.scope != nil {
		if by.release = k.scope.Hold(); by.release != nil {
			o.running.Go(func() {
				defer by.release()
				o.followEnd(by, k.scope.Ctx.Done())
			})
		}
	}
	if k.actor != nil {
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
		o.fail(b, b.pending, by.key.end())
	}
	<-by.idle
}
