package locate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/engine"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/telemetry"
)

// LocateOwner asks a registrar once for the work of owner. The answer may be incomplete; its fields More, Silent and
// Doubt say so.
func (l Client) LocateOwner(ctx context.Context, owner string) (journal.Located, error) {
	if err := identity.CheckName(owner); err != nil {
		return journal.Located{}, fmt.Errorf("%w: owner: %w", fault.ErrMisuse, err)
	}
	found, err := ask(ctx, l.Engine.Cfg.LinkTimeout, func(ctx context.Context) (journal.Located, error) {
		return journal.LocateOwned(ctx, l.Bus, l.Realm, owner)
	})
	if err != nil {
		return found, fmt.Errorf("find the work of %q: %w", owner, err)
	}
	return found, nil
}

// StopOwner cancels all work of owner, and waits for its end. With an error, it still returns what it has canceled so
// far.
func (l Client) StopOwner(ctx context.Context, owner string, cause error) (stopped []journal.Target, err error) {
	ctx, end := l.Engine.BeginCancel(ctx, cause, telemetry.ScopeOwner)
	defer end()
	c := ownerCancellation{client: l, owner: owner, cause: cause, seen: make(map[journal.Target]bool)}
	if err := c.run(ctx); err != nil {
		return c.distinct(), err
	}
	for _, t := range c.notified {
		if isWaiting(t) { // It is not running, and its node may be a command that exits now.
			continue
		}
		switch err := l.Engine.AwaitEnd(ctx, t); {
		case err != nil && ctx.Err() != nil:
			return c.distinct(), context.Cause(ctx)
		case err != nil:
			return c.distinct(), c.uncertain(noAnswer(t.Actor.Node))
		}
	}
	return c.distinct(), nil
}

// isWaiting reports whether t is a request that has not reached an actor yet.
func isWaiting(t journal.Target) bool { return t.IsRequest() && t.Endpoint == "" }

// An ownerCancellation cancels the work of an owner, in as many rounds as it needs.
type ownerCancellation struct {
	client Client
	owner  string
	cause  error // The canceller's reason; it may be nil.

	notified []journal.Target        // Targets that have received this cancel or an earlier one.
	seen     map[journal.Target]bool // The same targets as a set, so that later rounds skip them.
}

// run returns nil when all of the owner's work has received the cancel. Unlike an id, an owner may have work on any
// node, so run fails if an uncertainty lasts until the deadline.
func (c *ownerCancellation) run(ctx context.Context) error {
	deadline, isRepeat := c.client.retryDeadline(), false
	for {
		found, err := c.client.LocateOwner(ctx, c.owner)
		if err != nil {
			return err
		}
		before := len(c.notified)
		uncertainty, err := c.cancel(ctx, found)
		if err != nil {
			return err
		}
		if found.More && len(c.notified) > before {
			continue // The answer was truncated and this round made progress, so ask for the rest.
		}
		switch {
		// Work may have moved between the nodes while they were asked, so search once more.
		case len(found.Targets) > 0 && !isRepeat:
			isRepeat = true
		case uncertainty == "":
			return nil
		case time.Now().After(deadline) || sleep.For(ctx, retryPause) != nil:
			return c.uncertain(uncertainty)
		}
	}
}

// cancel cancels the targets that earlier rounds have not. uncertainty is the reason why some work may have been missed, or
// "". err joins the failures that another round would not cure.
func (c *ownerCancellation) cancel(ctx context.Context, found journal.Located) (uncertainty string, err error) {
	uncertainty = uncertaintyOf(found)
	var waiting, running []journal.Target
	for _, t := range found.Targets {
		if c.seen[t] {
			continue
		}
		if isWaiting(t) {
			waiting = append(waiting, t)
		} else {
			running = append(running, t)
		}
	}
	// Cancel waiting requests first. Otherwise they could take the workers that the running ones free.
	failures := c.client.Engine.CancelAll(ctx, waiting, c.cause)
	failures = append(failures, c.client.Engine.CancelAll(ctx, running, c.cause)...)
	targets := slices.Concat(waiting, running)
	for i, failure := range failures {
		t := targets[i]
		switch {
		case failure == nil, errors.Is(failure, engine.ErrEnding):
			c.notified, c.seen[t] = append(c.notified, t), true
		case errors.Is(failure, fault.ErrUnreachable), errors.As(failure, new(*fault.TooSlow)):
			uncertainty = noAnswer(t.Actor.Node)
		case !errors.Is(failure, fault.ErrNotFound): // Work that has just ended needs no cancel.
			err = errors.Join(err, failure)
		}
	}
	return uncertainty, err
}

// distinct returns the canceled targets. A request that was also found with its context appears only once.
func (c *ownerCancellation) distinct() (targets []journal.Target) {
	// A request and its contexts have the same Opener. Contexts are always listed, and a request only without them.
	hasContext := make(map[identity.UUID]bool)
	for _, t := range c.notified {
		hasContext[t.Opener.UUID] = hasContext[t.Opener.UUID] || !t.IsRequest()
	}
	for _, t := range c.notified {
		if !t.IsRequest() || !hasContext[t.Opener.UUID] {
			targets = append(targets, t)
			hasContext[t.Opener.UUID] = true // Rounds may have found a request in two states; list it once.
		}
	}
	return targets
}

// uncertain returns the error for work of the owner that may still run. why is the uncertainty.
func (c *ownerCancellation) uncertain(why string) error {
	return fmt.Errorf("work of %q may still run: %s: %w", c.owner, why, fault.ErrUnreachable)
}
