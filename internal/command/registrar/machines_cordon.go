package registrar

import (
	"cmp"
	"context"
	"iter"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
	"github.com/tandem-actors/tandem/internal/registrar/machines"
)

// A cordoning holds the flags of machines cordon or uncordon.
type cordoning struct {
	*asker
	isOn   bool
	reason string
}

func cordonCommand() *cobra.Command {
	return addCordoning(true, &cobra.Command{
		Use:   "cordon NAME|ID...",
		Short: "Close machines to new work",
		Long: `The pools of each machine take no new work until "tandem machines uncordon", also after a
restart. Running work goes on. Calls, queued runs and new entities go to other machines,
or wait.

This needs a token with the scope admin. It exits with 5 if a server or a node has not
confirmed the change. The servers keep telling them.`,
		Example: `  tandem machines cordon gpu-3 --reason "new driver"`,
	})
}

func uncordonCommand() *cobra.Command {
	return addCordoning(false, &cobra.Command{
		Use:     "uncordon NAME|ID...",
		Short:   "Open machines to new work again",
		Long:    `Undo "tandem machines cordon". This needs a token with the scope admin.`,
		Example: `  tandem machines uncordon gpu-3`,
	})
}

func addCordoning(isOn bool, cmd *cobra.Command) *cobra.Command {
	c := &cordoning{asker: addAsker(cmd, changeTimeout), isOn: isOn}
	cmd.Flags().StringVar(&c.reason, "reason", "", "the reason, which everyone can see")
	cmd.Args = cobra.ArbitraryArgs
	cmd.ValidArgsFunction = completeMachines(c.asker)
	cmd.RunE = c.run
	return cmd
}

func (c *cordoning) run(cmd *cobra.Command, names []string) error {
	switch {
	case len(names) == 0:
		return cli.Errorf(cli.Usage, hintMachines, "missing NAME")
	case len(c.reason) > identity.MaxName:
		return cli.Errorf(cli.Usage, "shorten it", "--reason: more than %d bytes", identity.MaxName)
	}
	ids, err := c.choose(cmd.Context(), names)
	if err != nil {
		return err
	}
	done := cordonedMachines{API: cli.API}
	var failure error
	for _, id := range ids {
		m, err := ask(cmd.Context(), c.asker, func(ctx context.Context, at *httpapi.Client) (httpapi.CordonedMachine, error) {
			return at.SetCordon(ctx, id, c.isOn, httpapi.CordonRequest{Reason: c.reason, By: cli.Me()})
		})
		if err != nil {
			failure = explainServer(err)
			break
		}
		done.Machines = append(done.Machines, m.Cordoned)
		failure = cmp.Or(failure, checkCordon(&m.Cordoned, cmd.Name()))
	}
	if len(done.Machines) == 0 {
		return failure
	}
	return cmp.Or(c.out.Print(cmd.OutOrStdout(), done), failure)
}

// choose returns the ids of the machines with these names.
func (c *cordoning) choose(ctx context.Context, names []string) (ids []string, _ error) {
	list, err := listMachines(ctx, c.asker)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		m, err := findMachine(list.Machines, name)
		if err != nil {
			return nil, err
		}
		if m.Key != machines.OwnKey {
			const hint = "remove the pools from its settings, or stop it with: tandem drain NAME"
			return nil, cli.Errorf(cli.Usage, hint, "nothing was changed: %s has the %s key, and a cordon needs a machine with its own", m.Name, m.Key)
		}
		ids = append(ids, m.ID)
	}
	return ids, nil
}

// checkCordon returns an error if the cordon or uncordon, which verb names, may not be in effect.
func checkCordon(m *machines.Cordoned, verb string) error {
	const saved = "the %s of %s is saved, but "
	switch {
	case len(m.Unconfirmed) > 0 && m.Cordon != nil:
		const hint = "see: tandem machines; or stop that node with: tandem drain NAME"
		return cli.Errorf(cli.Unreachable, hint, saved+"its node %s has not confirmed it, and may take work", verb, m.Name, m.Unconfirmed[0].Name)
	case len(m.Unconfirmed) > 0, m.State == machines.Unknown:
		return cli.Errorf(cli.Unreachable, "the servers keep telling it; see: tandem machines", saved+"the machine has not confirmed it", verb, m.Name)
	case m.Untold != "":
		return cli.Errorf(cli.Unreachable, "that server learns of it when it is up to date and can talk to another", saved+"%s", verb, m.Name, m.Untold)
	}
	return nil
}

// cordonedMachines prints the answers to cordons and uncordons.
type cordonedMachines struct {
	API      string              `json:"api"`
	Machines []machines.Cordoned `json:"machines"`
}

// Table has a line for each machine.
func (c cordonedMachines) Table() cli.Table {
	table := cli.Table{Header: []string{"NAME", "STATE", "ID"}}
	for _, m := range c.Machines {
		table.Rows = append(table.Rows, []string{m.Name, machineState(&m.Machine), m.ID})
	}
	return table
}

// Names returns the names of the machines.
func (c cordonedMachines) Names() iter.Seq[string] {
	return namesOf(c.Machines, func(m machines.Cordoned) string { return m.Name })
}
