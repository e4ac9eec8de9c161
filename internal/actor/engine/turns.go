package engine

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/actor/mailbox"
	"github.com/tandem-actors/tandem/internal/actor/shutdown"
)

// bindMailboxes makes a panic in a mailbox of a end a.
func (a *Actor) bindMailboxes() {
	for _, e := range a.endpoints {
		if e.Mailbox != nil {
			e.Mailbox.Bind(a)
		}
	}
}

// Fail implements [mailbox.User]. The actor is its own canceller.
func (a *Actor) Fail(p *fault.Panic) { a.needExtras().fail(p) }

// Failure returns the panic of a turn, or the error of a timer, that has ended a. It is nil after other ends.
func (a *Actor) Failure() error {
	x := a.extras.Load()
	if x == nil {
		return nil
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.failure
}

// AsFailureOf returns err as other actors would get it from a.
func (n *Node) AsFailureOf(a *Actor, err error) error {
	return shutdown.Join(n.Unmarshal(n.Marshal(err, a.ID), a.ID))
}

// IsCanceled implements [mailbox.Actor].
func (a *Actor) IsCanceled() bool { return a.isEnding.Load() }

// Refusal implements [mailbox.Actor].
func (a *Actor) Refusal() error { return actorNotFound(a.ID.UUID) }

// turnsFor returns the chain of ctx for a call to the node id, if that is another node. Like baggage, it never
// makes a call fail.
func (t *LinkTable) turnsFor(ctx context.Context, id identity.NodeID) string {
	chain := mailbox.Chain(ctx)
	if chain == nil || id.UUID == t.host.ID.UUID {
		return ""
	}
	if text := chain.Wire(); len(text) <= t.host.Port.MaxFrame()/4 {
		return text
	}
	return ""
}

// Do runs f in a turn of b; see Mailbox.Do of package cluster. name stands for f in errors. hasRun is false if the turn
// did not begin.
func Do(ctx context.Context, b *mailbox.Box, name string, f func(context.Context) error) (hasRun bool, err error) {
	if err := b.Check(); err != nil {
		return false, err
	}
	me, _ := driver.Self(ctx)
	turn := mailbox.New(b, mailbox.Chain(ctx), nil, &me, name)
	term := TermOf(ctx)
	isCleanup := term.hasStopped()
	turn.Join()
	err = turn.Run(ctx, func(ctx context.Context) error {
		// The term may have ended during the wait, or during a freeze that its timer has not noticed yet.
		if err := term.checkTurn(ctx, isCleanup); err != nil {
			return err
		}
		hasRun = true
		return f(ctx)
	})
	if hasRun || ctx.Err() != nil {
		return hasRun, err
	}
	// An endpoint that has run must not seem to refuse its call when it returns this error.
	if isRefused(err) || errors.Is(err, fault.ErrMisuse) {
		if s, ok := ctx.Value(driver.CurrentKey{}).(*driver.Side); ok {
			err = s.AsNode(err)
		}
	}
	return false, err
}

// isRefused reports whether err, of a turn that did not begin, says that the mailbox is busy or the term is over.
func isRefused(err error) bool {
	return errors.Is(err, fault.ErrBusy) || errors.Is(err, fault.ErrDraining)
}

// Every runs f in a turn of b once per period, until f fails or ctx is done. It skips a tick that the mailbox or the
// term refuses.
func Every(ctx context.Context, b *mailbox.Box, period time.Duration, f func(context.Context) error) error {
	if period <= 0 {
		return fmt.Errorf("%w: a timer needs a positive period, not %v", fault.ErrMisuse, period)
	}
	tick := func(ctx context.Context) error { return TermOf(ctx).tick(ctx, f) }
	ticker := time.NewTicker(period)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		if hasRun, err := Do(ctx, b, "Mailbox.Every", tick); err != nil && (hasRun || !isRefused(err)) {
			return err
		}
	}
}
