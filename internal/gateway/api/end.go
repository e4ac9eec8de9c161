package api

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// statusGone is the status of an answer to a client that has disconnected. nginx uses the same number; HTTP defines none.
const statusGone = 499

const (
	hintLater = "the work has not begun; try again in a moment"
	hintNames = "list actors and their endpoints with: tandem actors -o wide"
)

// HintUnreachable is the hint for a cluster that does not answer, if no more is known. Commands replace it.
const HintUnreachable = "check that a registrar is running; or try again, if the node of the actor has just crashed"

// answers says how a gateway answers each code of a job. retry is in seconds.
var answers = map[job.Code]struct {
	status, retry int
	hint          string
}{
	job.CodeActorNotFound:    {http.StatusNotFound, 0, hintNames},
	job.CodeEndpointNotFound: {http.StatusNotFound, 0, hintNames},
	job.CodeUnreachable:      {http.StatusBadGateway, 1, HintUnreachable},
	job.CodeNoQueue:          {http.StatusNotImplemented, 0, "start a server, or leave out lost_after or the headers that make the work a run"},
	job.CodeNoDispatcher:     {http.StatusServiceUnavailable, 2, "nothing has changed; try again in a moment, or ask an operator to run tandem check"},
	job.CodeBusy:             {http.StatusTooManyRequests, 1, ""},
	job.CodeStarting:         {http.StatusServiceUnavailable, 2, hintLater},
	job.CodeDraining:         {http.StatusServiceUnavailable, 1, hintLater},
	job.CodeNotAllowed:       {http.StatusForbidden, 0, ""},
	job.CodeName:             {http.StatusUnprocessableEntity, 0, "give 1 to 255 printable characters, without spaces at the ends"},
	job.CodeArgument:         {http.StatusUnprocessableEntity, 0, "send a body that fits the argument of the endpoint"},
	job.CodeTooLarge:         {http.StatusRequestEntityTooLarge, 0, "send less at once"},
	job.CodeNoStorage:        {http.StatusServiceUnavailable, 1, "the work has not begun; send the request and its input again, with the source of this problem in X-Tandem-Avoid"},
	job.CodeAvoided:          {http.StatusUnprocessableEntity, 0, "X-Tandem-Avoid names all that there are"},
	job.CodeCycle:            {http.StatusConflict, 0, ""},
	job.CodeIDRunning:        {http.StatusConflict, 0, ""},
	job.CodeUniqueHeld:       {http.StatusConflict, 0, job.HintUniqueHeld},
	job.CodeFailed:           {http.StatusInternalServerError, 0, ""},
	job.CodeBadRequest:       {http.StatusUnprocessableEntity, 0, ""},
	job.CodeCanceled:         {http.StatusConflict, 0, ""},
	job.CodeDeadline:         {http.StatusGatewayTimeout, 0, "the work was canceled; Prefer: wait=SECONDS or X-Request-Timeout gives it more time"},
	job.CodeLinkLost:         {http.StatusBadGateway, 0, "the node of the actor crashed or cannot be reached; its work may or may not have been done"},
	job.CodeStopping:         {http.StatusServiceUnavailable, 2, "try again in a moment, or another node"},
	job.CodeGone:             {statusGone, 0, ""},
	job.CodeBody:             {http.StatusBadRequest, 0, ""},
	job.CodeNoStream:         {http.StatusConflict, 0, ""},
}

// Problem converts an error that is not the end of a job.
func Problem(err error) *web.Problem { return problemFor(job.CodeOf(err, identity.ActorID{}), err) }

// problemFor converts err, which has that code. A problem stays as it is.
func problemFor(code job.Code, err error) *web.Problem {
	if p, ok := errors.AsType[*web.Problem](err); ok {
		return p
	}
	a := answers[code]
	p := web.Problemf(a.status, string(code), "%v", err).WithHint(a.hint).WithRetry(a.retry)
	remote, isRemote := errors.AsType[*cluster.RemoteError](err)
	switch code {
	case job.CodeFailed:
		if isRemote {
			p.Detail = detailOfFailure(err.Error(), remote.Source.String())
			p.Source = remote.Source.String()
			p.ErrorType = remote.Type
			p.Stack = remote.Stack
		}
	case job.CodeBusy:
		if queue.IsRefused(err, queue.Full) {
			p.Hint = "nothing was queued; try again when fewer runs wait, or cancel some"
		}
	case job.CodeBadRequest:
		p.Detail = remote.Message
		p.Source = remote.Source.String()
		p.ErrorType = remote.Type
	case job.CodeNoStorage:
		full, _ := errors.AsType[*job.NotStoredError](err)
		p.Source, p.ErrorType = full.Source, full.Label
	case job.CodeTooLarge:
		if large, ok := errors.AsType[*cluster.TooLarge](err); ok {
			p.Limit = int64(large.Limit)
		}
	case job.CodeDeadline:
		p.Detail = "not done in time: " + p.Detail
	case job.CodeLinkLost:
		if lost, ok := errors.AsType[*cluster.LinkLost](err); ok {
			p.Detail = actorname.InText(lost.Error())
		}
	case job.CodeCanceled:
		c, _ := fault.Cancellation(err)
		first := c.Origin() // Name who began the cancel, not who passed it on.
		p.Detail = actorname.InText(c.Error())
		p.Canceller = first.Canceller.String()
		p.Reason = first.Reason()
		if !c.Source.IsZero() {
			p.Source = c.Source.String()
		}
	default:
	}
	return p
}

// detailOfFailure returns the text of a failure of source for people. It leaves the message of the work as it is.
func detailOfFailure(text, source string) string {
	// The Python client knows a lost state by this text, if its names have no spaces.
	if strings.Contains(text, " is gone, and its next call starts a new worker: ") {
		return actorname.ReplaceAll(text, func(name string) string { return strings.ReplaceAll(actorname.Shown(name), " ", "%20") })
	}
	return strings.Replace(text, source, actorname.InText(source), 1)
}

// ProblemOfJob returns the problem with a job that has failed, as the client of the request of ctx may see it.
func ProblemOfJob(ctx context.Context, end *job.End) *web.Problem {
	err := end.Err
	if end.Spec.Unattended > 0 {
		err = ExplainStart(err)
	}
	p := new(*problemFor(end.Code, err))
	if end.Stack != "" && end.Code != job.CodeBadRequest {
		p.Stack = end.Stack
	}
	if remote, ok := errors.AsType[*cluster.RemoteError](err); ok && end.Code == job.CodeFailed {
		p.Rejected = job.IsRejection(remote, end.Actor)
	}
	if slow, ok := errors.AsType[*cluster.TooSlow](err); ok && end.Code == job.CodeFailed {
		p.ErrorType, p.Grace = slow.ErrorType(), slow.Grace
		p.Hint = slow.Error()
	}
	p.Interrupted = end.Code == job.CodeStopping || end.Code == job.CodeDraining || job.IsInterruption(err, end.Actor)
	if end.MayHaveBegun && end.Code == job.CodeStopping {
		p.Hint = "the work had begun, and was canceled; if it may run twice, try again at another node"
	}
	if end.IsParentCanceled && web.RequireOwner(ctx, end.ParentOwner, keys.Admin) != nil {
		p = web.Problemf(http.StatusConflict, string(job.CodeCanceled), "canceled with the job that has sent the request")
		p.Reason = "its parent was canceled or has failed"
	}
	switch {
	case !end.MayHaveBegun:
		p = NotBegun(p)
	case end.Code == job.CodeEndpointNotFound: // The work has returned that error, so the client must not try another.
		p.Begun = new(true)
	}
	return p
}

// NotBegun returns a copy of p that says that the work has certainly not begun.
func NotBegun(p *web.Problem) *web.Problem {
	if p.Code == CodeKeyInDoubt { // The work of the first request may have begun.
		return p
	}
	p = new(*p)
	p.Begun = new(false)
	return p
}
