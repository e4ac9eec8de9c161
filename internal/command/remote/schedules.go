package remote

import (
	"context"
	"errors"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/gateway"
	"github.com/tandem-actors/tandem/internal/gateway/client"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/schedules"
)

// Schedules is a [schedules.Client] for a command. Use it through [WithSchedules].
type Schedules interface {
	List(ctx context.Context, owner string) ([]queue.ScheduleState, error)
	Put(ctx context.Context, name string, d *schedules.Definition) (queue.ScheduleState, error)
	Change(ctx context.Context, name, owner string, action queue.ScheduleAction) (queue.ScheduleState, error)
}

func (c *joined) Schedules() Schedules { return schedules.Client{Node: c.Node, By: c.Node.ID().Name} }

func (c viaGateway) Schedules() Schedules { return client.Schedules{Client: c.gw} }

// WithSchedules calls ask with a deadline, and gives its error an exit code and a hint.
func WithSchedules(ctx context.Context, to Cluster, ask func(context.Context, Schedules) error) error {
	ctx, stop := context.WithTimeout(ctx, countTimeout)
	defer stop()
	err := ask(ctx, to.Schedules())
	if _, isJoined := to.(*joined); isJoined {
		err = gateway.ExplainSchedule(err)
	}
	switch {
	case err != nil && errors.Is(ctx.Err(), context.Canceled):
		return context.Cause(ctx)
	case hasCode(err, gateway.CodeScheduleNotFound):
		return cli.Errorf(cli.NotFound, "list the schedules with: node schedule list; --by OWNER takes that of somebody else", "%w", err)
	case hasCode(err, job.CodeNoDispatcher):
		return cli.Errorf(cli.Unreachable, "nothing has changed; registrar check says why", "%w", err)
	}
	return explainBatchProblem(err)
}
