package gateway

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"reflect"

	"github.com/danielgtaylor/huma/v2"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	tokens "github.com/tandem-actors/tandem/internal/keys"
	"github.com/tandem-actors/tandem/internal/node/invoke"
	"github.com/tandem-actors/tandem/internal/value"
	"github.com/tandem-actors/tandem/internal/web"
)

// Messages describes the values in the body of a request.
type Messages struct {
	End  bool   `query:"end" doc:"These values are the last ones. The body may be empty."`
	Type string `header:"Content-Type" hidden:"true"`
}

// sendOperation describes an operation that sends values to running work.
func sendOperation(api huma.API, id, path, summary string) huma.Operation {
	send := operation(id, http.MethodPost, path, summary, 400, 403, 404, 409, 413, 429, 504)
	send.Description = "Only the owner of the work and tokens with the scope admin may send. The body is one JSON value, or one in each line if Content-Type is application/x-ndjson. The answer comes when all are sent. " +
		"If the endpoint reads slowly, its buffer decides what happens: pools make the client wait, other endpoints end with an overrun."
	send.RequestBody = &huma.RequestBody{Description: "The values.", Content: map[string]*huma.MediaType{web.JSON: {}, web.Lines: {}}}
	send.Responses = map[string]*huma.Response{"200": {
		Description: "The values were sent.",
		Content:     map[string]*huma.MediaType{web.JSON: schemaOf(api, reflect.TypeFor[Sent]())},
	}}
	return send
}

type sendInput struct {
	Target
	Messages
}

// send sends values to the stream of another request, which must run through this gateway. Only its owner and admins
// may send.
func (g *Gateway) send(w http.ResponseWriter, r *http.Request, in *sendInput) error {
	j, err := g.jobs.find(in.ID)
	if err != nil {
		return err
	}
	if refusal := web.RequireOwner(r.Context(), j.by, tokens.Admin); refusal != nil {
		return refusal
	}
	return g.sendBody(w, r, in.Messages, func(ctx context.Context, sendAll func(inputSink) error) error {
		err := j.withStream(ctx, func(ctx context.Context, s *invoke.Stream) error {
			return sendAll(inputSink{send: func(v value.JSON) error { return s.Send(ctx, v) }, end: func() error { return s.CloseSend(ctx) }})
		})
		if errors.Is(err, cluster.ErrClosed) || errors.Is(err, errStreamEnded) {
			return web.Problemf(http.StatusConflict, "no-stream", "%s/%s takes no more messages", j.actor, j.endpoint)
		}
		return err
	})
}

// An inputSink sends values to a stream or a run, and ends its input.
type inputSink struct {
	send func(value.JSON) error
	end  func() error
}

// sendBody sends the values in the body of r to running work, and answers r. Once the body has been checked, it calls
// withSink, which must call sendAll with the sink of the work and may translate the error.
func (g *Gateway) sendBody(w http.ResponseWriter, r *http.Request, in Messages, withSink func(ctx context.Context, sendAll func(inputSink) error) error) error {
	body := g.newBody(r)
	defer body.free()
	if err := g.sends.takeRequest(body.owner, "sending messages"); err != nil {
		return err
	}
	defer g.sends.release(body.owner, 1)
	wait, _, err := web.RequestTimeout(r.Header)
	if err != nil {
		return err
	}
	if err := body.read(w, r, g.cfg.MaxBody, costJSON); err != nil {
		return err
	}
	all, total := values(body.data, web.StreamOf(in.Type) == web.Lines), 0
	for _, err := range all { // Check all lines first, so that nothing of an invalid body is sent.
		if total++; err != nil {
			return err
		}
	}
	ctx, stop := withTimeout(r.Context(), min(cmp.Or(wait, g.cfg.MaxWait), g.cfg.MaxWait))
	defer stop()
	sent := Sent{API: apiVersion}
	err = withSink(ctx, func(to inputSink) error {
		for v := range all {
			if err := to.send(v); err != nil {
				return err
			}
			sent.Sent++
		}
		if in.End {
			return to.end()
		}
		return nil
	})
	if err != nil {
		p := explain(err, identity.ActorID{}) // The count tells the client where to continue.
		p.Detail = fmt.Sprintf("%s; %d of %d messages were sent", p.Detail, sent.Sent, total)
		return p
	}
	w.Header().Set("Content-Type", web.JSON)
	_ = huma.DefaultJSONFormat.Marshal(w, sent) // The client is gone if it fails.
	return nil
}
