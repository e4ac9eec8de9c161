package gateway

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/base/jsonscan"
	"github.com/tandem-actors/tandem/internal/base/stack"
	"github.com/tandem-actors/tandem/internal/codec/tagged"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/runproto/runapi"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/journal"
	"github.com/tandem-actors/tandem/telemetry"
)

// TryQueue adds the run of r to the queue without HTTP. spec has the checked work and options of r. TryQueue serves only
// ordinary runs, and explains no refusal: if isDone is false, nothing was queued, and the caller must send the request.
// After an error, the run may exist. Either way of queuing can repeat the other.
//
// As with a request, the start goes on until its own deadline if ctx ends first, so that a cancel still finds it.
func (p *Programs) TryQueue(ctx context.Context, r *runapi.Request, spec job.Spec) (isDone bool, _ error) {
	g := p.gateway()
	n := g.node.Load()
	if !isOrdinary(r) || r.Origin != "" || !queue.ClientOf(n.Journal()).HasDispatcher() {
		return false, nil
	}
	if g.jobs.Find(r.Run.String()) != nil {
		return false, nil
	}
	// As a job, the request counts for the limit, and the cancel of its owner's work finds it.
	j, refused := g.jobs.Begin(onlyTrace(ctx), n, job.Request{By: r.Owner, Actor: r.Actor, Endpoint: r.Endpoint})
	if refused != nil {
		return false, nil //nolint:nilerr // The route explains it.
	}
	in := runInput{Name: r.Actor, Endpoint: r.Endpoint, Options: Options{Type: web.JSON, mode: api.Mode{Spec: spec, Queue: true}}}
	spec.Request = in.hash(r.Owner, nil, r.Arg)
	if r.Parent != (identity.UUID{}) {
		spec.Parent, spec.Ancestors = r.Parent, journal.Lineage("").With(r.Parent)
	}
	spec.Arg = slices.Clone(spec.Arg) // The start may outlast its caller.
	id, done := r.Run, make(chan error, 1)
	var starting sync.WaitGroup
	starting.Go(func() {
		stack.Grow()
		done <- g.queueDirectly(j, id, spec)
	})
	select {
	case err := <-done:
		starting.Wait()
		if errors.Is(err, errNotQueued) {
			return false, nil
		}
		return true, err
	case <-ctx.Done():
		return true, context.Cause(ctx)
	}
}

// errNotQueued stands for any refusal of a start that nobody has canceled.
var errNotQueued = errors.New("the run was not queued")

// queueDirectly queues the run id for j, closes j, and passes a cancel of j on to the run.
func (g *Gateway) queueDirectly(j *job.Job, id identity.UUID, spec job.Spec) error {
	n := g.node.Load()
	ctx, stop := context.WithTimeout(n.As(context.WithoutCancel(j.Context()), j.By, id), endTimeout)
	defer stop()
	run, end := runs.Starter{Node: n}.QueueJob(ctx, job.Work{Actor: j.Actor, Spec: spec})
	j.Close()
	cause := context.Cause(j.Context())
	switch {
	case end.Err == nil:
		api.CancelStarted(j.Context(), n, run, cause, g.cfg.Logger)
		return nil
	case end.MayHaveBegun:
		return queue.ErrUnanswered
	case errors.As(cause, new(*cluster.Canceled)): // The route knows nothing of that cancel, and might queue the run.
		return api.Problem(cause)
	}
	return errNotQueued
}

// onlyTrace returns a context with the trace and the baggage of ctx, but not its other values, which may be an endpoint's.
func onlyTrace(ctx context.Context) context.Context {
	traced := trace.ContextWithRemoteSpanContext(context.Background(), trace.SpanContextFromContext(ctx))
	return telemetry.ExtractBaggage(traced, telemetry.InjectBaggage(ctx))
}

// isOrdinary reports whether the route would pass r to the queue as it is.
func isOrdinary(r *runapi.Request) bool {
	_, badID := queue.ParseID(r.Run.String())
	wrong := errors.Join(badID, identity.CheckName(r.Owner), identity.CheckName(r.Actor), identity.CheckName(r.Endpoint), job.CheckPublic(r.Actor, r.Endpoint))
	if wrong != nil || r.User != "" || strings.Contains(r.Owner, "/") {
		return false
	}
	if r.Command != nil || r.IsBytes || lease.IsEntity(r.Actor) {
		return false
	}
	isSmallJSON := len(r.Arg) <= queue.MaxInline/2 && jsonscan.IsCompact(r.Arg) && utf8.Valid(r.Arg)
	return isSmallJSON && !tagged.MayHaveMagicText(r.Arg) && hasOrdinaryOptions(&r.Options)
}

// hasOrdinaryOptions reports whether o neither refers to another run, nor has a time, which a header might round.
func hasOrdinaryOptions(o *runopt.Plain) bool {
	return reflect.DeepEqual(o, &runopt.Plain{Retries: o.Retries, RetryOn: o.RetryOn, Priority: o.Priority, Group: o.Group, Label: o.Label})
}
