package api

import (
	"context"
	"errors"
	"net/http"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/lookup"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/worker"
)

// The codes of problems about an Idempotency-Key.
const (
	CodeKeyReused  = "key-reused"
	CodeKeyRunning = "key-running"
	CodeKeyInDoubt = "key-in-doubt"
)

// CodeParentCanceled is the code of the problem if a job starts a run after the cancel of its tree, batch or owner.
const CodeParentCanceled = "parent-canceled"

const codeLinkLost = string(job.CodeLinkLost)

// ProblemAt returns how route reports err. An error that is not about an id is reported like the failure of a job.
func ProblemAt(route lookup.Route, err error) *web.Problem {
	if p := route.Problem(err); p != nil {
		return p
	}
	p := Problem(err)
	if route == lookup.GatewayCancel && errors.Is(err, context.DeadlineExceeded) {
		p.Hint = lookup.HintCancelAgain // The usual hint says that the work was canceled.
	}
	return p
}

// Explain returns the problem for an error with which a [runs.Client] has failed to find or use a run.
func Explain(err error) *web.Problem { return ProblemAt(lookup.GatewayRun, err) }

// ExplainStart returns the problem for an error that only the start of a run can have, and other errors as they are.
func ExplainStart(err error) error {
	switch {
	case errors.As(err, new(*cluster.LinkLost)), errors.As(err, new(*runs.UnconfirmedError)):
		return web.Problemf(http.StatusBadGateway, codeLinkLost, "%v", err).WithHint("ask GET " + Path + "/ID before you start it again")
	case queue.IsRefused(err, queue.Stopped):
		return web.Problemf(http.StatusConflict, CodeParentCanceled, "%v", err).WithHint("nothing was started; clean up in the job itself or by a call, and let the job end")
	case queue.IsRefused(err, queue.Invalid):
		return web.Problemf(http.StatusUnprocessableEntity, string(job.CodeArgument), "%v", err) // The usual hint is about the body.
	case queue.IsRefused(err, queue.IDReused):
		return IDReused()
	case errors.Is(err, runs.ErrKeyReused):
		return web.Problemf(http.StatusUnprocessableEntity, CodeKeyReused, "the Idempotency-Key was used for another request").
			WithHint("use a new key, except to repeat the same request")
	case errors.Is(err, runs.ErrKeyBusy):
		return web.Problemf(http.StatusConflict, CodeKeyRunning, "%v", err).WithHint("repeat the request later to get that run").WithRetry(1)
	case errors.Is(err, runs.ErrKeyInDoubt):
		return web.Problemf(http.StatusConflict, CodeKeyInDoubt, "%v", err).WithHint("no run with that id is known; if the work may run twice, use a new key")
	case errors.Is(err, runs.ErrKeyRefused):
		return web.Problemf(http.StatusServiceUnavailable, "key-not-stored", "%v", err).WithRetry(30).
			WithHint("nothing has begun; try again later, or ask an operator to run tandem check")
	}
	return err
}

// NoMajority returns the problem for an Idempotency-Key that no registrar can decide.
func NoMajority(detail string) *web.Problem {
	return web.Problemf(http.StatusServiceUnavailable, "no-majority", "%s", detail).WithRetry(2).
		WithHint("an Idempotency-Key needs more than half of the registrars, or their database; try again later")
}

// ProblemOf returns what went wrong with a run that is over, or nil.
func ProblemOf(end runs.End) (p *web.Problem) {
	switch run := end.Run; run.State {
	case journal.RunOK:
		if end.NoResult {
			p = web.Problemf(http.StatusGone, "result-gone", "the run has succeeded, but its result is no longer kept").
				WithHint("the history keeps results unless it is full or the pool has history: false; raise --history-size of the servers")
		}
	case journal.RunCanceled:
		p = web.Problemf(http.StatusConflict, "canceled", "%s", run.Verdict())
		p.Canceller = run.Canceller.String()
		p.Reason, p.Interrupted = run.Reason, run.Drained
		p.Stack = end.Stack
	case journal.RunDeadline:
		p = web.Problemf(http.StatusGatewayTimeout, "deadline", "%s", run.Reason).WithHint("the work was canceled; X-Request-Timeout gives it more time")
		if run.Begun.IsZero() && !run.Expires.IsZero() {
			p.Hint = "X-Tandem-Expires says how long a run may wait"
		}
		p.Stack = end.Stack
	case journal.RunLost:
		p = web.Problemf(http.StatusBadGateway, codeLinkLost, "%s", run.Reason).WithHint("the work is not started again")
		p.Interrupted = run.Canceller.Name == ""
		if runs.MayLackEnd(&run) {
			p.Hint += ", and the end of its output may be missing"
		}
		if run.Canceller.Name != "" {
			p.Canceller = run.Canceller.String()
		}
	case journal.RunFailed:
		p = web.Problemf(http.StatusInternalServerError, "failed", "%s", run.Reason)
		p.Rejected = end.IsRejected
		if end.ErrorType == worker.CodeBadRequest {
			p = web.Problemf(http.StatusUnprocessableEntity, "bad-request", "%s", run.Reason)
		}
		p.Source = end.Source
		p.ErrorType = end.ErrorType
		p.Stack = end.Stack
	}
	return p
}
