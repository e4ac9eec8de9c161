package runs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/base/work"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/journal"
	"github.com/tandem-actors/tandem/telemetry"
)

// This file is the client's end of the queue that registrars keep.

// A StoredRequest is what a node needs to begin a queued run. Stores keep it, so its fields and those of [job.Spec] must
// stay.
type StoredRequest struct {
	Spec   job.Spec
	Trace  traceContext `cbor:",omitzero"`
	Origin string       `cbor:",omitempty"` // See package grant.
}

// queueClient returns the client by which c reaches the dispatcher.
func (c Client) queueClient() *queue.Client { return queue.ClientOf(c.Node.Journal()) }

// IsStored reports whether run waits in the queue of the registrars, where no node has it.
func IsStored(run *journal.Run) bool {
	return run.Stored && run.Node == identity.NodeID{} && !run.IsOver()
}

// An Addition is a new run for the queue.
type Addition struct {
	ID        identity.UUID
	By        string
	Actor     string
	Spec      job.Spec
	Gateway   string      // See [Client.Gateway].
	IsPrivate bool        // Its pool keeps arguments out of the history.
	IsChecked bool        // See [queue.Add].Checked.
	Pool      *queue.Pool // It may be nil.
}

// PrepareAdd returns the request that stores r. It uploads the parts of a large one.
func (c Client) PrepareAdd(ctx context.Context, r *Addition) (*queue.Add, error) {
	if size, most := r.Spec.Size(), c.Node.MaxMessage(); size > most {
		return nil, &cluster.TooLarge{Size: size, Limit: most}
	}
	q, data := c.queueClient(), queue.Marshal(StoredRequest{r.Spec, traceOf(ctx), work.OriginOf(ctx)})
	add := &queue.Add{
		Record:  *RecordOf(r.ID, identity.ActorID{Name: r.Actor}, r.By, &r.Spec, r.IsPrivate),
		Checked: r.IsChecked,
		Pool:    r.Pool,
		Waiting: queue.Waiting{
			Size: len(data), Endpoint: r.Spec.Wanted(), Replace: r.Spec.Replace, AtOnce: r.Spec.AtOnce, Private: r.IsPrivate,
			Limits: &queue.Limits{LostAfter: r.Spec.LostAfter, Timeout: cmp.Or(r.Spec.Timeout, DefaultTimeout), IsDefault: r.Spec.Timeout == 0},
			Plan:   r.Spec.Plan(),
		},
	}
	add.Record.Run.Since = time.Now().UTC()
	q.Fit(&add.Record)
	if r.Spec.Unattended != Forever {
		add.Waiting.Unattended = r.Spec.Unattended
		add.Waiting.Gateway = r.Gateway
	}
	if len(data) <= queue.MaxInline {
		add.Waiting.Request = data
		return add, nil
	}
	for piece := range slices.Chunk(data, min(queue.MaxPart, q.Bus.MaxPayload()/2)) {
		part := &queue.Part{ID: identity.New(), Data: piece, Earlier: add.Waiting.Parts}
		if _, err := q.Ask(ctx, part); errors.Is(err, queue.ErrUnanswered) {
			return nil, queue.ErrNoDispatcher // Without its run, a part is removed.
		} else if err != nil {
			return nil, err
		}
		add.Waiting.Parts = append(add.Waiting.Parts, part.ID)
	}
	return add, nil
}

// errNoRunInAnswer says that the dispatcher has neither refused a request about a run, nor returned that run.
var errNoRunInAnswer = &refusalError{"the answer of the registrars lacks the run; try again later", cluster.ErrUnreachable}

// Add stores a run with its key, without asking a node. After a [*DoubtError], it may exist.
func (c Client) Add(ctx context.Context, r *Addition) (none Started, _ error) {
	add, err := c.PrepareAdd(ctx, r)
	if err != nil {
		return none, err
	}
	switch a, err := c.queueClient().Ask(ctx, add); {
	case errors.Is(err, queue.ErrUnanswered):
		return none, &DoubtError{r.ID, err}
	case err == nil && a.Run == nil:
		return none, &DoubtError{r.ID, errNoRunInAnswer}
	case a.Refusal == queue.NotAllowed:
		return none, job.Refuse(job.CodeNotAllowed, err)
	case a.Refusal == queue.KeyReused, err == nil && job.Owner(a.Run.By) != job.Owner(r.By): // Never show another owner's run.
		return none, ErrKeyReused
	case err != nil:
		return Started{Holder: a.Holder}, err
	default:
		return Started{Run: *a.Run}, nil
	}
}

// RequestOf returns the request of a run that this node has been given.
func (c Client) RequestOf(ctx context.Context, w *queue.Waiting) (r StoredRequest, err error) {
	data := w.Request
	for _, id := range w.Parts {
		a, err := c.queueClient().Ask(ctx, queue.Fetch{Part: id})
		if err != nil {
			return r, err
		}
		data = append(data, a.Data...)
	}
	if err := queue.Unmarshal(data, &r); err != nil {
		return r, fmt.Errorf("the store has a damaged request: %w", err)
	}
	return r, nil
}

// cancelStored cancels the runs that cancel selects, as far as they have not begun.
func (c Client) cancelStored(ctx context.Context, cancel journal.KeptCancel) (queue.Answer, error) {
	cancel.ID, cancel.Wave = identity.New(), cmp.Or(cancel.Wave, identity.New())
	if cancel.By.IsZero() {
		cancel.By = c.self(ctx)
	}
	a, err := c.queueClient().Cancel(ctx, cancel)
	switch {
	case err == nil:
		return a, nil
	case ctx.Err() != nil:
		return a, context.Cause(ctx)
	}
	return a, &refusalError{fmt.Sprintf("queued runs may still begin: %v; cancel again later", err), cluster.ErrUnreachable}
}

// CancelQueued carries out request for the run of s, or else for the queued runs of its owner. It also reaches those
// that nodes have taken meanwhile.
func (c Client) CancelQueued(ctx context.Context, s queue.Selection, request Cancellation) error {
	c.Kill = request.Kill
	if s.Run != (identity.UUID{}) {
		_, err := c.CancelAs(ctx, journal.Run{ID: s.Run, State: journal.RunQueued, Stored: true}, request)
		return err
	}
	cancel := request.kept()
	cancel.Owner = s.Owner
	if _, err := c.cancelStored(ctx, cancel); err != nil {
		return err
	}
	_, err := c.cancelAssigned(c.Node.As(ctx, request.By.Name, identity.New()), s.Owner, request.Reason)
	return err
}

// headStart is how long a cancel of many runs gives the dispatcher before it turns to the nodes. Queued runs would take
// the workers that it frees, but running work must not wait for a dispatcher that is away.
const headStart = time.Second

// beginCancelStored is cancelStored in a goroutine. It returns when that has ended or has had its head start. The caller
// must call wait, which may be called several times.
func (c Client) beginCancelStored(ctx context.Context, cancel journal.KeptCancel) (wait func() (queue.Answer, error)) {
	var a queue.Answer
	var err error
	var canceling sync.WaitGroup
	early, done := context.WithTimeout(ctx, headStart)
	canceling.Go(func() {
		defer done()
		a, err = c.cancelStored(ctx, cancel)
	})
	<-early.Done()
	return func() (queue.Answer, error) {
		canceling.Wait()
		return a, err
	}
}

// cancelAssigned cancels the runs of owner that nodes have got from the queue and that still go on, and returns their
// ids. A search for running work misses those that are on their way.
func (c Client) cancelAssigned(ctx context.Context, owner, reason string) (ids []identity.UUID, err error) {
	list, err := c.List(ctx, journal.RunQuery{By: owner, States: journal.RunQueued + "," + journal.RunRunning, Limit: math.MaxInt32})
	if err != nil { // The search for silent nodes reports that.
		return nil, context.Cause(ctx)
	}
	for _, run := range list.Runs {
		if run.Stored && !IsStored(&run) {
			if _, err := c.Cancel(ctx, run, reason); err != nil {
				return ids, err
			}
			ids = append(ids, run.ID)
		}
	}
	return ids, nil
}

// awaitStored returns the state of run when it no longer waits in the queue. While there is no dispatcher, it asks the
// lists. If isAttached is set, the wait keeps the run from being canceled as unattended.
func (c Client) awaitStored(ctx context.Context, run journal.Run, isAttached bool) (journal.Run, error) {
	for {
		a, err := c.queueClient().Ask(ctx, &queue.Await{Run: run.ID, Attached: isAttached, Gateway: c.Gateway})
		switch {
		case err == nil && a.Run == nil:
		case err == nil && !IsStored(a.Run):
			return *a.Run, nil
		case sleep.For(ctx, findPause) != nil: // The dispatcher has too many readers, or does not know the run yet.
			return run, context.Cause(ctx)
		case err != nil: // If the run waits for the registrars, so does its reader.
			if now, err := c.Find(ctx, run.ID.String()); !IsStored(&now) && !errors.Is(err, cluster.ErrUnreachable) {
				return cmp.Or(now, run), err
			}
		}
	}
}

// leaveTimeout is how long a gateway waits for the dispatcher to confirm that a reader has left.
const leaveTimeout = 250 * time.Millisecond

// leaveStored tells the dispatcher that the client of a gateway no longer reads run.
func (c Client) leaveStored(ctx context.Context, run identity.UUID) {
	ctx, stop := context.WithTimeout(context.WithoutCancel(ctx), leaveTimeout)
	defer stop()
	last := queue.Await{Run: run, Attached: true, Gateway: c.Gateway, Left: queue.Disconnected}
	if c.HasVanished != nil && c.HasVanished() {
		last.Left = queue.Vanished
	}
	_, _ = c.queueClient().Try(ctx, &last) // Without it, the run only waits longer.
}

// A traceContext is the trace and the baggage of a queued run.
type traceContext struct {
	Trace   [16]byte
	Span    [8]byte
	Flags   byte
	Baggage string `cbor:",omitempty"`
}

func traceOf(ctx context.Context) traceContext {
	span := trace.SpanContextFromContext(ctx)
	return traceContext{span.TraceID(), span.SpanID(), byte(span.TraceFlags()), telemetry.InjectBaggage(ctx)}
}

// Context returns a ctx with the trace, the baggage and the origin of the client of r.
func (r *StoredRequest) Context() context.Context {
	t := &r.Trace
	span := trace.NewSpanContext(trace.SpanContextConfig{TraceID: t.Trace, SpanID: t.Span, TraceFlags: trace.TraceFlags(t.Flags), Remote: true})
	ctx := work.WithOrigin(context.Background(), r.Origin)
	return telemetry.ExtractBaggage(trace.ContextWithSpanContext(ctx, span), t.Baggage)
}
