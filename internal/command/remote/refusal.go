package remote

import (
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/link/webcore"
)

// A Refusal says why a job has certainly not begun.
type Refusal int

// The reasons for which a cluster refuses a job, whatever its arguments are.
const (
	NotRefused Refusal = iota // The job may have begun, or has a fault of its own.
	Busy                      // There is no room just now.
	Absent                    // No such actor or endpoint was found, or the cluster cannot be reached.
	Denied                    // The user may not do this.
)

// hintNames is the hint for a name that no actor has.
const hintNames = "list all actors with: tandem actors"

// hints has the hints that depend on the cluster, or on who the command is there.
type hints struct {
	actor string // For a name that no actor has.
	owner string // For a pool that does not allow the user.

	unreachable string // For a cluster that does not answer.
}

// refused is called when the job of e has failed with err, which has that code. It sets e.Refusal, and returns err with
// an exit code and a hint. It returns nil for a code that is no refusal.
func (e *execution) refused(code job.Code, mayHaveBegun bool, err error, h hints) error {
	var refusal Refusal
	exit, hint := cli.Failed, ""
	switch code {
	case api.CodeParentCanceled:
		refusal, hint = Denied, "nothing was started; clean up in the job itself or by a call, and let the job end"
	case job.CodeActorNotFound:
		refusal = Absent
		exit = cli.NotFound
		hint = h.actor + e.queueHint()
	case job.CodeEndpointNotFound:
		refusal = Absent
		exit = cli.NotFound
		hint = "name one of its endpoints: " + cli.Line("tandem exec", e.Actor) + "/ENDPOINT"
	case job.CodeUnreachable:
		refusal = Absent
		exit = cli.Unreachable
		hint = h.unreachable
	case job.CodeNoQueue:
		refusal, hint = Absent, hintNoManager
	case job.CodeNoDispatcher:
		refusal = Busy
		exit = cli.Unreachable
		hint = "nothing was queued; try again in a moment, or see what is wrong with: tandem check"
	case webcore.CodeCannotServe:
		refusal = Absent
		exit = cli.Unreachable
		hint = "nothing has begun, and no server that works was found; see what is wrong with: tandem check"
	case job.CodeBusy, job.CodeStarting, job.CodeDraining, job.CodeNoStorage:
		refusal, hint = Busy, "try again in a moment"
	case job.CodeNotAllowed:
		refusal = Denied
		exit = cli.Permission
		hint = h.owner
	case job.CodeArgument, job.CodeBadRequest:
		exit, hint = cli.Usage, "give an argument that fits with --json"
		if e.hasOptions() {
			hint = "nothing was queued; check the flags of the run, and its argument"
		}
	case job.CodeUniqueHeld:
		exit, hint = cli.Usage, job.HintUniqueHeld
	case job.CodeTooLarge:
		hint = "send less at once"
	default:
		return nil
	}
	if !mayHaveBegun {
		e.Refusal = refusal
	}
	return cli.Errorf(exit, hint, "%w", err)
}
