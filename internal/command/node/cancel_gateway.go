package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/remote"
	"github.com/tandem-actors/tandem/internal/gateway"
	"github.com/tandem-actors/tandem/internal/gateway/client"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/journal"
)

// cancelTimeout is how long cancel waits for a gateway, or for the end of the work.
const cancelTimeout = time.Minute

// throughGateway cancels targets through a gateway, where a token proves who the canceller is.
func (c *cancellation) throughGateway(cmd *cobra.Command, targets []string) error {
	gw, err := c.client()
	if err != nil {
		return err
	}
	defer gw.Close()
	err = cancelEach(cmd, targets, func(out console, target string) error {
		ctx, stop := context.WithTimeout(cmd.Context(), cancelTimeout)
		defer stop()
		if c.by != "" {
			return c.cancelOwnerThrough(ctx, out, gw)
		}
		return c.cancelThrough(ctx, out, gw, target)
	})
	err = c.orLabel(cmd.Context(), cmd, remote.Through(gw), targets, err)
	return c.orHost(cmd.Context(), remote.Through(gw), targets, err, func(host string) error {
		ctx, stop := context.WithTimeout(cmd.Context(), cancelTimeout)
		defer stop()
		return c.cancelThrough(ctx, cmd, gw, host)
	})
}

// cancelThrough cancels the actor of that name, or what has that id.
func (c *cancellation) cancelThrough(ctx context.Context, cmd console, gw *client.Client, target string) error {
	if c.why.Tree {
		return c.cancelIDThrough(ctx, cmd, gw, target)
	}
	answer, err := gw.CancelActor(ctx, target, c.all, c.why)
	// The target is no name, or the token may not cancel actors. It may still be the id of work, which its owner can
	// cancel with fewer rights.
	if code := remote.GatewayCode(err); code == cli.NotFound || code == cli.Permission {
		if !journal.IsID(target) {
			return unmatchedError{remote.ExplainGateway(err)}
		}
		return c.cancelIDThrough(ctx, cmd, gw, target)
	}
	if err != nil {
		return remote.ExplainGateway(err)
	}
	if err := printCanceled(cmd, &answer); err != nil {
		return err
	}
	return printOthers(cmd, answer.Others)
}

// cancelIDThrough is cancelID through a gateway.
func (c *cancellation) cancelIDThrough(ctx context.Context, cmd console, gw *client.Client, id string) error {
	answer, err := gw.CancelRun(ctx, id, c.why)
	if p, ok := errors.AsType[*web.Problem](err); ok && c.why.Tree && job.Code(p.Code) == job.CodeArgument {
		return notATree(err)
	}
	switch code := remote.GatewayCode(err); {
	case err == nil:
		return c.printStopped(cmd, id, answer.Result())
	case gateway.IsEnding(err):
		return c.stillEnding(id)
	case errors.Is(err, context.DeadlineExceeded): // The gateway answers only when the work has ended.
		return cli.Errorf(cli.Timeout, c.hintKill(id), "%s has not ended yet, or the gateway does not answer", id)
	case code == cli.NotFound:
		return unknownID(id, err)
	}
	return remote.ExplainGateway(err)
}

// printCanceled prints what a gateway has canceled, and in whose name.
func printCanceled(cmd console, answer *gateway.Canceled) error {
	text := fmt.Sprintf("canceled %s as %s", cmp.Or(strings.Join(answer.All, ", "), answer.Canceled), answer.Canceller)
	_, err := fmt.Fprintln(cmd.OutOrStdout(), strings.Map(cli.Printable, actorname.InText(text)))
	return err
}
