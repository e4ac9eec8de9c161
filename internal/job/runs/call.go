package runs

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/journal"
)

// This file makes and finds the records of failed calls: of jobs that are no runs. Every entrance reports its own here.

// Limits of the record of a failed call.
const (
	// Limit (history): Arguments, message and stack trace of a failed call: {bytes}, {maxCallText bytes} and
	// {maxCallStack bytes}. Larger arguments are left out, and so is the middle of the others.
	maxCallArgs  = 8 << 10
	maxCallText  = 8 << 10
	maxCallStack = 32 << 10
)

// PrivateReason takes the place of the text of a failure whose pool keeps no history.
const PrivateReason = "its pool keeps the details out of the history"

// A Call is a job that its client has waited for.
type Call struct {
	ID        identity.UUID // That which its client is told.
	Job       *job.Job
	Work      *job.Work
	Ancestors journal.Lineage // It ends with the job that has made the call, if there is one.
}

// KeepIfFailed sends a record of call to the history if end is a failure. It does not wait for the record to be stored.
func (c Client) KeepIfFailed(call Call, end *job.End) {
	if state := stateOfCall(call.Job, end); state != "" {
		c.Node.Internal(door.Key{}).Journal().ReportCall(call.record(state, end))
	}
}

// stateOfCall returns the state under which the history records a failed call, or "" if the call gets no record. Only
// failures of the work count: a nonzero exit status, a timeout, a lost node, or an error of the actor. A success, a
// refusal, a cancel, and a client or gateway that goes away do not.
func stateOfCall(j *job.Job, end *job.End) string {
	switch {
	case end.Err == nil && end.Exit != nil && end.Exit.Status != 0:
		return journal.RunFailed
	// The call succeeded, or only ended because the job that made it was canceled or failed.
	case end.Err == nil, end.IsParentCanceled:
		return ""
	// A timeout counts even if the work never began: the client then waited in vain for a worker.
	case end.Code == job.CodeDeadline:
		return journal.RunDeadline
	// The call was refused or canceled, its client disconnected (CodeGone), or the node that accepted it is shutting
	// down (CodeStopping).
	case !end.MayHaveBegun, j.Context().Err() != nil, end.Code == job.CodeCanceled, end.Code == job.CodeGone, end.Code == job.CodeStopping:
		return ""
	case end.Code == job.CodeLinkLost:
		return journal.RunLost
	case errors.As(end.Err, new(*cluster.RemoteError)):
		return journal.RunFailed
	}
	// What remains is the client's fault: it could not take the output, or broke off its input.
	return ""
}

// record builds the history's record of the failed call c, which ended in the given state. The arguments are included
// only if the work may have begun, and if they are JSON and small. The record shares no memory with the request,
// because it is sent later.
func (c Call) record(state string, end *job.End) *journal.RunRecord {
	spec := job.Spec{Endpoint: end.Spec.Endpoint, Arg: end.Spec.Arg, Program: end.Spec.Program, Ancestors: c.Ancestors}
	// The call reached no actor, so use the endpoint that the client asked for.
	if spec.Endpoint == "" {
		spec.Endpoint = c.Job.Endpoint
	}
	// The last ancestor is the job that made the call.
	if ids := c.Ancestors.IDs(); len(ids) > 0 {
		spec.Parent = ids[len(ids)-1]
	}
	// If no actor took the work, only the requested name is known.
	actor := end.Actor
	actor.Name = c.Work.Actor
	if !end.Actor.IsZero() {
		actor = end.Actor
	}
	// With true, RecordOf leaves the arguments out. They are added below if they qualify.
	r := RecordOf(c.ID, actor, c.Job.By, &spec, true)
	SetTrace(r, end.Span)
	// Instead of JSON, a client may send raw bytes, an upload, or CBOR.
	hasJSONArgs := c.Work.Bytes == nil && c.Work.Upload == nil && c.Work.Expect != job.OnlyCBOR
	if end.MayHaveBegun && hasJSONArgs {
		r.Run.Summary = summaryOf(&spec)
		if spec.Size() <= maxCallArgs {
			r.Args, r.NoArgs = bytes.Clone(argumentsOf(&spec)), false
		}
	}
	r.Run.Call, r.Run.State = true, state
	r.Run.Since, r.Run.Ended = c.Job.Since.UTC(), time.Now().UTC()
	// Add why the call failed, and its output.
	c.describe(r, end)
	c.addOutput(r, end)
	return r
}

// describe sets the reason for the failure in r, with the exit status or the details of the actor's error. An end
// without an error is that of a program with a nonzero exit status.
func (c Call) describe(r *journal.RunRecord, end *job.End) {
	e := End{Run: r.Run, Exit: end.Exit, Stack: job.CutMiddle(end.Stack, maxCallStack)}
	switch remote, isRemote := errors.AsType[*cluster.RemoteError](end.Err); {
	case end.Err == nil:
		r.Run.Exit = new(int(end.Exit.Status))
		e.Run.Reason = fmt.Sprintf("exit status %d", end.Exit.Status)
	case r.Run.State == journal.RunDeadline && !end.MayHaveBegun:
		e.Run.Reason = "its time was up before a worker took it"
	case r.Run.State == journal.RunDeadline:
		e.Run.Reason = fmt.Sprintf("not done within %v", r.Run.Ended.Sub(r.Run.Since).Round(100*time.Millisecond))
	case isRemote:
		e.Source, e.ErrorType = remote.Source.String(), remote.Type
		e.Stack = job.CutMiddle(remote.Stack, maxCallStack)
		fallthrough
	default:
		e.Run.Reason = job.CutMiddle(end.Err.Error(), maxCallText)
	}
	r.Run.Reason = e.Run.Reason
	// Details hold what the run has no field for, such as the stack trace.
	if d := DetailsOf(&e); d != (Details{}) {
		r.Details = d.Encode()
	}
}

// addOutput copies the last output of c into r, and marks r as cut if earlier output is missing. If the job kept no
// pieces of output, the tail in end serves as standard output.
func (c Call) addOutput(r *journal.RunRecord, end *job.End) {
	pieces, isCut := c.Job.LastOutput()
	if len(pieces) == 0 && len(end.Output) > 0 {
		// The tail is trimmed to whole characters, so a tail within one character of the limit counts as cut.
		pieces, isCut = []job.Output{{Stdout: end.Output}}, len(end.Output) > job.MaxTail-utf8.UTFMax
	}
	for _, o := range pieces {
		// A piece has only one of the two streams.
		frame := journal.RunFrame{Kind: byte(Stdout), Data: o.Stdout}
		if len(o.Stdout) == 0 {
			frame = journal.RunFrame{Kind: byte(Stderr), Data: o.Stderr}
		}
		r.Output = append(r.Output, frame)
	}
	r.Cut = isCut
}

// CallStates are the states that a failed call may have, for a [journal.RunQuery].
const CallStates = journal.RunFailed + "," + journal.RunDeadline + "," + journal.RunLost

// FindCall returns the failed call whose id ends with id, among those of owner unless that is empty. The error is an
// [*UnknownError] if list has none, and a [*journal.AmbiguousError] if it has several.
func FindCall(ctx context.Context, list Lister, id, owner string) (none journal.Run, _ error) {
	if !journal.IsID(id) {
		return none, &UnknownError{ID: id}
	}
	// Calls adds failed calls to the listed runs, and Private adds the summary of their arguments. The limit leaves
	// room for a run with the same id, and for the two calls that show an ambiguity.
	q := journal.RunQuery{ID: id, By: owner, States: CallStates, Calls: true, Private: true, Limit: 3}
	found, err := list(ctx, q)
	switch calls := slices.DeleteFunc(found.Runs, func(r journal.Run) bool { return !r.Call }); {
	case err != nil:
		return none, err
	case len(calls) == 0:
		return none, &UnknownError{ID: id}
	case len(calls) > 1:
		return none, severalRuns(id, calls)
	default:
		return calls[0], nil
	}
}

// FindWithCalls returns the run whose id ends with id, or else the failed call with that id. If it finds neither, the
// error is that of the search for the run.
func (c Client) FindWithCalls(ctx context.Context, id string) (journal.Run, error) {
	run, err := c.Find(ctx, id)
	// The search covers the same owner as that for the run, and is skipped if that found anything.
	if call, ok := CallInstead(ctx, c.List, id, c.queryFor(id).By, err); ok {
		return call, nil
	}
	return run, err
}

// CallInstead looks for a failed call with the id, after the search for a run returned the error missing. Runs take
// precedence, so it finds nothing if that search succeeded or found several runs.
func CallInstead(ctx context.Context, list Lister, id, owner string, missing error) (call journal.Run, ok bool) {
	if missing == nil || errors.As(missing, new(*journal.AmbiguousError)) {
		return call, false
	}
	// Only an UnknownError says that there is no such run. Other errors may mean that a node does not answer, and the
	// history still has that node's failed calls. But the whole cluster may be down, so this search gets little time.
	if !errors.As(missing, new(*UnknownError)) {
		var stop context.CancelFunc
		ctx, stop = context.WithTimeout(ctx, briefSearch)
		defer stop()
	}
	call, err := FindCall(ctx, list, id, owner)
	return call, err == nil
}

// HideDetails removes the arguments, the output, the stack trace and the error text from the record of a failed call,
// for a pool that keeps these out of the history. reason replaces the error text.
func HideDetails(r *journal.RunRecord, reason string) {
	r.Args, r.NoArgs = nil, true
	r.Output, r.Cut = nil, false
	r.Run.Summary = ""
	// Only the text of a worker's error can have private data. An exit status, a timeout or a loss has none.
	if r.Run.State == journal.RunFailed && r.Run.Exit == nil {
		r.Run.Reason = reason
	}
	var d Details
	// A record without details leaves d empty.
	_ = json.Unmarshal(r.Details, &d)
	d.Stack, d.Message = "", ""
	r.Details = nil
	if d != (Details{}) {
		r.Details = d.Encode()
	}
}
