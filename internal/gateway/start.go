package gateway

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/journal"
)

// startOnce starts the run of c, unless its key or its id has one. request is the hash from readArgument.
func (c *call) startOnce(request journal.Hash) *answer {
	in, ctx := c.in, c.to.j.Context()
	if in.Key != "" {
		c.work.SetKey(keyOwner(ctx), in.Key, request)
	} else if in.mode.Run != (identity.UUID{}) {
		c.work.SetID(in.mode.Run, request, in.mode.Queue)
	}
	if err := c.limitToReach(ctx); err != nil {
		return refusal(err)
	}
	c.work.HideResults = awaitsUnreadable(grant.Narrow(ctx), &c.work.Spec)
	a := c.findOrStart(ctx)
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

// findOrStart answers with the run that has the key of the work, through whichever gateway, or else starts it. It first
// refuses a chosen id that could start a second run.
func (c *call) findOrStart(ctx context.Context) *answer {
	if err := c.in.mode.CheckID(ctx, c.node); err != nil {
		return refusal(err)
	}
	if j := c.g.jobs.Find(c.in.mode.Run.String()); j != nil && job.Owner(j.By) != api.Me(ctx) { // No registrar knows that id yet.
		return refusal(api.IDReused())
	}
	if c.work.Key == (journal.Hash{}) {
		a, _ := c.runJob()
		return a
	}
	key := ownedKey{Owner: keyOwner(ctx), Text: cmp.Or(c.in.Key, "\x00"+c.in.mode.Run.String())} // No header has a zero byte.
	first := c.g.keys.Kept(key, c.work.Request, time.Now())
	run, ok, err := runs.Starter{Node: c.node}.Repeated(ctx, c.in.Name, c.work.Spec)
	if err != nil {
		return failure(api.ExplainStart(err))
	}
	neverBegan := run.IsOver() && run.Begun.IsZero()
	startFailed := neverBegan && first != nil && first.problem != nil // A repeat then gets that failure.
	if ok && !startFailed {
		return &answer{run: &run, isReplay: true}
	}
	a := c.g.once(c.to.w, key, c.work.Request, c.runJob)
	if a.run == nil {
		return a
	}
	// The answer may be one that this gateway has kept, of which the dispatcher hears nothing.
	if err := (runs.Starter{Node: c.node}).Share(ctx, a.run, &c.work.Spec); err != nil {
		return failure(api.ExplainStart(err))
	}
	return a
}

// startRun makes the job a run, with the id that the client has chosen, or else with that of the job. For the results,
// see answerStart.
func (c *call) startRun(ctx context.Context) (a *answer, isFinal bool) {
	j := c.to.j
	id := cmp.Or(c.in.mode.Run, j.ID)
	if id != j.ID {
		ctx = c.node.As(ctx, j.By, id)
	}
	run, end := runs.Starter{Node: c.node}.StartJob(ctx, j, c.work)
	return c.answerStart(ctx, id, &run, &end)
}

// queueRun adds the job to the queue. It goes on if the client disconnects, so that a cancel finds the run.
// The run does not get the id of the job, because that is in use on this node, which may be the one that gets the run.
func (c *call) queueRun() (a *answer, isFinal bool) {
	id, j := cmp.Or(c.in.mode.Run, identity.New()), c.to.j
	ctx := c.g.withOrigin(context.WithoutCancel(j.Context()), c.node, true)
	ctx, stop := context.WithTimeout(c.node.As(ctx, j.By, id), endTimeout)
	defer stop()
	// Repeats through a closed node cannot succeed, and at a shared port they would hold up the stop of the server.
	defer context.AfterFunc(c.g.closed, stop)()
	if c.in.mode.Run == id && !c.work.BypassesQueue(c.in.Name) { // With its id, the client can repeat the start at another server.
		watched, unwatch := untilTrouble(ctx)
		defer unwatch()
		ctx = watched
	}
	run, end := runs.Starter{Node: c.node, Gateway: c.node.ID().Node.Name}.QueueJob(ctx, c.work)
	a, isFinal = c.answerStart(ctx, id, &run, &end)
	isFull := end.Code == job.CodeBusy && !c.work.BypassesQueue(c.in.Name)
	if a.problem != nil && isFull && grant.Of(j.Context()) == nil {
		a.problem.ErrorType = typeQueueFull
	}
	return a, isFinal
}

// typeQueueFull tells a full queue from a busy gateway, which has the same code. Clients wait only for the latter,
// because a queue can stay full for hours. A job does not get this type: it holds no web request, and would fail in the
// middle of a fan-out.
const typeQueueFull = "queue_full"

// answerStart returns the answer to the start of the run id. If the start has failed and the run may exist, the answer
// names it and says how to repeat the request. Unless the answer is final, a repeat must ask the cluster again.
func (c *call) answerStart(ctx context.Context, id identity.UUID, run *journal.Run, end *job.End) (a *answer, isFinal bool) {
	if end.Err == nil {
		return &answer{run: run, isReplay: run.ID != id}, true
	}
	a = c.failed(end)
	if !end.MayHaveBegun {
		return a, false
	}
	a.problem.Instance = id.String()
	if c.in.mode.Run == (identity.UUID{}) { // A chosen id may be that of another run.
		recordRun(ctx, id)
	}
	isFinal = c.in.Key != "" && !slices.Contains(interruptions, end.Code)
	if end.Code != job.CodeLinkLost {
		return a, isFinal
	}
	switch {
	case c.in.Key != "" || c.in.mode.Run != identity.UUID{}:
		a.problem.Hint = "repeat the same request; it starts the run only if that does not exist"
	case c.in.mode.Queue && !c.work.BypassesQueue(c.in.Name) && grant.Narrow(ctx) == nil:
		a.problem.Hint = fmt.Sprintf("repeat the request with run=%v in its query; it starts the run only if that does not exist", id)
	default:
		a.problem.Hint += "; a start with an Idempotency-Key can always be repeated"
	}
	return a, isFinal
}

// interruptions are the ends of a start that say nothing about its work. They must not block its key.
var interruptions = []job.Code{job.CodeLinkLost, job.CodeGone, job.CodeStopping, job.CodeDeadline}
