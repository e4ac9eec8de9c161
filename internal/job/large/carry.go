package large

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
)

// service is the name under which a node offers these endpoints.
const service = "large-values"

const (
	// askLimit returns the size of the largest argument that the actor with that id fetches, or 0.
	askLimit = cluster.Func[identity.UUID, int]("limit")
	// fetch sends the argument of the caller with that id to its opener. The first value is its size.
	fetch = cluster.Task[identity.UUID, int, cluster.None, []byte, cluster.None]("fetch")
	// deliver takes a result from its opener, if the first value is true.
	deliver = cluster.Task[announcement, bool, []byte, cluster.None, cluster.None]("deliver")
)

// An announcement tells a caller the size of its result.
type announcement struct {
	Caller identity.UUID
	Size   int
}

// pieceSize is how many bytes a message has. With its headers, it just fits into one buffer of the transport.
const pieceSize = 32<<10 - 256

// inFlight limits the pieces on their way, because other messages to the same node may wait behind them.
var inFlight = cluster.Buffer{Size: 16, Overrun: cluster.OverrunBlocks}

// Callers are the jobs of a gateway. Each method takes the id of a job, and that of the actor which asks. It fails
// unless that job waits for that actor.
type Callers interface {
	// Argument returns the argument of the job, or nil.
	Argument(job, actor identity.UUID) *Value
	// TakeResult reports whether the job will receive v as its result. It does not wait.
	TakeResult(job, actor identity.UUID, v *Value) bool
}

// A Carrier connects the callers and the pools of a node with each other, and with those of other nodes. The zero
// Carrier is ready for Add. It is safe for concurrent use.
type Carrier struct {
	node *cluster.Node // nil before Provide.

	mu      sync.Mutex // Guards callers, to which Add only appends.
	callers []Callers
}

// Add lets pools reach callers.
func (c *Carrier) Add(callers Callers) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.callers = append(c.callers, callers)
}

// Provide offers the endpoints through which other nodes fetch large arguments from n and deliver large results. It
// must be called before n has a job. limit returns the size of the largest argument that a local actor fetches.
func (c *Carrier) Provide(n *cluster.Node, limit func(actor identity.UUID) int) error {
	c.node = n
	tellLimit := func(_ context.Context, actor identity.UUID) (int, error) { return limit(actor), nil }
	return n.Internal(door.Key{}).Offer(service, askLimit.Serve(tellLimit), c.fetchEndpoint(), c.deliverEndpoint().WithBuffer(inFlight))
}

// Limit returns the size of the largest argument that an actor fetches. It is 0 if the actor fetches none, or its node
// does not say.
func Limit(ctx context.Context, n *cluster.Node, actor identity.ActorID) int {
	limit, _ := askLimit.Call(ctx, n.Internal(door.Key{}).Service(actor.Node, service), actor.UUID) // The call that follows reports a lost node.
	return limit
}

func (c *Carrier) all() []Callers {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.callers
}

// argument returns the large argument of job from whichever gateway of this node has it. It fails unless the job is
// waiting for actor.
func (c *Carrier) argument(job, actor identity.UUID) (*Value, error) {
	for _, callers := range c.all() {
		if v := callers.Argument(job, actor); v != nil {
			return v, nil
		}
	}
	return nil, errors.New("the caller has no such argument")
}

// takeResult offers v as the result of job to the gateways of this node, and reports whether one accepts it.
func (c *Carrier) takeResult(job, actor identity.UUID, v *Value) bool {
	return slices.ContainsFunc(c.all(), func(callers Callers) bool { return callers.TakeResult(job, actor, v) })
}

// fetchEndpoint returns the endpoint that sends the large argument of job to the pool that asks for it: first the size,
// and then the bytes in pieces. It runs on the node of the job's caller.
func (c *Carrier) fetchEndpoint() cluster.Endpoint {
	return fetch.Serve(func(ctx context.Context, s *cluster.Child[int, cluster.None, []byte], job identity.UUID) (none cluster.None, err error) {
		v, err := c.argument(job, s.Peer().UUID)
		if err != nil {
			return none, err
		}
		if err := s.Started(ctx, v.size); err != nil {
			return none, err
		}
		return none, v.sendPieces(ctx, s.Send)
	})
}

// deliverEndpoint returns the endpoint that receives a large result from a pool, on the node of the job's caller. Its
// first reply says whether it accepts the result. It declines an invalid size, or a result that the job a.Caller does
// not take.
func (c *Carrier) deliverEndpoint() cluster.Endpoint {
	return deliver.Serve(func(ctx context.Context, s *cluster.Child[bool, []byte, cluster.None], a announcement) (none cluster.None, err error) {
		if a.Size <= 0 || a.Size > c.node.MaxMessage() {
			return none, s.Started(ctx, false)
		}
		v := New(a.Size)
		if !c.takeResult(a.Caller, s.Peer().UUID, v) {
			return none, s.Started(ctx, false)
		}
		if err := s.Started(ctx, true); err != nil {
			return none, v.fail(err)
		}
		// The pool's worker waits at most MaxWait for a slow client. After that, the rest is buffered in memory.
		return none, v.collect(ctx, Sender{Wait: MaxWait})
	})
}

// Fetch gets an argument that was too large to be sent with the call that ctx serves, and passes it to receive while it
// still arrives. A caller on this node shares its buffer. From another node, the argument is streamed into a new
// buffer, and may have at most limit bytes.
func (c *Carrier) Fetch(ctx context.Context, limit int, receive func(context.Context, *Value) error) error {
	// state.Peer is the caller, whose UUID is the id of the job, and state.Me is the pool.
	state, _ := cluster.Current(ctx)
	if state.Peer.Node.UUID == state.Me.Node.UUID {
		v, err := c.argument(state.Peer.UUID, state.Me.UUID)
		if err != nil {
			return err
		}
		return receive(ctx, v)
	}
	caller := c.node.Internal(door.Key{}).Service(state.Peer.Node, service).WithBuffer(inFlight)
	_, err := fetch.Open(ctx, caller, state.Peer.UUID, func(ctx context.Context, _ *cluster.Parent[cluster.None, []byte, cluster.None], size int) error {
		if size <= 0 || size > limit {
			return fmt.Errorf("it has %d bytes, and the limit is %d", size, limit)
		}
		v := New(size)
		// receive may return early. Closing v and canceling ctx then end the transfer, before wg waits for it.
		var wg sync.WaitGroup
		defer wg.Wait()
		ctx, stop := context.WithCancel(ctx)
		defer stop()
		defer v.Close()
		// collect fills v from the stream. With the zero Sender, it waits without limit if receive reads slowly. An
		// error reaches receive through v.
		wg.Go(func() { _ = v.collect(ctx, Sender{}) })
		return receive(ctx, v)
	})
	return err
}

// Deliver streams the result v to the caller of the endpoint of ctx, and returns when the caller's node has all of it.
// A caller on this node shares the buffer. If the caller declines or cannot be asked, Deliver returns the whole value,
// to be sent as the ordinary answer to the call.
func (c *Carrier) Deliver(ctx context.Context, v *Value) (whole []byte, err error) {
	// state.Peer is the caller, whose UUID is the id of the job, and state.Me is the pool.
	state, _ := cluster.Current(ctx)
	if state.Peer.Node.UUID == state.Me.Node.UUID {
		if c.takeResult(state.Peer.UUID, state.Me.UUID, v) {
			// The caller is already reading v, so only the outcome of filling v counts, even after a cancel.
			return nil, v.wait(context.WithoutCancel(ctx))
		}
		return v.Whole(ctx)
	}
	isTaken := false
	caller := c.node.Internal(door.Key{}).Service(state.Peer.Node, service)
	_, err = deliver.Open(ctx, caller, announcement{state.Peer.UUID, v.size}, func(ctx context.Context, s *cluster.Parent[[]byte, cluster.None, cluster.None], takes bool) error {
		isTaken = takes
		if !takes {
			return nil
		}
		return v.sendPieces(ctx, s.Send)
	})
	if !isTaken {
		return v.Whole(ctx)
	}
	return nil, err
}

// sendPieces sends v to another node while it arrives, in pieces that each fit into one buffer of the transport.
func (v *Value) sendPieces(ctx context.Context, send func(context.Context, []byte) error) error {
	return v.Copy(ctx, func(part []byte) error {
		for piece := range slices.Chunk(part, pieceSize) {
			if err := send(ctx, piece); err != nil {
				return err
			}
		}
		return nil
	})
}
