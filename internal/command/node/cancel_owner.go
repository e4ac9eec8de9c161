package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/remote"
	"github.com/tandem-actors/tandem/internal/job/queue"
)

// cancelOwner cancels all work of the owner that --by names, and waits for its end.
func (c *cancellation) cancelOwner(ctx context.Context, cmd console, to remote.Cluster) error {
	canceled, err := to.CancelOwner(ctx, c.by, c.why)
	if failure := printCanceled(cmd, canceled, shownText); failure != nil {
		return errors.Join(err, failure)
	}
	if canceled.IsAccepted {
		c.reportPaused(ctx, cmd, to)
	}
	if err == nil && len(canceled.What) == 0 {
		return c.reportNoWork(cmd)
	}
	return err
}

// maxPausedNames is how many schedules reportPaused names.
const maxPausedNames = 20

// reportPaused names the paused schedules of the owner, so that none stops unnoticed.
func (c *cancellation) reportPaused(ctx context.Context, cmd console, to remote.Cluster) {
	ctx, stop := context.WithTimeout(ctx, askTimeout)
	defer stop()
	list, err := to.Schedules().List(ctx, c.by) // The cancel has succeeded even if this fails.
	isCutOff := err != nil && len(list) > 0
	list = slices.DeleteFunc(list, func(s queue.ScheduleState) bool { return !s.Paused })
	for _, s := range list[:min(len(list), maxPausedNames)] {
		fmt.Fprint(cmd.ErrOrStderr(), cli.Text(cli.Named("a schedule is paused; resume it with: tandem schedule resume ")+cli.Quote(s.Name, "--by", s.Owner)))
	}
	if len(list) > maxPausedNames || isCutOff {
		fmt.Fprint(cmd.ErrOrStderr(), cli.Text(cli.Named("there are more schedules; see which are paused with: tandem schedule list ")+cli.Quote("--by", c.by)))
	}
}

// reportNoWork says that nothing was canceled. It fails if --by looks like a whole token, or like a caller in a log,
// because the work that was meant may still run.
func (c *cancellation) reportNoWork(cmd console) error {
	if i := strings.IndexAny(c.by, "~@"); i > 0 {
		return cli.Errorf(cli.Usage, "give only the name: "+cli.Line("tandem cancel --by", c.by[:i]), "--by: no work runs under a name with %q", c.by[i:i+1])
	}
	_, err := fmt.Fprintf(cmd.ErrOrStderr(), "no work of %s runs\n", c.by)
	return err
}
