package lookup

import (
	"errors"
	"net/http"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// A Route is a group of HTTP routes that report errors alike. Routes can be combined with |.
type Route uint16

// The routes that take an id.
const (
	GatewayRun Route = 1 << iota // Also the tools of MCP.
	GatewayBatch
	GatewayCancel
	GatewayExplain
	RegistrarRun
	RegistrarCancel
	RegistrarExplain // Also the dashboard's explanations.
	Dashboard
	DashboardCancel

	anyRoute = ^Route(0)
)

// The codes of problems that our own clients test for.
const (
	CodeInDoubt       = "in-doubt" // The work may exist, or a cancel may not have reached it.
	CodeBatchNotFound = "batch-not-found"
	CodeNotKept       = "not-kept" // The history lacks what is needed to repeat a run.
)

// IsUnanswered reports whether p says that a node has not answered, so that the work may go on.
func IsUnanswered(p *web.Problem) bool { return p.Code == CodeInDoubt || p.Code == "unreachable" }

// HintCancelAgain is the hint for a cancel whose outcome is unknown.
const HintCancelAgain = "the work may not have been canceled; try again in a moment"

const hintDigits = "give more digits, best the whole id"

// problems says how each error is reported. The first row that fits the route and the error applies.
//
// Clients rely on the statuses and codes with which each route was released. So a row for some routes is an exception,
// and stands before the general one. A new route should need no exception.
var problems = [...]struct {
	routes Route
	fits   func(error) bool
	status int
	code   string
	retry  int // Seconds after which the client may try again, or zero.
	hint   string
}{
	// The id fits several things, or the work of somebody else.
	{GatewayBatch, isAmbiguousBatch, http.StatusConflict, "ambiguous", 0, "give the whole id, and an owner in the parameter by"},
	{GatewayRun | GatewayBatch, isAmbiguous, http.StatusConflict, "ambiguous", 0, "give the whole id"},
	{GatewayCancel, isAmbiguous, http.StatusConflict, "ambiguous", 0, hintDigits},
	{GatewayExplain, isMisuse, http.StatusConflict, "ambiguous", 0, hintDigits},
	{anyRoute, hasHiddenMatches, http.StatusConflict, "ambiguous", 0, hintDigits},
	{anyRoute, isAmbiguous, http.StatusConflict, "ambiguous", 0, ""},
	{anyRoute, isAmbiguousBatch, http.StatusConflict, "ambiguous", 0, ""},
	{anyRoute, isNotOwn, http.StatusForbidden, "scope", 0, ""},

	// Nothing was found, but the search was incomplete.
	{RegistrarExplain, isAny, http.StatusNotFound, "not-found", 0, ""},
	{RegistrarRun, isUnreachable, http.StatusBadGateway, "unreachable", 0, ""},
	{GatewayExplain, mayExist, http.StatusServiceUnavailable, CodeInDoubt, 1, ""},
	{Dashboard, isUnreachable, http.StatusServiceUnavailable, CodeInDoubt, 1, ""},

	// Nothing has the id.
	{GatewayBatch, isUnknownBatch, http.StatusNotFound, CodeBatchNotFound, 0, "GET /v1/batches lists the batches"},
	{GatewayRun | GatewayBatch, isUnknownRun, http.StatusNotFound, "run-not-found", 0, "GET /v1/runs lists the runs"},
	{GatewayCancel, isNotFound, http.StatusNotFound, "context-not-found", 0, "tandem explain says how it ended; tandem ps shows what runs"},
	{GatewayExplain, isNotFound, http.StatusNotFound, "not-found", 0, "logs and traces go further back; for an entity, give its name to tandem explain"},
	{RegistrarCancel, isNotFound, http.StatusNotFound, "not-found", 0, ""},
	{DashboardCancel, isNotFound, http.StatusNotFound, "not-found", 0, "it may have ended; its page says how"},
	{anyRoute, isMissing, http.StatusNotFound, "not-found", 0, ""},
	{anyRoute, isUnknownBatch, http.StatusNotFound, "not-found", 0, ""},

	// The work was found, but the request does not apply to it.
	{anyRoute, isNotQueued, http.StatusConflict, "not-queued", 0, ""},
	{Dashboard, isNotKept, http.StatusConflict, CodeNotKept, 0, "on the command line, retry takes variables and can leave out the input"},
	{anyRoute, isNotKept, http.StatusConflict, CodeNotKept, 0, ""},
	{Dashboard, isInvalid, http.StatusUnprocessableEntity, "invalid", 0, ""},
	{anyRoute, isInvalid, http.StatusBadRequest, "invalid", 0, ""},

	// The node that has the work is out of tasks, or does not answer.
	{GatewayRun | GatewayBatch, isBusy, http.StatusTooManyRequests, "busy", 1, ""},
	{GatewayRun | GatewayBatch, isSilent, http.StatusBadGateway, "unreachable", 0, ""},
	{GatewayRun | GatewayBatch, isLinkLost, http.StatusBadGateway, "link-lost", 1, "the run goes on if its node is alive; try again, or ask GET /v1/runs/ID"},
	{GatewayRun | GatewayBatch, isCutOff, http.StatusBadGateway, "unreachable", 1, ""},
	{GatewayCancel, isLinkLost, http.StatusServiceUnavailable, CodeInDoubt, 1, HintCancelAgain},
	{GatewayCancel | RegistrarCancel, isUnreachable, http.StatusServiceUnavailable, CodeInDoubt, 1, HintCancelAgain},
	{DashboardCancel, isUnreachable, http.StatusServiceUnavailable, CodeInDoubt, 1, ""},

	// Anything else.
	{RegistrarCancel | DashboardCancel, isAny, http.StatusBadGateway, "not-canceled", 0, ""},
	{RegistrarRun | Dashboard, isAny, http.StatusBadGateway, "unreachable", 0, ""},
}

// Problem returns how r reports err, which must not be nil. An error that is a problem already stays as it is.
//
// For a route of the gateway, the result is nil if err is not about an id. The gateway reports such an error like the
// failure of a job.
func (r Route) Problem(err error) *web.Problem {
	if p, ok := errors.AsType[*web.Problem](err); ok {
		return p
	}
	if overdue, ok := errors.AsType[*runs.OverdueError](err); ok {
		return ProblemOfOverdue(overdue)
	}
	for _, row := range &problems {
		if row.routes&r != 0 && row.fits(err) {
			hint := row.hint
			if silent, ok := errors.AsType[*runs.SilentError](err); ok {
				hint = queue.HintSettle(silent.Node)
			}
			return web.Problemf(row.status, row.code, "%v", err).WithHint(hint).WithRetry(row.retry)
		}
	}
	return nil
}

// ProblemOfOverdue returns the problem for a cancel that a Go handler ignores.
func ProblemOfOverdue(e *runs.OverdueError) *web.Problem {
	p := web.Problemf(http.StatusGatewayTimeout, "deadline", "%v", e).WithHint(runs.HintOverdue)
	p.ErrorType, p.Grace = e.Slow.ErrorType(), e.Slow.Grace
	p.Source = e.Slow.Actor.String()
	return p
}

// IsOverdue reports whether p is from [ProblemOfOverdue].
func IsOverdue(p *web.Problem) bool {
	return p.Status == http.StatusGatewayTimeout && p.ErrorType == new(cluster.TooSlow).ErrorType()
}

// The exit codes of commands, as "tandem help exit-codes" lists them.
const (
	exitFailed      = 1
	exitUsage       = 2
	exitNotFound    = 3
	exitTimeout     = 4
	exitUnreachable = 5
	exitPermission  = 7
)

// ExitCode returns the exit code of a command whose request was answered with p.
func ExitCode(p *web.Problem) int {
	if p.Code == CodeInDoubt {
		return exitUnreachable
	}
	switch p.Status {
	case http.StatusBadRequest, http.StatusConflict, http.StatusUnprocessableEntity:
		return exitUsage
	case http.StatusUnauthorized, http.StatusForbidden:
		return exitPermission
	case http.StatusNotFound:
		return exitNotFound
	case http.StatusBadGateway:
		return exitUnreachable
	case http.StatusGatewayTimeout:
		return exitTimeout
	}
	return exitFailed
}
