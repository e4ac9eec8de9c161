package gateway

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"time"
	"unicode/utf8"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/runproto/runapi"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/journal"
	"github.com/tandem-actors/tandem/telemetry"
)

// A NewRun is the request of a Go program to queue a run.
type NewRun struct {
	runapi.Sender
	ID    identity.UUID
	Actor string
	Spec  job.Spec // Its options are checked.
	Key   string   // As in the header Idempotency-Key.
	Body  []byte   // That of the same request by HTTP. Either way of queuing can repeat the other.
}

// maxKey is the length of the longest Idempotency-Key.
const maxKey = 255

// Queue does for r what the routes do for a request with X-Tandem-Queue and X-Tandem-Run. The error is a problem, or the
// cause of ctx. If ctx ends while the run may be on its way, the start goes on until its own deadline, so that a cancel
// finds it.
func (l *Local) Queue(ctx context.Context, r NewRun) (journal.Run, error) {
	admitted, refused := l.guard.Admit(WithSender(onlyTrace(ctx), r.Sender), r.User)
	if refused != nil {
		return journal.Run{}, refused
	}
	in, query, err := r.input()
	if err != nil {
		return journal.Run{}, refusal(err).problem
	}
	s, err := l.gateway().beginStart(admitted, in, "")
	if err != nil {
		return journal.Run{}, refusal(err).problem
	}
	b := s.g.newBody(admitted)
	end := func() {
		s.j.Close()
		b.Free()
	}
	request, err := s.takeBody(b, slices.Clone(r.Body), query) // The start may outlast its caller.
	if err != nil {
		end()
		return journal.Run{}, refusal(err).problem
	}
	s.caller = ctx
	a := s.queueOnce(request)
	switch {
	case a.run != nil:
		end()
		return *a.run, nil
	case ctx.Err() == nil || a.problem.IsRefusal():
		end()
		return journal.Run{}, cmp.Or[error](context.Cause(ctx), a.problem)
	}
	s.caller = nil
	go func() {
		defer end()
		s.settle(request)
	}()
	return journal.Run{}, context.Cause(ctx)
}

// settlePause is the time between two tries of settle.
const settlePause = 500 * time.Millisecond

// settle repeats a start whose caller has left, until the cluster has answered or endTimeout has passed. With its id, a
// repeat adds no second run.
func (s *start) settle(request journal.Hash) {
	ctx, stop := context.WithTimeout(context.Background(), endTimeout)
	defer stop()
	for {
		p := s.queueOnce(request).problem
		isOutage := p != nil && p.Status >= http.StatusBadGateway && p.Code != string(job.CodeStopping)
		if !isOutage || sleep.For(ctx, settlePause) != nil {
			return
		}
	}
}

// queueOnce queues the run of s unless it exists, and passes a cancel of the request on to it.
func (s *start) queueOnce(request journal.Hash) *answer {
	a := s.once(request, s.queue)
	if a.run != nil {
		s.finish(a)
	}
	return a
}

// input checks r as the route checks its parameters, and returns these.
func (r *NewRun) input() (in *runInput, query url.Values, _ error) {
	if _, err := queue.ParseID(r.ID.String()); err != nil {
		return nil, nil, web.Problemf(http.StatusBadRequest, "invalid", "the id of the run: %v", err)
	}
	if utf8.RuneCountInString(r.Key) > maxKey {
		return nil, nil, web.Problemf(http.StatusUnprocessableEntity, "invalid", "an idempotency key may have %d characters", maxKey)
	}
	in = &runInput{Name: r.Actor, Endpoint: r.Spec.Endpoint}
	in.Type, in.Key = web.JSON, r.Key
	in.mode = api.Mode{Spec: r.Spec, Queue: true, Run: r.ID, IsUsersID: true}
	if r.Spec.Program != nil {
		in.program, query = new(Program), url.Values{"endpoint": {in.Endpoint}}
	}
	return in, query, nil
}

// takeBody is to data what decodeAndRun is to the body of a request. It completes s.work, and returns the result of
// [runInput.hash].
func (s *start) takeBody(b *body, data []byte, query url.Values) (request journal.Hash, _ error) {
	if err := b.Take(data, s.g.cfg.MaxBody, costRun); err != nil {
		return request, err
	}
	request = s.in.hash(keyOwner(s.j.Context()), query, data)
	s.work = job.Work{Actor: s.in.Name, Spec: s.in.mode.Spec}
	if s.in.program == nil {
		if err := b.takeJSON(); err != nil {
			return request, err
		}
		s.work.Arg = b.Data
		keepPlain(&s.work, nil)
	}
	return request, s.findParent()
}

// onlyTrace returns a context with the trace and the baggage of ctx, but not its other values, which may be an endpoint's.
func onlyTrace(ctx context.Context) context.Context {
	traced := trace.ContextWithRemoteSpanContext(context.Background(), trace.SpanContextFromContext(ctx))
	return telemetry.ExtractBaggage(traced, telemetry.InjectBaggage(ctx))
}
