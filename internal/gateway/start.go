package gateway

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// A start is the part of a request for work that does not depend on HTTP. The routes and [Local.Queue] share it.
type start struct {
	g       *Gateway
	node    *cluster.Node
	j       *job.Job // It lets the request count for the limits, and the cancel of its owner's work find it.
	in      *runInput
	work    job.Work
	lineage journal.Lineage // of the job that has sent the request
	// ignoresReplay says that the client is not told whether an earlier request has started its run.
	ignoresReplay bool
}

// beginStart admits the request of ctx from the address client. The caller must close its job.
func (g *Gateway) beginStart(ctx context.Context, in *runInput, client string) (*start, error) {
	n, err := g.ready()
	if err != nil {
		return nil, err
	}
	request := job.Request{By: web.Caller(ctx), Actor: in.Name, Endpoint: in.wanted(), Client: client}
	if isOwnNode(ctx) {
		ctx, request.Role = asClient(ctx, n), job.ForNode
	}
	j, err := g.jobs.Begin(outlasting(ctx), n, request)
	return &start{g: g, node: n, j: j, in: in}, err
}

// once calls begin to start the run, unless its key or its id has one. request is the result of [runInput.hashes]. begin
// reports whether its answer is final; see answerStart.
func (s *start) once(request queue.RequestHashes, begin func() (*answer, bool)) *answer {
	in, ctx := s.in, s.j.Context()
	s.identify(request)
	if err := s.limitToReach(ctx); err != nil {
		return refusal(err)
	}
	s.work.HideResults = awaitsUnreadable(grant.Narrow(ctx), &s.work.Spec)
	a := s.findOrStart(ctx, begin)
	if a.problem != nil && (a.problem.Code == api.CodeIDReused || a.problem.Code == api.CodeKeyReused) {
		a = cmp.Or(s.findByStoredCommand(ctx), a)
	}
	switch {
	case a.problem == nil:
		if err := checkFoundRun(ctx, in, a); err != nil {
			return refusal(err)
		}
	case in.Key == "" && a.problem.Code == api.CodeKeyReused:
		return refusal(api.IDReused())
	case in.Key != "" && a.problem.Code == string(job.CodeNoDispatcher) && a.problem.IsRefusal(): // Keys have their own code.
		return refusal(api.NoMajority(a.problem.Detail))
	}
	return a
}

// identify lets the work be repeated by its key, or else by its id.
func (s *start) identify(request queue.RequestHashes) {
	if in := s.in; in.Key != "" {
		s.work.SetKey(keyOwner(s.j.Context()), in.Key, request)
	} else if in.mode.Run != (identity.UUID{}) {
		s.work.SetID(in.mode.Run, request, in.mode.Queue)
	}
}

// ownedKey returns the name of the request in the table of keys.
func (s *start) ownedKey() ownedKey {
	key := ownedKey{Owner: keyOwner(s.j.Context()), Text: s.in.Key}
	if key.Text == "" {
		key.Run = s.in.mode.Run
	}
	return key
}

// isIDOfOther reports whether the chosen id is that of another owner's job at this gateway, which no registrar knows yet.
func (s *start) isIDOfOther(ctx context.Context) bool {
	j := s.g.jobs.FindID(s.in.mode.Run)
	return j != nil && job.Owner(j.By) != api.Me(ctx)
}

// leavesKeyToQueue reports whether the dispatcher can tell a repeat in the commit of the start, so that no search is needed.
// A large argument would be uploaded first, and what this gateway has kept of a run is out of date.
func (s *start) leavesKeyToQueue(key ownedKey) bool {
	if s.in.mode.Run != (identity.UUID{}) && !s.ignoresReplay {
		return false // The dispatcher's answer shows a repeat only by the other id of its run.
	}
	isQueued := s.in.mode.Queue && !s.work.BypassesQueue(s.in.Name)
	return isQueued && s.work.Size() <= queue.MaxInline/2 && !s.g.keys.Has(key)
}

// findOrStart answers with the run that has the key of the work, through whichever gateway, or else starts it. It first
// refuses a chosen id that could start a second run.
func (s *start) findOrStart(ctx context.Context, begin func() (*answer, bool)) *answer {
	if err := s.in.mode.CheckID(ctx, s.node); err != nil {
		return refusal(err)
	}
	if s.isIDOfOther(ctx) {
		return refusal(api.IDReused())
	}
	if s.work.Key == (journal.Hash{}) {
		a, _ := begin()
		return a
	}
	key := s.ownedKey()
	if !s.leavesKeyToQueue(key) {
		if a := s.findRepeated(ctx, key); a != nil {
			return a
		}
	}
	a := s.g.once(key, s.work.Hashes(), begin)
	if a.run == nil {
		return a
	}
	// The answer may be one that this gateway has kept, of which the dispatcher hears nothing.
	if err := (runs.Starter{Node: s.node}).Share(ctx, a.run, &s.work.Spec); err != nil {
		return failure(api.ExplainStart(err))
	}
	return a
}

// findRepeated answers with the run that the history has for the key of the work, or returns nil.
func (s *start) findRepeated(ctx context.Context, key ownedKey) *answer {
	first := s.g.keys.Kept(key, s.work.Hashes(), time.Now())
	run, ok, err := runs.Starter{Node: s.node}.Repeated(ctx, s.in.Name, s.work.Spec)
	if err != nil {
		return failure(api.ExplainStart(err))
	}
	neverBegan := run.IsOver() && run.Begun.IsZero()
	startFailed := neverBegan && first != nil && first.problem != nil // A repeat then gets that failure.
	if !ok || startFailed {
		return nil
	}
	return &answer{run: &run, isReplay: true}
}

// finish closes the job of a request whose answer a has a run, and passes on a cancel that has crossed the start. It returns
// the run after that, and whether it is the request's own. Another request may have started a unique run.
func (s *start) finish(a *answer) (_ journal.Run, isOwn bool) {
	s.j.Close() // From here on, the job's id refers to the run.
	if a.isReplay && s.in.mode.Unique != "" {
		return *a.run, false
	}
	return api.CancelStarted(s.j.Context(), s.node, *a.run, context.Cause(s.j.Context()), s.g.cfg.Logger), true
}

// queue adds the job to the queue. It goes on if the client disconnects, so that a cancel finds the run.
// The run does not get the id of the job, because that is in use on this node, which may be the one that gets the run.
func (s *start) queue() (a *answer, isFinal bool) {
	id, j := cmp.Or(s.in.mode.Run, identity.New()), s.j
	ctx, stop := s.outlastClient(id)
	defer stop()
	mayMove := api.SenderOf(ctx).Owner == ""                                // The client of a gateway in its own process has no other.
	if mayMove && s.in.mode.Run == id && !s.work.BypassesQueue(s.in.Name) { // With its id, it can repeat the start at another server.
		watched, unwatch := untilTrouble(ctx)
		defer unwatch()
		ctx = watched
	}
	run, end := s.starter().QueueJob(ctx, s.work)
	a, isFinal = s.answerStart(ctx, id, &run, &end)
	isFull := end.Code == job.CodeBusy && !s.work.BypassesQueue(s.in.Name)
	if a.problem != nil && isFull && grant.Of(j.Context()) == nil {
		a.problem.ErrorType = typeQueueFull
	}
	return a, isFinal
}

func (s *start) starter() runs.Starter {
	return runs.Starter{Node: s.node, Gateway: gatewayName(s.j.Context(), s.node)}
}

// outlastClient returns the context in which s queues the run id. It ends only at its own deadline, or with the gateway.
func (s *start) outlastClient(id identity.UUID) (_ context.Context, stop func()) {
	ctx := s.g.withOrigin(context.WithoutCancel(s.j.Context()), s.node, true)
	ctx, stopTimer := context.WithTimeout(s.node.Internal(door.Key{}).As(ctx, s.j.By, id), endTimeout)
	// Repeats through a closed node cannot succeed, and at a shared port they would hold up the stop of the server.
	ctx, cancel := context.WithCancelCause(ctx)
	unwatch := context.AfterFunc(s.g.closed, func() { cancel(job.StoppingError{Why: errClosed}) })
	return ctx, func() {
		unwatch()
		cancel(nil)
		stopTimer()
	}
}

// typeQueueFull tells a full queue from a busy gateway, which has the same code. Clients wait only for the latter,
// because a queue can stay full for hours. A job does not get this type: it holds no web request, and would fail in the
// middle of a fan-out.
const typeQueueFull = "queue_full"

// answerStart returns the answer to the start of the run id. If the start has failed and the run may exist, the answer
// names it and says how to repeat the request. Unless the answer is final, a repeat must ask the cluster again.
func (s *start) answerStart(ctx context.Context, id identity.UUID, run *journal.Run, end *job.End) (a *answer, isFinal bool) {
	if end.Err == nil {
		return &answer{run: run, isReplay: run.ID != id}, true
	}
	a = &answer{problem: s.problemOf(end)}
	if !end.MayHaveBegun {
		return a, false
	}
	a.problem.Instance = id.String()
	if s.in.mode.Run == (identity.UUID{}) { // A chosen id may be that of another run.
		recordRun(ctx, id)
	}
	isFinal = s.in.Key != "" && !slices.Contains(interruptions, end.Code)
	if end.Code != job.CodeLinkLost {
		return a, isFinal
	}
	switch {
	case s.in.Key != "" || s.in.mode.Run != identity.UUID{}:
		a.problem.Hint = "repeat the same request; it starts the run only if that does not exist"
	case s.in.mode.Queue && !s.work.BypassesQueue(s.in.Name) && grant.Narrow(ctx) == nil:
		a.problem.Hint = fmt.Sprintf("repeat the request with run=%v in its query; it starts the run only if that does not exist", id)
	default:
		a.problem.Hint += "; a start with an Idempotency-Key can always be repeated"
	}
	return a, isFinal
}

// interruptions are the ends of a start that say nothing about its work. They must not block its key.
var interruptions = []job.Code{job.CodeLinkLost, job.CodeGone, job.CodeStopping, job.CodeDeadline}

// problemOf returns the problem with a job that has failed. It tells of refusals in the words of the request.
func (s *start) problemOf(end *job.End) *web.Problem {
	in := s.in
	if p := s.blameServer(end); p != nil {
		return p
	}
	p := api.ProblemOfJob(s.j.Context(), end)
	p.Link = api.LinkOfJob(s.j.Context(), end, s.j.ID)
	switch isWrongKind := !end.MayHaveBegun && errors.Is(end.Err, cluster.ErrWrongKind); {
	case isWrongKind && s.work.Expect == job.OnlyCBOR:
		p = api.NotBegun(streamsError(in, http.StatusUnsupportedMediaType).WithHint("send JSON"))
	case isWrongKind && s.work.Expect == job.OnlyTask:
		p = api.NotBegun(web.Problemf(http.StatusUnprocessableEntity, string(job.CodeNoStream), "%s takes no input stream", s.j).
			WithHint("leave out input=body, and the body is its argument"))
	case in.program != nil && end.Code == job.CodeEndpointNotFound && !end.MayHaveBegun:
		p.Detail = fmt.Sprintf("%s is no pool of programs, or has no endpoint %q", in.Name, cmp.Or(in.Endpoint, job.DefaultEndpoint))
	case in.program != nil && end.Code == job.CodeArgument:
		p.Hint = ""
	}
	return p
}
