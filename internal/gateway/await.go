package gateway

import (
	"context"
	"net/http"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/serve/web"
	tokens "github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/internal/viewer"
)

type getRunInput struct {
	RunID
	RawHeaders
	Wait  string `query:"wait" doc:"Answer when the run is over, or after this time, like 30s. Waiting does not count as being attached."`
	Tree  bool   `query:"tree" doc:"Add the member tree. With wait, answer when the run and all of its descendants are over."`
	Calls bool   `query:"calls" doc:"The id may also be that of a failed call. The answer then has the member call."`
	// NoResult is a header, because a gateway that does not know it may ignore it.
	NoResult bool `header:"X-Tandem-No-Result" hidden:"true"`
}

// getRun returns the state of a run, after waiting for its end if the client asks for that.
func (g *Gateway) getRun(ctx context.Context, in *getRunInput) (_ *output[RunState], err error) {
	var wait time.Duration
	if in.Wait != "" && in.Wait != "0" {
		if wait, err = web.ParseTimeout(in.Wait); err != nil {
			return nil, web.Problemf(http.StatusBadRequest, "timeout", "wait=%.40q: %v", in.Wait, err)
		}
	}
	state, err := g.awaitRun(ctx, in, wait)
	if err != nil {
		return nil, err
	}
	return &output[RunState]{state.Linked(ctx)}, nil
}

// Await does for r what the route does first for a request with the parameter wait, but takes no more than the dispatcher's
// client needs for that. It has no limit but ctx and quit. The state is empty if the dispatcher has not told the end. The
// error is a problem, or the cause of ctx.
func (l *Local) Await(ctx context.Context, r api.Wait, quit <-chan struct{}) (none RunState, _ error) {
	if r.Owner == "" { // The guard refuses that.
		return none, nil
	}
	n := l.gateway().node.Load()
	record := runs.Client{Node: n, Me: r.Owner}.AwaitEnd(ctx, r.Run, quit)
	if record == nil {
		return none, context.Cause(ctx)
	}
	if _, refused := l.admit(ctx, r.Sender); refused != nil {
		return none, refused
	}
	end := runs.EndOf(record)
	state := api.StateOf(end.Run)
	state.AddContent(end, record) // A program may find only its own runs.
	state, err := convertResult(ctx, nil, n, state)
	if err != nil {
		return none, api.Explain(err)
	}
	return state, nil
}

// awaitRun returns the state of a run when that has ended, or after wait. The error is a problem.
func (g *Gateway) awaitRun(ctx context.Context, in *getRunInput, wait time.Duration) (none RunState, _ error) {
	n, err := g.ready()
	if err != nil {
		return none, err
	}
	wait = min(wait, g.cfg.MaxWait)
	// A job lends its worker while it waits, for which it must follow the run.
	if wait > 0 && !in.Tree && grant.Of(ctx) == nil {
		begun := time.Now()
		record, err := g.awaitAtDispatcher(ctx, n, in.ID, wait)
		if err != nil {
			return none, api.Explain(err)
		}
		if record != nil {
			state, err := convertResult(ctx, in.header, n, api.DescribeRecorded(ctx, n, runs.EndOf(record), record))
			if err != nil {
				return none, api.Explain(err)
			}
			return state, nil
		}
		wait = max(0, wait-time.Since(begun))
	}
	return g.awaitAnywhere(ctx, n, in, wait)
}

// awaitAtDispatcher returns the record of the run's end, or nil if the client must get it from elsewhere. The error says
// why its request was ended.
func (g *Gateway) awaitAtDispatcher(ctx context.Context, n *cluster.Node, id string, wait time.Duration) (*journal.RunRecord, error) {
	j, refusal := g.beginReader(ctx, n)
	if refusal != nil {
		return nil, nil //nolint:nilerr // The answer may need no reader.
	}
	defer j.Close()
	defer context.AfterFunc(ctx, func() { j.Cancel(leftBecause(ctx)) })()
	defer web.OnTrouble(ctx, func(why error) { j.Cancel(job.StoppingError{Why: why}) })()
	waiting, stop := context.WithTimeout(j.Context(), wait)
	defer stop()
	defer context.AfterFunc(g.draining, stop)() // Only the other way knows whether the client may hold up a drain.
	if record := api.AwaitEnd(waiting, n, id, tokens.Observe); record != nil {
		return record, nil
	}
	return nil, context.Cause(j.Context())
}

// awaitAnywhere finds the run in the history, and follows it through the queue and to its nodes.
func (g *Gateway) awaitAnywhere(ctx context.Context, n *cluster.Node, in *getRunInput, wait time.Duration) (none RunState, _ error) {
	find := api.Poll
	if in.Calls {
		find = api.FindWithCalls
	}
	run, err := find(ctx, n, in.ID, tokens.Observe)
	if err != nil {
		return none, api.Explain(err)
	}
	if run.Call { // It is over, and only the history has it.
		return api.Describe(ctx, n, runs.End{Run: run}), nil
	}
	if wait == 0 {
		lendToPolled(ctx, n, run)
	}
	var tree *runs.Tree
	if in.Tree {
		if tree, err = g.awaitTree(ctx, n, &run, wait); err != nil {
			return none, api.Explain(err)
		}
		wait = 0
	}
	end, room := runs.End{Run: run}, answerRoom{g.newOutput(ctx), costJSON}
	mayRead := viewer.Of(ctx).Reads(run.By)
	needsResult := run.State == journal.RunOK && mayRead && !in.NoResult
	needsWait := !run.IsOver() && wait > 0
	// The list has only the state. For the result, and to wait, ask the node of the run or the history.
	if needsResult || needsWait {
		j, err := g.beginReader(ctx, n)
		if err != nil {
			return none, api.Explain(err)
		}
		defer j.Close()
		defer context.AfterFunc(ctx, func() { j.Cancel(leftBecause(ctx)) })()
		defer g.dismissOnDrain(n, j, run)()
		defer lendToRun(n, j, run)()
		end, err = runs.Attacher{Node: n, Room: room}.Await(j.Context(), run, wait)
		if err = orCycle(j, &end, err); err != nil {
			return none, api.Explain(err)
		}
	}
	if run.State == journal.RunFailed && run.Kept && mayRead {
		end = endOfFailure(ctx, n, run)
	}
	state, err := convertResult(ctx, in.header, n, api.Describe(ctx, n, end))
	if err != nil {
		return none, api.Explain(err)
	}
	state.Tree = tree
	if ctx.Value(awaitedKey{}) != nil {
		state.Arguments, state.Summary = nil, ""
	}
	// This counts the arguments, too.
	if size := len(state.Result) + len(state.Arguments); size > runs.Large {
		if err := room.Reserve(ctx, size); err != nil {
			return none, err
		}
	}
	return state, nil
}

// failureTimeout is how long the node of a failed run may take to say why it has failed.
const failureTimeout = 3 * time.Second

// endOfFailure asks the node of a failed run for its end. The history may not have that yet, or may not keep it. If the
// node does not answer, the end has only run.
func endOfFailure(ctx context.Context, n *cluster.Node, run journal.Run) runs.End {
	ctx, stop := context.WithTimeout(asClient(ctx, n), failureTimeout)
	defer stop()
	if end, err := (runs.Attacher{Node: n}).Await(ctx, run, 0); err == nil {
		return end
	}
	return runs.End{Run: run}
}
