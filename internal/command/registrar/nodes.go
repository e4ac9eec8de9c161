package registrar

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
)

func nodesCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "nodes",
		Short: "List nodes, with suspect and recently evicted ones",
		Long: `List nodes, with suspect and recently evicted ones. A node gets a new uuid each
time it starts. A draining node takes no new work; in JSON and YAML, its state is
"up" and "draining" is true.

-o wide also asks the nodes to which others they are connected directly, without NATS.`,
	}
	a := addAsker(cmd, defaultTimeout)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		var running httpapi.Contexts
		isWide := cmd.Flag("output").Value.String() == "wide"
		list, err := askFresh(cmd.Context(), a, func(ctx context.Context, c *httpapi.Client) (httpapi.Nodes, error) {
			list, err := c.Nodes(ctx)
			if err == nil && isWide {
				running, _ = c.Contexts(ctx, true) // Slow nodes must not make the list fail.
			}
			return list, err
		})
		if err != nil {
			return err
		}
		if isWide {
			return a.show(list.Head, wideNodes{nodes(list), running.Direct})
		}
		return a.show(list.Head, nodes(list))
	}
	return cmd
}

func membersCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "members",
		Short: "List the registrars of the cluster",
		Long:  "List the registrars of the cluster that are alive. A note says how many others do not answer.",
	}
	a := addAsker(cmd, defaultTimeout)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		list, err := askFresh(cmd.Context(), a, func(ctx context.Context, c *httpapi.Client) (httpapi.Registrars, error) { return c.Registrars(ctx) })
		if err != nil {
			return err
		}
		if err := a.show(list.Head, members(list)); err != nil {
			return err
		}
		if gone := list.Known - len(list.Registrars); gone > 0 {
			a.warn("%d more registrars do not answer", gone)
		}
		return nil
	}
	return cmd
}
