package engine

import (
	"context"

	"go.opentelemetry.io/otel/trace"

	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/protocol/work"
	"github.com/tandem-actors/tandem/telemetry"
)

// SupportsV3 reports whether a node understands JSON values, chunked values and baggage. If its version is unknown, it
// pings the node and waits. A Ping that finds no subscriber does not end the wait, because the node may have just
// started or be moving to another broker. known is false if no answer arrives within LinkTimeout or before ctx is done,
// or if the registrars say that the node is gone.
func (t *LinkTable) SupportsV3(ctx context.Context, id identity.NodeID) (isV3, known bool) {
	if isV3, known = t.host.SupportsV3(id.UUID); known {
		return isV3, true
	}
	ctx, stop := context.WithTimeout(ctx, t.host.Cfg.LinkTimeout)
	defer stop()
	activity := t.Link(id).awaitActivity()
	t.SendControl(id.UUID, &actorcontext.Message{Kind: actorcontext.Ping}) // The port repeats it.
	for {
		select {
		case <-activity:
		case <-ctx.Done():
		case <-t.host.Closing.Done():
		}
		activity = t.Link(id).awaitActivity() // Before the check, so that no frame is missed.
		isV3, known = t.host.SupportsV3(id.UUID)
		if known {
			return isV3, true
		}
		if ctx.Err() != nil || t.host.Closing.Err() != nil || t.registry().IsGone(id.UUID) {
			return false, false
		}
	}
}

// baggageFor returns the tracestate, baggage and descent of ctx, encoded, if the node id can read them. It may block as
// SupportsV3 does. Baggage must never make a call fail, so it is left out if it would take more than half a frame.
func (t *LinkTable) baggageFor(ctx context.Context, id identity.NodeID) string {
	state := trace.SpanContextFromContext(ctx).TraceState().String()
	baggage := work.AppendDescent(work.PrependTracestate(state, telemetry.InjectBaggage(ctx)), work.Sends(ctx))
	if baggage == "" || len(baggage) > t.host.Port.MaxFrame()/2 {
		return ""
	}
	if isV3, _ := t.SupportsV3(ctx, id); !isV3 {
		return ""
	}
	return baggage
}

// awaitActivity returns a channel that is closed when the next frame of the peer arrives, or when the port
// reports the peer as lost or unreachable.
func (l *Link) awaitActivity() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.activity == nil {
		l.activity = make(chan struct{})
	}
	l.lastFrame.Store(0) // Makes recordFrame notify at the next frame.
	return l.activity
}

// recordFrame records that a frame of the peer has arrived. It runs for every frame, so it takes the lock only if
// lastFrame was 0, as awaitActivity leaves it. For that reason it stores at least 1.
func (l *Link) recordFrame() {
	if l.lastFrame.Swap(max(1, l.table.beats.Load())) == 0 {
		l.notifyActivity()
	}
}

// notifyActivity closes the channel of awaitActivity.
func (l *Link) notifyActivity() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.activity != nil {
		close(l.activity)
		l.activity = nil
	}
}
