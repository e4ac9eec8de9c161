package dispatch

import (
	"context"
	"encoding/json"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/canceltrace"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/telemetry"
)

// cancelSpans adds the runs that are canceled in the queue to the traces of their cancels.
type cancelSpans struct {
	tracer  *canceltrace.Tracer
	pending []canceledRun // Those of the current round.
}

type canceledRun struct {
	run    *journal.Run
	cancel queue.Cancel
}

func newCancelSpans(cfg *Config) *cancelSpans {
	provider := cfg.Traces
	if provider == nil {
		provider = otel.GetTracerProvider()
	}
	return &cancelSpans{tracer: canceltrace.New(provider, cfg.Name, canceltrace.MaxInQueue)}
}

// begin gives c, which the dispatcher itself asks for, its id and its first span. parent may be zero.
func (cs *cancelSpans) begin(c *queue.Cancel, parent telemetry.Carrier, scope string) {
	why := c.Cause()
	cs.tracer.Open(telemetry.Extract(context.Background(), parent), why, scope)()
	c.Wave, c.Span = why.Wave, why.Span
}

// add notes that c ends a run in the current round, and names c in its record. A cancel without ids is the dispatcher's
// own, and begins its trace with its first run.
func (cs *cancelSpans) add(record *journal.RunRecord, c *queue.Cancel) {
	if c.Wave == (identity.UUID{}) && c.ID == (identity.UUID{}) {
		cs.begin(c, telemetry.Carrier{}, telemetry.ScopeRun)
	}
	// A run that has not begun has no other details.
	record.Details = must.Get(json.Marshal(queue.CancelDetails{Wave: c.Wave, Span: c.Span}))
	cs.pending = append(cs.pending, canceledRun{&record.Run, *c})
}

// export makes the spans of a round. It follows the commit, because the runs go on if that fails.
func (cs *cancelSpans) export() {
	for _, p := range cs.pending {
		cs.tracer.Apply(p.cancel.Cause(), trace.SpanContext{},
			telemetry.KeyRunID.String(p.run.ID.String()), telemetry.KeyRPCMethod.String(p.run.Actor.Name+"/"+p.run.Endpoint))
	}
	cs.pending = nil
}

// findCancel sets end.Cancel from the record of the canceled run that has decided end. If that names no cancel, the runs
// that have waited get a trace of their own.
func (wt *waitTable) findCancel(ctx context.Context, end *queue.Outcome) error {
	if end.State != journal.RunCanceled {
		return nil
	}
	err := wt.round.read(ctx, []identity.UUID{end.Run})
	if e := wt.round.runAt(end.Run); e != nil {
		_ = json.Unmarshal(e.Record.Details, &end.Cancel) // A record may have no details.
	}
	return err
}
