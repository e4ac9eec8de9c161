package dispatch

import (
	"context"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/canceltrace"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/journal"
	"github.com/tandem-actors/tandem/telemetry"
)

// The dispatcher remembers the latest cancel of up to maxCancellers cancellers, for keepCanceller.
const (
	maxCancellers = 1024
	keepCanceller = time.Minute
)

// cancelSpans adds the runs that are canceled in the queue to the traces of their cancels.
type cancelSpans struct {
	tracer  *canceltrace.Tracer
	pending []canceledRun                  // Those of the current round.
	latest  map[identity.UUID]latestCancel // By canceller.
}

type canceledRun struct {
	run    *journal.Run
	cancel *journal.KeptCancel
}

type latestCancel struct {
	cancel *journal.KeptCancel
	at     time.Time
}

func newCancelSpans(cfg *Config) *cancelSpans {
	provider := cfg.traces
	if provider == nil {
		provider = otel.GetTracerProvider()
	}
	return &cancelSpans{tracer: canceltrace.New(provider, cfg.Name, canceltrace.MaxInQueue), latest: make(map[identity.UUID]latestCancel)}
}

// begin gives c, which the dispatcher itself asks for, its id and its first span. parent may be zero.
func (cs *cancelSpans) begin(c *journal.KeptCancel, parent telemetry.Carrier, scope string) {
	why := queue.CauseOf(c)
	cs.tracer.Open(telemetry.Extract(context.Background(), parent), why, scope)()
	c.Wave = why.Wave
	queue.SetSpan(c, why.Span)
	cs.remember(c)
}

// remember notes c as the latest cancel of its canceller. The record of a canceled run names only the canceller, so this
// is how the runs that wait for it find the trace.
func (cs *cancelSpans) remember(c *journal.KeptCancel) {
	if _, isKnown := cs.latest[c.By.UUID]; !isKnown && len(cs.latest) == maxCancellers {
		clear(cs.latest)
	}
	cs.latest[c.By.UUID] = latestCancel{c, time.Now()}
}

// add notes that c ends run in the current round. A cancel without an id is a consequence that no client has sent. It
// continues the latest cancel of its canceller, or else begins a trace.
func (cs *cancelSpans) add(run *journal.Run, c *journal.KeptCancel) {
	if c.Wave == (identity.UUID{}) && c.ID == (identity.UUID{}) {
		if cause := cs.latest[c.By.UUID]; time.Since(cause.at) < keepCanceller {
			c.Wave = cause.cancel.Wave
			queue.SetSpan(c, queue.SpanOf(cause.cancel))
		} else {
			cs.begin(c, telemetry.Carrier{}, telemetry.ScopeRun)
		}
	}
	cs.remember(c)
	cs.pending = append(cs.pending, canceledRun{run, c})
}

// export makes the spans of a round. It follows the commit, because the runs go on if that fails.
func (cs *cancelSpans) export() {
	for _, p := range cs.pending {
		cs.tracer.Apply(queue.CauseOf(p.cancel), trace.SpanContext{},
			telemetry.KeyRunID.String(p.run.ID.String()), telemetry.KeyRPCMethod.String(p.run.Actor.Name+"/"+p.run.Endpoint))
	}
	cs.pending = nil
}
