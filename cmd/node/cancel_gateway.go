package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/cli"
	"github.com/tandem-actors/tandem/internal/node/gateway"
	"github.com/tandem-actors/tandem/internal/node/gateway/client"
	"github.com/tandem-actors/tandem/internal/web"
	"github.com/tandem-actors/tandem/journal"
)

// cancelTimeout is how long cancel waits for a gateway, or for the end of the work.
const cancelTimeout = time.Minute

// throughGateway cancels target through a gateway, where a token proves who the canceller is.
func (c *cancellation) throughGateway(cmd *cobra.Command, target string) error {
	gw, err := client.New(c.gateway, c.name)
	if err != nil {
		return cli.Errorf(cli.Usage, "give the URL of a node with --http, like http://127.0.0.1:8080", "--gateway: %w", err)
	}
	if err := c.bearer.Equip(gw); err != nil {
		return err
	}
	ctx, stop := context.WithTimeout(cmd.Context(), cancelTimeout)
	defer stop()
	if c.by != "" {
		return c.cancelOwnerThrough(ctx, cmd, gw)
	}
	answer, err := gw.CancelActor(ctx, target, c.all, c.why)
	// The target is no actor, or the token may not cancel actors. It may still be the id of a run or a request, which
	// its owner can cancel with fewer rights.
	if journal.IsID(target) && (codeOf(err) == cli.NotFound || codeOf(err) == cli.Permission) {
		run, failure := gw.CancelRun(ctx, target, c.why)
		switch {
		case failure == nil:
			return printRun(cmd, run)
		case errors.Is(failure, context.DeadlineExceeded): // The gateway is reachable, so the run is still ending.
			return stillEnding(target)
		case codeOf(err) == cli.Permission && codeOf(failure) != cli.NotFound:
			return explainGateway(failure)
		}
		answer, err = gw.CancelID(ctx, target, c.why)
	}
	if err != nil {
		return explainGateway(err)
	}
	text := fmt.Sprintf("canceled %s as %s", cmp.Or(strings.Join(answer.All, ", "), answer.Canceled), answer.Canceller)
	if _, err := fmt.Fprintln(cmd.OutOrStdout(), strings.Map(cli.Printable, text)); err != nil {
		return err
	}
	if answer.Ending {
		return stillEnding(target)
	}
	return printOthers(cmd, answer.Others)
}

// exitCodes maps the HTTP status of a gateway to an exit code. Other statuses mean [cli.Failed].
var exitCodes = map[int]cli.Code{
	400: cli.Usage, 401: cli.Permission, 403: cli.Permission, 404: cli.NotFound, 409: cli.Usage, 422: cli.Usage, 502: cli.Unreachable, 504: cli.Timeout,
}

// codeOf returns the exit code for a refusal of a gateway, and [cli.OK] for anything else.
func codeOf(err error) cli.Code {
	switch p, ok := errors.AsType[*web.Problem](err); {
	case !ok:
		return cli.OK
	case p.Code == gateway.CodeInDoubt:
		return cli.Unreachable
	default:
		return cmp.Or(exitCodes[p.Status], cli.Failed)
	}
}

// explainGateway gives an error of a gateway's client an exit code and a hint.
func explainGateway(err error) error {
	p, ok := errors.AsType[*web.Problem](err)
	switch known := cli.AboutKeys(err); {
	case known != nil:
		return known
	case !ok:
		return cli.Errorf(cli.Unreachable, "give --gateway the URL of a node that runs with --http", "%w", err)
	case p.Code == "token":
		p.Hint = "give --token-file or $TANDEM_TOKEN_FILE a file with your token"
	}
	return cli.Errorf(codeOf(err), p.Hint, "%w", err)
}
