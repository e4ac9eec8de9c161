package gateway

import (
	"errors"
	"net/http"
	"time"

	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/gateway/budget"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// maxKeyBytes limits the total size of the answers that are kept for an Idempotency-Key.
const maxKeyBytes = 64 << 20

// once returns the stored answer for an Idempotency-Key. If there is none, it calls run and stores its answer, unless
// it is certain that the work has not begun. request is from readArgument.
func (g *Gateway) once(id ownedKey, request queue.RequestHashes, run func() (a *answer, mayHaveRun bool)) *answer {
	first, err := g.keys.Begin(id, request, time.Now())
	switch {
	case errors.Is(err, errKeyReused):
		return failure(api.ExplainStart(runs.ErrKeyReused))
	case errors.Is(err, errKeyRunning):
		return failure(web.Problemf(http.StatusConflict, api.CodeKeyRunning, "the first request with this Idempotency-Key is still running").
			WithHint("repeat the request later to get its answer").WithRetry(1))
	case err != nil:
		return failure(web.Problemf(http.StatusTooManyRequests, codeBusy, "%d requests with an Idempotency-Key are running, which is the limit", g.keys.Max).WithRetry(1))
	case first != nil:
		kept := *first
		kept.isKept = true
		return &kept
	}
	// This answer is stored if run panics.
	kept := failure(errors.New("the gateway has failed during the first request"))
	bytes := 0
	defer func() { g.keys.End(id, kept, bytes, time.Now()) }()
	a, mayHaveRun := run()
	switch {
	case !mayHaveRun: // The key is free for another try.
		kept = nil
	case len(a.body) > g.keys.MaxBytes: // Keep a problem in place of the result, so that a repeat still runs nothing.
		kept = failure(web.Problemf(http.StatusConflict, "key-done", "the first request with this Idempotency-Key has succeeded, but its result of %s was too large to keep", budget.Size(int64(len(a.body)))).
			WithHint("to run the work again, use a new key"))
		kept.instance = a.instance
	default:
		kept, bytes = forRepeats(a), len(a.body)
	}
	return a
}

// forRepeats returns the answer to store for work that may have run. It removes any advice to retry, because a request
// with the same key will not run again.
func forRepeats(a *answer) *answer {
	if a.problem == nil || a.problem.Code == codeFailed { // The work's own outcome is repeated as it is.
		return a
	}
	p := *a.problem
	if p.Code == codeGone { // The client that repeats the request has not disconnected, so 499 would be wrong.
		p = *web.Problemf(http.StatusConflict, codeCanceled, "the work was canceled when the client of the first request disconnected")
		p.Reason = job.ErrDisconnected.Error()
	}
	p.Hint, p.RetryAfter = "the work may have been done in part or in full, so it does not run again with this Idempotency-Key; to run it again, use a new key", 0
	return &answer{problem: &p, instance: a.instance}
}
