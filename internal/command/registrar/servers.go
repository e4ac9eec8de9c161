package registrar

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"net/http"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
)

// ServersCommand returns the command servers, which stands at the top of tandem.
func ServersCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "servers",
		Short: "List and remove servers, or recover from their loss",
		Long: `List the servers of the cluster, or its registrars if it has no servers. This also works
without a majority.

The leader serves the queue. LAG is the number of commits by which a server's copy of the
history is behind. With PostgreSQL, servers have no copies.`,
		Args: cli.Args(),
	}
	a := addAsker(cmd, serversTimeout)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		list, err := askFresh(cmd.Context(), a, askServers)
		if err != nil {
			return explainServers(err)
		}
		err = a.show(list.Head, serverList(list))
		if list.Advice != "" {
			a.remark("%s", cli.Named(list.Advice))
		}
		return err
	}
	cmd.AddCommand(removeServerCommand(), recoverServersCommand())
	return cmd
}

func askServers(ctx context.Context, c *httpapi.Client) (httpapi.Servers, error) {
	return c.Servers(ctx)
}

// explainServers gives the refusal of a request about servers an exit code and a hint.
func explainServers(err error) error {
	e, ok := errors.AsType[*httpapi.StatusError](err)
	switch {
	case !ok:
		return err
	case e.Status == http.StatusConflict:
		return cli.Errorf(cli.Failed, "see which are up with: tandem servers", "%s", e.Detail)
	case e.Type == "urn:tandem:not-found":
		return cli.Errorf(cli.NotFound, "see their names with: tandem servers", "%s", e.Detail)
	}
	return explainServer(err)
}

// serverList prints the list of servers.
type serverList httpapi.Servers

// Table has a line for each server.
func (l serverList) Table() cli.Table {
	table := cli.Table{Header: []string{"NAME", "STATE", "ROLE", "LAG", "ADDRESS", "VERSION"}}
	for _, s := range l.Servers {
		lag := "-"
		if s.Lag != nil {
			lag = strconv.FormatUint(*s.Lag, 10)
		}
		table.Rows = append(table.Rows, []string{s.Name, s.State, cmp.Or(s.Role, "-"), lag, cmp.Or(s.Address, "-"), cmp.Or(s.Version, "-")})
	}
	return table
}

// Names returns the names of the servers.
func (l serverList) Names() iter.Seq[string] {
	return namesOf(l.Servers, func(s httpapi.ListedServer) string { return s.Name })
}

// Items returns the servers.
func (l serverList) Items() iter.Seq[any] { return items(l.Servers) }
