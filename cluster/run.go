package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/runproto/runapi"
	"github.com/tandem-actors/tandem/worker"
)

// Queue adds a run of the endpoint to the cluster's queue, and returns when the servers have stored it. The run outlasts
// ctx and this program. p stands for its name: any actor with that name may do the work. A cluster in memory has no
// queue, which is [ErrMisuse], as are invalid options.
//
// If p is from [Node.Entity], the run is a reminder: when it is due, it starts the entity unless that runs. The kind needs
// a [Kind.Allow] that allows the run's owner, such as [AllowAll]. Rights and the endpoint are checked only then, and fail
// the attempt, as a failed start does. Only o counts, not the defaults of the endpoint. Reminders keep an order only
// within a Group. [Portal.WithArg] is ErrMisuse.
//
// The argument and the result are stored as JSON; see docs/values.md. For a Python function, Arg is a struct of its
// parameters. A whole []byte reaches Go unchanged, and so it does a first parameter of Python with the annotation bytes.
// Others get base64. A value that does not fit is a [*BadMessage] or a [*TooLarge].
//
// Runs of one owner and priority begin in the order in which they were queued. That is by the clock of this machine,
// unless it differs from the server's by more than a minute.
//
// The run belongs to [Config.Owner], or to the token of a client. With the ctx of a run's handler, a node queues for the
// owner of that run instead, and the new run joins its tree. For a new root, use a ctx that does not come from the handler's.
// The cleanup of a canceled run needs that, because its tree takes no new run, even with [context.WithoutCancel].
//
// The error matches [ErrNotFound] if no actor has ever had the name, [ErrNoEndpoint] if it lacks the endpoint, [ErrBusy]
// if the queue is full, and [ErrDenied] if a right is missing. Queue outlasts an outage of 30 seconds, and never queues
// twice. After that, or at the deadline of ctx, the error matches [ErrUnreachable].
// So give ctx a short timeout in a web request. The run may exist only if the error is an [*UnconfirmedError].
//
// Each call waits for a commit, which concurrent calls share. For many runs, use [Func.QueueAll].
func (f Func[Arg, Ret]) Queue(ctx context.Context, p *Portal, arg Arg, o RunOptions) (*Run[Ret], error) {
	return runOf[Ret](ctx, requestFor[Arg](ctx, p, string(f), runapi.Queue).withNewRun(&arg, &o))
}

// An UnconfirmedError says that [Func.Queue] has got no answer, so the run may exist, or may still appear. To make sure
// that it exists once, repeat Queue with the same ID in its [RunOptions].
type UnconfirmedError struct {
	ID  string
	Err error
}

// Error returns the text of Err, which names the run.
func (e *UnconfirmedError) Error() string { return fmt.Sprint(e.Err) }

// Unwrap returns Err.
func (e *UnconfirmedError) Unwrap() error { return e.Err }

// FindRun returns the run with that whole id, which another process may have queued. The error matches [ErrNotFound] if
// the history has no such run, or if the run is of another owner, name or endpoint. So id may come from a user.
func (f Func[Arg, Ret]) FindRun(ctx context.Context, p *Portal, id string) (*Run[Ret], error) {
	return runOf[Ret](ctx, requestFor[Arg](ctx, p, string(f), runapi.Find).withExistingRun(id))
}

// runOf sends r, and returns the run that the answer names.
func runOf[Ret any](ctx context.Context, r *runRequest) (*Run[Ret], error) {
	a, err := r.send(ctx)
	if err != nil {
		return nil, err
	}
	return handleOf[Ret](r, a.Run), nil
}

// handleOf returns the handle on the run id, which r has queued or found.
func handleOf[Ret any](r *runRequest, id identity.UUID) *Run[Ret] {
	return &Run[Ret]{portal: r.portal, endpoint: r.Endpoint, isProgram: r.IsProgram, owner: r.Owner, id: id}
}

// A Run is a handle on queued work with a result of type Ret; see [Func.Queue]. It is safe for concurrent use, and needs
// no closing. The methods of a zero Run fail with [ErrMisuse].
type Run[Ret any] struct {
	_         [0]func()
	portal    *Portal
	endpoint  string
	isProgram bool
	owner     string
	id        identity.UUID
}

// ID returns the id by which [Func.FindRun], commands and the dashboard know the run.
func (r *Run[Ret]) ID() string {
	if r == nil {
		return ""
	}
	return idText(r.id)
}

// Wait returns the result when the run has ended, after all its retries. It outlasts any outage. If ctx is done first,
// Wait returns its cause, and the run goes on.
//
// The error is a [*RemoteError] if the run has failed, a [*Canceled] if it was canceled, and a [*LinkLost] if it was lost
// with its node. It matches [context.DeadlineExceeded] after a Timeout or ExpiresIn, and [ErrNotFound] if the result is no
// longer kept. The types of [Config.Errors] are not stored: compare the Type of the RemoteError.
//
// A run that is lost before its cancel is confirmed may have succeeded, so its error is a LinkLost, too. Its text and
// [Run.Info] name the canceller and the reason.
//
// A handler whose wait keeps the run from beginning gets [ErrMisuse]; see [Endpoint.WithLimit].
func (r *Run[Ret]) Wait(ctx context.Context) (ret Ret, err error) {
	request := r.request(ctx, runapi.Wait)
	ctx, stop := request.watchForDeadlock(ctx)
	defer stop()
	err = request.sendForResult(ctx, &ret)
	return ret, err
}

// WaitTree waits until the run and all its descendants have ended. It returns nil if all have succeeded, and else the
// error that [Run.Wait] gives for one of the others.
func (r *Run[Ret]) WaitTree(ctx context.Context) error {
	request := r.request(ctx, runapi.WaitTree)
	ctx, stop := request.watchForDeadlock(ctx)
	defer stop()
	_, err := request.send(ctx)
	return err
}

// Info returns the current state of the run.
func (r *Run[Ret]) Info(ctx context.Context) (RunInfo, error) {
	all, err := r.request(ctx, runapi.Find).sendForInfos(ctx)
	if err != nil {
		return RunInfo{}, err
	}
	return all[0], nil
}

// Tree returns the state of the run, and then those of all its descendants, the oldest first.
func (r *Run[Ret]) Tree(ctx context.Context) ([]RunInfo, error) {
	return r.request(ctx, runapi.Tree).sendForInfos(ctx)
}

// Cancel cancels the run and all its descendants because of cause, which may be nil or a [Kill]. It does so even if the
// run itself has ended, and the tree then takes no new run. The canceller is the owner; see [OnBehalfOf].
//
// Cancel returns nil when all that work has ended, and may be repeated. If a node that has some of it stays silent, the
// error matches [ErrUnreachable], and the servers keep the cancel for that node. At the deadline of ctx, Cancel returns an
// error, and a cancel that has reached a server goes on there. So does a handler's cancel of its own run, which ends ctx.
//
// If a Go handler does not return within its grace period, the error is a [*TooSlow]. Its run stays open, and keeps its
// unique text and its group, until the handler returns or its process ends.
func (r *Run[Ret]) Cancel(ctx context.Context, cause error) error {
	_, err := r.request(ctx, runapi.Cancel).withCause(cause).send(ctx)
	return err
}

// CancelChain is like [Run.Cancel] for each step of the run's chain: the runs that wait for it by [RunOptions.After], all
// that these still wait for, and so on. It also cancels the steps with AfterAny, which Cancel would let begin.
func (r *Run[Ret]) CancelChain(ctx context.Context, cause error) error {
	request := r.request(ctx, runapi.Cancel).withCause(cause)
	request.IsChain = true
	_, err := request.send(ctx)
	return err
}

// request returns a request about r, in the name of its owner.
func (r *Run[Ret]) request(ctx context.Context, op runapi.Op) *runRequest {
	if r == nil || r.portal == nil {
		return &runRequest{err: fmt.Errorf("%w: the Run is nil or zero: get one from Queue or FindRun", ErrMisuse)}
	}
	request := newRunRequest(ctx, r.portal, op, r.endpoint, r.isProgram)
	request.Run, request.Owner = r.id, r.owner
	return request
}

// withCause gives r the cause of a cancel.
func (r *runRequest) withCause(cause error) *runRequest {
	r.Reason, r.Kill = driver.ReasonOf(cause)
	return r
}

// RunInfo is the state of a run at one moment.
type RunInfo struct {
	ID       string
	Parent   string // The id of the run or job that has queued it, or empty.
	Actor    string // The name of the actors that may do it.
	Endpoint string
	Label    string
	// State is "queued", "running", or "unknown" while its node does not answer. After the end, it is "ok", "error",
	// "canceled", "deadline" or "lost".
	State     string
	Reason    string           // Why it was canceled, or what went wrong.
	Canceller identity.ActorID // Who has asked first for its cancel.
	Attempt   int              // The number of its latest attempt, from 1.
	Progress  worker.Progress  // What its handler has last passed to [worker.Report].

	Queued, Begun, Ended time.Time // Each is zero until it has happened.

	_ [0]func()
}

// sendForInfos sends r, and returns the runs in the answer. There is at least one.
func (r *runRequest) sendForInfos(ctx context.Context) ([]RunInfo, error) {
	a, err := r.send(ctx)
	if err != nil {
		return nil, err
	}
	if len(a.Runs) == 0 {
		return nil, errors.New("the answer of the cluster lacks the run")
	}
	return runInfos(a.Runs), nil
}

func runInfos(runs []runapi.Run) []RunInfo {
	all := make([]RunInfo, len(runs))
	for i, run := range runs {
		all[i] = RunInfo{
			ID: idText(run.ID), Parent: idText(run.Parent), Actor: run.Actor, Endpoint: run.Endpoint, Label: run.Label,
			State: run.State, Reason: run.Reason, Canceller: run.Canceller, Attempt: run.Attempt,
			Progress: worker.Progress(run.Progress), Queued: run.Queued, Begun: run.Begun, Ended: run.Ended,
		}
	}
	return all
}

// idText returns the text of id, or "" if it is zero.
func idText(id identity.UUID) string {
	if id == (identity.UUID{}) {
		return ""
	}
	return id.String()
}
