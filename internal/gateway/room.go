package gateway

import (
	"context"
	"time"

	"github.com/tandem-actors/tandem/internal/gateway/budget"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// newOutput returns the share of the request of ctx in the memory for large results and frames. It ends with ctx.
func (g *Gateway) newOutput(ctx context.Context) *budget.Output {
	o := budget.NewOutput(&g.outputs, job.Owner(web.Caller(ctx)))
	context.AfterFunc(ctx, o.Close)
	return o
}

// A streamRoom is the [runs.Room] of a client that reads a stream. Such a client waits for room, with heartbeats. If it
// were refused after it has started the run, it might start the run again.
type streamRoom struct {
	output *budget.Output
	to     *reply
}

func (r streamRoom) Reserve(ctx context.Context, size int) error {
	r.output.Free() // Two readers that both hold a share could wait for each other.
	for {
		limited, stop := context.WithTimeout(ctx, r.to.interval)
		err := r.output.Reserve(limited, int64(size)) // A stream makes no copy.
		stop()
		switch {
		case err == nil:
			return nil
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case r.to.stream != nil: // A heartbeat must not precede the frame started.
			if err := r.to.heartbeat(); err != nil {
				return err
			}
		}
	}
}

func (r streamRoom) Passed() { r.output.Free() }

// answerWait is how long an answerRoom waits for memory.
const answerWait = 3 * time.Second

// An answerRoom is the [runs.Room] of a client that gets one answer, and can ask for it again. It keeps its share
// until the request has ended.
type answerRoom struct {
	output *budget.Output
	cost   int64 // for each byte
}

func (r answerRoom) Reserve(ctx context.Context, size int) error {
	ctx, stop := context.WithTimeout(ctx, answerWait)
	defer stop()
	return r.output.Reserve(ctx, r.cost*int64(size))
}

func (answerRoom) Passed() {}
