package gateway

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"time"
	"unicode/utf8"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/runapi"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/telemetry"
)

// maxKey is the length of the longest Idempotency-Key.
const maxKey = 255

// Queue does for r what the routes do for a request with X-Tandem-Queue and X-Tandem-Run. The error is a problem, or the
// cause of ctx. As with a request, the start goes on until its own deadline if ctx ends first, so that a cancel finds it.
func (l *Local) Queue(ctx context.Context, r api.NewRun) (journal.Run, error) {
	request, refused := l.admit(ctx, r.Sender)
	if refused != nil {
		return journal.Run{}, refused
	}
	r.Body = slices.Clone(r.Body) // The start may outlast its caller.
	done := make(chan *answer, 1)
	l.begin(func() { done <- l.gateway().queueFor(request, &r) })
	select {
	case a := <-done:
		if a.problem != nil {
			return journal.Run{}, a.problem
		}
		return *a.run, nil
	case <-ctx.Done():
		return journal.Run{}, context.Cause(ctx)
	}
}

// keepStarter is how long a goroutine waits for a further start.
const keepStarter = time.Second

// begin runs start on a goroutine that has finished another, or else on a new one. A new one must grow its stack three
// times, which adds 6 % to the cost of queuing a run.
func (l *Local) begin(start func()) {
	select {
	case l.starts <- start:
	default:
		go l.runStarts(start)
	}
}

// runStarts runs start and further ones, until none comes or the node closes.
func (l *Local) runStarts(start func()) {
	closed := l.gateway().node.Load().Internal(door.Key{}).Closed()
	idle := time.NewTimer(keepStarter)
	defer idle.Stop()
	for {
		start()
		idle.Reset(keepStarter)
		select {
		case start = <-l.starts:
		case <-idle.C:
			return
		case <-closed:
			return
		}
	}
}

// admit returns the context of a request that has the trace of ctx.
func (l *Local) admit(ctx context.Context, from runapi.Sender) (context.Context, *web.Problem) {
	return l.guard.Admit(api.WithSender(onlyTrace(ctx), from), from.User)
}

// queueFor is to r what serveJob is to a request. ctx has passed the guard.
func (g *Gateway) queueFor(ctx context.Context, r *api.NewRun) *answer {
	in := new(runInput)
	if err := in.setTo(r); err != nil {
		return refusal(err)
	}
	s, err := g.beginStart(ctx, in, "")
	if err != nil {
		return refusal(err)
	}
	defer s.j.Close()
	b := g.newBody(ctx)
	defer b.Free()
	request, err := s.read(ctx, r, b)
	if err != nil {
		return refusal(err)
	}
	s.ignoresReplay = true
	a := s.once(request, s.queue)
	if a.run != nil {
		s.finish(a)
	}
	return a
}

// setTo makes in what the same request as r has by HTTP.
func (in *runInput) setTo(r *api.NewRun) error {
	if err := queue.CheckID(r.ID); err != nil {
		return web.Problemf(http.StatusBadRequest, "invalid", "the id of the run: %v", err)
	}
	if utf8.RuneCountInString(r.Key) > maxKey {
		return web.Problemf(http.StatusUnprocessableEntity, "invalid", "an idempotency key may have %d characters", maxKey)
	}
	*in = runInput{Name: r.Actor, Endpoint: r.Spec.Endpoint}
	in.Type, in.Key = web.JSON, r.Key
	in.mode = api.Mode{Spec: r.Spec, Queue: true, Run: r.ID, IsUsersID: true}
	if r.Spec.Program != nil {
		in.program = new(api.Program)
	}
	return nil
}

// read sets the work of s to that of r, whose argument counts for the memory of b. It returns the hashes of the request.
func (s *start) read(ctx context.Context, r *api.NewRun, b *body) (queue.RequestHashes, error) {
	if err := b.Take(r.Body, s.g.cfg.MaxBody, costRun); err != nil {
		return nil, err
	}
	var query url.Values
	if s.in.program != nil {
		query = url.Values{"endpoint": {s.in.Endpoint}}
	}
	request := s.in.hashes(keyOwner(ctx), query, b.Data, r.Spec.Format)
	s.work = job.Work{Actor: r.Actor, Spec: r.Spec}
	if s.in.program == nil {
		if err := b.takeJSON(); err != nil {
			return nil, err
		}
		s.work.Arg = b.Data
	}
	return request, s.findParent()
}

// onlyTrace returns a context with the trace and the baggage of ctx, but not its other values, which may be an endpoint's.
func onlyTrace(ctx context.Context) context.Context {
	traced := context.Background()
	if span := trace.SpanContextFromContext(ctx); span.IsValid() {
		traced = trace.ContextWithRemoteSpanContext(traced, span)
	}
	return telemetry.ExtractBaggage(traced, telemetry.InjectBaggage(ctx))
}
