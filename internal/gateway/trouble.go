package gateway

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// This file sends clients away from a server in trouble; see [webcore.HeaderFailover].

// holds reports whether r is input or a cancel for a call that runs through this gateway, or repeats the
// Idempotency-Key of one. Another gateway would run that call again.
func (g *Gateway) holds(r *http.Request) bool {
	if key := r.Header.Get("Idempotency-Key"); key != "" {
		return g.keys.HasText(key, func(a *answer) bool { return a == nil || a.run == nil })
	}
	rest, isFollowUp := strings.CutPrefix(r.URL.Path, pathContexts+"/")
	id, _, _ := strings.Cut(rest, "/")
	return isFollowUp && g.jobs.Find(id) != nil
}

// refuseOnTrouble implements [job.Work].WhileWaiting.
func (c *call) refuseOnTrouble(refuse context.CancelCauseFunc) (stop func()) {
	return web.OnTrouble(c.to.j.Context(), func(why error) { refuse(job.Refuse(job.CodeDraining, web.CannotServe(why))) })
}

// untilTrouble returns a ctx that also ends if the client of its request should go on at another server.
func untilTrouble(ctx context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	unwatch := web.OnTrouble(ctx, func(why error) { cancel(job.StoppingError{Why: why}) })
	return ctx, func() {
		unwatch()
		cancel(nil)
	}
}

// blameServer returns the problem for a refusal that may be due to the trouble of this server, or else nil. A server that
// is cut off does not know the actors of the machines that have left it.
func (s *start) blameServer(end *job.End) *web.Problem {
	why := s.g.cfg.Fitness.Trouble()
	if why == nil || end.MayHaveBegun {
		return nil
	}
	isOutage := end.Code == job.CodeUnreachable || end.Code == job.CodeNoDispatcher || end.Code == job.CodeStopping
	if end.Code == job.CodeActorNotFound || isOutage && web.MayLeave(s.j.Context()) {
		return web.CannotServe(fmt.Errorf("it reaches no actor %q, and %w", s.in.Name, why))
	}
	return nil
}
