package remote

import (
	"context"
	"os"
	"sync"
	"time"

	"go.opentelemetry.io/otel/propagation"

	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/gateway/client"
	"github.com/tandem-actors/tandem/internal/job/parent"
	"github.com/tandem-actors/tandem/internal/job/tied"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/work"
	"github.com/tandem-actors/tandem/telemetry"
)

// lineageTimeout is how long a call waits for the lineage of its job, before it begins without one.
const lineageTimeout = 2 * time.Second

// WithTrace returns a ctx whose requests continue the trace in $TRACEPARENT and $TRACESTATE, if that is valid.
func WithTrace(ctx context.Context) context.Context {
	var w3c propagation.TraceContext
	ctx = w3c.Extract(ctx, propagation.MapCarrier{"traceparent": os.Getenv("TRACEPARENT"), "tracestate": os.Getenv("TRACESTATE")})
	header := make(map[string][]string)
	w3c.Inject(ctx, propagation.HeaderCarrier(header))
	return client.WithHeader(ctx, header)
}

// WithParent leaves the rest to the gateway, which learns of the parent from each request.
func (c viaGateway) WithParent(ctx context.Context, _ bool) (context.Context, func()) {
	c.gw.WorkFor(client.ParentOfProcess())
	return ctx, func() {}
}

func (c *joined) WithParent(ctx context.Context, isRun bool) (context.Context, func()) {
	n, p := c.node, client.ParentOfProcess()
	ctx = propagation.TraceContext{}.Extract(ctx, propagation.MapCarrier{"traceparent": p.Traceparent, "tracestate": p.Tracestate})
	ctx = telemetry.ExtractBaggage(ctx, p.Baggage)
	job, err := parent.Parse(p.Job)
	if err != nil {
		return ctx, func() {}
	}
	c.parent = job
	c.locateParent = sync.OnceValues(func() ([]journal.Target, error) {
		limited, stop := context.WithTimeout(context.Background(), idTimeout)
		defer stop()
		return n.Internal(door.Key{}).Locate(limited, job.ID.String())
	})
	watcher := new(parent.Watcher)
	limited := ctx
	if !isRun {
		var stop context.CancelFunc
		limited, stop = context.WithTimeout(ctx, lineageTimeout)
		defer stop()
	}
	c.lineage, c.lineageErr = watcher.Lineage(limited, n, job, n.ID().Name)
	if isRun {
		return ctx, func() {}
	}
	ctx = work.WithLineage(ctx, string(c.lineage))
	bound, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	tie := watcher.Tie(n.Internal(door.Key{}).As(ctx, n.ID().Name, n.ID().UUID), n, job, cancel)
	// A pool signals the processes of a canceled job, and the signal may overtake the cancel.
	unwatch := context.AfterFunc(ctx, func() { cancel(tie.Cause(context.Cause(ctx))) })
	return bound, func() { unwatch(); tie.Close(); cancel(nil) }
}

// tieRun only marks ctx. The gateway then ties the run to the job of this process.
func (viaGateway) tieRun(ctx context.Context, _ journal.Run, _ bool) (context.Context, func()) {
	return client.AsCall(ctx), func() {}
}

// tieRun makes run end with the job of which this process is a part, until the returned function is called.
func (c *joined) tieRun(ctx context.Context, run journal.Run, kill bool) (context.Context, func()) {
	if c.locateParent == nil {
		return ctx, func() {}
	}
	found, err := c.locateParent()
	if err != nil { // The run then ends as that of a command outside of a job.
		return ctx, func() {}
	}
	call := tied.Call{Run: run, Job: c.parent, Kill: kill, IsTrusted: true}
	return ctx, call.WatchAt(c.node, found[0].Actor.Node)
}
