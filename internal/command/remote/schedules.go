package remote

import (
	"context"
	"errors"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/gateway/client"
	"github.com/tandem-actors/tandem/internal/job"
)

// Schedules lists and changes schedules. Its errors get their exit codes from [WithSchedules].
type Schedules = client.Schedules

func (c viaGateway) Schedules() Schedules { return Schedules{Client: c.gw} }

// WithSchedules calls ask with a deadline, and gives its error an exit code and a hint.
func WithSchedules(ctx context.Context, to Cluster, ask func(context.Context, Schedules) error) error {
	ctx, stop := context.WithTimeout(ctx, countTimeout)
	defer stop()
	err := ask(ctx, to.Schedules())
	switch {
	case err != nil && errors.Is(ctx.Err(), context.Canceled):
		return context.Cause(ctx)
	case hasCode(err, api.CodeScheduleNotFound):
		return cli.Errorf(cli.NotFound, "list the schedules with: tandem schedule list; --by OWNER takes that of somebody else", "%w", err)
	case hasCode(err, job.CodeNoDispatcher):
		return cli.Errorf(cli.Unreachable, "nothing has changed; tandem check says why", "%w", err)
	}
	return explainBatchProblem(err)
}
