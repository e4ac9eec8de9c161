package saved

import (
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/base/address"
	"github.com/tandem-actors/tandem/internal/base/usertext"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/user/logins"
)

// Commands returns the commands that list, choose and remove saved clusters.
func Commands() cli.Commands {
	return cli.Commands{"clusters": clustersCommand, "use": useCommand, "logout": logoutCommand}
}

func clustersCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "clusters",
		Short: "List the saved clusters, and the local one",
		Long: `List the clusters that "tandem login" has saved, and the local cluster while it runs.
A star marks the one that commands use when no flag or variable names another.`,
		Args: cli.Args(),
	}
	out := cli.AddOutput(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		list, err := listClusters()
		if err != nil {
			return err
		}
		if !out.ForPrograms() {
			printOverride(cmd, "")
		}
		return out.Print(cmd.OutOrStdout(), list)
	}
	return cmd
}

func useCommand() *cobra.Command {
	return &cobra.Command{
		Use:               "use NAME",
		Short:             "Make a saved cluster the current one",
		Long:              "Make a saved cluster the one that commands and clients use, unless a local cluster runs.",
		Args:              cli.Args("NAME"),
		ValidArgsFunction: completeNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			if args[0] == logins.LocalName {
				return cli.Errorf(cli.Usage, "give the name of a saved cluster", "the local cluster is used whenever it runs")
			}
			err := logins.Update(func(all *logins.Saved) error {
				_, err := all.Find(args[0])
				all.Current = args[0]
				return err
			})
			if err == nil {
				PrintCurrent(cmd, args[0])
			}
			return err
		},
	}
}

func logoutCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "logout [NAME]",
		Short: "Remove a saved cluster and its token from this machine",
		Long: `Remove a saved cluster, by default the current one, and its token from this machine.
The token stays valid; "tandem token revoke" on a server ends that.`,
		Args:              cli.OptionalArg("NAME"),
		ValidArgsFunction: completeNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			var name string
			err := logins.Update(func(all *logins.Saved) error {
				if name = append(args, all.Current)[0]; name == "" {
					return cli.Errorf(cli.NotFound, "see the names with: tandem clusters", "there is no current cluster")
				}
				c, err := all.Find(name)
				c.ForgetLearned()
				delete(all.Clusters, name)
				if all.Current == name {
					all.Current = ""
				}
				return err
			})
			if err == nil {
				_, err = fmt.Fprintf(cmd.OutOrStdout(), "removed the saved cluster %s\n", name)
			}
			return err
		},
	}
}

// PrintCurrent says that name is the current cluster, and what keeps commands from using it.
func PrintCurrent(cmd *cobra.Command, name string) {
	fmt.Fprintf(cmd.OutOrStdout(), "the current cluster is %s\n", name)
	printOverride(cmd, name)
}

// printOverride prints a note if a variable stands before the saved clusters. If name is not empty, it also does so if
// commands would use another cluster than that.
func printOverride(cmd *cobra.Command, name string) {
	if variables := AddressVars(); len(variables) > 0 {
		fmt.Fprintf(cmd.ErrOrStderr(), "note: while $%s is set, commands use no saved cluster\n", variables[0])
		return
	}
	if c, err := choose(usertext.Env(useVar)); name != "" && err == nil && c.name != name {
		fmt.Fprintf(cmd.ErrOrStderr(), "note: for now, commands use the cluster %s, unless they have --%s %s\n", c.name, useFlag, name)
	}
}

func completeNames(*cobra.Command, []string, string) ([]cobra.Completion, cobra.ShellCompDirective) {
	list, _ := listClusters() // A failure only leaves it without any.
	return cli.CompleteWith(slices.Collect(list.Names())), cobra.ShellCompDirectiveNoFileComp
}

// A clusterList is the output of the command clusters. It has no tokens.
type clusterList struct {
	API      string       `json:"api"`
	Clusters []clusterRow `json:"clusters"`
}

type clusterRow struct {
	Name       string   `json:"name"`
	IsUsed     bool     `json:"used"`
	Gateway    string   `json:"gateway"`
	Registrars []string `json:"registrars"`
}

func listClusters() (clusterList, error) {
	list := clusterList{API: cli.API, Clusters: []clusterRow{}}
	all, err := logins.Load()
	if err != nil {
		return list, err
	}
	if l, ok, _ := logins.RunningLocal(); ok { // Commands report a damaged file.
		all.Clusters[logins.LocalName] = l.Cluster
	}
	used, _ := choose(usertext.Env(useVar)) // After an error, none is used.
	for _, name := range slices.Sorted(maps.Keys(all.Clusters)) {
		c := all.Clusters[name]
		list.Clusters = append(list.Clusters, clusterRow{name, name == used.name, address.Hide(c.Gateway), append([]string{}, c.Registrars...)})
	}
	return list, nil
}

// Table has a line for each cluster.
func (l clusterList) Table() cli.Table {
	t := cli.Table{Header: []string{"NAME", "USED", "GATEWAY", "DASHBOARD"}}
	for _, c := range l.Clusters {
		star := ""
		if c.IsUsed {
			star = "*"
		}
		t.Rows = append(t.Rows, []string{c.Name, star, c.Gateway, strings.Join(c.Registrars, " ")})
	}
	return t
}

// Names returns the names of the clusters.
func (l clusterList) Names() iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, c := range l.Clusters {
			if !yield(c.Name) {
				return
			}
		}
	}
}
