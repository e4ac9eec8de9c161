package gateway

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/actor/canceltrace"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/lookup"
	"github.com/tandem-actors/tandem/internal/serve/web"
	tokens "github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/telemetry"
)

// This file has the routes for all work of one owner.

type listContextsInput struct {
	By string `query:"by" maxLength:"255" doc:"Only the work of that name, but through all gateways, and with its runs. alice also selects alice/bob."`
}

// listContexts lists the jobs of this gateway, and for a single owner also the work on other nodes. A client without
// the scope observe sees only its owner's work.
func (g *Gateway) listContexts(ctx context.Context, in *listContextsInput) (*output[Contexts], error) {
	if in.By == "" && web.Require(ctx, tokens.Observe) != nil {
		in.By = web.Owner(ctx)
	}
	if refusal := web.RequireOwner(ctx, in.By, tokens.Observe); refusal != nil {
		return nil, refusal
	}
	list := Contexts{API: apiVersion, Contexts: []Context{}}
	for _, j := range g.jobs.List() {
		if in.By == "" || journal.IsOwnedBy(j.By, in.By) && grant.ReachOf(ctx).Has(j.Actor) {
			list.Contexts = append(list.Contexts, Context{
				Context: j.ID.String(), Actor: j.Actor, Endpoint: j.Endpoint, Stream: j.TakesInput(), Waiting: !j.IsAssigned(),
				Client: j.Client, By: j.By, Since: j.Since.UTC(),
			})
		}
	}
	if in.By != "" {
		if err := g.addElsewhere(ctx, &list, in.By); err != nil {
			return nil, err
		}
	}
	return &output[Contexts]{list}, nil
}

// addElsewhere adds the work of owner on other nodes to list. If a node does not answer, it sets list.Doubt. A failed
// search is no error either, so that the client still gets the jobs of this gateway. Only a misuse, such as an invalid
// owner, or a gateway that is not ready fails.
func (g *Gateway) addElsewhere(ctx context.Context, list *Contexts, owner string) error {
	n, err := g.ready()
	if err != nil {
		return err
	}
	found, err := n.Internal(door.Key{}).LocateOwner(ctx, owner)
	if err == nil {
		found.Targets, err = runs.Client{Node: n}.Reached(ctx, found.Targets)
	}
	switch {
	case errors.Is(err, cluster.ErrMisuse):
		return api.Problem(err)
	case err != nil:
		list.Doubt = err.Error()
	case len(found.Silent) > 0:
		list.Doubt = "no answer from " + found.Silent[0].String()
	default:
		list.Doubt = found.Doubt
	}
	list.More = found.More
	for _, t := range found.Targets {
		c := Context{Context: job.ID(t.Opener, t.Context).String(), Endpoint: t.Endpoint, Waiting: t.Endpoint == "", By: t.Opener.Name, Node: t.Opener.Node.Name}
		if !t.IsRequest() { // In a request, Actor is the client and not the actor that does the work.
			c.Actor = t.Actor.Name
		}
		// The search also finds the jobs of this gateway, and may find both a request and its context.
		if !slices.ContainsFunc(list.Contexts, func(have Context) bool { return have.Context == c.Context }) {
			list.Contexts = append(list.Contexts, c)
		}
	}
	return nil
}

type cancelOwnerInput struct {
	By string `query:"by" required:"true" minLength:"1" maxLength:"255" doc:"Whose work. alice also selects alice/bob."`
	api.Why
}

type cancelOwnerOutput struct {
	Status int
	Body   api.CanceledWork
}

// cancelOwner cancels all work of an owner, on all nodes.
func (g *Gateway) cancelOwner(ctx context.Context, in *cancelOwnerInput) (*cancelOwnerOutput, error) {
	if refusal := web.RequireOwner(ctx, in.By, tokens.Cancel); refusal != nil {
		return nil, refusal
	}
	n, err := g.ready()
	if err != nil {
		return nil, err
	}
	ctx, stop := contextForCancel(asClient(ctx, n), endTimeout)
	defer stop()
	by, _ := cluster.Self(ctx)
	client := runs.Client{Node: n, Kill: in.Kill, Wave: in.WaveID()}
	ctx, end := client.BeginCancel(ctx, in.Reason, telemetry.ScopeOwner)
	defer end()
	stopped, err := g.stopOwner(ctx, client, in)
	out := &cancelOwnerOutput{http.StatusOK, api.CanceledWork{API: apiVersion, By: in.By, Canceled: []string{}, Canceller: by.String()}}
	if web.RequireOwner(ctx, in.By, tokens.Observe) == nil {
		out.Body.Stopped = describeAll(stopped)
	}
	switch {
	case runs.IsEnding(err): // The work is canceled, but still cleans up.
		out.Status, out.Body.Ending = http.StatusAccepted, true
	case err != nil:
		for _, j := range g.jobs.List() { // The work of this gateway needs no registrar.
			if journal.IsOwnedBy(j.By, in.By) && grant.ReachOf(ctx).Has(j.Actor) {
				j.Cancel(&cluster.Canceled{Canceller: by, Cause: in.ReasonError(), Kill: in.Kill, Wave: canceltrace.From(ctx).ID()})
			}
		}
		return nil, api.ProblemAt(lookup.GatewayCancel, err).WithStopped(out.Body.Stopped)
	}
	for _, t := range stopped {
		out.Body.Canceled = append(out.Body.Canceled, job.ID(t.Opener, t.Context).String())
	}
	slices.Sort(out.Body.Canceled)
	out.Body.Canceled = slices.Compact(out.Body.Canceled) // A request and its context have the same id.
	return out, nil
}
