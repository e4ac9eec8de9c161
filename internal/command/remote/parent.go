package remote

import (
	"context"
	"net/url"
	"os"

	"go.opentelemetry.io/otel/propagation"

	"github.com/tandem-actors/tandem/internal/gateway/client"
	"github.com/tandem-actors/tandem/internal/job/parent"
	"github.com/tandem-actors/tandem/telemetry"
)

// parentOfProcess returns the job of which this process is a part, according to the variables that pools set. It is
// zero outside of a job.
func parentOfProcess() client.Parent {
	job := os.Getenv("TANDEM_JOB_ID") + "@" + url.PathEscape(os.Getenv("TANDEM_JOB_NODE"))
	if _, err := parent.Parse(job); err != nil {
		return client.Parent{}
	}
	return client.Parent{Job: job, Traceparent: os.Getenv("TRACEPARENT"), Baggage: os.Getenv("BAGGAGE")}
}

// WithParent leaves the rest to the gateway, which learns of the parent from each request.
func (c viaGateway) WithParent(ctx context.Context, _ bool) (context.Context, func()) {
	c.gw.WorkFor(parentOfProcess())
	return ctx, func() {}
}

func (c *joined) WithParent(ctx context.Context, isRun bool) (context.Context, func()) {
	n, p := c.Node, parentOfProcess()
	job, err := parent.Parse(p.Job)
	if err != nil {
		return ctx, func() {}
	}
	ctx = propagation.TraceContext{}.Extract(ctx, propagation.MapCarrier{"traceparent": p.Traceparent})
	ctx = telemetry.ExtractBaggage(ctx, p.Baggage)
	if isRun {
		return ctx, func() {}
	}
	tied, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	tie := new(parent.Watcher).Tie(n.As(ctx, n.ID().Name, n.ID().UUID), n, job, cancel)
	// A pool signals the processes of a canceled job, and the signal may overtake the cancel.
	unwatch := context.AfterFunc(ctx, func() { cancel(tie.Cause(context.Cause(ctx))) })
	return tied, func() { unwatch(); tie.Close(); cancel(nil) }
}
