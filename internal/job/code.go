package job

import (
	"context"
	"errors"
	"slices"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/lend"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/worker"
)

// A Code says why a job has no result. It is also the code of the problem that a gateway sends, so a command gets the
// same one with and without a gateway. It does not say whether the job has begun.
type Code string

// These codes usually mean that the job was refused.
const (
	CodeActorNotFound    Code = "actor-not-found"
	CodeEndpointNotFound Code = "endpoint-not-found"
	CodeUnreachable      Code = "unreachable"   // No registrar answers, or the node of the actor does not.
	CodeNoQueue          Code = "no-queue"      // No node can keep the run, or the cluster has no queue.
	CodeNoDispatcher     Code = "no-dispatcher" // No registrar serves the queue just now.
	CodeBusy             Code = "busy"
	CodeStarting         Code = "starting"
	CodeDraining         Code = "draining"
	CodeNotAllowed       Code = "not-allowed"
	CodeName             Code = "name"     // The name of the actor or the endpoint is invalid.
	CodeArgument         Code = "argument" // The argument does not fit the endpoint.
	CodeTooLarge         Code = "too-large"
	CodeNoStorage        Code = "no-storage" // See [NotStoredError].
	CodeAvoided          Code = "avoided"    // Spec.Avoid names all actors that there are.
	CodeCycle            Code = "cycle"      // See [lend.CycleError].
	CodeIDRunning        Code = "id-running"
	CodeUniqueHeld       Code = "unique-held" // An open run of another function has the unique text.
)

// These codes say how a job has ended otherwise.
const (
	CodeFailed     Code = "failed"
	CodeBadRequest Code = "bad-request" // The handler of a worker has rejected its input.
	CodeCanceled   Code = "canceled"
	CodeDeadline   Code = "deadline"
	CodeLinkLost   Code = "link-lost"
	CodeStopping   Code = "stopping" // The node of the entrance stops.
	CodeGone       Code = "gone"     // See [ErrDisconnected].
	CodeBody       Code = "body"     // See [Incomplete].
	CodeNoStream   Code = "no-stream"
)

// HintUniqueHeld is the hint for [CodeUniqueHeld] at all entrances.
const HintUniqueHeld = "nothing was queued; put the name of the function, and the key of an entity, into the unique text, or wait for that run"

// ErrDisconnected cancels the job of a client that has disconnected.
var ErrDisconnected = errors.New("client disconnected")

// A StoppingError is the cause with which an entrance that stops cancels its jobs.
type StoppingError struct{ Why error }

func (e StoppingError) Error() string { return e.Why.Error() }

// Unwrap returns the reason for the stop.
func (e StoppingError) Unwrap() error { return e.Why }

// CodeOf classifies err, with which work for actor ended. actor is zero if none was found.
//
// A closed node, a timeout or a lost link has its own code only if it happened on this node. As a remote error it was
// returned by the work, and so is an ordinary failure.
func CodeOf(err error, actor identity.ActorID) Code {
	// An error that this package gave an explicit code keeps it.
	if own, ok := errors.AsType[*codedError](err); ok && own.code != "" {
		return own.code
	}
	remote, isRemote := errors.AsType[*cluster.RemoteError](err)
	canceled, _ := fault.Cancellation(err)
	switch {
	case errors.As(err, new(*NotStoredError)):
		return CodeNoStorage
	case errors.As(err, new(*lend.CycleError)):
		return CodeCycle
	// The only actors left are ones that the job was told to avoid.
	case errors.Is(err, spread.ErrAvoided):
		return CodeAvoided
	case errors.Is(err, ErrDisconnected):
		return CodeGone
	case errors.As(err, new(StoppingError)), !isRemote && errors.Is(err, cluster.ErrClosed):
		return CodeStopping
	// A refusal, such as that of a busy actor, may arrive just after this node's timeout. err then holds both, and the
	// timeout wins because it came first.
	case !isRemote && errors.Is(err, context.DeadlineExceeded), isLateRefusal(err):
		return CodeDeadline
	case canceled != nil:
		return CodeCanceled
	case !isRemote && errors.As(err, new(*cluster.LinkLost)):
		return CodeLinkLost
	// The work passed on the error of another actor that it called, which is no refusal of this job.
	case isRemote && !remote.Source.Equal(actor):
		return CodeFailed
	case isRemote && remote.Type == worker.CodeBadRequest:
		return CodeBadRequest
	case isRemote && remote.Type == TypeNotAllowed:
		return CodeNotAllowed
	}
	// What remains is a refusal by the cluster or the queue, or else an ordinary failure.
	return codeOfRefusal(err)
}

// splitRacedError splits the error of a request whose ctx ended while the answer was on its way. The library then joins
// exactly two errors: the cause of ctx, and the remote answer. For any other error, both results are nil.
func splitRacedError(err error) (cause, answer error) {
	var joined interface{ Unwrap() []error }
	if !errors.As(err, &joined) {
		return nil, nil
	}
	if both := joined.Unwrap(); len(both) == 2 && isRemote(both[1]) {
		return both[0], both[1]
	}
	return nil, nil
}

// isLateRefusal reports whether this node's timeout has passed before a refusal has arrived, from whichever actor.
func isLateRefusal(err error) bool {
	cause, answer := splitRacedError(err)
	isRefusal := slices.ContainsFunc(refusalErrors, func(why error) bool { return errors.Is(answer, why) })
	return isRefusal && !isRemote(cause) && errors.Is(cause, context.DeadlineExceeded)
}

// codeOfRefusal maps the errors with which the cluster or the queue refuses work to their codes. Any other error gets
// CodeFailed.
func codeOfRefusal(err error) Code {
	switch {
	case errors.Is(err, queue.ErrNoQueue):
		return CodeNoQueue
	case errors.Is(err, queue.ErrNoDispatcher):
		return CodeNoDispatcher
	case queue.IsRefused(err, queue.NotAllowed):
		return CodeNotAllowed
	case queue.IsRefused(err, queue.UniqueHeld):
		return CodeUniqueHeld
	case errors.Is(err, cluster.ErrStarting):
		return CodeStarting
	case errors.Is(err, cluster.ErrBusy):
		return CodeBusy
	case errors.Is(err, cluster.ErrDraining):
		return CodeDraining
	case errors.Is(err, cluster.ErrNotFound):
		return CodeActorNotFound
	case errors.Is(err, cluster.ErrNoEndpoint):
		return CodeEndpointNotFound
	case errors.Is(err, cluster.ErrUnreachable):
		return CodeUnreachable
	case errors.As(err, new(*identity.NameError)):
		return CodeName
	case isBadArgument(err):
		return CodeArgument
	case errors.As(err, new(*cluster.TooLarge)):
		return CodeTooLarge
	}
	return CodeFailed
}

// IsRejection reports whether remote is the worker.BadRequest of the Go actor itself, and not one that it passes on. Its
// code is CodeFailed all the same, as the HTTP API documents.
func IsRejection(remote *cluster.RemoteError, actor identity.ActorID) bool {
	return remote.Source.Equal(actor) && fault.IsBadRequest(remote)
}

// TypeNotAllowed is the label of the error with which a pool refuses an owner, or a part of [ExecArgs].
const TypeNotAllowed = spread.TypeNotAllowed

// IsNotAllowed reports whether err has the label [TypeNotAllowed].
func IsNotAllowed(err error) bool {
	remote, ok := errors.AsType[*cluster.RemoteError](err)
	return ok && remote.Type == TypeNotAllowed
}

// isBadArgument reports whether err says that the argument does not fit an endpoint.
func isBadArgument(err error) bool {
	bad, ok := errors.AsType[*cluster.BadMessage](err)
	return ok && bad.What == "argument"
}

// isRemote reports whether err was returned by another actor or its node.
func isRemote(err error) bool { return errors.As(err, new(*cluster.RemoteError)) }
