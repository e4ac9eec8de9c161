package node

import (
	"context"
	"fmt"
	"io"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/remote"
	"github.com/tandem-actors/tandem/internal/user/weblink"
)

// links returns the dashboard of the cluster, as far as [connection.withCluster] has learned it. It must be called during
// that call, and may wait for a moment.
func (c *connection) links() weblink.Base {
	if c.findLinks == nil {
		return ""
	}
	return c.findLinks()
}

// execLinked runs job with [remote.Exec], and returns its result and the link to work that has failed. It is empty if a
// run has printed its link at its start, which it does unless the standard error of its program goes to a file or a
// pipe.
func (c *connection) execLinked(ctx context.Context, to remote.Cluster, job remote.Job) (result remote.Result, link string, err error) {
	if job.Detach || terminalOrNil(job.Stderr) != nil {
		job.Links = c.links
	}
	isRun := false
	job.OnRun = func() { isRun = true }
	result, err = remote.Exec(ctx, to, job)
	if hasSucceeded := err == nil && result.Exit.Status == 0; hasSucceeded || ctx.Err() != nil {
		return result, "", err
	}
	switch {
	case job.Unattended == 0:
		link = c.links().Explain(result.ID)
	case isRun && job.Links == nil:
		link = c.links().Run(result.ID)
	}
	return result, link, err
}

// linkFailure returns err, with which work has ended, with the link to that work. If err is only the exit status of a
// program, stderr is that of the program. Then only a terminal gets the link.
func linkFailure(stderr io.Writer, err error, link string) error {
	if cli.IsSilent(err) && terminalOrNil(stderr) != nil {
		fmt.Fprint(stderr, cli.LinkLine(link))
	}
	return cli.WithLink(err, link)
}
