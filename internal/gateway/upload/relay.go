package upload

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"sync"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// service is the name under which the node of a gateway takes input for the gateway's requests.
const service = "upload"

// relayInput passes messages to the work of a request. Its result is a [web.Problem] as JSON, or empty.
const relayInput = cluster.Task[destination, cluster.None, job.Input, cluster.None, []byte]("relay")

// window is how many messages may be on their way between two gateways.
const window = 16

// A destination names the work that is to get the messages.
type destination struct {
	ID        identity.UUID
	By        string // The sender has checked its client's rights against this name.
	IsPartial bool   `cbor:",omitempty"` // See [Work].
}

// Serve lets other gateways send input to the requests of the gateway on n. find returns the work of the request with
// that id, if the client by has sent it. explain converts the errors of both.
func Serve(n *cluster.Node, find func(id identity.UUID, by string) (Work, error), explain func(error) *web.Problem) error {
	return n.Internal(door.Key{}).Offer(service, relayInput.Serve(func(ctx context.Context, c *cluster.Child[cluster.None, job.Input, cluster.None], to destination) ([]byte, error) {
		if err := c.Started(ctx, cluster.None{}); err != nil {
			return nil, err
		}
		work, err := find(to.ID, to.By)
		if err == nil {
			err = work(ctx, to.IsPartial, func(ctx context.Context, sink job.Sink) error {
				return new(Count).Send(ctx, sink, c.All(ctx), false)
			})
		}
		if err != nil {
			return json.Marshal(explain(err))
		}
		return nil, nil
	}).WithBuffer(cluster.Buffer{Size: window, Overrun: cluster.OverrunBlocks}))
}

// maxKnown limits how many requests a Relay remembers. At the limit, it forgets all of them.
const maxKnown = 4096

// A Relay sends input to requests at other gateways. It remembers where they are, because a search asks all nodes and
// clients send a file in many requests. The zero Relay is ready for use. It is safe for concurrent use.
type Relay struct {
	mu    sync.Mutex // guards known
	known map[identity.UUID]identity.ActorID
}

// Find returns the request with that id: its name is that of its client, and its node that of its gateway. The request
// may have ended. The errors are those of the node's Locate.
func (r *Relay) Find(ctx context.Context, n *cluster.Node, id identity.UUID) (identity.ActorID, error) {
	r.mu.Lock()
	request, ok := r.known[id]
	r.mu.Unlock()
	if ok {
		return request, nil
	}
	found, err := n.Internal(door.Key{}).Locate(ctx, id.String())
	if err != nil {
		return request, err
	}
	if request = found[0].Opener; request.UUID != id { // The id is that of an actor, or of a context between actors.
		return request, cluster.ErrNotFound
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.known == nil || len(r.known) >= maxKnown {
		r.known = make(map[identity.UUID]identity.ActorID)
	}
	r.known[id] = request
	return request, nil
}

// errEnded interrupts the sender when the other gateway takes no more messages.
var errEnded = errors.New("the other gateway has ended the upload")

// Remote returns the work of a request from [Relay.Find]. Its call returns when the other gateway has passed on all
// messages.
func Remote(n *cluster.Node, request identity.ActorID) Work {
	return func(ctx context.Context, isPartial bool, send func(context.Context, job.Sink) error) error {
		p := n.Internal(door.Key{}).Service(request.Node, service)
		to := destination{request.UUID, request.Name, isPartial}
		refusal, err := relayInput.Open(ctx, p, to, func(ctx context.Context, s *cluster.Parent[job.Input, cluster.None, []byte], _ cluster.None) error {
			var wg sync.WaitGroup
			defer wg.Wait()
			ctx, stop := context.WithCancelCause(ctx)
			defer stop(nil)
			wg.Go(func() {
				_, _ = s.Result(ctx) // Open returns the outcome.
				stop(errEnded)
			})
			if err := send(ctx, s.Send); err != nil && !s.State().Returned {
				return err // This cancels the context, so the other gateway learns that the upload is incomplete.
			}
			return nil
		})
		switch {
		case p.Refused(err, cluster.ErrNotFound):
			return web.Problemf(http.StatusNotFound, "context-not-found", "%v has the job %v, but takes no input for it from other gateways", request.Node, request.UUID).
				WithHint("if the id is that of a run, send to /v1/runs/ID/messages; otherwise send to that node")
		case err != nil || len(refusal) == 0:
			return err
		}
		problem := new(web.Problem)
		if err := json.Unmarshal(refusal, problem); err != nil || problem.Status < http.StatusBadRequest || problem.Status > 599 {
			return web.Problemf(http.StatusBadGateway, "unreachable", "%v has refused the input with %.100q", request.Node, refusal)
		}
		return problem
	}
}
