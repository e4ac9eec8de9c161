package gateway

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/canceltrace"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/lookup"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/telemetry"
)

// A TreeParam extends the cancel of an id.
type TreeParam struct {
	WithTree  bool `query:"tree" doc:"Also cancel all runs that descend from the run or job, even if the run has ended. The tree then takes no new run."`
	WithChain bool `query:"chain" doc:"Cancel the whole chain of the run: all that waits for it, all that these runs still wait for, and their descendants. That includes the steps that would begin after any end."`
}

// causeFor returns the cause with which to cancel j, as a step of the cancel that ctx has begun.
func causeFor(ctx context.Context, y api.Why, j *job.Job) error {
	by, _ := cluster.Self(ctx)
	request := canceltrace.From(ctx)
	own := &cluster.Canceled{Canceller: by, Cause: y.ReasonError(), Kill: y.Kill, Wave: request.ID()}
	// If the client is a canceled job, that cancel comes first. If it has no trace, the cancel joins that of j.
	cause := j.Cause(own)
	if errors.Is(cause, own) && !j.IsCanceled() && !telemetry.Inject(ctx).IsZero() {
		_, own.Span = request.Step(telemetry.ScopeContext)
	}
	return cause
}

type cancelActorInput struct {
	Name string `path:"name" doc:"If several actors have it, the newest is canceled."`
	All  bool   `query:"all" doc:"Cancel all actors of that name, on all nodes."`
	api.Why
}

// cancelActor cancels the newest actor of a name, or all of them.
func (g *Gateway) cancelActor(ctx context.Context, in *cancelActorInput) (*output[api.Canceled], error) {
	n, err := g.ready()
	if err != nil {
		return nil, err
	}
	ctx = asClient(ctx, n)
	by, _ := cluster.Self(ctx)
	if in.All {
		canceled, err := n.CancelAll(ctx, in.Name, in.Cause())
		all := describeAll(canceled)
		if err != nil {
			return nil, api.Problem(err).WithStopped(all)
		}
		return &output[api.Canceled]{api.Canceled{API: apiVersion, Canceled: all[0], Canceller: by.String(), All: all}}, nil
	}
	p, err := findToCancel(ctx, n, in.Name)
	if err == nil {
		err = p.Cancel(ctx, in.Cause())
	}
	if err != nil {
		return nil, api.Problem(err)
	}
	ctx, stop := context.WithTimeout(ctx, countTimeout)
	defer stop()
	others, _ := n.FindAll(ctx, in.Name) // The cancel has succeeded, so an error only leaves the count at zero.
	return &output[api.Canceled]{api.Canceled{API: apiVersion, Canceled: p.String(), Canceller: by.String(), Others: len(others)}}, nil
}

// findToCancel returns the newest actor of that name, or what holds the name. Commands try each id as a name first, and
// its cancel must not wait for a search among the holders.
func findToCancel(ctx context.Context, n *cluster.Node, name string) (*cluster.Portal, error) {
	if journal.IsID(name) {
		return n.Find(ctx, name)
	}
	return n.Internal(door.Key{}).FindHolder(ctx, name)
}

func describeAll[T fmt.Stringer](canceled []T) (texts []string) {
	for _, c := range canceled {
		texts = append(texts, c.String())
	}
	return texts
}

// countTimeout limits the time for counting the other actors of a name, so that a silent node cannot delay the answer.
const countTimeout = time.Second

// A Target names a context in a request.
type Target struct {
	ID string `path:"id" doc:"Id of the context, from the header X-Tandem-Context or the first frame."`
}

type cancelContextInput struct {
	ID string `path:"id" doc:"Id of a job, as in the header X-Tandem-Context, or of a context, a run, a batch or an actor. Its last eight digits are enough."`
	api.Why
	TreeParam
}

// endTimeout is how long the answer to a cancel waits for the end of the work. Proxies usually wait for a minute.
const endTimeout = 30 * time.Second

// contextForCancel returns the ctx in which a request cancels work and waits for its end. The cancel goes on for up to
// timeout if the client disconnects, because users press Stop and close the page. At a command's own gateway, its
// deadline and its Ctrl-C apply instead.
func contextForCancel(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	if isOwnNode(ctx) {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(context.WithoutCancel(ctx), timeout)
}

// A cancelOutput has the status 200 if the work has ended, and 202 if it is still ending.
type cancelOutput struct {
	Status int
	Body   api.Canceled
}

// cancelContext cancels what has an id, on any node, and waits for its end.
func (g *Gateway) cancelContext(ctx context.Context, in *cancelContextInput) (*cancelOutput, error) {
	n, err := g.ready()
	if err != nil {
		return nil, err
	}
	ctx, stop := contextForCancel(asClient(ctx, n), endTimeout)
	defer stop()
	in.Tree, in.Chain = in.WithTree, in.WithChain
	c, err := g.newCancel(ctx, in.ID, in.Why)
	if err != nil {
		return nil, err
	}
	stopped, err := c.StopRunning(ctx, n)
	if err != nil {
		return nil, api.ProblemAt(lookup.GatewayCancel, err)
	}
	by, _ := cluster.Self(ctx)
	answer := api.Canceled{API: apiVersion, Canceled: stopped.ID.String(), Canceller: by.String(), Ending: stopped.IsEnding, TreeCounts: api.CountsOf(&stopped)}
	if stopped.IsEnding {
		return &cancelOutput{http.StatusAccepted, answer}, nil
	}
	return &cancelOutput{http.StatusOK, answer}, nil
}

// newCancel returns the cancel of id with the rights of the client of ctx. It also reaches the jobs of this gateway
// while no registrar answers. The error is a problem.
func (g *Gateway) newCancel(ctx context.Context, id string, why api.Why) (*lookup.Cancel, error) {
	if why.Chain && grant.Narrow(ctx) != nil {
		return nil, web.Problemf(http.StatusForbidden, string(job.CodeNotAllowed), "a job cannot cancel a chain, because that reaches runs which it has not started").
			WithHint("cancel each of its own runs, or " + grant.HintOwner)
	}
	c := &lookup.Cancel{ID: id, Reason: why.Reason, Tree: why.Tree, Chain: why.Chain, Kill: why.Kill, Wave: why.WaveID()}
	c.Local = func(id identity.UUID) *runs.LocalJob { return g.localJob(id, why) }
	return c, c.Authorize(ctx)
}

// localJob returns the job of this gateway that has the id, or nil. Its Cancel cancels it because of why.
func (g *Gateway) localJob(id identity.UUID, why api.Why) *runs.LocalJob {
	j := g.jobs.Find(id.String())
	if j == nil {
		return nil
	}
	opener, _ := cluster.Self(j.Context())
	work := runs.Work{Kind: runs.KindRequest, ID: id, Opener: opener}
	if j.IsAssigned() {
		work = runs.Work{Kind: runs.KindJob, ID: id, Opener: opener, Actor: identity.ActorID{Name: j.Actor}, Endpoint: j.Endpoint}
	}
	return &runs.LocalJob{
		Work:       work,
		For:        j.Actor,
		IsCanceled: j.IsCanceled(),
		Cancel:     func(ctx context.Context) (bool, error) { return stopJob(ctx, j, why) },
		MayBeRun:   j.MayBeRun,
	}
}

// stopJob cancels j in the name that ctx carries, and waits for its end until ctx is done. The error is a problem if the
// link to the work's node was lost, because the work may then still run.
func stopJob(ctx context.Context, j *job.Job, why api.Why) (hasEnded bool, err error) {
	if hasEnded, err = j.Stop(ctx, causeFor(ctx, why, j)); err != nil {
		return false, web.Problemf(http.StatusServiceUnavailable, lookup.CodeInDoubt, "the work may still run: %v", err).
			WithHint("its node ends it when it notices that the link is lost; ask again to be sure").WithRetry(1)
	}
	return hasEnded, nil
}
