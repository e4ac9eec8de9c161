package gateway

import (
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/telemetry"
)

// These are the codes of problems that the gateway itself looks at.
const (
	codeFailed     = string(job.CodeFailed)
	codeCanceled   = string(job.CodeCanceled)
	codeGone       = string(job.CodeGone)
	codeBadRequest = string(job.CodeBadRequest)
	codeBusy       = string(job.CodeBusy)
)

// An answer is the result of a call, or the problem with it.
type answer struct {
	body     []byte // empty if there is a problem
	kind     string // content type; JSON if empty
	unsent   int    // how many bytes of the result the caller writes after body
	problem  *web.Problem
	run      *journal.Run // the run that was started, in place of a result
	exit     *Exit        // of a program, in place of a result
	link     string       // of a program that has failed
	instance *string      // id of the entity's actor, or nil
	isReplay bool         // an earlier request with the same key has started the run
	isKept   bool         // this gateway has kept the answer to an earlier request with the same key
}

// failure returns the answer for an error that is not that of an actor.
func failure(err error) *answer { return &answer{problem: api.Problem(err)} }

// refusal returns the answer for an error that has kept the work from beginning.
func refusal(err error) *answer { return &answer{problem: api.NotBegun(api.Problem(err))} }

// outcomeOf returns how a stream ended; p may be nil.
func outcomeOf(p *web.Problem) string {
	if p == nil {
		return telemetry.OutcomeOK
	}
	switch job.Code(p.Code) {
	case job.CodeCanceled:
		return telemetry.OutcomeCanceled
	case job.CodeDeadline:
		return telemetry.OutcomeDeadline
	case job.CodeLinkLost:
		return "link_lost"
	default:
		return telemetry.OutcomeError
	}
}
