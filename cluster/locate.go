package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/cluster/internal/engine"
	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/namespace"
	"github.com/tandem-actors/tandem/internal/sleep"
	"github.com/tandem-actors/tandem/journal"
)

// CancelID cancels what has that id, wherever it runs, because of cause, which may be nil: a context, an
// actor, or what a request to a gateway has begun or waits for. The last eight digits are enough, as logs, errors
// and the commands show them. Everyone involved gets a [*Canceled] that names the caller of CancelID. An actor
// ends as [Portal.Cancel] says; of a context, only its endpoint ends.
//
// CancelID returns what it has canceled when that has been told. The error matches [ErrNotFound] if
// nothing that runs has that id, or if it was already canceled. It is a [*journal.AmbiguousError] if
// several things may be meant.
//
// If a node that may have the id does not answer, CancelID tries again for twice the LinkTimeout. Then the
// error matches [ErrUnreachable]: the work may still run. It also does if no registrar answers that can look for
// ids; those of earlier releases cannot.
func (n *Node) CancelID(ctx context.Context, id string, cause error) (canceled []journal.Target, err error) {
	c := cancellation{node: n, id: id, cause: cause}
	if err = c.run(ctx); err == nil && len(c.canceled) == 0 {
		err = fmt.Errorf("cancel %v: %w", c.ending[0], engine.ErrEnding)
	}
	return c.canceled, err
}

// StopID is [Node.CancelID], but also waits until contexts and requests have ended, with all processes of
// their jobs. If they were already canceled, it only waits. Nodes of earlier releases cannot be waited
// for.
//
// If ctx is done during that wait, StopID returns what is still ending, and the cause of ctx.
func (n *Node) StopID(ctx context.Context, id string, cause error) (stopped []journal.Target, err error) {
	c := cancellation{node: n, id: id, cause: cause}
	if err := c.run(ctx); err != nil {
		return nil, err
	}
	stopped = slices.Concat(c.canceled, c.ending)
	for _, t := range stopped {
		switch err := n.engine.AwaitEnd(ctx, t); {
		case ctx.Err() != nil && err != nil:
			return stopped, context.Cause(ctx)
		case err != nil:
			return nil, inDoubt{id, noAnswer(t.Actor.Node)}
		}
	}
	// Its context may be on a silent node.
	if first := stopped[0]; first.IsRequest() && first.Endpoint != "" && c.doubt != "" {
		if _, err := n.StopID(ctx, id, cause); err != nil && !errors.Is(err, ErrNotFound) {
			return nil, err
		}
	}
	return stopped, nil
}

// doubtPause is how long a cancel waits before it asks again for a node that did not answer.
const doubtPause = 200 * time.Millisecond

// A cancellation cancels what has an id.
type cancellation struct {
	node  *Node
	id    string
	cause error

	canceled []journal.Target
	ending   []journal.Target // Targets that were already canceled before.
	doubt    string           // Why the last round may have missed something, or empty.
}

// run repeats rounds until it has found targets and all of them have received the cancel. It returns an error if
// there are none, or if a node stays silent.
func (c *cancellation) run(ctx context.Context) error {
	for deadline := c.node.doubtDeadline(); ; {
		more, unanswered, err := c.round(ctx)
		found := len(c.canceled)+len(c.ending) > 0
		switch {
		case err != nil && ctx.Err() != nil && c.doubt != "":
			return inDoubt{c.id, c.doubt}
		case err != nil:
			return err
		case more && (found || time.Now().Before(deadline)):
		case found && !unanswered:
			return nil
		case c.doubt == "":
			return unknownID(c.id)
		case time.Now().After(deadline) || sleep.For(ctx, doubtPause) != nil:
			return inDoubt{c.id, c.doubt}
		}
	}
}

// round cancels the targets that registrars find. more is set if another round may find further ones, and
// unanswered if a target's node did not answer.
func (c *cancellation) round(ctx context.Context) (more, unanswered bool, err error) {
	found, err := c.node.locate(ctx, c.id)
	if err != nil {
		return false, false, err
	}
	c.doubt, c.ending = doubtOf(found), nil
	before := len(c.canceled)
	for i, failure := range c.node.engine.CancelAll(ctx, found.Targets, c.cause) {
		switch t := found.Targets[i]; {
		case failure == nil:
			c.canceled = append(c.canceled, t)
		case errors.Is(failure, engine.ErrEnding):
			c.ending = append(c.ending, t)
		// Its text says more than that of unknownID.
		case errors.Is(failure, engine.ErrUnknown) && len(found.Targets) == 1:
			err = failure
		case errors.Is(failure, ErrNotFound): // It has just ended. A request may have become a run.
			more = more || t.IsRequest()
		case errors.Is(failure, ErrUnreachable), errors.As(failure, new(*TooSlow)):
			c.doubt, unanswered = noAnswer(t.Actor.Node), true
		default:
			err = errors.Join(err, failure)
		}
	}
	return more || found.More && len(c.canceled) > before, unanswered, err
}

// Locate returns what [Node.CancelID] would cancel now. It waits as long for silent nodes, and has the same errors.
func (n *Node) Locate(ctx context.Context, id string) ([]journal.Target, error) {
	for deadline := n.doubtDeadline(); ; {
		switch found, err := n.locate(ctx, id); {
		case err != nil:
			return nil, err
		case len(found.Targets) > 0:
			return found.Targets, nil
		case doubtOf(found) == "":
			return nil, unknownID(id)
		case time.Now().After(deadline) || sleep.For(ctx, doubtPause) != nil:
			return nil, inDoubt{id, doubtOf(found)}
		}
	}
}

// doubtDeadline returns the time until which a search that starts now waits for silent nodes.
func (n *Node) doubtDeadline() time.Time { return time.Now().Add(2 * n.cfg.LinkTimeout) }

// locate asks a registrar once for the work with the given ID.
func (n *Node) locate(ctx context.Context, id string) (found journal.Located, err error) {
	if !journal.IsID(id) {
		return found, fmt.Errorf("%w: %.64q is not an id: give at least its last six digits", ErrMisuse, id)
	}
	limited, stop := context.WithTimeout(ctx, n.cfg.LinkTimeout)
	defer stop()
	found, err = journal.Locate(limited, n.control, n.cfg.Realm, id)
	switch {
	case errors.Is(err, ErrUnreachable):
		err = fmt.Errorf("find what has id %s: no registrar answers that can look for ids: %w", id, err)
	case err != nil && ctx.Err() == nil && limited.Err() != nil:
		err = fmt.Errorf("find what has id %s: no registrar has answered within %v: %w", id, n.cfg.LinkTimeout, ErrUnreachable)
	case err != nil:
		err = fmt.Errorf("find what has id %s: %w", id, err)
	}
	return found, err
}

// An unknownID is the error for an ID that no running work has. It matches [ErrNotFound].
type unknownID string

func (e unknownID) Error() string {
	if len(e) < 2*len(identity.UUID{}) {
		return "nothing that runs has an id that ends with " + string(e)
	}
	return "nothing that runs has the id " + string(e)
}

// Is reports whether target is [ErrNotFound].
func (unknownID) Is(target error) bool { return target == ErrNotFound }

// An inDoubt is the error for work that may still run on a node that does not answer. It matches [ErrUnreachable].
type inDoubt struct{ id, why string }

func (e inDoubt) Error() string {
	return fmt.Sprintf("what has the id %s may still run: %s", e.id, e.why)
}

// Is reports whether target is [ErrUnreachable].
func (inDoubt) Is(target error) bool { return target == ErrUnreachable }

// doubtOf returns why a registrar's search may have missed something, or "".
func doubtOf(found journal.Located) string {
	if len(found.Silent) > 0 {
		return noAnswer(found.Silent...)
	}
	return found.Doubt
}

// noAnswer names the first few nodes that did not answer.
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

// BeginRequest is [Node.As] for work that [Node.CancelID] can cancel by uuid from any node, also while
// the work has no context, as when it waits for a worker. The ctx that it returns is then done, with
// the [*Canceled] as its cause. The caller calls end when the work has ended, which ends that ctx, too.
// The error is [ErrMisuse] if uuid is in use on this node.
func (n *Node) BeginRequest(ctx context.Context, name string, uuid identity.UUID) (_ context.Context, end func(), err error) {
	return n.engine.BeginRequest(ctx, name, uuid)
}

// Names returns the names of the actors that are up, sorted, as a registrar of the cluster lists them. It is
// for people who have misspelled one: it fails if there are more than fit into one message, and in a cluster
// in memory.
func (n *Node) Names(ctx context.Context) ([]string, error) {
	answer, err := n.control.Request(ctx, namespace.Of(n.cfg.Realm)+"api.list", nil)
	if err != nil {
		return nil, fmt.Errorf("list actors: %w", err)
	}
	var list struct{ Actors []discovery.Record }
	if err := json.Unmarshal(answer, &list); err != nil {
		return nil, fmt.Errorf("list actors: %w", err)
	}
	names := make([]string, len(list.Actors))
	for i, a := range list.Actors {
		names[i] = a.Actor.Name
	}
	return slices.Compact(names), nil
}
