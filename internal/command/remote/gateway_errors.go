package remote

import (
	"errors"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/gateway/client"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/lookup"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// GatewayCode returns the exit code for a refusal of a gateway, and [cli.OK] for anything else.
func GatewayCode(err error) cli.Code {
	if p, ok := errors.AsType[*web.Problem](err); ok {
		return cli.Code(lookup.ExitCode(p))
	}
	return cli.OK
}

// HintNoGateway is the hint for a gateway that does not answer. Package tandem finds this text in hints, and replaces it.
const HintNoGateway = "give --gateway or $TANDEM_GATEWAY the URL of a node that runs with --http"

// ExplainGateway gives an error of a gateway's client an exit code and a hint.
func ExplainGateway(err error) error {
	if known := usererr.AboutKeys(err); known != nil {
		return known
	}
	if lost, ok := errors.AsType[*client.ConnectionError](err); ok && lost.MayHaveArrived {
		return cli.Errorf(cli.Unreachable, "a gateway cancels the work of a lost connection, unless that work is a run", "%w", err)
	} else if ok {
		return cli.Errorf(cli.Unreachable, HintNoGateway, "%w", err)
	}
	p, ok := errors.AsType[*web.Problem](err)
	if !ok {
		return err
	}
	if isUnknownParameter(err) {
		return unknownRequest(err)
	}
	hint := hintOf(p)
	switch p.Code {
	case "token":
		hint = cli.HintNoToken("give --token-file or $TANDEM_TOKEN_FILE a file with your token, or set $TANDEM_TOKEN")
	case "run-not-found":
		hint = hintRuns
	case string(job.CodeLinkLost):
		hint = hintUnconfirmed
	case string(job.CodeNoQueue):
		hint = hintNoManager
	case string(job.CodeNoDispatcher):
		return cli.Errorf(cli.Unreachable, "tandem check says why", "%w", err)
	case "ambiguous":
		hint = HintDigits
	case "no-operation":
		hint = "give --gateway or $TANDEM_GATEWAY the URL of a gateway; if it is one, use the same release of this command"
	}
	return cli.Errorf(GatewayCode(err), hint, "%w", err)
}

// hintOf returns the hint of p, or the one that commands have for the same trouble.
func hintOf(p *web.Problem) string {
	if p.Hint == api.HintUnreachable {
		return cli.HintUnreachable()
	}
	return p.Hint
}

// unknownRequest returns the error for a gateway that lacks a route or a parameter, as its answer err shows.
func unknownRequest(err error) error {
	return cli.Errorf(cli.Failed, "update the gateway, or use its release of this command", "this gateway does not know a part of this request: %w", err)
}

// explainRead gives the error of a request about runs an exit code and a hint. If the gateway or its cluster is
// unavailable, the result also matches [cluster.ErrUnreachable], so that commands that wait try again.
func explainRead(err error) error {
	p, ok := errors.AsType[*web.Problem](err)
	if ok && lookup.IsOverdue(p) {
		return cli.Errorf(cli.Timeout, p.Hint, "%s", p.Detail)
	}
	if hasCode(err, job.CodeDeadline) { // The gateway's hint is about work.
		return cli.Errorf(cli.Timeout, "try again in a moment", "%w", err)
	}
	isUnavailable := ok && (p.Status == 502 || p.Status == 503)
	if isUnavailable || errors.As(err, new(*client.ConnectionError)) {
		err = classifiedError{err, cluster.ErrUnreachable}
	}
	return ExplainGateway(err)
}

// hasCode reports whether err is a problem with that code.
func hasCode(err error, code job.Code) bool {
	p, ok := errors.AsType[*web.Problem](err)
	return ok && job.Code(p.Code) == code
}

// saysBegun reports whether p states that the request has had an effect, so that it must not be repeated.
func saysBegun(p *web.Problem) bool { return p.Begun != nil && *p.Begun }

// isUnknownParameter reports whether a gateway has refused a request for a query parameter, or a field of the body,
// that it does not know.
func isUnknownParameter(err error) bool {
	p, ok := errors.AsType[*web.Problem](err)
	if !ok || len(p.Errors) == 0 || p.Errors[0] == nil {
		return false
	}
	message := p.Errors[0].Message
	return message == "unknown query parameter" || message == "unexpected property"
}

// refusalOfGateway returns the refusal if a gateway itself has turned a request away, before it became a job.
func refusalOfGateway(err error) Refusal {
	if lost, ok := errors.AsType[*client.ConnectionError](err); ok && !lost.MayHaveArrived {
		return Absent
	}
	switch p, ok := errors.AsType[*web.Problem](err); {
	case !ok:
		return NotRefused
	case p.Status == 401, p.Status == 403, p.Code == "no-operation", isUnknownParameter(p):
		return Denied
	case p.IsRefusal() && p.Status == 503: // It starts or stops.
		return Busy
	}
	return NotRefused
}

// A classifiedError also matches a sentinel error, but keeps its own text.
type classifiedError struct {
	error
	sentinel error
}

// Unwrap returns the error and its sentinel.
func (e classifiedError) Unwrap() []error { return []error{e.error, e.sentinel} }
