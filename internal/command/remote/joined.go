package remote

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/gateway"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/gateway/client"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/failures"
	"github.com/tandem-actors/tandem/internal/job/parent"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/node/runner"
)

// joined is a [Cluster] of which the command is a node. It sends its requests to a gateway in its own process.
//
// It overrides the methods for which the HTTP API would behave differently:
//   - Jobs and the output of runs are streams, which a gateway would copy into frames.
//   - The routes for a run or a batch first look up its id at a registrar. The command must be able to feed, follow and
//     cancel its own runs while none answers.
//   - JSON omits fields of a run that say how to reach it: whether the queue has it, and whether its node is silent.
//   - The route that shows the tree and the arguments of a run also downloads its result, which may be large.
type joined struct {
	viaGateway
	node *cluster.Node
	runs runs.Client
	jobs job.Table

	// WithParent sets these.
	lineage      journal.Lineage // Ends with the job of which this process is a part, or is empty.
	lineageErr   error           // Why that is unknown.
	parent       parent.Job
	locateParent func() ([]journal.Target, error) // Nil outside of a job.
}

// Joined returns the cluster that n has joined. Jobs run in the name of n.
func Joined(n *cluster.Node) Cluster {
	return &joined{viaGateway: viaGateway{client.InProcess(gateway.ForCommand(n))}, node: n, runs: runs.Client{Node: n, Me: job.Owner(n.ID().Name)}}
}

func (c *joined) List(ctx context.Context, q journal.RunQuery) (journal.RunList, error) {
	return c.runs.List(ctx, q)
}

func (c *joined) ListWithRetries(ctx context.Context, q journal.RunQuery) (journal.RunList, map[identity.UUID]identity.UUID, error) {
	list, err := c.List(ctx, q)
	return list, failures.Client{Node: c.node}.Retries(ctx, list.Runs), err
}

func (c *joined) Find(ctx context.Context, id string) (journal.Run, error) {
	return c.runs.Find(ctx, id)
}

func (c *joined) Attach(ctx context.Context, run journal.Run, v runs.View, r runs.Reader) (runs.End, error) {
	return c.runs.Attacher().Attach(ctx, run, v, r)
}

// Group also registers the jobs as one request, so that tandem cancel ends all of them by that id or by their owner.
func (c *joined) Group(ctx context.Context, id identity.UUID) (context.Context, func()) {
	group, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	unwatch := context.AfterFunc(ctx, func() {
		cause := context.Cause(ctx)
		if !errors.As(cause, new(*cluster.Canceled)) { // A parent's cancel has its wave already.
			cause = &cluster.Canceled{Canceller: c.node.ID(), Cause: cause, Wave: id}
		}
		cancel(cause)
	})
	end := job.Cancelable(group, c.node, c.node.ID().Name, id, cancel)
	return group, func() {
		end()
		unwatch()
		cancel(nil)
	}
}

func (c *joined) execute(ctx context.Context, e *execution) error {
	pauses := watchPauses()
	defer pauses.stop()
	end := c.runJob(ctx, e)
	e.ID = end.Context
	e.Stack = end.Stack
	e.Node = end.Actor.Node.Name
	e.spec = end.Spec
	err := end.Err
	if err == nil {
		return e.finish(&end)
	}
	if unconfirmed, ok := errors.AsType[*runs.UnconfirmedError](err); ok {
		e.ID = unconfirmed.ID
	}
	if errors.As(err, new(*cluster.LinkLost)) && pauses.longest() >= runner.MinLinkTimeout {
		return cli.Errorf(cli.Failed, "for work that should survive Ctrl-Z or a sleeping laptop, add --unattended 1h",
			"%s: the work was canceled, because this command was suspended for %v and its node was taken for lost", e.Actor, pauses.longest().Round(time.Second))
	}
	if e.Unattended > 0 {
		err = ExplainRun(err)
	}
	// A name or a node that the work has missed says nothing about this command. Its timeout keeps the code of one.
	isPassedOn := end.Code == job.CodeFailed && errors.As(err, new(*cluster.RemoteError))
	if isPassedOn && !errors.Is(err, context.DeadlineExceeded) && !errors.As(err, new(*cli.Error)) {
		return cli.Errorf(cli.Failed, "", "%w", err)
	}
	h := hints{actor: HintNames, owner: "this command uses the name in --as", unreachable: cli.HintUnreachable()}
	if end.Code == job.CodeActorNotFound {
		h.actor = hintNear(context.WithoutCancel(ctx), c.node, e.Actor, "tandem exec")
	}
	return cmp.Or(e.refused(end.Code, end.MayHaveBegun, err, h), err)
}

// runJob runs the job of e, starts it as a run, or queues it.
func (c *joined) runJob(ctx context.Context, e *execution) (end job.End) {
	id := cmp.Or(e.ChosenID, e.RunID, identity.New())
	name := c.node.ID().Name
	w := e.work()
	if e.Unattended > 0 {
		w.Ancestors = c.lineage
		if c.lineageErr != nil && e.Queue { // It would outlast the cancel of its tree. Other runs need no registrar.
			var err error
			if w.Ancestors, err = new(parent.Watcher).Lineage(ctx, c.node, c.parent, name); err != nil {
				return job.Ended(w.Spec, err, false)
			}
		}
		w.Parent = parent.Last(w.Ancestors)
		ctx = c.node.Internal(door.Key{}).As(ctx, name, id)
	}
	if e.Queue {
		if err := e.announce(id); err != nil {
			return job.Ended(w.Spec, err, false)
		}
		w.SetID(id, e.requestHashes(), true)
		e.run, end = c.runs.Starter().QueueJob(ctx, w)
		return end
	}
	j, err := c.jobs.Begin(ctx, c.node, job.Request{ID: id, By: name, Actor: e.Actor, Endpoint: e.Endpoint, Role: job.ForNode})
	if err != nil {
		return job.Ended(w.Spec, err, false)
	}
	defer j.Close()
	s := &streams{execution: e, job: j, node: c.node}
	s.note = time.AfterFunc(noteAfter, s.noteWaiting)
	defer s.note.Stop()
	w.Waits = e.OnWait
	w.Prepare = s.prepare
	w.Serve = s.connect
	if e.Unattended > 0 {
		e.run, end = c.runs.Starter().StartJob(j.Context(), j, w)
		j.Close()
		if end.Err == nil && ctx.Err() == nil { // A cancel of the job's id may have crossed the start.
			e.run, _ = c.runs.CancelStarted(ctx, e.run, context.Cause(j.Context())) // Its canceller finds the run, too.
		}
		return end
	}
	end = j.Run(j.Context(), &w)
	c.runs.KeepIfFailed(runs.Call{ID: cmp.Or(end.Context, id), Job: j, Work: &w, Ancestors: c.lineage}, &end)
	return end
}

// finish takes the result of a job that has succeeded.
func (e *execution) finish(end *job.End) error {
	switch {
	case e.Unattended > 0:
		return nil
	case end.Exit != nil:
		e.Exit = *end.Exit
		return nil
	}
	result, err := end.JSON()
	if err != nil {
		return err
	}
	return e.print(result, false)
}

func (c *joined) feedRun(ctx context.Context, run journal.Run, spec job.Spec, from source) error {
	if spec.NoInput {
		return nil
	}
	if err := from(func(in job.Input) error { return c.runs.Attacher().Send(ctx, run, in) }); err != nil {
		return err
	}
	return c.runs.Attacher().Send(ctx, run, job.Input{End: true})
}

func (c *joined) CancelBatch(ctx context.Context, batch identity.UUID, reason string, kill bool) (int, error) {
	n, err := runs.Client{Node: c.node, Kill: kill}.CancelBatch(ctx, batch, "", reason)
	return n, ExplainRun(err)
}

func (c *joined) arguments(ctx context.Context, run journal.Run) []byte {
	record, _ := c.runs.Record(ctx, run) // It is empty after an error.
	return record.Args
}

func (c *joined) cancelRun(ctx context.Context, run journal.Run, why api.Why) error {
	_, err := runs.Client{Node: c.node, Kill: why.Kill, Wave: why.WaveID()}.Cancel(ctx, run, why.Reason)
	return err
}

// suggestTimeout limits the search for a name that is similar to a misspelled one.
const suggestTimeout = 300 * time.Millisecond

// hintNear returns the hint for an unknown actor name. If a similar name exists, the hint suggests command with that
// name.
func hintNear(ctx context.Context, n *cluster.Node, name, command string) string {
	ctx, stop := context.WithTimeout(ctx, suggestTimeout)
	defer stop()
	names, _ := n.Internal(door.Key{}).Names(ctx) // Without names, the hint only lacks a suggestion.
	if near := cli.Nearest(name, names); near != "" && near != name {
		return "did you mean " + cli.Line(command, near) + "? or " + HintNames
	}
	return HintNames
}
