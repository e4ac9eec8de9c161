package node

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/remote"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// A cancellation holds the flags of cancel.
type cancellation struct {
	*connection
	why   api.Why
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

An ID is that of a job, as "tandem ps", "tandem explain" and errors show it; its last eight
digits are enough. Only that job ends, on whatever node it runs or waits. The id of a run, a
batch, an attempt or an actor works, too. Several ids are canceled at once. The command waits
until the work has ended, with all of its processes, for up to a minute. If a node that may
have the id does not answer, the exit code is 5. The cancel of a run or a batch is then kept,
and takes effect when that node is back.

Runs that the work has started go on, and the command says how many. --tree cancels these,
too, with all of their descendants, also if ID itself has ended. The tree then takes no new run.

--chain cancels a whole chain from any of its steps: the runs that wait for ID by --after, all that
these still wait for, and their descendants. That includes the steps with --after-any.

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
		Example: `  tandem cancel 3f2a91c4 --reason "too expensive"
  tandem cancel 3f2a91c4 77b0d2e1 --kill
  tandem cancel 3f2a91c4 --tree
  tandem cancel echo --all
  tandem cancel --label nightly
  tandem cancel --by alice --reason "token revoked"
  tandem cancel 3f2a91c4 --gateway https://tandem.example.com --token-file alice.token`,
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
	cmd.Flags().BoolVar(&c.why.Chain, "chain", false, "cancel all steps of the chain that has the run with that ID, and their descendants")
	cmd.Flags().StringVar(&c.by, "by", "", "cancel all work of this `OWNER`, such as the name of a token (default: none)")
	cmd.Flags().StringVar(&c.label, "label", "", "cancel your runs with this `TEXT` as their label (default: none)")
	cmd.Flags().BoolVar(&c.why.Kill, "kill", false, "kill the processes of the work at once, without time to clean up")
	cmd.Flags().StringVar(&c.why.Reason, "reason", "", "why; shown to everyone who is told of the cancel")
	return cmd
}

func (c *cancellation) run(cmd *cobra.Command, targets []string) error {
	what := "NAME"
	isByID := len(targets) > 0 && !c.all && journal.IsID(targets[0])
	c.why.Tree = c.why.Tree || c.why.Chain
	switch {
	case c.why.Chain && !isByID:
		return cli.Errorf(cli.Usage, "give an id, without --all, --by and --label; tandem ps lists the ids", "--chain is only for the id of a run")
	case c.why.Tree && !isByID:
		return cli.Errorf(cli.Usage, "give an id, without --all, --by and --label; tandem ps lists the ids", "--tree is only for the id of a job or a run")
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
		if err := errors.Join(usererr.CheckNames("--as", c.Name, c.Realm), usererr.CheckNames(what, target, c.Realm)); err != nil {
			return err
		}
		// Otherwise the words of a reason without quotes would cancel actors.
		if len(targets) > 1 && !journal.IsID(target) {
			return cli.Errorf(cli.Usage, "give one name, or several ids", "%.64q is not an id", target)
		}
	}
	if len(targets) > 1 { // Their requests are one cancel.
		c.why.Wave = identity.New().String()
	}
	return c.withCluster(cmd, "node-cancel", func(ctx context.Context, to remote.Cluster) error {
		if c.by != "" {
			return c.cancelOwner(ctx, cmd, to)
		}
		err := cancelEach(cmd, targets, func(out console, target string) error { return c.cancelTarget(ctx, out, to, target) })
		err = c.orLabel(ctx, cmd, to, targets, err)
		return c.orHost(ctx, cmd, to, targets, err)
	})
}

// cancelTarget cancels the actor of that name. A target that looks like an id is one only if no actor has that name.
func (c *cancellation) cancelTarget(ctx context.Context, cmd console, to remote.Cluster, target string) error {
	if c.why.Tree {
		return c.cancelID(ctx, cmd, to, target)
	}
	canceled, err := to.CancelActor(ctx, target, c.all, c.why)
	if errors.Is(err, remote.ErrNoMatch) && journal.IsID(target) {
		return c.cancelID(ctx, cmd, to, target)
	}
	if err := errors.Join(err, printCanceled(cmd, canceled, actorname.InText)); err != nil {
		return err
	}
	return printOthers(cmd, canceled.Others)
}

// cancelID cancels what has that id, and waits for its end.
func (c *cancellation) cancelID(ctx context.Context, cmd console, to remote.Cluster, id string) error {
	stopped, err := to.CancelID(ctx, id, c.why)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(cmd.OutOrStdout(), strings.Map(cli.Printable, stopped.String()))
	if stopped.GoOn > 0 {
		fmt.Fprintln(cmd.ErrOrStderr(), cli.Named("cancel them, too, with: tandem cancel --tree"), id)
	}
	return err
}

// printCanceled prints a line for each thing that was canceled. show makes its description readable.
func printCanceled(cmd console, canceled remote.Canceled, show func(string) string) error {
	for _, what := range canceled.What {
		if _, err := fmt.Fprintln(cmd.OutOrStdout(), "canceled", strings.Map(cli.Printable, show(what))); err != nil {
			return err
		}
	}
	return nil
}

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
