package runs

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

// An UnknownError says that no run has an id.
type UnknownError struct {
	ID     string
	Oldest time.Time // How far back the history reaches, if that is known.
}

// Error names the id.
func (e *UnknownError) Error() string {
	if e.Oldest.IsZero() {
		return fmt.Sprintf("no run has the id %.40q", e.ID)
	}
	return fmt.Sprintf("no run has the id %.40q; the history reaches back to %s", e.ID, e.Oldest.Format(time.RFC3339))
}

// A Client finds and cancels runs on all nodes, through Node. It acts under the identity that its ctx carries.
type Client struct {
	Node *cluster.Node
	Kill bool // Its cancels leave no time to clean up, even after another cancel.
	// If Owner is not empty, the last digits of an id stand only for the work of this owner, and only that is
	// explained.
	Owner string
	// If Me is not empty, the id of work of this owner stands only for that work, even if others use the id, too.
	Me string
	// Waiter is the lineage of the job for which it awaits trees, if there is one.
	Waiter journal.Lineage
	// Wave is the id of its cancels. If it is zero, each gets a new one.
	Wave identity.UUID
	// Its lists have only the runs of Actors, and only those of Endpoint unless that is empty.
	Actors   actorname.Set
	Endpoint string

	watch *cancelWatch // Nil outside of a Stop with MaxSilence.
	// needsHistory says that the registrars are known to keep a history, even if none serves it now.
	needsHistory bool
}

// Starter returns a [Starter] with the node and the owner of c.
func (c Client) Starter() Starter { return Starter{Node: c.Node, Me: c.Me} }

// Attacher returns an [Attacher] with the node and the owner of c.
func (c Client) Attacher() Attacher { return Attacher{Node: c.Node, Me: c.Me} }

// A refusalError reports that nothing was done. It has its own text, and wraps a standard error.
type refusalError struct {
	text string
	why  error
}

func (e *refusalError) Error() string { return e.text }

// Unwrap returns the standard error, such as [cluster.ErrBusy].
func (e *refusalError) Unwrap() error { return e.why }

// List returns the runs that q selects. The error matches [cluster.ErrUnreachable] if no registrar answers. A query
// for an owner selects only runs within the reach of ctx.
func (c Client) List(ctx context.Context, q journal.RunQuery) (journal.RunList, error) {
	list, err := c.findRuns(ctx, q)
	switch {
	case err == nil:
		// Two owners can choose the same id. If q names such an id, the caller's own runs win.
		return c.preferOwn(ctx, q, list)
	case ctx.Err() != nil:
		return list, context.Cause(ctx)
	}
	return list, &refusalError{"no registrar answers: " + err.Error(), cluster.ErrUnreachable}
}

// While a registrar cannot rule out that a run exists, Find asks again after findPause, until findTimeout.
const (
	findPause   = 200 * time.Millisecond
	findTimeout = 3 * time.Second
)

// Find returns the run whose id ends with id. The error is an [*UnknownError] only if all nodes
// have denied it; otherwise it matches [cluster.ErrUnreachable]. It is a [*journal.AmbiguousError]
// if several runs may be meant.
func (c Client) Find(ctx context.Context, id string) (none journal.Run, err error) {
	if !journal.IsID(id) {
		return none, &UnknownError{ID: id}
	}
	for begun := time.Now(); ; {
		list, err := c.List(ctx, c.queryFor(id))
		if err != nil {
			return none, err
		}
		// a has the runs of list. It is uncertain if there are none and the list may be incomplete.
		a := answerOf(&list, id)
		switch {
		case len(a.Runs) == 1:
			return a.Runs[0], nil
		case len(a.Runs) > 1:
			return none, severalRuns(id, a.Runs)
		// The list is complete, so there is no such run. Oldest tells how far back the history reaches.
		case a.Uncertainty == certain:
			return none, &UnknownError{id, list.Oldest}
		// The list may be incomplete. Give up after findTimeout; until then, the next case pauses before another try.
		case time.Since(begun) >= findTimeout:
			return none, a.err()
		case sleep.For(ctx, findPause) != nil:
			return none, context.Cause(ctx)
		}
	}
}

// relocate finds out whether a request to the node of *run failed with err because the run is no longer there. If so,
// it updates *run and returns true, and the caller tries again. A busy node or a done ctx is no sign of that.
//
// For an ended run, relocate clears Kept, so that readers turn to the history. Otherwise it asks the registrars for a
// newer state. For a run that was known to be running, it asks just once, because only a queued attempt can move.
func (c Client) relocate(ctx context.Context, run *journal.Run, err error) bool {
	if ctx.Err() != nil || errors.Is(err, cluster.ErrBusy) {
		return false
	}
	if run.IsOver() {
		// Kept says that the node still has the output.
		run.Kept = false
		return true
	}
	// Registrars learn a moment later where a queued run has gone, or that it is lost.
	for deadline := time.Now().Add(findTimeout); ; {
		now, err := c.Find(ctx, run.ID.String())
		if err != nil {
			return false
		}
		// Moves rises whenever the run is given to a node or taken back. An answer with fewer moves is outdated, so
		// another node in it means nothing.
		hasMoved := now.Moves > run.Moves || now.Moves == run.Moves && now.Node != run.Node
		if hasMoved || now.IsOver() {
			*run = now
			return true
		}
		if run.State == journal.RunRunning || time.Now().After(deadline) || sleep.For(ctx, findPause) != nil {
			return false
		}
	}
}

// queueClient returns the client by which c reaches the dispatcher.
func (c Client) queueClient() *queue.Client {
	return queue.ClientOf(c.Node.Internal(door.Key{}).Journal())
}

// self returns the identity under which c acts: the one that ctx carries, or else that of the node.
func (c Client) self(ctx context.Context) identity.ActorID {
	if me, _ := cluster.Self(ctx); !me.IsZero() {
		return me
	}
	return c.Node.ID()
}

// managerNodes returns some nodes that have a manager, the oldest first.
func (c Client) managerNodes(ctx context.Context) ([]identity.NodeID, error) {
	list, err := c.List(ctx, journal.RunQuery{Limit: 1})
	return oldestFirst(list.Keepers), err
}

// oldestFirst sorts nodes by the time of their start, and removes duplicates.
func oldestFirst(nodes []identity.NodeID) []identity.NodeID {
	slices.SortFunc(nodes, func(a, b identity.NodeID) int { return bytes.Compare(a.UUID[:], b.UUID[:]) })
	return slices.Compact(nodes)
}
