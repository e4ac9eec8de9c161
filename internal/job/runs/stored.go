package runs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/work"
	"github.com/tandem-actors/tandem/internal/stored"
	"github.com/tandem-actors/tandem/internal/stored/formats"
	"github.com/tandem-actors/tandem/telemetry"
)

// This file stores the request of a run in the queue, and reads it back.

// A StoredRequest is what a node needs to begin a queued run. Stores keep it, so its fields and those of [job.Spec]
// must stay.
type StoredRequest struct {
	Spec   job.Spec
	Trace  traceContext `cbor:",omitzero"`
	Origin string       `cbor:",omitempty"` // See package grant.
	Entity string       `cbor:",omitempty"` // The address of its entity, if that differs from the name in its record.
	Format string       `cbor:",omitempty"` // That of Spec, whose encoding lacks it.
	// Fractions has what the stored argument lacks; see [stored.WithFractions].
	Fractions []byte `cbor:",omitempty"`
}

// An Addition is a new run for the queue.
type Addition struct {
	ID        identity.UUID
	By        string
	Actor     string
	Spec      job.Spec
	Gateway   string      // The gateway of its client, if that is outside of the cluster.
	IsPrivate bool        // Its pool keeps arguments out of the history.
	IsChecked bool        // See [queue.Add].Checked.
	Pool      *queue.Pool // It may be nil.

	GoActor identity.UUID // See [queue.Add].GoActor.
}

// PrepareAdd builds the request that adds r to the queue, without sending it. Arguments that are too large to go inline
// are uploaded in parts now, and the request refers to these.
func (s Starter) PrepareAdd(ctx context.Context, r *Addition) (*queue.Add, error) {
	if size, most := r.Spec.Size(), s.Node.MaxMessage(); size > most {
		return nil, &cluster.TooLarge{Size: size, Limit: most}
	}
	q, add := s.queueClient(), r.Inline(ctx)
	add.Record.Trim()
	data := add.Waiting.Request
	if len(data) <= queue.MaxInline {
		return add, nil
	}
	add.Waiting.Request = nil
	parts, err := q.Upload(ctx, data)
	if errors.Is(err, queue.ErrUnanswered) {
		// The outcome is certain: the run was not sent, and the queue removes parts that have no run.
		return nil, queue.ErrNoDispatcher
	} else if err != nil {
		return nil, err
	}
	add.Waiting.Parts = parts
	return add, nil
}

// Inline returns the message that adds r to the queue, with the whole request inside. The run gets the trace of ctx.
func (r *Addition) Inline(ctx context.Context) *queue.Add {
	request, name := StoredRequest{Spec: r.Spec, Trace: traceOf(ctx), Origin: work.OriginOf(ctx), Format: r.Spec.Format}, actorname.Canonical(r.Actor)
	if name != r.Actor {
		request.Entity = r.Actor
	}
	request.Spec.AfterList = nil // The dispatcher stores that once for all runs.
	data := queue.Marshal(request)
	// Checked says that the run was validated against a live actor, which Pool describes. Wanted returns the endpoint
	// that the actor must declare, and Plan the scheduling options, such as retries and delays.
	add := &queue.Add{
		Record:  *RecordOf(r.ID, identity.ActorID{Name: name}, r.By, &r.Spec, r.IsPrivate),
		Checked: r.IsChecked,
		Pool:    r.Pool,
		GoActor: r.GoActor,
		Proof:   queue.ProofOf(ctx),
		Waiting: queue.Waiting{
			Request: data, Size: len(data), Endpoint: r.Spec.Wanted(), Replace: r.Spec.Replace, AtOnce: r.Spec.AtOnce, Private: r.IsPrivate,
			Limits: &queue.Limits{LostAfter: r.Spec.LostAfter, Timeout: cmp.Or(r.Spec.Timeout, DefaultTimeout), IsDefault: r.Spec.Timeout == 0},
			Plan:   r.Spec.Plan(), Kind: r.Spec.Kind(),
		},
	}
	add.AfterList = r.Spec.AfterList
	add.Record.Run.Since = time.Now().UTC()
	SetTrace(&add.Record, trace.SpanContextFromContext(ctx))
	if r.Spec.Replace {
		add.Waiting.Span = telemetry.Inject(ctx)
	}
	// Unattended is how long the run may wait without a reader. The queue takes zero for forever. It needs the client's
	// gateway only so as not to cancel the run while that gateway is down and the client cannot read.
	if r.Spec.Unattended != Forever {
		add.Waiting.Unattended = r.Spec.Unattended
		add.Waiting.Gateway = r.Gateway
	}
	return add
}

// errNoRunInAnswer says that the dispatcher has neither refused a request about a run, nor returned that run.
var errNoRunInAnswer = &refusalError{"the answer of the registrars lacks the run; try again later", cluster.ErrUnreachable}

// Add sends a run and its idempotency key directly to the dispatcher, which stores them in the queue. If another
// request holds the key, the result is that request's run. After an
// [*UnconfirmedError], the run may exist.
func (s Starter) Add(ctx context.Context, r *Addition) (none journal.Run, _ error) {
	add, err := s.PrepareAdd(ctx, r)
	if err != nil {
		return none, err
	}
	switch a, err := s.queueClient().Ask(ctx, add); {
	case errors.Is(err, queue.ErrUnanswered):
		return none, &UnconfirmedError{r.ID, err}
	case err == nil && a.Run == nil:
		return none, &UnconfirmedError{r.ID, errNoRunInAnswer}
	case err != nil:
		return none, explainRefusal(err)
	case job.Owner(a.Run.By) != job.Owner(r.By): // The key has led to another owner's run, which must not be shown.
		return none, ErrKeyReused
	default:
		return *a.Run, nil
	}
}

// RequestOf returns the request of a run that this node has been given. It downloads the parts of a large one through
// q.
func RequestOf(ctx context.Context, q *queue.Client, w *queue.Waiting) (r StoredRequest, err error) {
	data, err := q.Download(ctx, w.Request, w.Parts)
	if err != nil {
		return r, err
	}
	return decodeRequest(data)
}

func decodeRequest(data []byte) (r StoredRequest, err error) {
	if err := queue.Unmarshal(data, &r); err != nil {
		return r, fmt.Errorf("the store has a damaged request: %w", err)
	}
	r.Spec.Format = r.Format
	if r.Format == "" {
		r.Spec.Format = formats.OfArgument(r.Spec.Arg)
	}
	if r.Spec.Arg, err = stored.WithFractions(r.Spec.Arg, r.Fractions); err != nil {
		return r, fmt.Errorf("the store has a damaged request: %w", err)
	}
	return r, nil
}

// A traceContext is the trace and the baggage of a queued run.
type traceContext struct {
	Trace   [16]byte
	Span    [8]byte
	Flags   byte
	Baggage string `cbor:",omitempty"`
	State   string `cbor:",omitempty"`
}

func traceOf(ctx context.Context) traceContext {
	span := trace.SpanContextFromContext(ctx)
	return traceContext{span.TraceID(), span.SpanID(), byte(span.TraceFlags()), telemetry.InjectBaggage(ctx), span.TraceState().String()}
}

// Context returns a ctx with the trace and the OpenTelemetry baggage of the client that sent r. It also carries the
// origin, which names that client's token, so that revoking the token ends the job's right to call other actors.
func (r *StoredRequest) Context() context.Context {
	t := &r.Trace
	state, _ := trace.ParseTraceState(t.State) // A bad one is no reason to refuse work.
	span := trace.NewSpanContext(trace.SpanContextConfig{TraceID: t.Trace, SpanID: t.Span, TraceFlags: trace.TraceFlags(t.Flags), TraceState: state, Remote: true})
	ctx := work.WithOrigin(context.Background(), r.Origin)
	return telemetry.ExtractBaggage(trace.ContextWithSpanContext(ctx, span), t.Baggage)
}
