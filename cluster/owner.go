package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/cluster/internal/engine"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/sleep"
	"github.com/tandem-actors/tandem/journal"
)

// LocateOwner returns the work of owner on all nodes: the requests that gateways have accepted under that name,
// and the contexts that were opened under it, by runs, commands or [Node.As]. The name alice includes alice/bob.
// Contexts that an actor of that name has opened are left out. The answer has at most 256 targets.
//
// The error matches [ErrUnreachable] if no registrar answers that knows owners; those of earlier releases do not.
func (n *Node) LocateOwner(ctx context.Context, owner string) (journal.Located, error) {
	if err := identity.CheckName(owner); err != nil {
		return journal.Located{}, fmt.Errorf("%w: owner: %w", ErrMisuse, err)
	}
	limited, stop := context.WithTimeout(ctx, n.cfg.LinkTimeout)
	defer stop()
	found, err := journal.LocateOwned(limited, n.control, n.cfg.Realm, owner)
	if err != nil && ctx.Err() == nil && (limited.Err() != nil || errors.Is(err, ErrUnreachable)) {
		err = fmt.Errorf("no registrar answers that knows owners: %w", ErrUnreachable)
	}
	if err != nil {
		return found, fmt.Errorf("find the work of %q: %w", owner, err)
	}
	return found, nil
}

// StopOwner cancels all work that [Node.LocateOwner] finds, however much it is, as [Node.StopID] would. It
// returns that work when it has ended. It is no error if there is none. Work that the owner starts meanwhile may
// be canceled, too.
//
// The error matches [ErrUnreachable] if a node does not answer within twice the LinkTimeout, so that some work may
// still run. If ctx is done while the work ends, the error is the cause of ctx. In both cases StopOwner also returns
// what it has canceled.
func (n *Node) StopOwner(ctx context.Context, owner string, cause error) (stopped []journal.Target, err error) {
	c := ownerCancellation{node: n, owner: owner, cause: cause, seen: make(map[journal.Target]bool)}
	if err := c.run(ctx); err != nil {
		return c.distinct(), err
	}
	for _, t := range c.told {
		if isWaiting(t) { // It is not running, and its node may be a command that exits now.
			continue
		}
		switch err := n.engine.AwaitEnd(ctx, t); {
		case err != nil && ctx.Err() != nil:
			return c.distinct(), context.Cause(ctx)
		case err != nil:
			return c.distinct(), c.inDoubt(noAnswer(t.Actor.Node))
		}
	}
	return c.distinct(), nil
}

// isWaiting reports whether t is a request that has not reached an actor yet.
func isWaiting(t journal.Target) bool { return t.IsRequest() && t.Endpoint == "" }

// An ownerCancellation cancels the work of an owner, in as many rounds as it needs.
type ownerCancellation struct {
	node  *Node
	owner string
	cause error

	told []journal.Target // Targets that have received this cancel or an earlier one.
	seen map[journal.Target]bool
}

// run returns nil when all of the owner's work has received the cancel.
func (c *ownerCancellation) run(ctx context.Context) error {
	deadline, isRepeat := c.node.doubtDeadline(), false
	for {
		found, err := c.node.LocateOwner(ctx, c.owner)
		if err != nil {
			return err
		}
		before := len(c.told)
		doubt, err := c.cancel(ctx, found)
		switch isNew := len(c.told) > before; {
		case err != nil:
			return err
		case isNew && found.More:
		case len(found.Targets) > 0 && !isRepeat: // Work may have moved between the nodes while they were asked.
			isRepeat = true
		case doubt == "":
			return nil
		case time.Now().After(deadline) || sleep.For(ctx, doubtPause) != nil:
			return c.inDoubt(doubt)
		}
	}
}

// cancel cancels the targets that earlier rounds have not. doubt is the reason why some work may have been missed,
// or "".
func (c *ownerCancellation) cancel(ctx context.Context, found journal.Located) (doubt string, err error) {
	doubt = doubtOf(found)
	var waiting, running []journal.Target
	for _, t := range found.Targets {
		switch {
		case c.seen[t]:
		case isWaiting(t):
			waiting = append(waiting, t)
		default:
			running = append(running, t)
		}
	}
	// Cancel waiting requests first. Otherwise they could take the workers that the running ones free.
	failures := c.node.engine.CancelAll(ctx, waiting, c.cause)
	failures = append(failures, c.node.engine.CancelAll(ctx, running, c.cause)...)
	targets := slices.Concat(waiting, running)
	for i, failure := range failures {
		switch t := targets[i]; {
		case failure == nil, errors.Is(failure, engine.ErrEnding):
			c.told, c.seen[t] = append(c.told, t), true
		case errors.Is(failure, engine.ErrUnknown):
			doubt = failure.Error()
		case errors.Is(failure, ErrNotFound): // It has just ended.
		case errors.Is(failure, ErrUnreachable), errors.As(failure, new(*TooSlow)):
			doubt = noAnswer(t.Actor.Node)
		default:
			err = errors.Join(err, failure)
		}
	}
	return doubt, err
}

// distinct returns the canceled targets. A request that was also found with its context appears only once.
func (c *ownerCancellation) distinct() (targets []journal.Target) {
	hasContext := make(map[identity.UUID]bool)
	for _, t := range c.told {
		hasContext[t.Opener.UUID] = hasContext[t.Opener.UUID] || !t.IsRequest()
	}
	for _, t := range c.told {
		if !t.IsRequest() || !hasContext[t.Opener.UUID] {
			targets = append(targets, t)
			hasContext[t.Opener.UUID] = true
		}
	}
	return targets
}

func (c *ownerCancellation) inDoubt(why string) error {
	return fmt.Errorf("work of %q may still run: %s: %w", c.owner, why, ErrUnreachable)
}
