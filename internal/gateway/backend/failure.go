package backend

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/gateway/client"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/runproto/runapi"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// The codes of problems for which package job has no name.
const (
	codeRunNotFound = "run-not-found"
	codeScope       = "scope"
)

// hasCode reports whether err is a problem with that code.
func hasCode(err error, code string) bool {
	p, ok := errors.AsType[*web.Problem](err)
	return ok && p.Code == code
}

// failureOf converts an error of the gateway's client.
func (t *try) failureOf(err error) *runapi.Failure {
	if p, ok := errors.AsType[*web.Problem](err); ok {
		return cmp.Or(t.failureOfWork(p), t.failureOfRequest(p))
	}
	// A server whose clock is wrong issues itself a certificate for that time, and replaces it when the clock is right.
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok && invalid.Reason == x509.Expired {
		return runapi.Outage(false, "%v; check the clocks of this machine and the server, or renew the certificate", err).Failure
	}
	switch lost, ok := errors.AsType[*client.ConnectionError](err); {
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return runapi.Fail(runapi.Denied, "cannot verify the server: check that the token is whole, and that the URL and the token are of the same cluster (%v)", err).Failure
	case ok && lost.IsLasting:
		return runapi.Fail(runapi.Unreachable, "%v; check that the URL is that of a server or a gateway", err).Failure
	default:
		return runapi.Outage(!ok || lost.MayHaveArrived, "%v", err).Failure
	}
}

// failureOfWork returns the failure if p says how the work of a call has ended, and else nil.
func (t *try) failureOfWork(p *web.Problem) *runapi.Failure {
	if t.Op != runapi.Call {
		return nil
	}
	f := &runapi.Failure{Text: p.Detail, Source: parseActor(cmp.Or(p.Source, t.Actor)), Type: p.ErrorType, Stack: p.Stack}
	switch job.Code(p.Code) {
	case job.CodeFailed, job.CodeBadRequest:
		f.Kind, f.Text = runapi.Failed, strings.TrimPrefix(p.Detail, p.Source+": ")
		f.IsIndirect = p.Interrupted
	case job.CodeCanceled:
		f.Kind, f.Text = runapi.Canceled, p.Reason
		f.Canceller, f.IsIndirect = parseActor(p.Canceller), p.Interrupted
	case job.CodeDeadline:
		f.Kind = runapi.Deadline
	case job.CodeArgument:
		f.Kind = runapi.BadArgument
	default:
		return nil
	}
	return f
}

// failureOfRequest returns the failure for a request that a gateway could not carry out.
func (t *try) failureOfRequest(p *web.Problem) *runapi.Failure {
	kind, hint := kindOf(p)
	f := &runapi.Failure{Kind: kind, Text: p.Detail, IsIndirect: p.Interrupted && kind != runapi.Canceled}
	for _, detail := range p.Errors {
		if detail != nil {
			f.Text += fmt.Sprintf("; %s: %s", detail.Location, detail.Message)
		}
	}
	if p.Code == api.CodeParentCanceled && t.Parent == (identity.UUID{}) { // A handler has a better way, which runapi names.
		hint = p.Hint
	}
	if hint != "" {
		f.Text += "; " + hint
	}
	isAboutRun := t.Op != runapi.Call && t.Op != runapi.Queue && !t.Op.IsAboutSchedules()
	switch {
	// The cancel of an owner's work, or the stop of a gateway, may also end a request that only reads.
	case kind == runapi.Unreachable, isAboutRun && (kind == runapi.Busy || kind == runapi.Canceled):
		f.IsTemporary = true
		f.MayHaveActed = !p.IsRefusal() && job.Code(p.Code) != job.CodeNoDispatcher
	case kind == runapi.Canceled:
		f.Canceller = parseActor(cmp.Or(p.Canceller, t.Owner))
	case kind == runapi.TooLarge:
		spec := t.spec()
		f.Size, f.Limit = spec.Size(), int(p.Limit)
	}
	return f
}

// kindOf classifies p. It gives a hint of its own, because those of gateways are about HTTP.
func kindOf(p *web.Problem) (_ runapi.Kind, hint string) {
	switch job.Code(p.Code) {
	case job.CodeActorNotFound:
		return runapi.NotFound, "start an actor of that name first, or see the names with: tandem actors"
	case job.CodeEndpointNotFound:
		return runapi.NoEndpoint, "see the endpoints with: tandem actors -o wide"
	case codeRunNotFound, api.CodeScheduleNotFound:
		return runapi.NotFound, ""
	case job.CodeNotAllowed:
		return runapi.Denied, ""
	case job.CodeCanceled, api.CodeParentCanceled:
		return runapi.Canceled, ""
	case api.CodeKeyRunning, job.CodeIDRunning, job.CodeGone, job.CodeBody:
		return runapi.Unreachable, ""
	case api.CodeKeyReused, api.CodeIDReused, api.CodeKeyInDoubt, job.CodeUniqueHeld:
		return runapi.Misuse, p.Hint
	case "no-operation":
		return runapi.Misuse, "check that the URL is that of a server or a gateway"
	default:
		return kindOfStatus(p.Status)
	}
}

func kindOfStatus(status int) (_ runapi.Kind, hint string) {
	switch {
	case status == http.StatusUnauthorized, status == http.StatusForbidden:
		return runapi.Denied, "use a token with the scope call, from: tandem token login"
	case status == http.StatusTooManyRequests:
		return runapi.Busy, "try again when less work waits"
	case status == http.StatusRequestEntityTooLarge:
		return runapi.TooLarge, "pass a path or a URL instead of the data"
	case status == http.StatusNotImplemented:
		return runapi.Misuse, "this needs a server with a queue; start one"
	case status >= http.StatusInternalServerError:
		return runapi.Unreachable, ""
	}
	return runapi.Misuse, ""
}
