package registrar

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/cli/asking"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
	"github.com/tandem-actors/tandem/internal/registrar/machines"
)

const hintMachines = "see their names with: tandem machines"

// MachinesCommand returns the command machines, which stands at the top of tandem.
func MachinesCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "machines",
		Short: "List, cordon and remove the machines of a server's cluster",
		Long: `List the machines of a server's cluster, also absent ones. A pool of a Python app has
a hash of its source files, so a machine with other code stands out.

STATE also says if a machine is "cordoned" or "ephemeral". With "unconfirmed", one of its
nodes does not obey the last cordon or uncordon yet. A "clone" has joined with a copy of
another machine's key and no token, and depends on that machine.

KEY is "own" for a machine that can be removed. Nodes that have not joined with a token
have the "shared" key, and are listed only while they run.`,
		Args: cli.Args(),
	}
	a := addAsker(cmd, defaultTimeout)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		list, err := listMachines(cmd.Context(), a)
		if err != nil {
			return err
		}
		return a.show(list.Head, machineList(list))
	}
	cmd.AddCommand(cordonCommand(), uncordonCommand(), removeMachinesCommand())
	return cmd
}

func listMachines(ctx context.Context, a *asker) (httpapi.Machines, error) {
	list, err := askFresh(ctx, a, func(ctx context.Context, c *httpapi.Client) (httpapi.Machines, error) { return c.Machines(ctx) })
	return list, explainServer(err)
}

// explainServer gives a registrar's refusal the hint for requests that only a server answers. Other errors, and nil,
// stay.
func explainServer(err error) error {
	if e, ok := errors.AsType[*httpapi.StatusError](err); ok && e.Status != http.StatusServiceUnavailable {
		return asking.ExplainServer(e)
	}
	return err
}

// findMachine returns the machine that has that id or name. A server is also found without the "-server" of its node. A name
// means the machine that is up, if the others are absent. If several still match, it returns the first with a usage error.
func findMachine(all []machines.Machine, name string) (machines.Machine, error) {
	for _, matches := range []func(m *machines.Machine) bool{
		func(m *machines.Machine) bool { return m.ID == name && name != "" },
		func(m *machines.Machine) bool { return m.Name == name },
		func(m *machines.Machine) bool { return m.Key == machines.ServerKey && m.Name == name+"-server" },
	} {
		found := slices.DeleteFunc(slices.Clone(all), func(m machines.Machine) bool { return !matches(&m) })
		if slices.ContainsFunc(found, func(m machines.Machine) bool { return m.IsPresent() }) {
			found = slices.DeleteFunc(found, func(m machines.Machine) bool { return m.State == machines.Absent })
		}
		switch len(found) {
		case 0:
		case 1:
			return found[0], nil
		default:
			var ids []string
			for _, m := range found {
				ids = append(ids, cmp.Or(m.ID, "one with the shared key")+" ("+m.State+")")
			}
			return found[0], cli.Errorf(cli.Usage, "give the id of one", "%d machines are called %.64q: %s", len(found), name, strings.Join(ids, ", "))
		}
	}
	for _, m := range all {
		if slices.ContainsFunc(m.Nodes, func(n identity.NodeID) bool { return n.Name == name }) {
			const hint = "name that machine to reach all its nodes; drain one node with: tandem drain NAME"
			return m, cli.Errorf(cli.NotFound, hint, "%.64q is no machine, but a node of the machine %s", name, m.Name)
		}
	}
	return machines.Machine{}, cli.Errorf(cli.NotFound, hintMachines, "no machine is called %.64q", name)
}

// completeMachines completes the names of machines.
func completeMachines(a *asker) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, _ string) ([]cobra.Completion, cobra.ShellCompDirective) {
		list, _ := listMachines(cmd.Context(), a) // Without an answer, nothing is offered.
		return slices.Collect(machineList(list).Names()), cobra.ShellCompDirectiveNoFileComp
	}
}

// runMachine drains all nodes of a machine, also if one of them refuses.
func (d *nodeDrain) runMachine(cmd *cobra.Command, name string) error {
	how, err := d.request(cmd)
	if err != nil {
		return err
	}
	list, err := listMachines(cmd.Context(), d.asker)
	if err != nil {
		return err
	}
	m, err := findMachine(list.Machines, name)
	switch {
	case err != nil:
		return err
	case m.State == machines.Unknown:
		return cli.Errorf(cli.Degraded, "try again, or name a node with: tandem drain UUID", "%s", list.Doubt())
	case m.State == machines.Absent:
		return cli.Errorf(cli.NotFound, "to settle its runs for good, use: tandem machines remove", "%s is absent, so there is nothing to drain", m.Name)
	}
	var begun drainingNodes
	var failure error
	for _, n := range m.Nodes {
		result, err := ask(cmd.Context(), d.asker, func(ctx context.Context, c *httpapi.Client) (httpapi.DrainingNode, error) {
			return c.DrainNode(ctx, n.UUID, how)
		})
		if err != nil {
			failure = cmp.Or(failure, explainServer(explainDrain(err)))
			continue
		}
		begun.Nodes = append(begun.Nodes, result)
	}
	if len(begun.Nodes) == 0 {
		return failure
	}
	begun.API = cli.API
	if err := d.out.Print(cmd.OutOrStdout(), begun); err != nil || d.noWait {
		return cmp.Or(err, failure)
	}
	d.remark("waiting until %s has left; Ctrl-C ends only the wait", m.Name)
	for _, n := range begun.Nodes {
		failure = cmp.Or(d.awaitLeft(cmd.Context(), n), failure)
	}
	return failure
}

// drainingNodes prints the answers to the drain of a machine.
type drainingNodes struct {
	API   string                 `json:"api"`
	Nodes []httpapi.DrainingNode `json:"nodes"`
}

// Table has a line for each node.
func (d drainingNodes) Table() (table cli.Table) {
	for _, n := range d.Nodes {
		one := drainingNode(n).Table()
		table.Header, table.Rows = one.Header, append(table.Rows, one.Rows...)
	}
	return table
}

// Names returns the names of the nodes.
func (d drainingNodes) Names() iter.Seq[string] {
	return namesOf(d.Nodes, func(n httpapi.DrainingNode) string { return n.Node.Name })
}

func namesOf[T any](all []T, name func(T) string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, one := range all {
			if !yield(name(one)) {
				return
			}
		}
	}
}

// A machineList prints the machines.
type machineList httpapi.Machines

// Table has a line for each machine.
func (l machineList) Table() cli.Table {
	table := cli.Table{Header: []string{"NAME", "STATE", "KEY", "ADDRESS", "VERSION", "LAST SEEN", "POOLS", "ID", "NODES"}, Wide: 2}
	for _, m := range l.Machines {
		var pools, nodes []string
		for _, p := range m.Pools {
			pools = append(pools, strings.TrimSuffix(p.Name+"@"+p.Code, "@"))
		}
		for _, n := range m.Nodes {
			nodes = append(nodes, n.Name)
		}
		address := cmp.Or(m.Address, "-")
		if m.Tunneled {
			address += " (one port)"
		}
		table.Rows = append(table.Rows, []string{m.Name, machineState(&m), m.Key, address, cell(m.Versions), lastSeen(&m), cell(pools), cmp.Or(m.ID, "-"), cell(nodes)})
	}
	return table
}

// machineState returns the state of m, followed by what operators have decided about it.
func machineState(m *machines.Machine) string {
	state := m.State
	if m.Cordon != nil {
		state += ",cordoned"
	}
	if len(m.Unconfirmed) > 0 {
		state += ",unconfirmed"
	}
	if m.RemoveAfter != "" {
		state += ",ephemeral"
	}
	if m.CloneOf != "" {
		state += ",clone"
	}
	return state
}

func cell(words []string) string { return cmp.Or(strings.Join(words, ","), "-") }

func lastSeen(m *machines.Machine) string {
	if m.IsPresent() {
		return "now"
	}
	return cmp.Or(cli.Ago(time.Now(), m.LastSeen), "-")
}

// Names returns the names of the machines.
func (l machineList) Names() iter.Seq[string] {
	return namesOf(l.Machines, func(m machines.Machine) string { return m.Name })
}
