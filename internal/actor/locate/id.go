// Package locate finds running work anywhere in the cluster, by its id or its owner, and cancels it.
//
// A registrar asks the nodes for matching work. Its answer can be incomplete, for example because a node is silent.
// The search is repeated while its result is uncertain, up to a deadline.
package locate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/engine"
	"github.com/tandem-actors/tandem/internal/base/idtext"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/transport"
)

// A Client searches on behalf of one node. Its methods implement those of cluster.Node with the same names, which
// document them.
type Client struct {
	Engine *engine.Node  // sends the cancels
	Bus    transport.Bus // reaches the registrars
	Realm  string        // selects the registrars, if several clusters share the bus
}

// CancelID cancels the work with the given id. If all of that work was canceled before, the error matches
// [engine.ErrEnding].
func (l Client) CancelID(ctx context.Context, id string, cause error) (canceled []journal.Target, err error) {
	ctx, end := l.Engine.BeginCancel(ctx, cause, "")
	defer end()
	c := cancellation{client: l, id: id, cause: cause}
	if err = c.run(ctx); err == nil && len(c.canceled) == 0 {
		err = fmt.Errorf("cancel %v: %w", c.ending[0], engine.ErrEnding)
	}
	return c.canceled, err
}

// StopID cancels the work with the given id, and waits for its end. That includes work that was canceled before. If ctx
// is done during the wait, StopID returns the targets and the cause of ctx. After any other error, it returns no
// targets.
func (l Client) StopID(ctx context.Context, id string, cause error) (stopped []journal.Target, err error) {
	ctx, end := l.Engine.BeginCancel(ctx, cause, "")
	defer end()
	c := cancellation{client: l, id: id, cause: cause}
	if err := c.run(ctx); err != nil {
		return nil, err
	}
	stopped = slices.Concat(c.canceled, c.ending)
	for _, t := range stopped {
		err := l.Engine.AwaitEnd(ctx, t)
		if err == nil {
			continue
		}
		if ctx.Err() != nil {
			return stopped, context.Cause(ctx)
		}
		hasExited := t.IsRequest() && l.isGone(ctx, id) // A command exits as soon as its request has ended.
		if !hasExited {
			return nil, uncertainError{id, noAnswer(t.Actor.Node)} // The node has stopped answering.
		}
	}
	// A request is a target only if none of its contexts was found. If it has an Endpoint, it has opened one, which may
	// run on a node that was silent. Search again for that context.
	if first := stopped[0]; first.IsRequest() && first.Endpoint != "" && c.uncertainty != "" {
		if _, err := l.StopID(ctx, id, cause); err != nil && !errors.Is(err, fault.ErrNotFound) {
			return nil, err
		}
	}
	return stopped, nil
}

// isGone reports whether all nodes that may have id deny it.
func (l Client) isGone(ctx context.Context, id string) bool {
	_, err := l.Locate(ctx, id)
	return errors.Is(err, fault.ErrNotFound)
}

// retryPause is how long a cancel waits before it asks again for a node that did not answer.
const retryPause = 200 * time.Millisecond

// A cancellation cancels the work that has an id. It works in rounds, each of which asks a registrar and cancels the
// targets in the answer.
type cancellation struct {
	client Client
	id     string // A whole id, or its last digits.
	cause  error  // The canceller's reason; it may be nil.

	canceled    []journal.Target // Targets that this cancellation has canceled, in all rounds.
	ending      []journal.Target // Targets of the last round that were already canceled before.
	uncertainty string           // Why the last round may have missed something, or empty.
	mayHaveHit  bool             // Whether a cancel has got no answer, in any round. It may have arrived.
}

// run repeats rounds until it has found targets and all of them have received the cancel. It returns an error if
// there are none, or if a node stays silent.
func (c *cancellation) run(ctx context.Context) error {
	for deadline := c.client.retryDeadline(); ; {
		more, unanswered, err := c.round(ctx)
		found := len(c.canceled)+len(c.ending) > 0
		switch {
		// The caller gave up while a node was silent. The uncertainty tells it more than the error of ctx.
		case err != nil && ctx.Err() != nil && c.uncertainty != "":
			return uncertainError{c.id, c.uncertainty}
		case err != nil:
			return err
		}
		// Go on with the next round at once. The deadline applies only as long as nothing has been found.
		if more && (found || time.Now().Before(deadline)) {
			continue
		}
		switch {
		// An id names one piece of work, so other silent nodes do not matter once its targets have answered. The
		// exception is a request whose context is on such a node; see StopID.
		case found && !unanswered:
			return nil
		// A command exits as soon as it is canceled, and the news of that can overtake its answer.
		case c.uncertainty == "" && c.mayHaveHit:
			return endedID(c.id)
		case c.uncertainty == "": // All nodes have answered, and none has the id.
			return unknownID(c.id)
		case time.Now().After(deadline) || sleep.For(ctx, retryPause) != nil:
			return uncertainError{c.id, c.uncertainty}
		}
	}
}

// round cancels the targets that registrars find. more is set if another round may find further ones, and
// unanswered if a target's node did not answer.
func (c *cancellation) round(ctx context.Context) (more, unanswered bool, err error) {
	found, err := c.client.locate(ctx, c.id)
	if err != nil {
		return false, false, err
	}
	c.uncertainty, c.ending = uncertaintyOf(found), nil
	before := len(c.canceled)
	for i, failure := range c.client.Engine.CancelAll(ctx, found.Targets, c.cause) {
		t := found.Targets[i]
		switch {
		case failure == nil:
			c.canceled = append(c.canceled, t)
		case errors.Is(failure, engine.ErrEnding):
			c.ending = append(c.ending, t)
		case errors.Is(failure, fault.ErrNotFound): // It has just ended. A request may have become a run.
			more = more || t.IsRequest()
		case errors.Is(failure, fault.ErrUnreachable), errors.As(failure, new(*fault.TooSlow)):
			c.uncertainty, unanswered = noAnswer(t.Actor.Node), true
			c.mayHaveHit = true
		default:
			err = errors.Join(err, failure)
		}
	}
	// A truncated answer calls for another round only if this one made progress. Otherwise it would repeat forever.
	return more || found.More && len(c.canceled) > before, unanswered, err
}

// Locate returns the work with the given id. If it finds none while there is an uncertainty, it searches again until
// retryDeadline.
func (l Client) Locate(ctx context.Context, id string) ([]journal.Target, error) {
	return settle(ctx, id, l.retryDeadline(), l.locate)
}

// settle returns the work with the given id, using locate to ask a registrar. It retries until deadline while an empty
// answer is uncertain.
func settle(ctx context.Context, id string, deadline time.Time, locate func(context.Context, string) (journal.Located, error)) ([]journal.Target, error) {
	for uncertainty := ""; ; {
		found, err := locate(ctx, id)
		switch {
		case err != nil && ctx.Err() != nil && uncertainty != "": // As in [cancellation.run].
			return nil, uncertainError{id, uncertainty}
		case err != nil:
			return nil, err
		case len(found.Targets) > 0:
			return found.Targets, nil
		}
		if uncertainty = uncertaintyOf(found); uncertainty == "" {
			return nil, unknownID(id)
		}
		if time.Now().After(deadline) || sleep.For(ctx, retryPause) != nil {
			return nil, uncertainError{id, uncertainty}
		}
	}
}

// retryDeadline returns the time until which a search that starts now waits for silent nodes. That lets them
// give up a silent broker, and connect to another.
func (l Client) retryDeadline() time.Time {
	return time.Now().Add(2*l.Engine.Cfg.LinkTimeout + time.Second)
}

// errNoAnswer says that a search has got no answer in time.
var errNoAnswer = fmt.Errorf("no registrar has answered: %w", fault.ErrUnreachable)

// ask calls search, which asks a registrar. A node needs up to twice the LinkTimeout to give up a silent broker, so ask
// waits for longer than that. If the connection is lost, it asks again for one LinkTimeout.
func ask(ctx context.Context, linkTimeout time.Duration, search func(context.Context) (journal.Located, error)) (journal.Located, error) {
	limited, stop := context.WithTimeout(ctx, 3*linkTimeout)
	defer stop()
	for giveUp := (time.Time{}); ; {
		found, err := search(limited)
		if err == nil || ctx.Err() != nil {
			return found, err
		}
		isUnanswered := limited.Err() != nil || errors.Is(err, transport.ErrDisconnected)
		if !isUnanswered {
			return found, err
		}
		if giveUp.IsZero() {
			giveUp = time.Now().Add(linkTimeout)
		}
		if time.Now().After(giveUp) || sleep.For(limited, retryPause) != nil {
			return found, errNoAnswer
		}
	}
}

// locate asks a registrar for the work with the given ID. If no work has the ID, there are no targets and no error.
func (l Client) locate(ctx context.Context, id string) (found journal.Located, err error) {
	if !journal.IsID(id) {
		return found, fmt.Errorf("%w: %.64q is not an id: give at least its last six digits", fault.ErrMisuse, id)
	}
	found, err = ask(ctx, l.Engine.Cfg.LinkTimeout, func(ctx context.Context) (journal.Located, error) {
		return journal.Locate(ctx, l.Bus, l.Realm, id)
	})
	switch {
	case errors.Is(err, fault.ErrUnreachable) && !errors.Is(err, errNoAnswer):
		err = fmt.Errorf("find what has id %s: no registrar answers that can look for ids: %w", id, err)
	case err != nil:
		err = fmt.Errorf("find what has id %s: %w", id, err)
	}
	return found, err
}

// An unknownID is the error for an ID that no running work has. It matches [fault.ErrNotFound].
type unknownID string

func (e unknownID) Error() string { return idtext.NotRunning(string(e)) }

// Is reports whether target is [fault.ErrNotFound].
func (unknownID) Is(target error) bool { return target == fault.ErrNotFound }

// An endedID is the error for work that was found, and has ended without an answer to its cancel. Nobody knows whether
// the cancel has ended it. It matches [fault.ErrNotFound].
type endedID string

func (e endedID) Error() string {
	return fmt.Sprintf("what had the id %s no longer runs; this cancel may have ended it, but its node has not confirmed that", string(e))
}

// Is reports whether target is [fault.ErrNotFound].
func (endedID) Is(target error) bool { return target == fault.ErrNotFound }

// An uncertainError is the error for work that may still run on a node that does not answer. It matches
// [fault.ErrUnreachable].
type uncertainError struct{ id, why string }

func (e uncertainError) Error() string {
	return fmt.Sprintf("what has the id %s may still run: %s", e.id, e.why)
}

// Is reports whether target is [fault.ErrUnreachable].
func (uncertainError) Is(target error) bool { return target == fault.ErrUnreachable }

// uncertaintyOf returns why a registrar's search may have missed something, or "".
func uncertaintyOf(found journal.Located) string {
	if len(found.Silent) > 0 {
		return noAnswer(found.Silent...)
	}
	return found.Doubt
}

// noAnswer names the first few nodes that did not answer. Its result is the text of an uncertainty.
func noAnswer(nodes ...identity.NodeID) string {
	var names []string
	for _, n := range nodes[:min(3, len(nodes))] {
		names = append(names, n.String())
	}
	if more := len(nodes) - len(names); more > 0 {
		names = append(names, fmt.Sprintf("%d more", more))
	}
	return "no answer from " + strings.Join(names, ", ")
}
