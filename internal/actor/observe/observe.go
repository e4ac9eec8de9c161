// Package observe records what happens on a node, for operators: events in its journal, log
// records, spans and metrics. Registrars collect the events of all nodes; package journal explains
// them.
package observe

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/baggage"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"

	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/canceltrace"
	"github.com/tandem-actors/tandem/internal/actor/refusals"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/calls"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

// An Observer records what happens on one node.
type Observer struct {
	self    identity.ActorID // Of the node.
	log     *slog.Logger     // Gets the events that have a log level.
	Journal *journal.Node    // Gets all events.
	Cancels *canceltrace.Tracer
	Tracer  *Tracer
	failed  callLimiter
	// isPrivate is set by HideCalls.
	isPrivate bool
	// untraced is set once the tracer turns out to make no spans. Contexts then only pass on the trace in which
	// they were opened.
	untraced atomic.Bool
	Meter    *meter        // nil if metrics are off.
	maxSpan  time.Duration // The length of one segment of a runSpan.
}

// New returns the observer of the node self. The span of an endpoint that runs for longer than maxSpan is cut into
// segments. read is called whenever metrics are collected; it returns the node's totals and its current load.
func New(self identity.ActorID, log *slog.Logger, spans trace.TracerProvider, maxSpan time.Duration, metrics metric.MeterProvider, read func() (Totals, Gauges)) (*Observer, error) {
	o := &Observer{self: self, log: log, Journal: journal.NewNode(self.Node), Tracer: NewTracer(spans), maxSpan: maxSpan}
	o.Cancels = canceltrace.New(spans, self.Name, canceltrace.MaxOnNode)
	var err error
	o.Meter, err = newMeter(metrics, read)
	return o, err
}

// Follows reports whether a call in ctx is measured or traced, or has a trace or baggage to pass on. Such a call cannot
// take the fast path within a node, which has no [Trail]. Until the first attempt to start a span shows that the tracer
// makes none, every call counts as traced.
func (o *Observer) Follows(ctx context.Context) bool {
	isRecording := o.Meter != nil || !o.untraced.Load()
	return isRecording || trace.SpanContextFromContext(ctx).IsValid() || baggage.FromContext(ctx).Len() > 0
}

// A Trail is the state for tracing, metrics and the journal of one side of a context.
type Trail struct {
	On     *Observer           // The observer of the side's node.
	About  *actorcontext.About // Names the context, its endpoint and both actors.
	Series *Series             // Child only: the series of its actor.
	span   span                // A parent's open span or a child's run span; nil if untraced.
	Ctx    context.Context     // Child only: the ctx in which its endpoint runs.
	Born   time.Time           // When it was opened; zero within a node, except for a Task's child.
	Task   bool                // It is the child of a Task.
	// IsService says that it is the child in a service of the node, which refuses in the name of other actors, too.
	IsService  bool
	isAnswered bool // Parent only: EndOpen has been called.
	// IsListed says that a list of running work has shown it. Whoever has read that list needs an event for its end.
	IsListed atomic.Bool
	Attempts *refusals.Series // Parent only: the series to which the opening belongs, or nil.
	// begun is when the opening or the run began, by the clock of the meter. It is negated for the opener of a
	// call, and 0 if nothing is being measured.
	begun int64
}

// WaitEndpoint is the endpoint of the call that waits for the end of an actor. The actor's node answers it.
const WaitEndpoint = "actor:wait"

// HolderEndpoint is the endpoint of a node that returns the UUID of its term with a name, or a single byte.
const HolderEndpoint = "actor:holder"

// TopicEndpoint is the task by which a node sends the values of a topic to another.
const TopicEndpoint = "actor:topic"

// IsQuiet reports whether the context is left out of the journal, the spans and the metrics. That holds for the
// endpoints with the flag [calls.Quiet], and for the calls that carry a cancel to runs, because the cancel has spans and
// events of its own.
func (t *Trail) IsQuiet() bool {
	endpoint := t.About.Endpoint
	if endpoint == work.CancelRunEndpoint || endpoint == work.CancelBatchEndpoint {
		return t.isAtManager()
	}
	return calls.Has(endpoint, calls.Quiet)
}

// isAtManager reports whether the endpoint is one of a node's manager of runs.
func (t *Trail) isAtManager() bool {
	child := t.About.Me
	if t.About.Side == actorcontext.Parent {
		child = t.About.Peer
	}
	return child.Name == work.RunService && child.UUID == work.ServiceUUID(child.Node.UUID, child.Name)
}
