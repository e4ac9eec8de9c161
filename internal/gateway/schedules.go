package gateway

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/schedules"
	"github.com/tandem-actors/tandem/internal/serve/web"
	tokens "github.com/tandem-actors/tandem/internal/trust/keys"
)

const (
	pathSchedules   = "/v1/schedules" // The handlers of its routes check the scopes of tokens themselves.
	maxScheduleBody = 32 << 10
)

// A Schedule describes a schedule.
type Schedule struct {
	API string `json:"api" enum:"v1"`
	queue.ScheduleState
}

func (g *Gateway) registerSchedules(routes huma.API) {
	list := operation("list-schedules", http.MethodGet, pathSchedules, "List schedules with their next and last runs", 403, 501, 502, 503)
	list.Description = "A token with the scope observe sees all. One with the scope call sees those of its owner."
	huma.Register(routes, list, g.listSchedules)

	put := operation("put-schedule", http.MethodPut, pathSchedules+"/{name}", "Add or replace a schedule", 400, 403, 404, 413, 429, 501, 502, 503)
	put.Description = "This needs the scope call. The schedule and its runs belong to the owner of the token, and outlast that token, but their jobs can then no longer call others, unless their pool names that owner. A paused schedule stays paused."
	put.MaxBodyBytes = maxScheduleBody
	huma.Register(routes, put, g.putSchedule)

	change := func(action queue.ScheduleAction, method, path string, others tokens.Scope, summary, text string) {
		op := operation(string(action)+"-schedule", method, pathSchedules+"/{name}"+path, summary, 400, 403, 404, 409, 429, 501, 502, 503)
		op.Description = text + " A token with the scope call may do this to the schedules of its owner. Others need the scope " + string(others) + "."
		huma.Register(routes, op, func(ctx context.Context, in *changeScheduleInput) (*output[Schedule], error) {
			return g.changeSchedule(ctx, in, action, others)
		})
	}
	change(queue.PauseSchedule, http.MethodPost, "/pause", tokens.Cancel, "Keep a schedule from queuing runs", "Its runs go on.")
	change(queue.ResumeSchedule, http.MethodPost, "/resume", tokens.Admin, "Let a paused schedule queue runs again", "No tick is made up.")
	change(queue.RunSchedule, http.MethodPost, "/run", tokens.Admin, "Queue a run of a schedule now", "The answer names it in last_run. If one waits already, that is the run.")
	change(queue.RemoveSchedule, http.MethodDelete, "", tokens.Admin, "Remove a schedule", "Its runs go on.")
}

// schedulesOf returns the client for the request of ctx.
func schedulesOf(ctx context.Context, n *cluster.Node) schedules.Client {
	return schedules.Client{Node: n, By: web.Caller(ctx)}
}

type listSchedulesInput struct {
	By    string `query:"by" maxLength:"255" doc:"Only the schedules of this owner."`
	Name  string `query:"name" maxLength:"512" doc:"Only the schedules with this name."`
	Actor string `query:"actor" maxLength:"4096" doc:"Only the schedules whose runs go to the actors with this name."`
	Limit int    `query:"limit" minimum:"0" doc:"The most schedules in the answer. Without it, the answer has all."`
	After string `query:"after" maxLength:"1024" doc:"The member next of the previous page."`
}

func (g *Gateway) listSchedules(ctx context.Context, in *listSchedulesInput) (*output[api.Schedules], error) {
	by, err := ownerFor(ctx, in.By, tokens.Observe)
	if err != nil {
		return nil, err
	}
	n, err := g.ready()
	if err != nil {
		return nil, err
	}
	only := queue.ScheduleFilter{Name: in.Name, Actor: actorname.Canonical(in.Actor)}
	all, next, err := schedulesOf(ctx, n).List(ctx, schedules.Query{Owner: by, Only: only, After: in.After, Limit: in.Limit})
	return &output[api.Schedules]{api.Schedules{API: apiVersion, Schedules: all, Next: next}}, explainSchedule(err)
}

type putScheduleInput struct {
	Name string `path:"name" doc:"Letters, digits, dots, colons, hyphens and underscores. Each owner has names of their own."`
	api.Claim
	RawHeaders
	Body schedules.Definition
}

func (g *Gateway) putSchedule(ctx context.Context, in *putScheduleInput) (*output[Schedule], error) {
	if refusal := web.Require(ctx, tokens.Call); refusal != nil {
		return nil, refusal
	}
	n, err := g.ready()
	if err != nil {
		return nil, err
	}
	in.Body.Format = formatOf(in.header)
	ctx, stop := context.WithTimeout(g.withOrigin(ctx, n, true), endTimeout)
	defer stop()
	state, err := schedulesOf(ctx, n).Put(ctx, in.Name, &in.Body)
	return &output[Schedule]{Schedule{apiVersion, state}}, explainSchedule(err)
}

type changeScheduleInput struct {
	Name string `path:"name" maxLength:"512" doc:"The name of the schedule, percent-encoded. It is POOL%2FFUNCTION for one that a function declares."`
	By   string `query:"by" maxLength:"255" doc:"Its owner. The default is that of the client, or the app that declares it."`
	api.Claim
}

// changeSchedule applies action to a schedule. The client must own that, or have the scope others.
func (g *Gateway) changeSchedule(ctx context.Context, in *changeScheduleInput, action queue.ScheduleAction, others tokens.Scope) (*output[Schedule], error) {
	n, err := g.ready()
	if err != nil {
		return nil, err
	}
	c := schedulesOf(ctx, n)
	owner := in.By
	refusal := web.RequireOwner(ctx, c.Key(in.Name, owner).Owner, others)
	if refusal != nil && (owner != "" || web.RequireOwner(ctx, c.By, others) != nil) {
		return nil, refusal
	}
	if refusal != nil { // The name is that of a declared schedule, whose app may name this client as its owner.
		owner = c.By
	}
	state, err := c.Change(ctx, in.Name, owner, action)
	if refusal != nil && queue.IsRefused(err, queue.Unknown) {
		return nil, refusal
	}
	return &output[Schedule]{Schedule{apiVersion, state}}, explainSchedule(err)
}

// explainSchedule returns the problem for an error of a [schedules.Client], or nil.
func explainSchedule(err error) error {
	switch {
	case err == nil:
		return nil
	case queue.IsRefused(err, queue.Unknown):
		return web.Problemf(http.StatusNotFound, api.CodeScheduleNotFound, "%v", err).WithHint("GET " + pathSchedules + " lists the schedules")
	case queue.IsRefused(err, queue.Invalid):
		return web.Problemf(http.StatusBadRequest, "invalid", "%v", err)
	case queue.IsRefused(err, queue.Full):
		return api.Problem(err).WithHint("") // The text says what to do.
	}
	return api.Problem(err)
}
