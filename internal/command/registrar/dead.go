package registrar

import (
	"context"
	"errors"
	"iter"
	"net/http"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
)

func declareDeadCommand() *cobra.Command {
	var d httpapi.Declaration
	cmd := &cobra.Command{
		Use:   "declare-dead --node NAME|UUID --reason WHY",
		Short: "End the runs of a silent node that is gone for good",
		Long: `Declare a silent node dead. Its runs, whose state is unknown, become lost.
"tandem wait" then returns, and repeating a batch runs their jobs again.

Without this command, a run is settled when its machine is back, or after its
lease or its timeout; "tandem queue" says when. Make sure that the machine is off:
a node that is only cut off goes on with its running work. If the node answers,
nothing changes. If it later reports that a run had ended, that end counts.

If the cluster has keys, this needs a token with the scope admin. Without keys,
it works only on the host of the registrar.`,
		Example: `  registrar declare-dead --node node-3 --reason "its machine was deleted"`,
	}
	cmd.Flags().StringVar(&d.Node, "node", "", "name or uuid of the node")
	cmd.Flags().StringVar(&d.Reason, "reason", "", "the reason, which everyone can see")
	a := addAsker(cmd, changeTimeout)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if d.Node == "" || d.Reason == "" || len(d.Reason) > identity.MaxName {
			return cli.Errorf(cli.Usage, "usage: registrar "+cmd.Use, "--node and --reason are needed, and a reason of at most %d bytes", identity.MaxName)
		}
		return a.declareDead(cmd.Context(), d)
	}
	return cmd
}

// declareDead has a registrar end the runs of a silent node as lost, and prints the result.
func (a *asker) declareDead(ctx context.Context, d httpapi.Declaration) error {
	d.By = operator()
	result, err := ask(ctx, a, func(ctx context.Context, c *httpapi.Client) (httpapi.DeclaredDead, error) {
		return c.DeclareDead(ctx, d)
	})
	switch refusal, ok := errors.AsType[*httpapi.StatusError](err); {
	case ok && refusal.Status == http.StatusNotFound:
		return cli.Errorf(cli.NotFound, "list the runs of silent nodes with: tandem runs --state unknown", "%v", refusal)
	case ok && refusal.Status == http.StatusConflict:
		return cli.Errorf(cli.Failed, "nothing was changed; stop a live node with: tandem drain NAME", "%v", refusal)
	case err != nil:
		return err
	}
	return a.out.Print(a.cmd.OutOrStdout(), declaredDead(result))
}

type declaredDead httpapi.DeclaredDead

// Table describes the dead node.
func (d declaredDead) Table() cli.Table {
	return cli.Table{Header: []string{"DEAD", "LOST RUNS", "UUID"}, Rows: [][]string{{d.Node.Name, strconv.Itoa(d.Lost), d.Node.UUID.String()}}}
}

// Names returns the name of the node.
func (d declaredDead) Names() iter.Seq[string] { return cli.One(d.Node.Name) }
