package gateway

import (
	"context"
	"sync"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/node/pool"
	"github.com/tandem-actors/tandem/internal/value"
)

// A Stream is the opener's end of a context with an endpoint of unknown types.
type Stream = cluster.Parent[value.JSON, value.JSON, value.JSON]

// maxKinds is how many endpoints a Caller remembers. When there are more, it forgets all
// of them.
const maxKinds = 4096

// A Caller runs endpoints without knowing whether they are called or opened. It finds
// that out by a call, and remembers it. The zero Caller is ready for use, also
// concurrently.
type Caller struct {
	mu    sync.Mutex        // Guards tasks.
	tasks map[endpoint]bool // The endpoints that are opened.
}

// An endpoint names an endpoint of one actor.
type endpoint struct {
	actor identity.UUID
	name  string
}

// Call calls the endpoint of p, as [cluster.Func.Call] does. If the endpoint has to be
// opened, nothing runs and isTask is true; use Open then.
func (c *Caller) Call(ctx context.Context, p *cluster.Portal, name string, arg value.JSON) (ret value.JSON, isTask bool, err error) {
	e := endpoint{p.ID().UUID, name}
	if c.isTask(e) {
		return nil, true, nil
	}
	ret, err = cluster.Func[value.JSON, value.JSON](name).Call(ctx, p, arg)
	if !p.Refused(err, cluster.ErrWrongKind) {
		return ret, false, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.tasks == nil || len(c.tasks) >= maxKinds {
		c.tasks = make(map[endpoint]bool)
	}
	c.tasks[e] = true
	return nil, true, nil
}

func (c *Caller) isTask(e endpoint) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.tasks[e]
}

// Open opens the endpoint of p, as [Open] does.
func (*Caller) Open(ctx context.Context, p *cluster.Portal, name string, arg value.JSON, body func(ctx, reading context.Context, s *Stream, first value.JSON) error) (ret value.JSON, err error) {
	return Open(ctx, p, cluster.Task[value.JSON, value.JSON, value.JSON, value.JSON, value.JSON](name), arg, body)
}

// Open opens the endpoint t of p, as [pool.Open] does. If body reads slowly, the endpoint waits.
func Open[Arg, First, Down, Up, Ret any](ctx context.Context, p *cluster.Portal, t cluster.Task[Arg, First, Down, Up, Ret], arg Arg, body func(ctx, reading context.Context, s *cluster.Parent[Down, Up, Ret], first First) error) (ret Ret, err error) {
	return pool.Open(ctx, p.WithBuffer(cluster.Buffer{Overrun: cluster.OverrunBlocks}), t, arg, body)
}
