package remote

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/parent"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/journal"
)

// MinLinkTimeout is three heartbeats of a node.
const MinLinkTimeout = 1500 * time.Millisecond

// joined is a [Cluster] of which the command is a node.
type joined struct {
	runs.Client
	jobs job.Table

	// WithParent sets these.
	lineage      journal.Lineage // Ends with the job of which this process is a part, or is empty.
	lineageErr   error           // Why that is unknown.
	parent       parent.Job
	locateParent func() ([]journal.Target, error) // Nil outside of a job.
}

// Joined returns the cluster that n has joined. Jobs run in the name of n.
func Joined(n *cluster.Node) Cluster {
	return &joined{Client: runs.Client{Node: n, Me: job.Owner(n.ID().Name)}}
}

// Group also registers the jobs as one request, so that node cancel ends all of them by that id or by their owner.
func (c *joined) Group(ctx context.Context, id identity.UUID) (context.Context, func()) {
	group, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	unwatch := context.AfterFunc(ctx, func() {
		cause := context.Cause(ctx)
		if !errors.As(cause, new(*cluster.Canceled)) { // A parent's cancel has its wave already.
			cause = &cluster.Canceled{Canceller: c.Node.ID(), Cause: cause, Wave: id}
		}
		cancel(cause)
	})
	end := job.Cancelable(group, c.Node, c.Node.ID().Name, id, cancel)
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
	if doubt, ok := errors.AsType[*runs.DoubtError](err); ok {
		e.ID = doubt.ID
	}
	if errors.As(err, new(*cluster.LinkLost)) && pauses.longest() >= MinLinkTimeout {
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
		h.actor = HintNear(context.WithoutCancel(ctx), c.Node, e.Actor, "node exec")
	}
	return cmp.Or(e.refused(end.Code, end.MayHaveBegun, err, h), err)
}

// runJob runs the job of e, starts it as a run, or queues it.
func (c *joined) runJob(ctx context.Context, e *execution) (end job.End) {
	id := cmp.Or(e.ChosenID, e.RunID, identity.New())
	name := c.Node.ID().Name
	w := e.work()
	if e.Unattended > 0 {
		w.Ancestors = c.lineage
		if c.lineageErr != nil && e.Queue { // It would outlast the cancel of its tree. Other runs need no registrar.
			var err error
			if w.Ancestors, err = new(parent.Watcher).Lineage(ctx, c.Node, c.parent, name); err != nil {
				return job.Ended(w.Spec, err, false)
			}
		}
		w.Parent = parent.Last(w.Ancestors)
		ctx = c.Node.As(ctx, name, id)
	}
	if e.Queue {
		if err := e.announce(id); err != nil {
			return job.Ended(w.Spec, err, false)
		}
		w.SetID(id, e.requestHash(), true)
		e.run, end = c.QueueJob(ctx, w)
		return end
	}
	j, err := c.jobs.Begin(ctx, c.Node, job.Request{ID: id, By: name, Actor: e.Actor, Endpoint: e.Endpoint, Role: job.ForNode})
	if err != nil {
		return job.Ended(w.Spec, err, false)
	}
	defer j.Close()
	client := &streams{execution: e, job: j, node: c.Node}
	client.note = time.AfterFunc(noteAfter, client.noteWaiting)
	defer client.note.Stop()
	w.Waits = e.OnWait
	w.Prepare = client.prepare
	w.Serve = client.connect
	if e.Unattended > 0 {
		e.run, end = c.StartJob(j.Context(), j, w)
		j.Close()
		if end.Err == nil && ctx.Err() == nil { // A cancel of the job's id may have crossed the start.
			e.run, _ = c.CancelStarted(ctx, e.run, context.Cause(j.Context())) // Its canceller finds the run, too.
		}
		return end
	}
	end = j.Run(j.Context(), &w)
	c.KeepIfFailed(runs.Call{ID: cmp.Or(end.Context, id), Job: j, Work: &w, Ancestors: c.lineage}, &end)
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
	if err := from(func(in job.Input) error { return c.Send(ctx, run, in) }); err != nil {
		return err
	}
	return c.Send(ctx, run, job.Input{End: true})
}

func (c *joined) CancelBatch(ctx context.Context, batch identity.UUID, reason string, kill bool) (int, error) {
	n, err := runs.Client{Node: c.Node, Kill: kill}.CancelBatch(ctx, batch, "", reason)
	return n, ExplainRun(err)
}

func (c *joined) arguments(ctx context.Context, run journal.Run) []byte {
	record, _ := c.Record(ctx, run) // It is empty after an error.
	return record.Args
}

func (c *joined) cancelRun(ctx context.Context, run journal.Run, reason string, kill bool) error {
	_, err := runs.Client{Node: c.Node, Kill: kill}.Cancel(ctx, run, reason)
	return err
}

func (c *joined) Explain(ctx context.Context, id string) (*journal.Explanation, error) {
	x, err := c.Client.Explain(ctx, id)
	switch {
	case errors.Is(err, cluster.ErrMisuse):
		err = cli.Errorf(cli.Usage, HintDigits, "%w", err)
	case errors.Is(err, cluster.ErrNotFound) && errors.Is(err, cluster.ErrUnreachable):
		err = cli.Errorf(cli.Unreachable, "try again in a moment", "%w", err)
	case errors.Is(err, cluster.ErrNotFound):
		err = cli.Errorf(cli.NotFound, "logs and traces go further back", "%w", err)
	case errors.Is(err, cluster.ErrUnreachable):
		err = cli.Errorf(cli.Unreachable, "ask a registrar by HTTP, with --registrar or $REGISTRAR_ADDR", "%w", err)
	}
	return x, err
}

// suggestTimeout limits the search for a name that is similar to a misspelled one.
const suggestTimeout = 300 * time.Millisecond

// HintNear returns the hint for an unknown actor name. If a similar name exists, the hint suggests command with that
// name.
func HintNear(ctx context.Context, n *cluster.Node, name, command string) string {
	ctx, stop := context.WithTimeout(ctx, suggestTimeout)
	defer stop()
	names, _ := n.Names(ctx) // Without names, the hint only lacks a suggestion.
	if near := cli.Nearest(name, names); near != "" && near != name {
		return "did you mean " + cli.Line(command, near) + "? or " + HintNames
	}
	return HintNames
}
