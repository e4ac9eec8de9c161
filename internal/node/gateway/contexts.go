package gateway

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/web"
	"github.com/tandem-actors/tandem/journal"
)

func (g *Gateway) listContexts(context.Context, *struct{}) (*output[Contexts], error) {
	list := Contexts{apiVersion, []Context{}}
	for _, j := range g.jobs.list() {
		list.Contexts = append(list.Contexts, Context{j.id.String(), j.actor, j.endpoint, j.isStream(), !j.given.Load(), j.client, j.by, j.since.UTC()})
	}
	return &output[Contexts]{list}, nil
}

// A Why is the reason for a cancel.
type Why struct {
	Reason string `query:"reason" maxLength:"1024" doc:"Shown to everyone who is told of the cancel."`
	Claim
}

// cause returns nil if there is no reason.
func (y Why) cause() error {
	if y.Reason == "" {
		return nil
	}
	return errors.New(y.Reason)
}

type cancelActorInput struct {
	Name string `path:"name" doc:"If several actors have it, the newest is canceled."`
	All  bool   `query:"all" doc:"Cancel all actors of that name, on all nodes."`
	Why
}

func (g *Gateway) cancelActor(ctx context.Context, in *cancelActorInput) (*output[Canceled], error) {
	n, err := g.ready()
	if err != nil {
		return nil, err
	}
	ctx = named(ctx, n)
	by, _ := cluster.Self(ctx)
	if in.All {
		canceled, err := n.CancelAll(ctx, in.Name, in.cause())
		if err != nil {
			return nil, explain(err, identity.ActorID{})
		}
		answer := Canceled{API: apiVersion, Canceled: canceled[0].String(), Canceller: by.String()}
		for _, p := range canceled {
			answer.All = append(answer.All, p.String())
		}
		return &output[Canceled]{answer}, nil
	}
	p, err := n.Find(ctx, in.Name)
	if err == nil {
		err = p.Cancel(ctx, in.cause())
	}
	if err != nil {
		return nil, explain(err, identity.ActorID{})
	}
	ctx, stop := context.WithTimeout(ctx, countTimeout)
	defer stop()
	others, _ := n.FindAll(ctx, in.Name)
	return &output[Canceled]{Canceled{API: apiVersion, Canceled: p.String(), Canceller: by.String(), Others: len(others)}}, nil
}

// countTimeout is how long it may take to count the other actors of a name. Nodes that do not answer
// take longer.
const countTimeout = time.Second

// A Target names a context in a request.
type Target struct {
	ID string `path:"id" doc:"Id of the context, from the header X-Tandem-Context or the first frame."`
}

type cancelContextInput struct {
	Target
	Why
}

// explainID returns the problem for an id that could not be canceled.
func explainID(err error) error {
	if _, several := errors.AsType[*journal.AmbiguousError](err); several {
		return web.Problemf(http.StatusConflict, "ambiguous", "%v", err).WithHint("give more digits, best the whole id")
	}
	if errors.Is(err, cluster.ErrNotFound) {
		return web.Problemf(http.StatusNotFound, "context-not-found", "%v", err).WithHint("node explain says how it ended; node top shows what runs")
	}
	return explain(err, identity.ActorID{})
}

// cancelContext cancels the work of a request, which is answered with the outcome, or whatever else has that id,
// on any node.
func (g *Gateway) cancelContext(ctx context.Context, in *cancelContextInput) (*output[Canceled], error) {
	n, err := g.ready()
	if err != nil {
		return nil, err
	}
	ctx = named(ctx, n)
	by, _ := cluster.Self(ctx)
	j, err := g.jobs.find(in.ID)
	if err != nil && journal.IsID(in.ID) { // It may run elsewhere.
		canceled, failure := n.CancelID(ctx, in.ID, in.cause())
		switch {
		case errors.Is(failure, cluster.ErrUnreachable): // No registrar can look for it, or its node is gone.
			p, _ := errors.AsType[*web.Problem](err)
			return nil, p.WithHint(fmt.Sprintf("whether it runs elsewhere is not known: %v; try again in a moment", failure))
		case failure != nil:
			return nil, explainID(failure)
		}
		id := in.ID // Or its last digits.
		switch one := canceled[0]; {
		case strings.HasSuffix(one.Context.String(), id):
			id = one.Context.String()
		case strings.HasSuffix(one.Actor.UUID.String(), id):
			id = one.Actor.UUID.String()
		}
		return &output[Canceled]{Canceled{API: apiVersion, Canceled: id, Canceller: by.String()}}, nil
	}
	if err != nil {
		return nil, err
	}
	j.stop(&cluster.Canceled{Canceller: by, Cause: in.cause(), Wave: identity.New()})
	return &output[Canceled]{Canceled{API: apiVersion, Canceled: j.id.String(), Canceller: by.String()}}, nil
}
