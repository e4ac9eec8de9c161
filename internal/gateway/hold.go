package gateway

import (
	"context"
	"errors"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/parent"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/serve/web"
	tokens "github.com/tandem-actors/tandem/internal/trust/keys"
)

type holdInput struct {
	api.Claim
	Accept string `header:"Accept" hidden:"true"`
	Linger bool   `header:"X-Tandem-Linger" doc:"After a cancel, the context lasts until the client disconnects. The canceller waits for that, so the client can first end its requests."`
	Batch  string `header:"X-Tandem-Batch" doc:"The batch to which the client adds runs. The context gets that id unless other work has it, so that a cancel of the batch ends it."`
	Job    string `header:"X-Tandem-Parent" doc:"The job that sends the request, as JOB_ID@NODE. Without X-Tandem-Batch, the context ends if that job is canceled or fails."`
}

// registerHold declares the operation by which a client learns that it should start no more work.
func (g *Gateway) registerHold(routes huma.API) {
	op := operation("hold", http.MethodPost, pathContexts, "Hold a context that only waits for its cancel", 403, 429, 503)
	op.Description = "This is for a client that starts one request after another. A cancel of all work of its owner ends this context, too, and so tells the client to stop. " +
		"The frame end has the outcome canceled then. With any other end, the gateway is stopping: hold a context at another one."
	op.Description += " A job may send Prefer: series=TEXT with this request, and with those for its work. Once the job is canceled, no such work begins."
	op.Responses = map[string]*huma.Response{"200": {Description: "The stream.", Content: streamsOf(routes), Headers: map[string]*huma.Param{
		headerContext: {Description: "Id of the context.", Schema: &huma.Schema{Type: huma.TypeString}},
	}}}
	huma.Register(routes, op, func(_ context.Context, in *holdInput) (*huma.StreamResponse, error) {
		return rawResponse(func(w http.ResponseWriter, r *http.Request) error { return g.hold(w, r, in) })
	})
}

// hold answers with heartbeats until somebody cancels the request. It takes the slot of a reader, not that of work.
func (g *Gateway) hold(w http.ResponseWriter, r *http.Request, in *holdInput) error {
	if refusal := web.Require(r.Context(), tokens.Call); refusal != nil {
		return refusal
	}
	n, err := g.ready()
	if err != nil {
		return err
	}
	id, err := g.holdID(r.Context(), n, in.Batch)
	if err != nil {
		return err
	}
	j, err := g.readers.Begin(outlasting(r.Context()), n, job.Request{ID: id, By: web.Caller(r.Context()), Role: job.Reader})
	if err != nil {
		return err
	}
	defer j.Close()
	to := g.newReply(w, in.Accept)
	to.j = j
	defer context.AfterFunc(r.Context(), to.disconnected)()
	defer context.AfterFunc(g.draining, func() { j.Cancel(cluster.ErrDraining) })()
	defer web.OnTrouble(r.Context(), j.Cancel)()
	request, release, err := n.Internal(door.Key{}).BeginRequest(j.Context(), j.By, j.ID)
	if err != nil {
		return err
	}
	defer release()
	request, untie := g.tieHold(request, r, n, in)
	defer untie()
	w.Header().Set(headerContext, j.ID.String())
	if to.kind == "" {
		to.kind = web.Lines
	}
	if to.begin(Frame{}) != nil || to.open().Flush() != nil {
		return nil // The client is gone.
	}
	to.startHeartbeats()
	<-request.Done()
	cause := context.Cause(request)
	if j.Context().Err() != nil || !errors.As(cause, new(*cluster.Canceled)) {
		cause = cluster.ErrClosed
	}
	to.end(failure(cause))
	if in.Linger && to.open().Flush() == nil {
		<-j.Context().Done() // The client disconnects, or the gateway drains.
	}
	return nil
}

// tieHold returns a ctx that also ends with the job that has sent r, unless that adds runs to a batch, which outlast it.
// Until untie is called, the requests of its series share the watch.
func (g *Gateway) tieHold(ctx context.Context, r *http.Request, n *cluster.Node, in *holdInput) (_ context.Context, untie func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	s := new(series)
	if sender, ok := parent.Of(ctx); ok && in.Batch == "" {
		s.tie = g.parents.Tie(ctx, n, sender, cancel)
	}
	remove := g.series.add(r, s)
	return ctx, func() {
		remove()
		s.tie.Close()
		cancel(nil)
	}
}

// holdID returns the id for the context of a client that adds runs to batch, or zero for a new one. It is never that of
// a run, which could not begin on this node while its id is in use.
func (g *Gateway) holdID(ctx context.Context, n *cluster.Node, batch string) (id identity.UUID, err error) {
	if batch == "" {
		return id, nil
	}
	if id.UnmarshalText([]byte(batch)) != nil {
		return id, web.Problemf(http.StatusBadRequest, "invalid", "X-Tandem-Batch: %.40q is not a UUID", batch)
	}
	ctx, stop := context.WithTimeout(ctx, locateTimeout)
	defer stop()
	list, err := runs.Client{Node: n}.List(ctx, journal.RunQuery{ID: id.String(), Limit: 1})
	if err != nil || len(list.Runs) > 0 || g.readers.FindID(id) != nil {
		return identity.UUID{}, err
	}
	return id, nil
}
