package runs

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/journal"
)

// An UnknownError says that no run has an id.
type UnknownError struct{ ID string }

// Error names the id.
func (e *UnknownError) Error() string { return fmt.Sprintf("no run has the id %.40q", e.ID) }

// Errors of a [Client].
var (
	ErrNoManager = errors.New("no node of the cluster can keep a run")
	ErrNoInput   = errors.New("the run takes no more input")
)

// A Client starts and uses runs on all nodes, through Node. It acts under the identity that its ctx carries.
type Client struct {
	Node *cluster.Node
	Kill bool // Its cancels leave no time to clean up, even after another cancel.
}

// Start starts a run on the actor of p, and returns when the actor has taken the work. ctx comes
// from [cluster.Node.As], whose uuid becomes the id of the run. So within [cluster.Node.Spread],
// the run gets the worker that a pool holds for it. Refusals of the manager count as those of p.
//
// If the run has started, Start returns it even if ctx is done by then.
func (c Client) Start(ctx context.Context, p *cluster.Portal, spec Spec) (journal.Run, error) {
	// Without a registrar that knows runs, clients could not find the run later.
	if _, err := c.List(ctx, journal.RunQuery{}); err != nil {
		return journal.Run{}, err
	}
	run, err := c.startOn(ctx, p.ID().Node, p, spec)
	if !errors.Is(err, ErrNoManager) {
		return run, err
	}
	// The actor's node has no manager, so try the nodes that have one, in random order.
	list, failure := c.List(ctx, journal.RunQuery{Limit: 1}) // Only list.Keepers is needed.
	if failure != nil {
		return run, failure
	}
	for _, i := range rand.Perm(len(list.Keepers)) {
		if run, err = c.startOn(ctx, list.Keepers[i], p, spec); !errors.As(err, new(*refusalError)) {
			break
		}
	}
	return run, err
}

// A refusalError reports that nothing was done. It has its own text, and wraps a standard error.
type refusalError struct {
	text string
	why  error
}

func (e *refusalError) Error() string { return e.text }

// Unwrap returns [cluster.ErrBusy], [cluster.ErrDraining] or [cluster.ErrUnreachable].
func (e *refusalError) Unwrap() error { return e.why }

// startOn starts the run through the manager on node. The error is ErrNoManager if the node has none, and a
// *refusalError if it is busy or draining, so that Start may try another.
func (c Client) startOn(ctx context.Context, node identity.NodeID, p *cluster.Portal, spec Spec) (journal.Run, error) {
	me, _ := cluster.Self(ctx)
	manager := c.Node.Service(node, service)
	// The call gets an id of its own, because me.UUID is that of the run. WithLateMessages returns a run that has
	// started even if ctx is canceled meanwhile.
	run, err := startRun.Call(c.Node.As(ctx, me.Name, identity.New()), manager.WithLateMessages(), start{me.UUID, p.ID(), spec})
	switch _, isLost := errors.AsType[*cluster.LinkLost](err); {
	case manager.Refused(err, cluster.ErrNotFound):
		err = ErrNoManager
	case manager.Refused(err, cluster.ErrBusy):
		err = &refusalError{err.Error(), cluster.ErrBusy}
	case manager.Refused(err, cluster.ErrDraining):
		err = &refusalError{err.Error(), cluster.ErrDraining}
	case isLost:
		err = fmt.Errorf("run %v may have started: %w", me.UUID, err)
	}
	return run, err
}

// List returns the runs that q selects. The error matches [cluster.ErrUnreachable] if no registrar answers.
func (c Client) List(ctx context.Context, q journal.RunQuery) (journal.RunList, error) {
	list, err := c.Node.Journal().FindRuns(ctx, q)
	switch {
	case err == nil:
		return list, nil
	case ctx.Err() != nil:
		return list, context.Cause(ctx)
	}
	return list, &refusalError{"no registrar answers that knows runs; those of earlier releases do not: " + err.Error(), cluster.ErrUnreachable}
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
		return none, &UnknownError{id}
	}
	for begun := time.Now(); ; {
		list, err := c.List(ctx, journal.RunQuery{ID: id, Limit: 2}) // Two show that id is ambiguous.
		switch {
		case err != nil:
			return none, err
		case len(list.Runs) == 1:
			return list.Runs[0], nil
		case len(list.Runs) > 1:
			return none, &journal.AmbiguousError{ID: id, Matches: []string{list.Runs[0].ID.String(), list.Runs[1].ID.String()}}
		case list.Doubt == "": // All nodes have answered.
			return none, &UnknownError{id}
		case time.Since(begun) >= findTimeout:
			return none, &refusalError{fmt.Sprintf("run %s was not found, but may exist: %s", id, list.Doubt), cluster.ErrUnreachable}
		}
		select {
		case <-time.After(findPause):
		case <-ctx.Done():
			return none, context.Cause(ctx)
		}
	}
}

// isGone reports whether only registrars still know of run.
func isGone(run journal.Run) bool { return run.IsOver() && !run.Kept }

// A Reader gets the output of a run. If one of its functions fails, the reader leaves. All may be nil.
type Reader struct {
	Attached func(journal.Run) error     // Is called first, with the state of the run.
	Frame    func(Frame) error           // Gets each frame once, in order.
	Gap      func(from, to uint64) error // Gets a range of frames that are no longer kept.
	Flush    func() error                // Is called when all frames that have arrived were passed on.
	Idle     func() error                // Is called every Pause.
	Pause    time.Duration               // The interval for Idle.
}

// Attach gives the output of run to r, and returns how the run has ended. When ctx is done, the
// reader leaves, and the run goes on. An error is never that of the work: after a
// [*cluster.LinkLost], too, the run may go on, and the reader may attach again.
func (c Client) Attach(ctx context.Context, run journal.Run, v View, r Reader) (end End, err error) {
	if isGone(run) { // No manager has its output any more.
		return End{Run: run}, nil
	}
	// ctx cancels the context only until the manager has answered. After that, the reader leaves by ending the stream,
	// so that leaving is not recorded as a cancel.
	opening, abort := context.WithCancelCause(context.WithoutCancel(ctx))
	defer abort(nil)
	opened := context.AfterFunc(ctx, func() { abort(context.Cause(ctx)) })
	defer opened()
	manager := c.Node.Service(run.Node, service).WithBuffer(cluster.Buffer{Size: window, Overrun: cluster.OverrunBlocks})
	began := false
	_, failure := attachRun.Open(opening, manager, attachment{run.ID, v}, func(_ context.Context, s *attached, now journal.Run) error {
		opened() // From now on, a done ctx ends the stream instead of canceling the context.
		began = true
		if r.Attached != nil {
			err = r.Attached(now)
		}
		if err == nil {
			end, err = r.read(ctx, s)
		}
		return nil
	})
	if !began { // Otherwise err says how reading has ended, and the close of the stream adds nothing.
		return end, failure
	}
	return end, err
}

// attached is a reader's end of its context with a manager.
type attached = cluster.Parent[cluster.None, update, cluster.None]

// errIdle says that it is time to call [Reader.Idle].
var errIdle = errors.New("idle")

// read reads s to its last message. If r has an Idle function, read interrupts itself after each Pause to call it.
func (r *Reader) read(ctx context.Context, s *attached) (End, error) {
	if r.Idle == nil {
		return r.pass(ctx, s)
	}
	for {
		limited, stop := context.WithTimeoutCause(ctx, r.Pause, errIdle)
		end, err := r.pass(limited, s)
		stop()
		if !errors.Is(err, errIdle) {
			return end, err
		}
		if err := r.Idle(); err != nil {
			return end, err
		}
	}
}

// pass gives the messages of s to the functions of r, and returns the End when that arrives. It fails if ctx is done or
// a function fails. It flushes only when no more messages wait, so that a burst takes few writes.
func (r *Reader) pass(ctx context.Context, s *attached) (End, error) {
	for next, err := range s.All(ctx) {
		if err == nil && next.End != nil {
			return *next.End, nil
		}
		if err == nil {
			err = r.take(next)
		}
		if err == nil && r.Flush != nil && s.State().Unread == 0 {
			err = r.Flush()
		}
		if err != nil {
			return End{}, err
		}
	}
	return End{}, fmt.Errorf("%v has ended the output without an outcome", s.Peer())
}

// take passes on the frames of a message, after reporting the gap before them, if there is one.
func (r *Reader) take(next update) error {
	if first := next.Frames.First; next.Dropped > 0 && r.Gap != nil {
		if err := r.Gap(first-next.Dropped, first-1); err != nil {
			return err
		}
	}
	if r.Frame == nil {
		return nil
	}
	for f := range next.Frames.frames() {
		if err := r.Frame(f); err != nil {
			return err
		}
	}
	return nil
}

// Await returns the end of run, or its current state if it has not ended within timeout. With a timeout of zero, it
// does not wait. Waiting does not count as being attached.
func (c Client) Await(ctx context.Context, run journal.Run, timeout time.Duration) (End, error) {
	if timeout > 0 {
		limited, stop := context.WithTimeout(ctx, timeout)
		defer stop()
		if end, err := c.Attach(limited, run, View{OnlyEnd: true}, Reader{}); err == nil || limited.Err() == nil {
			return end, err
		}
	}
	return c.Attach(ctx, run, View{OnlyEnd: true, NoFollow: true}, Reader{})
}

// Send gives input to the work of run. It waits while the work does not read. The error is [ErrNoInput] if the run is
// over, or its input has ended.
func (c Client) Send(ctx context.Context, run journal.Run, in Input) error {
	if run.IsOver() {
		return ErrNoInput
	}
	taken, err := sendToRun.Call(ctx, c.Node.Service(run.Node, service), input{run.ID, in})
	if err == nil && !taken {
		return ErrNoInput
	}
	return err
}

// Cancel cancels run, and returns it when its work has ended. A run that is over stays as it is.
func (c Client) Cancel(ctx context.Context, run journal.Run, reason string) (journal.Run, error) {
	switch {
	case run.State == journal.RunLost && run.Ended.IsZero(): // Its node is unreachable, so it may still run.
		return run, &refusalError{fmt.Sprintf("run %s was not canceled: %s; the run goes on if the node is alive", journal.Short(run.ID), run.Reason), cluster.ErrUnreachable}
	case run.IsOver():
		return run, nil
	}
	manager := c.Node.Service(run.Node, service)
	ended, err := cancelRun.Call(ctx, manager, cancellation{run.ID, reason, c.Kill})
	switch {
	case c.Kill && IsBadArgument(err): // The manager is of an earlier release.
		return cancelRun.Call(ctx, manager, cancellation{run.ID, reason, false})
	case manager.Refused(err, cluster.ErrBusy):
		return c.cancelWork(ctx, run, reason)
	case errors.As(err, new(*cluster.LinkLost)): // Its node may have stalled, and be back soon.
		return cancelRun.Call(ctx, manager, cancellation{run.ID, reason, c.Kill})
	}
	return ended, err
}

// cancelWork is Cancel for a run whose node is too busy for calls. A cancel by id needs no task on any node.
func (c Client) cancelWork(ctx context.Context, run journal.Run, reason string) (journal.Run, error) {
	var cause error
	if reason != "" {
		cause = errors.New(reason)
	}
	if c.Kill {
		cause = cluster.Kill(cause)
	}
	if _, err := c.Node.StopID(ctx, run.ID.String(), cause); err != nil && !errors.Is(err, cluster.ErrNotFound) {
		return run, err
	}
	for { // The manager learns of the end a moment after the work's node.
		if now, err := c.Find(ctx, run.ID.String()); err != nil || now.IsOver() {
			return now, err
		}
		select {
		case <-time.After(findPause):
		case <-ctx.Done():
			return run, context.Cause(ctx)
		}
	}
}

// IsBadArgument reports whether err says that an endpoint has refused its argument. Nothing has run then.
func IsBadArgument(err error) bool {
	bad, ok := errors.AsType[*cluster.BadMessage](err)
	return ok && bad.What == "argument"
}
