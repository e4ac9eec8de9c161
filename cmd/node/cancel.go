package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/cli"
	"github.com/tandem-actors/tandem/internal/node/runs"
	"github.com/tandem-actors/tandem/journal"
)

// A cancellation holds the flags of cancel.
type cancellation struct {
	*member
	reason, gateway string
	all             bool
	bearer          *cli.Bearer
}

func cancelCommand() *cobra.Command {
	c := new(cancellation)
	cmd := &cobra.Command{
		Use:   "cancel NAME|ID",
		Short: "Cancel an actor, or one job or run by its id",
		Long: `Cancel the actor of that name, or what has that id. Everyone involved is told who
canceled it and why.

An ID is that of a single job, as "node top", "node explain", logs and errors show it; its
last eight digits are enough. Only that job ends, on whatever node it runs. An actor's id
works, too, and so does that of a run. For a run, the command waits until it has ended.

With a NAME, all tasks of the actor end, and it is gone until its node restarts. If several
actors have the name, the newest is canceled, or with --all each of them. A name stands
before an id.

Without --gateway, the command joins the cluster and claims the name of --as. With it, you
need only a token, and others see the name that the token proves.`,
		Example: `  node cancel 3f2a91c4 --reason "too expensive"
  node cancel echo --all
  node cancel 3f2a91c4 --gateway https://tandem.example.com --token-file alice.token`,
		Args: cli.Args("NAME|ID"),
		RunE: c.run,
	}
	c.member = addMember(cmd)
	c.addAs(cmd)
	c.bearer = cli.AddTokenFile(cmd, &c.keys)
	cmd.Flags().BoolVar(&c.all, "all", false, "cancel all actors of that name, on all nodes")
	cmd.Flags().StringVar(&c.reason, "reason", "", "why; shown to everyone who is told of the cancel")
	cmd.Flags().StringVar(&c.gateway, "gateway", "", "cancel through the gateway at this `URL`, in the name that your token proves (default: join the cluster)")
	return cmd
}

func (c *cancellation) run(cmd *cobra.Command, args []string) error {
	target := args[0]
	switch err := errors.Join(cli.CheckNames("--as", c.name, c.realm), cli.CheckNames("NAME", target, c.realm)); {
	case err != nil:
		return err
	case cmd.Flags().Changed("gateway"):
		return c.throughGateway(cmd, target)
	case cmd.Flags().Changed("token-file"):
		return cli.Errorf(cli.Usage, "add --gateway URL", "--token-file: only gateways check tokens")
	}
	return c.visit(cmd, "node-cancel", func(ctx context.Context, n *cluster.Node) error {
		if journal.IsID(target) {
			if _, err := n.Find(ctx, target); errors.Is(err, cluster.ErrNotFound) {
				return cancelID(ctx, cmd, n, target, c.reason)
			}
		}
		if c.all {
			return cancelAll(ctx, cmd, n, target, c.reason)
		}
		p, err := cancel(ctx, n, target, c.reason)
		if err != nil {
			return err
		}
		if _, err := fmt.Fprintf(cmd.OutOrStdout(), "canceled %v\n", p); err != nil {
			return err
		}
		ctx, stop := context.WithTimeout(ctx, countTimeout)
		defer stop()
		others, _ := n.FindAll(ctx, target)
		return tellOthers(cmd, len(others))
	})
}

const hintNames = "list all actors with: registrar list"

// cancel cancels the newest actor of that name.
func cancel(ctx context.Context, n *cluster.Node, name, reason string) (*cluster.Portal, error) {
	p, err := find(ctx, n, name)
	if err != nil {
		return nil, err
	}
	return p, ended(p.Cancel(ctx, causeOf(reason)))
}

// cancelAll cancels all actors of that name.
func cancelAll(ctx context.Context, cmd *cobra.Command, n *cluster.Node, name, reason string) error {
	if _, err := find(ctx, n, name); err != nil { // It fails if no registrar is reachable, so CancelAll does not fail for that.
		return err
	}
	canceled, err := n.CancelAll(ctx, name, causeOf(reason))
	for _, p := range canceled {
		if _, failure := fmt.Fprintf(cmd.OutOrStdout(), "canceled %v\n", p); failure != nil {
			return errors.Join(err, failure)
		}
	}
	return ended(err)
}

// cancelID cancels what has that id.
func cancelID(ctx context.Context, cmd *cobra.Command, n *cluster.Node, id, reason string) error {
	client := runs.Client{Node: n}
	if list, _ := client.List(ctx, journal.RunQuery{ID: id, Limit: 2}); len(list.Runs) == 1 { // CancelID says what else is wrong.
		ctx, stop := context.WithTimeout(ctx, cancelTimeout)
		defer stop()
		run, err := client.Cancel(ctx, list.Runs[0], reason)
		if err != nil {
			return explainRun(err)
		}
		return tellRun(cmd, run)
	}
	canceled, err := n.CancelID(ctx, id, causeOf(reason))
	for _, target := range canceled {
		if _, failure := fmt.Fprintf(cmd.OutOrStdout(), "canceled %s\n", strings.Map(cli.Printable, target.String())); failure != nil {
			return errors.Join(err, failure)
		}
	}
	switch _, several := errors.AsType[*journal.AmbiguousError](err); {
	case several:
		return cli.Errorf(cli.Usage, hintDigits, "%w", err)
	case errors.Is(err, cluster.ErrNotFound):
		return cli.Errorf(cli.NotFound, "see how it ended with: node explain "+id+"; or what runs with: node top", "%w", err)
	case errors.Is(err, cluster.ErrUnreachable):
		return cli.Errorf(cli.Unreachable, "registrars of earlier releases cannot; cancel its whole actor by name, or upgrade them", "%w", err)
	}
	return err
}

// tellRun prints how a run has ended.
func tellRun(cmd *cobra.Command, run journal.Run) error {
	verdict := run.Verdict()
	if run.State != journal.RunCanceled {
		verdict = "had ended already: " + verdict
	}
	_, err := fmt.Fprintf(cmd.OutOrStdout(), "run %s %s\n", journal.Short(run.ID), strings.Map(cli.Printable, verdict))
	return err
}

// find returns the newest actor of that name.
func find(ctx context.Context, n *cluster.Node, name string) (*cluster.Portal, error) {
	p, err := n.Find(ctx, name)
	if errors.Is(err, cluster.ErrNotFound) {
		return nil, cli.Errorf(cli.NotFound, hintNear(ctx, n, name, "node cancel"), "%w", err)
	}
	return p, err
}

// nearTime bounds the search for names that are like a misspelled one.
const nearTime = 300 * time.Millisecond

// hintNear returns a hint for a name that no actor has: command with the name that was probably meant.
func hintNear(ctx context.Context, n *cluster.Node, name, command string) string {
	ctx, stop := context.WithTimeout(ctx, nearTime)
	defer stop()
	names, _ := n.Names(ctx) // They are only a help.
	if near := cli.Nearest(name, names); near != "" && near != name {
		return "did you mean " + cli.Line(command, near) + "? or " + hintNames
	}
	return hintNames
}

// ended returns err with an exit code if it says that an actor, or its node, has ended since it was
// found.
func ended(err error) error {
	if errors.Is(err, cluster.ErrNotFound) || errors.Is(err, cluster.ErrUnreachable) {
		return cli.Errorf(cli.NotFound, hintNames, "%w", err)
	}
	return err
}

// causeOf returns nil if there is no reason.
func causeOf(reason string) error {
	if reason == "" {
		return nil
	}
	return errors.New(reason)
}

// countTimeout is how long it may take to count the other actors of a name. Nodes that do not answer take longer.
const countTimeout = time.Second

// tellOthers tells the user if other actors have the name of the one that was canceled.
func tellOthers(cmd *cobra.Command, others int) (err error) {
	switch others {
	case 0:
	case 1:
		_, err = fmt.Fprintln(cmd.ErrOrStderr(), "1 more actor of that name goes on; --all cancels it too")
	default:
		_, err = fmt.Fprintf(cmd.ErrOrStderr(), "%d more actors of that name go on; --all cancels them too\n", others)
	}
	return err
}
