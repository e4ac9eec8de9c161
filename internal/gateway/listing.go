package gateway

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job/listing"
	"github.com/tandem-actors/tandem/internal/serve/web"
	tokens "github.com/tandem-actors/tandem/internal/trust/keys"
)

// pathJobs is the route that lists jobs. Its handler checks the scopes of tokens itself.
const pathJobs = "/v1/jobs"

// ActiveJobs lists the jobs and runs that run or wait now, on all nodes.
type ActiveJobs struct {
	API string `json:"api" enum:"v1"`
	listing.List
}

type listJobsInput struct {
	By    string `query:"by" maxLength:"255" doc:"Only the work of that name. alice also selects alice/bob."`
	Limit int    `query:"limit" minimum:"1" maximum:"10000" default:"100" doc:"Maximum number of jobs."`
}

type listNamesInput struct {
	Kind string `query:"kind" maxLength:"255" doc:"Only the entities of this kind."`
}

func (g *Gateway) registerListing(routes huma.API) {
	jobs := operation("list-jobs", http.MethodGet, pathJobs, "List the jobs and runs that run or wait now, on all nodes", 403, 502, 503)
	jobs.Description = "A token with the scope observe lists everyone's work. One with the scope call lists that of its owner."
	huma.Register(routes, jobs, g.listActiveJobs)
	huma.Register(routes, operation("list-names", http.MethodGet, "/v1/names", "List the names of actors", 403, 502, 503), g.listNames)
}

// listActiveJobs lists what runs and waits. A client without the scope observe sees only its owner's work.
func (g *Gateway) listActiveJobs(ctx context.Context, in *listJobsInput) (*output[ActiveJobs], error) {
	by, err := ownerFor(ctx, in.By, tokens.Observe)
	if err != nil {
		return nil, err
	}
	n, err := g.ready()
	if err != nil {
		return nil, err
	}
	list, err := listing.Jobs(ctx, n, listing.Query{By: by, Limit: in.Limit})
	if err != nil {
		return nil, api.Problem(err)
	}
	return &output[ActiveJobs]{ActiveJobs{apiVersion, list}}, nil
}

func (g *Gateway) listNames(ctx context.Context, in *listNamesInput) (*output[api.ActorNames], error) {
	n, err := g.ready()
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithTimeout(ctx, namesTimeout)
	defer stop()
	names, err := n.Internal(door.Key{}).Names(ctx)
	if err != nil {
		return nil, web.Problemf(http.StatusBadGateway, "unreachable", "%v", err).WithHint("ask a registrar: GET /v1/actors")
	}
	if in.Kind != "" {
		prefix := lease.KindPrefix(in.Kind)
		names = slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, prefix) })
	}
	return &output[api.ActorNames]{api.ActorNames{API: apiVersion, Names: names}}, nil
}

// namesTimeout is how long a registrar may take to list the names.
const namesTimeout = 5 * time.Second
