package node

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/remote"
	"github.com/tandem-actors/tandem/internal/gateway"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/journal"
)

// A cancellation holds the flags of cancel.
type cancellation struct {
	*connection
	why   gateway.Why
	by    string // the owner whose work is canceled, if there is no argument
	label string
	all   bool
}

func cancelCommand() *cobra.Command {
	c := new(cancellation)
	cmd := &cobra.Command{
		Use:   "cancel NAME | ID... | LABEL | --by OWNER",
		Short: "Cancel an actor, jobs, runs, a batch, or all work of an owner",
		Long: `Cancel the actor of that name, or what has that id. Everyone involved is told who
canceled it and why.

An ID is that of a job, as "node ps", "node explain" and errors show it; its last eight
digits are enough. Only that job ends, on whatever node it runs or waits. The id of a run, a
batch, an attempt or an actor works, too. Several ids are canceled at once. The command waits
until the work has ended, with all of its processes, for up to a minute. If a node that may
have the id does not answer, the exit code is 5. The cancel of a run or a batch is then kept,
and takes effect when that node is back.

Runs that the work has started go on, and the command says how many. --tree cancels these,
too, with all of their descendants, also if ID itself has ended. The tree then takes no new run.

A canceled job gets time to clean up. --kill kills its processes at once, also if the job
is cleaning up after an earlier cancel.

With a NAME, all tasks of the actor end, and it is gone until its node restarts. If several
actors have the name, the newest is canceled, or with --all each of them. A name has
priority over an id.

` + labelHelp + `
A name has priority over a label, too, even if the actor of these runs is down. So scripts
should use --label. With it, --by takes the label of another owner.

With --by alone, all requests and runs that were started under that name end, on all nodes,
also those that wait. alice includes alice/bob. Use it after you have revoked a token.
It also pauses the schedules of that owner.

Others see the name of --as as the canceller, or through a gateway the name that your token
proves.`,
		Example: `  node cancel 3f2a91c4 --reason "too expensive"
  node cancel 3f2a91c4 77b0d2e1 --kill
  node cancel 3f2a91c4 --tree
  node cancel echo --all
  node cancel --label nightly
  node cancel --by alice --reason "token revoked"
  node cancel 3f2a91c4 --gateway https://tandem.example.com --token-file alice.token`,
		Args: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("by") || cmd.Flags().Changed("label") {
				return cli.Args()(cmd, args)
			}
			return someArgs("NAME|ID")(cmd, args)
		},
		RunE: c.run,
	}
	c.connection = addConnection(cmd)
	cmd.Flags().BoolVar(&c.all, "all", false, "cancel all actors of that name, on all nodes")
	cmd.Flags().BoolVar(&c.why.Tree, "tree", false, "also cancel all runs that the job or run with that ID has started, and theirs")
	cmd.Flags().StringVar(&c.by, "by", "", "cancel all work of this `OWNER`, such as the name of a token (default: none)")
	cmd.Flags().StringVar(&c.label, "label", "", "cancel your runs with this `TEXT` as their label (default: none)")
	cmd.Flags().BoolVar(&c.why.Kill, "kill", false, "kill the processes of the work at once, without time to clean up")
	cmd.Flags().StringVar(&c.why.Reason, "reason", "", "why; shown to everyone who is told of the cancel")
	return cmd
}

func (c *cancellation) run(cmd *cobra.Command, targets []string) error {
	what := "NAME"
	isByID := len(targets) > 0 && !c.all && journal.IsID(targets[0])
	switch {
	case c.why.Tree && !isByID:
		return cli.Errorf(cli.Usage, "give an id, without --all, --by and --label; node ps lists the ids", "--tree is only for the id of a job or a run")
	case cmd.Flags().Changed("label"):
		return c.cancelByFlag(cmd)
	case len(targets) == 0 && c.by == "":
		return cli.Errorf(cli.Usage, "give the name of a token, like --by alice", "--by: empty")
	case c.by != "" && c.all:
		return cli.Errorf(cli.Usage, "leave out --all: --by cancels all work of the owner", "both --by and --all")
	case c.by != "":
		what, targets = "--by", []string{c.by}
	}
	for _, target := range targets {
		if err := errors.Join(cli.CheckNames("--as", c.name, c.realm), cli.CheckNames(what, target, c.realm)); err != nil {
			return err
		}
		// Otherwise the words of a reason without quotes would cancel actors.
		if len(targets) > 1 && !journal.IsID(target) {
			return cli.Errorf(cli.Usage, "give one name, or several ids", "%.64q is not an id", target)
		}
	}
	if usesGateway, err := c.usesGateway(cmd); err != nil {
		return err
	} else if usesGateway {
		return c.throughGateway(cmd, targets)
	}
	return c.withNode(cmd, "node-cancel", func(ctx context.Context, n *cluster.Node) error {
		if c.by != "" {
			return c.cancelOwner(ctx, cmd, n)
		}
		err := cancelEach(cmd, targets, func(out console, target string) error { return c.cancelTarget(ctx, out, n, target) })
		err = c.orLabel(ctx, cmd, remote.Joined(n), targets, err)
		return c.orHost(ctx, remote.Joined(n), targets, err, func(host string) error { return c.cancelTarget(ctx, cmd, n, host) })
	})
}

// cancelTarget cancels the actor of that name, or what has that id.
func (c *cancellation) cancelTarget(ctx context.Context, cmd console, n *cluster.Node, target string) error {
	if c.why.Tree {
		return c.cancelID(ctx, cmd, n, target)
	}
	// A target that looks like an id is one only if no actor has that name.
	if journal.IsID(target) {
		if _, err := n.Find(ctx, target); errors.Is(err, cluster.ErrNotFound) {
			return c.cancelID(ctx, cmd, n, target)
		}
	}
	if c.all {
		return cancelAll(ctx, cmd, n, target, c.why.Cause())
	}
	p, err := cancel(ctx, n, target, c.why.Cause())
	if err != nil {
		return err
	}
	if _, err := fmt.Fprintf(cmd.OutOrStdout(), "canceled %s\n", actorname.InText(p.String())); err != nil {
		return err
	}
	ctx, stop := context.WithTimeout(ctx, countTimeout)
	defer stop()
	others, _ := n.FindAll(ctx, target)
	return printOthers(cmd, len(others))
}

// cancel cancels the newest actor of that name.
func cancel(ctx context.Context, n *cluster.Node, name string, cause error) (*cluster.Portal, error) {
	p, err := find(ctx, n, name)
	if err != nil {
		return nil, err
	}
	return p, explainGone(p.Cancel(ctx, cause))
}

// cancelAll cancels all actors of that name.
func cancelAll(ctx context.Context, cmd console, n *cluster.Node, name string, cause error) error {
	// find reports an unreachable registrar. explainGone below would take that error for an actor that has ended.
	if _, err := find(ctx, n, name); err != nil {
		return err
	}
	canceled, err := n.CancelAll(ctx, name, cause)
	for _, p := range canceled {
		if _, failure := fmt.Fprintf(cmd.OutOrStdout(), "canceled %s\n", actorname.InText(p.String())); failure != nil {
			return errors.Join(err, failure)
		}
	}
	return explainGone(err)
}

// cancelID cancels what has that id, and waits for its end.
func (c *cancellation) cancelID(ctx context.Context, cmd console, n *cluster.Node, id string) error {
	ctx, stop := context.WithTimeoutCause(ctx, cancelTimeout, c.stillEnding(id))
	defer stop()
	stopped, err := runs.Client{Node: n, Kill: c.why.Kill, Me: job.Owner(n.ID().Name)}.Stop(ctx, runs.Order{ID: id, Reason: c.why.Reason, Tree: c.why.Tree})
	switch {
	case err == nil:
		return c.printStopped(cmd, id, stopped)
	case c.why.Tree && job.CodeOf(err, identity.ActorID{}) == job.CodeArgument:
		return notATree(err)
	case stopped.Kind != "", errors.As(err, new(*journal.AmbiguousError)):
		return remote.ExplainRun(err)
	case errors.Is(err, cluster.ErrNotFound):
		return unknownID(id, err)
	case errors.Is(err, cluster.ErrUnreachable):
		return cli.Errorf(cli.Unreachable, "try again in a moment; see which nodes are up with: registrar nodes", "%w", err)
	}
	return err
}

// printStopped prints what the cancel of id has stopped.
func (c *cancellation) printStopped(cmd console, id string, stopped runs.Stopped) error {
	if stopped.IsEnding {
		return c.stillEnding(id)
	}
	_, err := fmt.Fprintln(cmd.OutOrStdout(), strings.Map(cli.Printable, stopped.String()))
	if stopped.GoOn > 0 {
		fmt.Fprintln(cmd.ErrOrStderr(), cli.Named("cancel them, too, with: node cancel --tree"), id)
	}
	return err
}

// stillEnding returns the error for work that takes too long to end after its cancel.
func (c *cancellation) stillEnding(id string) error {
	return cli.Errorf(cli.Timeout, c.hintKill(id), "%s is canceled, but has not ended yet", id)
}

// hintKill says how to end the same work at once.
func (c *cancellation) hintKill(id string) string {
	if c.why.Tree {
		id += " --tree"
	}
	return "end it at once with: node cancel " + id + " --kill"
}

// notATree returns the error for --tree with the id of a batch or an actor.
func notATree(err error) error { return cli.Errorf(cli.Usage, "leave out --tree", "%w", err) }

// unknownID returns the error for an id that nothing has.
func unknownID(id string, err error) error {
	return unmatchedError{cli.Errorf(cli.NotFound, "see how it ended with: node explain "+id+"; or what runs with: node ps", "%w", err)}
}

// find returns the newest actor of that name, or else what holds the name.
func find(ctx context.Context, n *cluster.Node, name string) (*cluster.Portal, error) {
	p, err := n.FindHolder(ctx, name)
	if errors.Is(err, cluster.ErrNotFound) {
		return nil, unmatchedError{cli.Errorf(cli.NotFound, remote.HintNear(ctx, n, name, "node cancel"), "%w", err)}
	}
	return p, err
}

// explainGone adds an exit code and a hint to err if the actor, or its node, has ended since it was found.
func explainGone(err error) error {
	if errors.Is(err, cluster.ErrNotFound) || errors.Is(err, cluster.ErrUnreachable) {
		return cli.Errorf(cli.NotFound, remote.HintNames, "%w", err)
	}
	return err
}

// countTimeout limits the time for counting the other actors of a name, so that a silent node cannot delay the command.
const countTimeout = time.Second

// printOthers tells the user if other actors have the name of the one that was canceled.
func printOthers(cmd console, others int) (err error) {
	switch others {
	case 0:
	case 1:
		_, err = fmt.Fprintln(cmd.ErrOrStderr(), "1 more actor of that name goes on; --all cancels it too")
	default:
		_, err = fmt.Fprintf(cmd.ErrOrStderr(), "%d more actors of that name go on; --all cancels them too\n", others)
	}
	return err
}
