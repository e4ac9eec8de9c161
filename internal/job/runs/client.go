package runs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/journal"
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

// Errors of a [Client].
var (
	ErrNoManager = job.Refuse(job.CodeNoQueue, errors.New("no node of the cluster can keep a run"))
	ErrNoInput   = errors.New("the run takes no more input")
)

// A Client starts and uses runs on all nodes, through Node. It acts under the identity that its ctx carries.
type Client struct {
	Node *cluster.Node
	Kill bool // Its cancels leave no time to clean up, even after another cancel.
	Room Room // If not nil, its readers take large results and frames only when they have room.
	// If Owner is not empty, the last digits of an id stand only for the work of this owner, and only that is explained.
	Owner string
	// If Me is not empty, the id of work of this owner stands only for that work, even if others use the id, too.
	Me string
	// Waiter is the lineage of the job for which it awaits trees, if there is one.
	Waiter journal.Lineage
	// Wave is the id of its cancels of batches. If it is zero, each gets a new one.
	Wave identity.UUID
	// Gateway is the name of Node if that queues or reads for a client outside of the cluster. A run then waits for
	// that client while no node has the name.
	Gateway string
	// HasVanished reports whether the machine of that client has stopped answering. It may be nil.
	HasVanished func() bool
}

// Start starts a run on the actor of p, and returns when the actor has taken the work. ctx comes
// from [cluster.Node.As], whose uuid becomes the id of the run. So within [cluster.Node.Spread],
// the run gets the worker that a pool holds for it. Refusals of the manager count as those of p.
//
// If the run has started, Start returns it even if ctx is done by then. If another run has the [job.Spec.Key], Start
// returns that one. After a [*DoubtError], the run may exist.
func (c Client) Start(ctx context.Context, p *cluster.Portal, spec job.Spec) (journal.Run, error) {
	if err := c.join(ctx, &spec); err != nil {
		return journal.Run{}, err
	}
	run, err := c.once(ctx, p.ID().Name, &spec, func() (Started, error) { return c.start(ctx, p, spec) })
	if isDoubt(err) && spec.Key != (journal.Hash{}) {
		if run, ok, _ := c.Repeated(ctx, p.ID().Name, spec); ok { // Otherwise the doubt remains.
			return run, nil
		}
	}
	return run, err
}

// start is one try of Start.
func (c Client) start(ctx context.Context, p *cluster.Portal, spec job.Spec) (Started, error) {
	run, err := c.startOn(ctx, p.ID().Node, p, spec)
	if !errors.Is(err, ErrNoManager) {
		return run, err
	}
	// The actor's node has no manager, so try the nodes that have one, in random order. This node comes last, and also
	// serves if no registrar answers.
	keepers, failure := c.keepers(ctx)
	rand.Shuffle(len(keepers), func(i, j int) { keepers[i], keepers[j] = keepers[j], keepers[i] })
	for _, node := range append(keepers, c.Node.ID().Node) {
		switch run, err = c.startOn(ctx, node, p, spec); {
		case errors.As(err, new(*refusalError)):
			failure = err
		case !errors.Is(err, ErrNoManager):
			return run, err
		}
	}
	return run, cmp.Or(failure, ErrNoManager)
}

// A refusalError reports that nothing was done. It has its own text, and wraps a standard error.
type refusalError struct {
	text string
	why  error
}

func (e *refusalError) Error() string { return e.text }

// Unwrap returns the standard error, such as [cluster.ErrBusy].
func (e *refusalError) Unwrap() error { return e.why }

// startOn starts the run through the manager on node. The error is ErrNoManager if the node has none, and a
// *refusalError if it is busy or draining, so that Start may try another.
func (c Client) startOn(ctx context.Context, node identity.NodeID, p *cluster.Portal, spec job.Spec) (s Started, err error) {
	me, _ := cluster.Self(ctx)
	request := StartRequest{ID: me.UUID, Actor: p.ID(), Spec: spec}
	manager := c.Node.Service(node, Service).WithLateMessages() // A run that has started is returned even after a cancel.
	calling := c.Node.As(ctx, me.Name, identity.New())          // me.UUID is the id of the run.
	if spec.Key == (journal.Hash{}) {
		s.Run, err = StartRun.Call(calling, manager, request)
	} else {
		s, err = StartOnce.Call(calling, manager, request)
	}
	c.cancelUnanswered(ctx, node, me.UUID, err)
	if errors.As(err, new(*cluster.LinkLost)) || s.Run.State == journal.RunUnknown {
		return Started{}, &DoubtError{me.UUID, cmp.Or(err, journal.ErrNoMajority)}
	}
	s.Run = c.confirmEnd(ctx, s.Run)
	return s, asRefusal(manager, err)
}

// asRefusal converts a refusal of manager itself, and returns other errors as they are.
func asRefusal(manager *cluster.Portal, err error) error {
	switch {
	case manager.Refused(err, cluster.ErrNotFound):
		return ErrNoManager
	case manager.Refused(err, cluster.ErrBusy):
		return &refusalError{err.Error(), cluster.ErrBusy}
	case manager.Refused(err, cluster.ErrDraining):
		return &refusalError{err.Error(), cluster.ErrDraining}
	case refusesLease(manager, err):
		return job.Refuse(job.CodeNoQueue, err)
	}
	return err
}

// List returns the runs that q selects. The error matches [cluster.ErrUnreachable] if no registrar answers.
func (c Client) List(ctx context.Context, q journal.RunQuery) (journal.RunList, error) {
	list, err := c.Node.Journal().FindRuns(ctx, q)
	switch {
	case err == nil:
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
		a := answerOf(&list, id)
		if len(a.Runs) == 0 && a.Doubt == certain { // A stray registrar before 0.4 answers lists, too, but not this question.
			second, _ := c.askID(ctx, idQuestion{ID: id, RunOwner: c.queryFor(id).By}) // 0.4 lacks it.
			a.Runs = second.Runs
			inUTC(a.Runs)
		}
		switch {
		case len(a.Runs) == 1:
			return a.Runs[0], nil
		case len(a.Runs) > 1:
			return none, severalRuns(id, a.Runs)
		case a.Doubt == certain:
			return none, &UnknownError{id, list.Oldest}
		case time.Since(begun) >= findTimeout:
			return none, a.err()
		case sleep.For(ctx, findPause) != nil:
			return none, context.Cause(ctx)
		}
	}
}

// Send gives input to the work of run. It waits while the run is queued, or the work does not read. The error is
// [ErrNoInput] if the run is over, or its input has ended. To send much to a queued run, call [Client.Begun] first.
func (c Client) Send(ctx context.Context, run journal.Run, in job.Input) error {
	run, err := c.Begun(ctx, run)
	if err != nil {
		return err
	}
	if run.IsOver() {
		return ErrNoInput
	}
	taken, err := SendToRun.Call(ctx, c.Node.Service(run.Node, Service), InputRequest{run.ID, in})
	isRefused := err == nil && !taken || errors.As(err, new(*cluster.RemoteError))
	if isRefused && run.Retries > 0 {
		now, err := c.askStored(ctx, run.ID)
		if err != nil {
			return err
		}
		if attemptOf(&now) > attemptOf(&run) { // So no earlier attempt has taken input.
			return c.Send(ctx, now, in)
		}
	}
	if err == nil && !taken {
		return ErrNoInput
	}
	return err
}

// relocate is called when the node of *run has failed a request with err. If the run is no longer there, relocate
// updates *run and returns true.
func (c Client) relocate(ctx context.Context, run *journal.Run, err error) bool {
	if ctx.Err() != nil || errors.Is(err, cluster.ErrBusy) {
		return false
	}
	if run.IsOver() {
		run.Kept = false
		return true
	}
	// Registrars learn a moment later where a queued run has gone, or that it is lost.
	for deadline := time.Now().Add(findTimeout); ; {
		now, err := c.Find(ctx, run.ID.String())
		if err == nil && (now.IsOver() || now.Moves > run.Moves || now.Node != run.Node && now.Moves == run.Moves) {
			*run = now
			return true
		}
		if err != nil || run.State == journal.RunRunning || time.Now().After(deadline) || sleep.For(ctx, findPause) != nil {
			return false
		}
	}
}

// Cancel cancels run, and returns it when its work has ended. A run that is over stays as it is. If its node does
// not answer, the error is a [*SilentError].
func (c Client) Cancel(ctx context.Context, run journal.Run, reason string) (journal.Run, error) {
	return c.CancelAs(ctx, run, Cancellation{ID: run.ID, Reason: reason, Kill: c.Kill})
}

// CancelAs is Cancel with a whole request. It follows the run if that waits again.
func (c Client) CancelAs(ctx context.Context, run journal.Run, request Cancellation) (journal.Run, error) {
	keep := func() error { return c.keep(ctx, "run "+journal.Short(run.ID), request.kept(), run.Node) }
	for !run.IsOver() {
		var unnoted error // Why the run may wait again, if its node returns it or its attempt fails.
		if run, unnoted = c.cancelInQueue(ctx, run, &request); run.IsOver() {
			break
		} else if IsStored(&run) {
			return run, unnoted
		}
		now, err := c.cancelAt(ctx, run, request)
		switch isLost := errors.As(err, new(*cluster.LinkLost)); {
		case err == nil:
			run = c.confirmEnd(ctx, now)
		case isLost && unnoted != nil:
			_ = keep() // The caller must cancel again in any case.
			return run, unnoted
		case isLost && run.IsSilent():
			return run, keep()
		case c.relocate(ctx, &run, err):
		case isLost, run.IsSilent() && run.To != identity.NodeID{}:
			return run, keep()
		case ctx.Err() != nil: // The cancel may not have arrived.
			_ = keep() // The caller has stopped waiting.
			return run, err
		default:
			return run, err
		}
	}
	if IsInDoubt(&run) {
		return run, &refusalError{fmt.Sprintf("run %s was not canceled, and may go on: %s", journal.Short(run.ID), run.Reason), cluster.ErrUnreachable}
	}
	return run, nil
}

// errMayRetry says that the cancel of a run with retries is not known to be stored.
var errMayRetry = &refusalError{"the run may be retried, because the registrars have not confirmed its cancel; cancel again later", cluster.ErrUnreachable}

// cancelInQueue sends request to the queue of the registrars if run is from there, and may still begin or be retried. It
// returns the state of run, which no longer waits there unless there is an error.
func (c Client) cancelInQueue(ctx context.Context, run journal.Run, request *Cancellation) (journal.Run, error) {
	hasBegun := !run.Begun.IsZero()
	if !run.Stored || hasBegun && !run.MayRetry() {
		return run, nil
	}
	if hasBegun && !run.IsSilent() { // Its work must not wait for a dispatcher that is away.
		var stop context.CancelFunc
		ctx, stop = context.WithTimeoutCause(ctx, headStart, errMayRetry)
		defer stop()
	}
	request.Wave = cmp.Or(request.Wave, identity.New())
	a, err := c.cancelStored(ctx, request.kept())
	switch {
	case err != nil:
		return run, err
	case a.Run == nil:
		return run, errNoRunInAnswer
	case run.IsSilent() && a.Run.Node == run.Node && !a.Run.IsOver(): // The stored state does not show that the node is silent.
		return run, nil
	}
	return *a.Run, nil
}

// IsInDoubt reports whether nobody knows if run goes on, or how it has ended. That includes a run that is lost without a
// time of its end, as after a restore.
func IsInDoubt(run *journal.Run) bool {
	return run.State == journal.RunUnknown || run.State == journal.RunLost && run.Ended.IsZero()
}

// cancelAt sends request to the manager of run.
func (c Client) cancelAt(ctx context.Context, run journal.Run, request Cancellation) (journal.Run, error) {
	manager := c.Node.Service(run.Node, Service)
	now, err := CancelRun.Call(ctx, manager, request)
	switch {
	case manager.Refused(err, cluster.ErrBusy):
		return Client{Node: c.Node, Kill: request.Kill}.cancelWork(ctx, run, request.Reason)
	case errors.As(err, new(*cluster.LinkLost)): // Its node may have stalled, and be back soon.
		return CancelRun.Call(ctx, manager, request)
	}
	return now, err
}

// cancelWork is Cancel for a run whose node is too busy for calls. A cancel by id needs no task on any node.
func (c Client) cancelWork(ctx context.Context, run journal.Run, reason string) (journal.Run, error) {
	if _, err := c.StopWork(ctx, run, c.Node.StopID, c.cause(reason)); err != nil && !errors.Is(err, cluster.ErrNotFound) {
		return run, err
	}
	for { // The manager learns of the end a moment after the work's node.
		if now, err := c.Find(ctx, run.ID.String()); err != nil || now.IsOver() {
			return now, err
		}
		if sleep.For(ctx, findPause) != nil {
			return run, context.Cause(ctx)
		}
	}
}
