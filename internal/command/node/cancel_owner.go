package node

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/remote"
	"github.com/tandem-actors/tandem/internal/gateway/client"
	"github.com/tandem-actors/tandem/internal/job/runs"
)

// cancelOwner cancels all work of the owner that --by names, and waits for its end.
func (c *cancellation) cancelOwner(ctx context.Context, cmd console, n *cluster.Node) error {
	ctx, stop := context.WithTimeoutCause(ctx, cancelTimeout, c.ownerStillEnding())
	defer stop()
	stopped, err := runs.Client{Node: n, Kill: c.why.Kill}.StopOwner(ctx, c.by, c.why.Reason)
	for _, target := range stopped {
		if _, failure := fmt.Fprintf(cmd.OutOrStdout(), "canceled %s\n", strings.Map(cli.Printable, shownText(target.String()))); failure != nil {
			return errors.Join(err, failure)
		}
	}
	if err == nil {
		c.reportPaused(ctx, cmd, remote.Joined(n))
	}
	switch {
	case errors.As(err, new(*runs.SilentError)):
		return remote.ExplainRun(err)
	case errors.Is(err, cluster.ErrUnreachable):
		return cli.Errorf(cli.Unreachable, "try again in a moment; see which nodes are up with: registrar nodes", "%w", err)
	case err == nil && len(stopped) == 0:
		return c.reportNoWork(cmd)
	}
	return err
}

// cancelOwnerThrough is cancelOwner through a gateway.
func (c *cancellation) cancelOwnerThrough(ctx context.Context, cmd console, gw *client.Client) error {
	answer, err := gw.CancelOwner(ctx, c.by, c.why)
	if err != nil {
		return remote.ExplainGateway(err)
	}
	for _, id := range answer.Canceled {
		if _, err := fmt.Fprintln(cmd.OutOrStdout(), strings.Map(cli.Printable, "canceled "+id+" as "+answer.Canceller)); err != nil {
			return err
		}
	}
	c.reportPaused(ctx, cmd, remote.Through(gw))
	switch {
	case answer.Ending:
		return c.ownerStillEnding()
	case len(answer.Canceled) == 0:
		return c.reportNoWork(cmd)
	}
	return nil
}

// reportPaused names the paused schedules of the owner, so that none stops unnoticed.
func (c *cancellation) reportPaused(ctx context.Context, cmd console, to remote.Cluster) {
	ctx, stop := context.WithTimeout(ctx, askTimeout)
	defer stop()
	list, _ := to.Schedules().List(ctx, c.by) // The cancel has succeeded even if this fails.
	for _, s := range list {
		if s.Paused {
			fmt.Fprint(cmd.ErrOrStderr(), cli.Text(cli.Named("a schedule is paused; resume it with: node schedule resume ")+cli.Quote(s.Name, "--by", s.Owner)))
		}
	}
}

// reportNoWork says that nothing was canceled. It fails if --by looks like a whole token, or like a caller in a log,
// because the work that was meant may still run.
func (c *cancellation) reportNoWork(cmd console) error {
	if i := strings.IndexAny(c.by, "~@"); i > 0 {
		return cli.Errorf(cli.Usage, "give only the name: "+cli.Line("node cancel --by", c.by[:i]), "--by: no work runs under a name with %q", c.by[i:i+1])
	}
	_, err := fmt.Fprintf(cmd.ErrOrStderr(), "no work of %s runs\n", c.by)
	return err
}

func (c *cancellation) ownerStillEnding() error {
	return cli.Errorf(cli.Timeout, "end it at once with: "+cli.Line("node cancel --kill --by", c.by), "the work of %s is canceled, but has not ended yet", c.by)
}
