package gateway

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"mime"
	"net/http"
	"reflect"

	"github.com/danielgtaylor/huma/v2"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/gateway/upload"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/lookup"
	"github.com/tandem-actors/tandem/internal/serve/web"
	tokens "github.com/tandem-actors/tandem/internal/trust/keys"
)

// Messages describes the values in the body of a request.
type Messages struct {
	End   bool `query:"end" doc:"These values are the last ones. The body may be empty."`
	Whole bool `query:"whole" doc:"A body of bytes is one message, even if it is empty. Otherwise it is cut into pieces."`
	Pause
	Type string `header:"Content-Type" hidden:"true"`
}

// sendOperation describes an operation that sends values to running work.
func sendOperation(routes huma.API, id, path, summary string) huma.Operation {
	send := operation(id, http.MethodPost, path, summary, 400, 403, 404, 409, 413, 429, 502, 503, 504)
	send.Description = "Only the owner of the work and tokens with the scope admin may send. The body is one JSON value, or one in each line if Content-Type is application/x-ndjson, or bytes if it is application/octet-stream. " +
		"Lines and bytes may have any total size, and are passed on as they arrive. If a body of bytes breaks off, the work is canceled. The answer comes when all are sent. " +
		"If the endpoint reads slowly, its buffer decides what happens: pools make the client wait, other endpoints end with an overrun."
	send.RequestBody = &huma.RequestBody{Description: "The values.", Content: map[string]*huma.MediaType{web.JSON: {}, web.Lines: {}, web.Bytes: {}}}
	send.Responses = map[string]*huma.Response{"200": {
		Description: "The values were sent.",
		Content:     map[string]*huma.MediaType{web.JSON: schemaOf(routes, reflect.TypeFor[api.Sent]())},
	}}
	return send
}

type sendInput struct {
	Target
	Messages
}

// findWork returns the work of the request with that id, at any gateway. Only its owner and admins may send to it.
func (g *Gateway) findWork(ctx context.Context, id string) (upload.Work, error) {
	j, notHere := g.findJob(id)
	if notHere == nil {
		if refusal := web.RequireOwner(ctx, j.By, tokens.Admin); refusal != nil {
			return nil, refusal
		}
		return j.Feed, grant.CheckReach(ctx, j.Actor)
	}
	var uuid identity.UUID
	if uuid.UnmarshalText([]byte(id)) != nil {
		return nil, notHere
	}
	n, err := g.ready()
	if err != nil {
		return nil, err
	}
	request, err := g.relay.Find(ctx, n, uuid)
	switch {
	case errors.Is(err, cluster.ErrUnreachable):
		return nil, web.Problemf(http.StatusBadGateway, "unreachable", "%v", err).WithHint("nothing was sent; try again in a moment").WithRetry(1)
	case err != nil:
		return nil, api.ProblemAt(lookup.GatewayCancel, err)
	}
	if refusal := web.RequireOwner(ctx, request.Name, tokens.Admin); refusal != nil {
		return nil, refusal
	}
	return upload.Remote(n, request), runs.Client{Node: n}.CheckReachOfTargets(ctx, journal.Target{Actor: request, Opener: request})
}

// serveInput lets other gateways pass input to the jobs of this one, through n.
func (g *Gateway) serveInput(n *cluster.Node) error {
	return upload.Serve(n, func(id identity.UUID, by string) (upload.Work, error) {
		j, err := g.findJob(id.String())
		if err != nil || j.By != by {
			return nil, web.Problemf(http.StatusNotFound, "context-not-found", "the job %v has ended", id)
		}
		return j.Feed, nil
	}, api.Problem)
}

// findRunWork returns the work of the run with that id. Only its owner and admins may send to it.
func (g *Gateway) findRunWork(ctx context.Context, id string) (upload.Work, error) {
	n, err := g.ready()
	if err != nil {
		return nil, err
	}
	run, err := findRun(ctx, n, id, tokens.Admin)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context, isPartial bool, send func(context.Context, job.Sink) error) error {
		ctx, client := asClient(ctx, n), runs.Attacher{Node: n}
		run, err := client.Begun(ctx, run)
		if err != nil {
			return api.Explain(err)
		}
		err = send(ctx, func(ctx context.Context, m job.Input) error { return client.Send(ctx, run, m) })
		if errors.Is(err, runs.ErrNoInput) {
			return web.Problemf(http.StatusConflict, string(job.CodeNoStream), "%v", err)
		}
		if err != nil && isPartial {
			ctx, stop := context.WithTimeout(context.WithoutCancel(ctx), endTimeout)
			defer stop()
			_, _ = client.Client().Cancel(ctx, run, job.Incomplete(err).Error()) // If this fails, the input still has no end.
		}
		return err
	}, nil
}

// sendResponse sends the body of a request to the work that find returns, and answers the request.
func (g *Gateway) sendResponse(in Messages, find func(context.Context) (upload.Work, error)) (*huma.StreamResponse, error) {
	return rawResponse(func(w http.ResponseWriter, r *http.Request) error {
		pause, err := pauseOf(r)
		if err != nil {
			return err
		}
		from := web.NewBody(w, r, web.Pace{Pause: pause})
		if work, err := find(r.Context()); err != nil { // Nothing was sent, so the client may try again.
			from.Refuse(refusal(err).problem)
		} else if err := g.send(w, r, in, from, work); err != nil {
			from.Refuse(api.Problem(err))
		}
		return nil
	})
}

// send sends the body of r to work. It answers r unless it fails. from reads the body if that is a stream.
func (g *Gateway) send(w http.ResponseWriter, r *http.Request, in Messages, from *web.Body, work upload.Work) error {
	body := g.newBody(r.Context())
	defer body.Free()
	if err := g.sends.TakeRequest(body.Owner, "sending messages"); err != nil {
		return err
	}
	defer g.sends.Release(body.Owner, 1)
	wait, _, err := web.RequestTimeout(r.Header)
	if err != nil {
		return err
	}
	kind, _, _ := mime.ParseMediaType(in.Type) // An invalid type counts as JSON.
	isPartial := kind == web.Bytes && !in.Whole && r.ContentLength != 0
	all, total := body.messages(from, kind == web.Lines), ""
	if !isPartial && (kind != web.Lines || isSmall(r)) {
		from.Skip()
		if all, total, err = body.readWhole(w, r, kind, in.Whole); err != nil {
			return err
		}
		wait = min(cmp.Or(wait, g.cfg.MaxWait), g.cfg.MaxWait) // The body takes memory meanwhile.
	}
	ctx, stop := withTimeout(r.Context(), wait)
	defer stop()
	var sent upload.Count
	var own error
	err = work(ctx, isPartial, func(ctx context.Context, sink job.Sink) error {
		own = from.Within(ctx, func() error { return sent.Send(ctx, sink, all, in.End) })
		return own
	})
	// If the body is at fault, another gateway reports only that the upload was canceled.
	if errors.As(own, new(*web.Problem)) && !upload.IsClosed(err) {
		err = own
	}
	if err != nil {
		p := *api.Problem(err)
		if sent.Messages > 0 { // A client must not send the body again, even if the problem is a refusal.
			p.Begun = new(true)
		}
		if !isPartial { // The count tells the client where to continue.
			p.Detail = fmt.Sprintf("%s; %d%s messages were sent", p.Detail, sent.Messages, total)
		}
		return &p
	}
	w.Header().Set("Content-Type", web.JSON)
	// The client is gone if it fails.
	_ = huma.DefaultJSONFormat.Marshal(w, api.Sent{API: apiVersion, Sent: sent.Messages, Bytes: sent.Bytes})
	return nil
}

// readWhole reads a body of messages into b and checks all of them, so that nothing of an invalid body is sent. total
// says how many there are, for an error message. Without isWhole, a body of bytes is empty, and has no message.
func (b *body) readWhole(w http.ResponseWriter, r *http.Request, kind string, isWhole bool) (all upload.Messages, total string, err error) {
	cost := int64(costJSON)
	if kind == web.Bytes {
		cost = costBytes
	}
	if err := b.Load(w, r, b.g.cfg.MaxBody, cost); err != nil {
		if p := api.Problem(err); job.Code(p.Code) == job.CodeBody { // Nothing was sent, so the client may try again.
			err = api.NotBegun(p)
		}
		return nil, "", err
	}
	if kind == web.Lines { // They are parsed twice, because a slice of short lines would take many times their size.
		all = func(yield func(job.Input, error) bool) { b.messages(bytes.NewReader(b.Data), true)(yield) }
	} else {
		all = upload.Whole(b.Data, kind == web.Bytes && isWhole)
	}
	count := 0
	for _, err := range all {
		count++
		if err != nil {
			return nil, "", err
		}
	}
	return all, fmt.Sprintf(" of %d", count), nil
}
