package gateway

import (
	"cmp"
	"context"
	"errors"
	"reflect"
	"strings"
	"unicode/utf8"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/jsonscan"
	"github.com/tandem-actors/tandem/internal/base/lease"
	"github.com/tandem-actors/tandem/internal/base/runapi"
	"github.com/tandem-actors/tandem/internal/base/tagged"
	"github.com/tandem-actors/tandem/internal/base/work"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/journal"
)

// TryQueue adds the run of r to the queue without HTTP. spec has the checked work and options of r. TryQueue serves only
// ordinary runs, and explains no refusal: if isDone is false, nothing was queued, and the caller must send the request.
// After an error, the run may exist. Either way of queuing can repeat the other.
func (p *Programs) TryQueue(ctx context.Context, r *runapi.Request, spec job.Spec) (isDone bool, _ error) {
	g := p.gateway()
	n := g.node.Load()
	// The run would get the origin of ctx, which may be that of any endpoint.
	if !isOrdinary(r) || work.OriginOf(ctx) != r.Origin || !queue.ClientOf(n.Journal()).HasDispatcher() {
		return false, nil
	}
	if g.jobs.Find(r.Run.String()) != nil {
		return false, nil
	}
	// As a job, the request counts for the limit, and the cancel of its owner's work finds it.
	j, refused := g.jobs.Begin(context.Background(), n, job.Request{By: r.Owner, Actor: r.Actor, Endpoint: r.Endpoint})
	if refused != nil {
		return false, nil //nolint:nilerr // The route explains it.
	}
	defer j.Close()
	in := runInput{Name: r.Actor, Endpoint: r.Endpoint, Options: Options{Type: web.JSON, mode: api.QueueMode(&spec)}}
	spec.Request = in.hash(r.Owner, nil, r.Arg)
	if r.Parent != (identity.UUID{}) {
		spec.Parent, spec.Ancestors = r.Parent, journal.Lineage("").With(r.Parent)
	}
	added, err := runs.Starter{Node: n}.Add(ctx, &runs.Addition{ID: r.Run, By: r.Owner, Actor: r.Actor, Spec: spec})
	if errors.As(err, new(*runs.UnconfirmedError)) {
		return true, cmp.Or(context.Cause(ctx), queue.ErrUnanswered)
	}
	if err == nil {
		j.Close()
		api.CancelStarted(j.Context(), n, added.Run, context.Cause(j.Context()), g.cfg.Logger)
	}
	return err == nil, nil
}

// isOrdinary reports whether the route would pass r to the queue as it is.
func isOrdinary(r *runapi.Request) bool {
	_, badID := queue.ParseID(r.Run.String())
	wrong := cmp.Or(badID, identity.CheckName(r.Owner), identity.CheckName(r.Actor), identity.CheckName(r.Endpoint), job.CheckPublic(r.Actor, r.Endpoint))
	if wrong != nil || r.User != "" || strings.Contains(r.Owner, "/") {
		return false
	}
	if r.Command != nil || r.IsBytes || lease.IsEntity(r.Actor) {
		return false
	}
	isSmallJSON := len(r.Arg) <= queue.MaxInline/2 && jsonscan.IsCompact(r.Arg) && utf8.Valid(r.Arg)
	return isSmallJSON && !tagged.MayHaveMagicText(r.Arg) && hasOrdinaryOptions(&r.Options)
}

// hasOrdinaryOptions reports whether o neither refers to another run, nor has a time, which a header might round.
func hasOrdinaryOptions(o *runapi.Options) bool {
	return reflect.DeepEqual(o, &runapi.Options{Retries: o.Retries, RetryOn: o.RetryOn, Priority: o.Priority, Group: o.Group, Label: o.Label})
}
