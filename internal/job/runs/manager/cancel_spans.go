package manager

import (
	"cmp"
	"context"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/canceltrace"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/telemetry"
)

// A tracedCancel collects the runs that a cancel reaches under the manager's lock, and makes their spans afterwards. A
// tracer runs the program's own code, which may wait for a collector.
type tracedCancel struct {
	tracer     *canceltrace.Tracer
	cause      *cluster.Canceled
	endRequest func()
	reached    []reachedRun
}

type reachedRun struct {
	id     identity.UUID
	span   trace.SpanContext
	method string
}

// traceCancel begins to trace cause on this node. If its canceller has sent no span, it gets one here, or else it would
// join the trace of a run. m.mu is not held.
func (m *Manager) traceCancel(cause *cluster.Canceled, scope string) *tracedCancel {
	tracer := m.node.Internal(door.Key{}).CancelTracer()
	return &tracedCancel{tracer: tracer, cause: cause, endRequest: tracer.Open(context.Background(), cause, scope)}
}

// traceCancels calls traceCancel for each cancel from the registrars. end ends them all.
func (m *Manager) traceCancels(cancels []queue.Cancel) (traced []*tracedCancel, end func()) {
	for _, c := range cancels {
		// The canceller defaults to this node. The wave, an id that all effects of one cancel share, defaults to that of c.
		c.By, c.Wave = cmp.Or(c.By, m.node.ID()), cmp.Or(c.Wave, c.ID)
		traced = append(traced, m.traceCancel(c.Cause(), telemetry.ScopeRun))
	}
	return traced, func() {
		for _, t := range traced {
			t.end()
		}
	}
}

// reach returns the cause with which to cancel r. Only the first cancel of an open run gets a span, because both the
// client and the dispatcher may send it, and repeatedly. The manager's lock is held.
func (t *tracedCancel) reach(r *run) *cluster.Canceled {
	if !r.isCanceled && !r.Run.IsOver() {
		t.reached = append(t.reached, reachedRun{r.id, trace.SpanContextFromContext(r.ctx), r.Run.Actor.Name + "/" + r.Run.Endpoint})
	}
	return new(*t.cause)
}

// end makes the spans. The manager's lock is not held.
func (t *tracedCancel) end() {
	for _, r := range t.reached {
		t.tracer.Apply(new(*t.cause), r.span, telemetry.KeyRunID.String(r.id.String()), telemetry.KeyRPCMethod.String(r.method))
	}
	t.endRequest()
}
