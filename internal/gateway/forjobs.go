package gateway

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/parent"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/runproto/attempt"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
	"github.com/tandem-actors/tandem/internal/serve/openapi"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/viewer"
)

// ForJobs is the gateway at which the jobs of one node call other actors; see package grant. It takes only their tokens,
// and has only the routes that start work and use that work. A job for the owner of its pool has those of the scope call.
// It listens on the loopback interface, while Grants has a hold.
type ForJobs struct {
	Grants *grant.Table

	g  *Gateway
	wg sync.WaitGroup // counts the goroutines of listeners
}

// NewForJobs returns the gateway for the jobs of n. Of cfg, it uses the limits, Meters and Logger. The caller must close
// it.
func NewForJobs(cfg Config, n *cluster.Node) *ForJobs {
	f := &ForJobs{g: newGateway(cfg)}
	f.Grants = grant.NewTable(f.listen)
	f.g.node.Store(n)
	// Building the routes takes milliseconds, and on many nodes no job ever calls.
	routes := sync.OnceValue(f.handler)
	f.g.web = web.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { routes().ServeHTTP(w, r) }), f.g.cfg.Logger)
	return f
}

// listen implements [grant.Listen].
func (f *ForJobs) listen() (url string, stop func(), err error) {
	l, err := web.Listen("127.0.0.1:0")
	if err != nil {
		return "", nil, fmt.Errorf("listen for the requests of jobs: %w", err)
	}
	f.wg.Go(func() {
		if err := f.g.web.Serve(l); err != nil && !errors.Is(err, net.ErrClosed) {
			f.g.cfg.Logger.Error("http ended", slog.String("error", err.Error()))
		}
	})
	return "http://" + l.Addr().String(), func() { _ = l.Close() }, nil // It fails only if Close has been faster.
}

// Close waits until every job has its answers. When ctx is done, it closes the connections of the others. The pools of
// the node must have stopped, which has canceled the requests of their jobs.
func (f *ForJobs) Close(ctx context.Context) error {
	defer f.wg.Wait()
	defer f.g.origins.Close()
	err := f.g.web.Close(ctx)
	if errors.Is(err, net.ErrClosed) && ctx.Err() == nil { // The last hold has just closed the listener.
		return nil
	}
	return err
}

// handler returns the routes. A route that is not named here is only for the jobs of a pool's owner.
func (f *ForJobs) handler() http.Handler {
	all := http.NewServeMux()
	f.g.register(openapi.New(all, viewer.Filter, api.Title, f.g.cfg.Version, ""))
	mux := http.NewServeMux()
	for pattern, check := range map[string]func(*http.Request) *web.Problem{
		"POST /v1/actors/{name}/{endpoint}":       checkActor,
		"POST /v1/exec/{name}":                    checkActor,
		"POST " + pathContexts:                    func(*http.Request) *web.Problem { return nil },
		"POST " + pathContexts + "/{id}/messages": f.checkStarted("context-not-found"),
		"DELETE " + pathContexts + "/{id}":        f.checkStarted("context-not-found"),
		"GET " + pathRuns + "/{id}":               f.checkStarted("run-not-found"),
		"GET " + pathRuns + "/{id}/events":        f.checkStarted("run-not-found"),
		"POST " + pathRuns + "/{id}/messages":     f.checkStarted("run-not-found"),
		"DELETE " + pathRuns + "/{id}":            f.checkStarted("run-not-found"),
		"POST " + pathBatches + "/{id}/size":      func(*http.Request) *web.Problem { return refuseBatch() },
		"/":                                       refuseRoute,
	} {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			if f.serveAwaited(all, w, r) {
				return
			}
			// The job of an owner needs no check here if the handler asks whose work it is.
			var refusal *web.Problem
			if grant.Narrow(r.Context()) != nil || !checksOwner(r) {
				refusal = check(r)
			}
			if refusal != nil {
				api.NotBegun(refusal).Write(w)
				return
			}
			serveAsChild(all, w, r)
		})
	}
	mux.Handle("GET "+attempt.AfterPath, handler(f.g.serveAfter))
	guard := &web.Guard{Where: "node", Delegates: f.admit, WatchDelegate: f.watch, Count: countResponses(f.g.cfg.Meters, mux)}
	return guard.Protect(web.WhileValid(web.Traced(refuseOutdated(mux))), f.g.cfg.Logger)
}

// checksOwner reports whether the handler of r limits a client with the scope call to the work of its owner, and to the
// reach of its job.
func checksOwner(r *http.Request) bool {
	return checksScopes(r) && r.URL.Path != pathMCP || strings.HasPrefix(r.URL.Path, pathContexts+"/")
}

// admit implements [web.Guard].Delegates.
func (f *ForJobs) admit(ctx context.Context, token string) (_ context.Context, caller string, refusal *web.Problem) {
	granted := f.Grants.Find(token)
	if granted == nil {
		return nil, "", web.Problemf(http.StatusUnauthorized, "token", "missing or unknown token of a job; that job may have ended").
			WithHint("send the token of the job that makes the request, and only while that job runs; for work that outlasts it, start a run")
	}
	ctx, err := f.g.origins.Admit(ctx, f.g.node.Load(), granted)
	if err != nil {
		return nil, "", web.Problemf(http.StatusUnauthorized, "token", "%v, so the job can no longer call others", err).
			WithHint("start the work again with a valid token; if a schedule has started it, add that schedule again")
	}
	ctx = queue.WithProof(ctx, queue.Proof{Job: granted.Lineage, Origin: granted.Origin})
	return grant.With(ctx, granted), granted.Caller, nil
}

// watch returns a function that tells why the token which has started the job of ctx is no longer valid. It implements
// [web.Guard].WatchDelegate.
func (f *ForJobs) watch(ctx context.Context) func() error {
	return f.g.origins.Watch(f.g.node.Load(), grant.Of(ctx))
}

// serveAsChild has h answer r as a child of its job. The context of r ends with that job.
func serveAsChild(h http.Handler, w http.ResponseWriter, r *http.Request) {
	granted := grant.Of(r.Context())
	ctx, cancel := context.WithCancelCause(parent.With(r.Context(), parent.Job{ID: granted.Job, Node: granted.Pool.Node.Name}))
	defer cancel(nil)
	defer context.AfterFunc(granted.Life(), func() { cancel(context.Cause(granted.Life())) })()
	h.ServeHTTP(w, r.WithContext(ctx))
}

// checkActor refuses r unless its job may call the actor in its path.
func checkActor(r *http.Request) *web.Problem {
	granted, name := grant.Of(r.Context()), r.PathValue("name")
	entry := name
	if rest, isEntity := strings.CutPrefix(name, "entity:"); isEntity && !slices.Contains(granted.Calls, name) {
		kind, _, _ := strings.Cut(rest, ":")
		entry = "entity:" + kind // It stands for all keys.
	}
	if slices.Contains(granted.Calls, entry) {
		return nil
	}
	return web.Problemf(http.StatusForbidden, string(job.CodeNotAllowed), "this job may not call %.255q; add %.255s to calls of the pool %s", name, entry, granted.Pool.Name)
}

// checkStarted returns a check that refuses a request with code, unless its job has started the work in its path. The
// refusal does not reveal whether other work has that id.
func (f *ForJobs) checkStarted(code string) func(*http.Request) *web.Problem {
	return func(r *http.Request) *web.Problem {
		granted, text := grant.Of(r.Context()), r.PathValue("id")
		// A request that starts a run records it before it leaves the table, so the table comes first.
		if j := f.g.jobs.Find(text); j != nil && grant.Of(j.Context()) == granted {
			return nil
		}
		if id, ok := granted.FindRun(text); ok {
			if granted.IsShared(id) && !strings.HasPrefix(r.Pattern, http.MethodGet) {
				return web.Problemf(http.StatusForbidden, string(job.CodeNotAllowed), "this job has not started the unique run %v, so it can only read it", id).
					WithHint(grant.HintOwner)
			}
			_, route, _ := strings.Cut(r.Pattern, " ")
			r.URL.Path, r.URL.RawPath = strings.Replace(route, "{id}", id.String(), 1), "" // The last digits may also fit other work.
			return nil
		}
		return web.Problemf(http.StatusNotFound, code, "this job has no open call and no run with the id %.40q", text).
			WithHint("the token of a job reaches only the work that this job has started; give its whole id, or " + grant.HintOwner)
	}
}

// refuseRoute refuses every request.
func refuseRoute(r *http.Request) *web.Problem {
	hint := "use an ordinary gateway and token"
	if checksOwner(r) {
		hint = "it starts work, and uses or cancels that work by its id; for more, " + grant.HintOwner
	}
	return web.Problemf(http.StatusForbidden, "scope", "the token of a job does not allow %.20s %.100q", r.Method, r.URL.Path).WithHint(hint)
}

// refuseBatch returns the refusal of a job that begins a batch, or adds to one.
func refuseBatch() *web.Problem {
	return web.Problemf(http.StatusForbidden, string(job.CodeNotAllowed), "a job cannot put runs into a batch; start single runs, or calls that end with the job").
		WithHint("leave out the batch, or " + grant.HintOwner)
}

// checkRun refuses a run that the job which has sent the request of ctx may not start.
func checkRun(ctx context.Context, mode *api.Mode) error {
	granted := grant.Narrow(ctx)
	if granted == nil || mode.Unattended == 0 {
		return nil
	}
	switch {
	case granted.IsFull():
		return web.Problemf(http.StatusForbidden, string(job.CodeNotAllowed), "this job has started %d runs, which is the limit", grant.MaxRuns).
			WithHint("let several jobs start them")
	case mode.Batch != identity.UUID{} || mode.Repeats != identity.UUID{}: // The batch may be one of its owner.
		return refuseBatch()
	case mode.Group != "": // The run could hold up or cancel any run of its owner.
		return web.Problemf(http.StatusForbidden, string(job.CodeNotAllowed), "a job cannot put runs into a group, because that reaches runs which it has not started").
			WithHint("leave out the group, or " + grant.HintOwner)
	case !mayAwait(granted, mode.Spec):
		return web.Problemf(http.StatusForbidden, string(job.CodeNotAllowed), "a job's run can wait only for a run that this job has started, or for the job's own run").
			WithHint("give the id of such a run, or " + grant.HintOwner)
	}
	return nil
}

// mayAwait reports whether a run of the job may wait for what spec says. Each id must be a run of the job, the job
// itself, or an ancestor, because the waiting run learns how they have ended.
func mayAwait(granted *grant.Grant, spec job.Spec) bool {
	isForeign := func(id identity.UUID) bool { return !granted.HasRun(id) && !granted.Lineage.Has(id) }
	if spec.After == runopt.ListID(spec.AfterList) {
		return !slices.ContainsFunc(spec.AfterList, isForeign)
	}
	return spec.After == identity.UUID{} || !isForeign(spec.After)
}

// checkFoundRun keeps a job from taking over a run that it has not started, but has found by its id or its unique text.
// The job may read a unique run, which is of the function that it has asked for. Its grant then records that. A run with
// its id is refused. a is the answer to the start.
func checkFoundRun(ctx context.Context, in *runInput, a *answer) error {
	granted, run := grant.Narrow(ctx), a.run
	if granted == nil {
		return grant.CheckReach(ctx, run.Actor.Name)
	}
	if run.Parent == parent.Last(granted.Lineage) { // This job or an earlier attempt has started it.
		return nil
	}
	if run.ID == in.mode.Run {
		return api.IDReused()
	}
	if in.mode.Unique == "" || !a.isReplay {
		return nil
	}
	granted.AddShared(run.ID)
	return nil
}

// recordRun lets the job which has sent the request of ctx, if there is one, use the run id.
func recordRun(ctx context.Context, id identity.UUID) {
	if granted := grant.Of(ctx); granted != nil {
		granted.AddRun(id)
	}
}

// keyOwner returns whose Idempotency-Keys the request of ctx uses. The jobs of an owner in one pool have keys of their
// own, because a key also gives access to the work of its first request. Jobs for the pool's owner have that access anyway.
func keyOwner(ctx context.Context) string {
	if granted := grant.Narrow(ctx); granted != nil {
		return web.Owner(ctx) + "/" + granted.Pool.Name
	}
	return web.Owner(ctx)
}

// leftBecause returns why the client of the request of ctx no longer wants its answer.
func leftBecause(ctx context.Context) error {
	if granted := grant.Of(ctx); granted != nil && granted.Life().Err() != nil {
		return context.Cause(granted.Life())
	}
	return api.Disconnected(ctx)
}
