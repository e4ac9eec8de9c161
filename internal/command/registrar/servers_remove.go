package registrar

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
)

// serversTimeout leaves time to try servers that are down, first for the command and then for the server that answers.
const serversTimeout = 30 * time.Second

// A serverRemoval holds the flags of the commands that remove servers.
type serverRemoval struct {
	*asker
	reason string
}

func addServerRemoval(cmd *cobra.Command) *serverRemoval {
	r := &serverRemoval{asker: addAsker(cmd, serversTimeout)}
	cmd.Flags().StringVar(&r.reason, "reason", "", "the reason, for the log and for a removed server that starts again")
	cmd.ValidArgsFunction = func(cmd *cobra.Command, _ []string, _ string) ([]cobra.Completion, cobra.ShellCompDirective) {
		list, _ := ask(cmd.Context(), r.asker, askServers) // Without an answer, nothing is offered.
		return slices.Collect(serverList(list).Names()), cobra.ShellCompDirectiveNoFileComp
	}
	return r
}

func removeServerCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "remove NAME",
		Short: "Remove a server that has stopped for good",
		Long: `Take a server off the list, so that it no longer counts toward the majority. It must have
stopped, and a majority must be up. Work goes on, and nothing is lost.

If the server starts again, it exits. Its disk still has the keys of the cluster.
This needs a token with the scope admin.`,
		Example: `  tandem servers remove c --reason "its disk has failed"`,
		Args:    cli.Args("NAME"),
	}
	r := addServerRemoval(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return r.report(ask(cmd.Context(), r.asker, func(ctx context.Context, c *httpapi.Client) (httpapi.ServerChange, error) {
			return c.RemoveServer(ctx, httpapi.ServerRemoval{Name: args[0], MachineRemoval: r.why()})
		}))
	}
	return cmd
}

func recoverServersCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "recover SURVIVOR...",
		Short: "Go on after a majority of the servers is lost for good",
		Long: `Name all servers that are still up. The others are removed, and the survivors serve the
queue, singletons and entities again within half a minute, without a restart.

Make sure that the others are off. The command refuses if it or the survivor reaches one.
But servers that are cut off from both go on as a second cluster, and may run the same work.

What only the removed servers had is lost: the latest changes of runs, schedules, tokens
and machines. So waiting runs go on hold. With PostgreSQL, runs and schedules are safe.
This needs a token with the scope admin.`,
		Example: `  tandem servers recover a`,
		Args:    cobra.ArbitraryArgs,
	}
	r := addServerRemoval(cmd)
	cmd.RunE = func(cmd *cobra.Command, survivors []string) error {
		list, err := ask(cmd.Context(), r.asker, askServers)
		if err != nil {
			return explainServers(err)
		}
		if len(survivors) == 0 {
			return cli.Errorf(cli.Usage, cmp.Or(list.Advice, "all are up, as this shows: tandem servers"), "name the servers that survive; what only the others have will be lost")
		}
		if err := r.checkDown(cmd.Context(), list); err != nil {
			return err
		}
		return r.report(ask(cmd.Context(), r.asker, func(ctx context.Context, c *httpapi.Client) (httpapi.ServerChange, error) {
			return c.Recover(ctx, httpapi.Recovery{Survivors: survivors, MachineRemoval: r.why()})
		}))
	}
	return cmd
}

func (r *serverRemoval) why() httpapi.MachineRemoval {
	return httpapi.MachineRemoval{Reason: r.reason, By: cli.Me()}
}

// checkDown returns an error if this machine reaches a server that list shows as down. The network is then split.
func (r *serverRemoval) checkDown(ctx context.Context, list httpapi.Servers) error {
	ctx, stop := context.WithTimeout(ctx, enroll.TellTimeout)
	defer stop()
	errs := make([]error, len(list.Servers))
	var asking sync.WaitGroup
	for i, s := range list.Servers {
		if s.State == httpapi.ServerUp {
			continue
		}
		c, err := r.client("https://" + s.Address)
		if err != nil {
			continue // A plain registrar may have no address.
		}
		asking.Go(func() {
			defer c.Close()
			if status, err := c.Status(ctx); err == nil && status.Name == s.Name {
				errs[i] = cli.Errorf(cli.Failed, "stop it, or repair the network between the servers",
					"nothing was removed: %s still runs, although %s does not reach it, so there could be two majorities", s.Name, list.Registrar)
			}
		})
	}
	asking.Wait()
	return cmp.Or(errs...)
}

// report prints a change with its notes, or explains why there was none.
func (r *serverRemoval) report(done httpapi.ServerChange, err error) error {
	if err != nil {
		return explainServers(err)
	}
	err = r.out.Print(r.cmd.OutOrStdout(), serverChange(done))
	for _, note := range done.Notes {
		r.warn("%s", cli.Named(note))
	}
	return err
}

// serverChange prints a change of the list of servers.
type serverChange httpapi.ServerChange

// Table has one line.
func (c serverChange) Table() cli.Table {
	return cli.Table{Header: []string{"REMOVED", "REMAINING"}, Rows: [][]string{{strings.Join(c.Removed, ","), strings.Join(c.Servers, ",")}}}
}

// Names returns the names of the removed servers.
func (c serverChange) Names() iter.Seq[string] { return slices.Values(c.Removed) }
