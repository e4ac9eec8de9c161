package registrar

import (
	"context"
	"errors"
	"iter"
	"net/http"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
	"github.com/tandem-actors/tandem/internal/registrar/machines"
)

const (
	leftPoll   = 500 * time.Millisecond // how often drain asks whether the node has left
	leftMargin = 5 * time.Minute        // how long drain waits after the node has begun to cancel its work
)

// typeOnlyServer is the problem of a drain that would leave no server.
const typeOnlyServer = "urn:tandem:only-server"

// A nodeDrain holds the flags for the drain of a node.
type nodeDrain struct {
	*asker
	node, reason string
	grace        time.Duration
	noWait       bool
	force        bool
}

func drainCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "drain [--node NAME|UUID]",
		Short: "Drain a node, or prepare to stop a registrar",
		Long: `With --node, that node takes no new work, lets its running work finish, and exits,
as after SIGTERM. The command waits until the node has left; Ctrl-C ends only the wait.
Work that outlasts --grace is canceled, with your name and --reason. Run the command
again to shorten a drain. A service manager such as systemd starts the node again.

Without --node, the registrar itself prepares to stop. It is no longer ready, and leaves
queries and evictions to the other registrars, but still answers lists. Then stop its
process with a signal. The only server of a cluster refuses both without --force,
because no job would start until its restart.

If the cluster has keys, this needs a token with the scope admin. Without keys,
it works only on the host of the registrar.`,
		Example: `  registrar drain --node node-3 --grace 8h --reason "new GPU driver"
  registrar drain --registrar https://10.0.0.1:8400`,
	}
	d := &nodeDrain{asker: addAsker(cmd, changeTimeout)}
	cmd.Flags().StringVar(&d.node, "node", "", "name or uuid of the node to drain")
	d.addFlags(cmd)
	completeFlag(cmd, "node", completeNodes(d.asker))
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		// An empty --node, as from an unset variable, must not drain the registrar.
		if slices.ContainsFunc(nodeDrainFlags, cmd.Flags().Changed) {
			return d.run(cmd)
		}
		return drainRegistrar(cmd, d.asker, d.force)
	}
	return cmd
}

// topDrainCommand returns drain for the top of tandem, which takes a machine or a node.
func topDrainCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "drain NAME",
		Short: "Let the work of a machine or a node finish, and stop it",
		Long: `Drain all nodes of the machine with that name or id, or else the node with that name or
uuid. They take no new work, let their running work finish, and exit. The command waits
until they have left; Ctrl-C ends only the wait. Work that outlasts --grace is canceled,
with your name and --reason. Run the command again to shorten a drain.

A machine stays a member, and a service manager such as systemd starts it again.
If the cluster has keys, this needs a token with the scope admin.`,
		Example: `  tandem drain gpu-3 --grace 8h --reason "new driver"`,
		Args:    cli.Args("NAME"),
	}
	d := &nodeDrain{asker: addAsker(cmd, changeTimeout)}
	d.addFlags(cmd)
	cmd.ValidArgsFunction = completeNodes(d.asker)
	cmd.RunE = func(cmd *cobra.Command, args []string) error { return d.runMachineOrNode(cmd, args[0]) }
	return cmd
}

// runMachineOrNode drains the machine with that name, or else the node.
func (d *nodeDrain) runMachineOrNode(cmd *cobra.Command, name string) error {
	if name == "" {
		return cli.Errorf(cli.Usage, "list the nodes with: tandem nodes", "NAME is empty")
	}
	if _, err := d.request(cmd); err != nil {
		return err
	}
	d.node = name
	list, err := listMachines(cmd.Context(), d.asker)
	if e, ok := errors.AsType[*httpapi.StatusError](err); ok && e.Status == http.StatusNotFound { // The cluster has no server.
		return d.run(cmd)
	}
	if err != nil {
		return err
	}
	// A machine with the shared key has no id, so only a uuid tells its node from another of that name.
	if m, err := findMachine(list.Machines, name); err != nil && (cli.CodeOf(err) == cli.NotFound || m.Key == machines.SharedKey) {
		return d.run(cmd)
	}
	return d.runMachine(cmd, name)
}

// ownDrainCommand returns drain as tandem shows it below registrar, without the flags for nodes.
func ownDrainCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "drain",
		Short: "Prepare to stop a registrar",
		Long: `The registrar is no longer ready, and leaves queries and evictions to the others, but
still answers lists. Then stop its process with a signal.

If the cluster has keys, this needs a token with the scope admin. Without keys,
it works only on the host of the registrar.`,
		Example: "  tandem registrar drain --registrar https://10.0.0.1:8400",
		Args:    cli.Args(),
	}
	a := addAsker(cmd, changeTimeout)
	force := cmd.Flags().Bool("force", false, "drain even the only server")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return drainRegistrar(cmd, a, *force) }
	return cmd
}

// nodeDrainFlags are the flags of drain that apply only to a node.
var nodeDrainFlags = []string{"node", "grace", "reason", "no-wait"}

func (d *nodeDrain) addFlags(cmd *cobra.Command) {
	cmd.Flags().DurationVar(&d.grace, "grace", 0, "how long the node's work may go on, like 8h (default: its --drain-grace)")
	cmd.Flags().StringVar(&d.reason, "reason", "", "the reason, which the callers of canceled work see")
	cmd.Flags().BoolVar(&d.noWait, "no-wait", false, "return as soon as the node drains")
	cmd.Flags().BoolVar(&d.force, "force", false, "drain even the only server")
}

// drainRegistrar prepares the one registrar that --registrar names to stop. Without force, the only server refuses.
func drainRegistrar(cmd *cobra.Command, a *asker, force bool) error {
	if len(a.addrs) != 1 {
		return cli.Errorf(cli.Usage, "give the address of the one to drain", "--registrar names %d registrars", len(a.addrs))
	}
	result, err := ask(cmd.Context(), a, func(ctx context.Context, c *httpapi.Client) (httpapi.Drained, error) { return c.Drain(ctx, force) })
	if e, ok := errors.AsType[*httpapi.StatusError](err); ok && e.Type == typeOnlyServer {
		return cli.Errorf(cli.Usage, cli.IfTandem("drain a node with: tandem drain NAME", "name the node to drain with --node")+", or drain this server all the same with --force", "%v", e)
	}
	if err != nil {
		return err
	}
	if err := a.out.Print(cmd.OutOrStdout(), drained(result)); err != nil {
		return err
	}
	if result.Others == 0 {
		a.remark("registrar %s sees no other registrar; until one starts, nodes find only actors that they know already", result.Registrar)
		return nil
	}
	a.remark("registrar %s still answers lists; stop its process when the others have taken over", result.Registrar)
	return nil
}

// request returns what the flags ask for, or a usage error.
func (d *nodeDrain) request(cmd *cobra.Command) (httpapi.NodeDrain, error) {
	how := httpapi.NodeDrain{Reason: d.reason, By: cli.Me(), Force: d.force}
	switch {
	case len(d.reason) > identity.MaxName:
		return how, cli.Errorf(cli.Usage, "shorten it", "--reason: more than %d bytes", identity.MaxName)
	case d.grace < 0:
		return how, cli.Errorf(cli.Usage, "give a duration, like 8h, or 0", "--grace %v: negative", d.grace)
	case cmd.Flags().Changed("grace"):
		how.Grace = d.grace.String()
	}
	return how, nil
}

// run drains the node.
func (d *nodeDrain) run(cmd *cobra.Command) error {
	if d.node == "" {
		return cli.Errorf(cli.Usage, "list the nodes with: tandem nodes", "--node: missing name")
	}
	how, err := d.request(cmd)
	if err != nil {
		return err
	}
	result, err := ask(cmd.Context(), d.asker, func(ctx context.Context, c *httpapi.Client) (httpapi.DrainingNode, error) {
		id, err := nodeOf(ctx, c, d.node)
		if err != nil {
			return httpapi.DrainingNode{}, err
		}
		return c.DrainNode(ctx, id, how)
	})
	if err != nil {
		return explainDrain(err)
	}
	if err := d.out.Print(cmd.OutOrStdout(), drainingNode(result)); err != nil || d.noWait {
		return err
	}
	d.remark("waiting until %s has left; Ctrl-C ends only the wait", result.Node.Name)
	return d.awaitLeft(cmd.Context(), result)
}

// explainDrain replaces the general hints for the statuses that have a meaning of their own here.
func explainDrain(err error) error {
	switch e, ok := errors.AsType[*httpapi.StatusError](err); {
	case ok && e.Type == typeOnlyServer:
		return cli.Errorf(cli.Usage, "to drain it all the same, add --force", "%v", e)
	case ok && e.Status == http.StatusConflict:
		return cli.Errorf(cli.Failed, "stop it on its machine; tandem start drains after SIGTERM", "%v", e)
	case ok && e.Status == http.StatusBadGateway:
		return cli.Errorf(cli.Unreachable, "try again in a moment", "%v", e)
	}
	return err
}

// awaitLeft returns when a registrar no longer lists the node. It outlasts restarts of registrars. It fails if actors
// of the node have failed at their end, or may have.
func (d *nodeDrain) awaitLeft(ctx context.Context, n httpapi.DrainingNode) error {
	late := cli.Errorf(cli.Timeout, "see what it still runs with: tandem top", "%s has not left", n.Node.Name)
	ctx, stop := context.WithDeadlineCause(ctx, n.Until.Add(leftMargin), late)
	defer stop()
	ends := endCheck{node: n.Node, explain: d.explain, remark: d.remark}
	for isFirst := true; sleep.For(ctx, leftPoll) == nil; isFirst = false {
		list, err := askFresh(ctx, d.asker, func(ctx context.Context, c *httpapi.Client) (httpapi.Nodes, error) { return c.Nodes(ctx) })
		if err == nil && list.Doubt() == "" && !slices.ContainsFunc(list.Nodes, func(r discovery.NodeRecord) bool {
			return r.Node.UUID == n.Node.UUID && r.State != discovery.StateEvicted
		}) {
			return ends.await(ctx)
		}
		if isFirst { // The event of the drain's start may be gone by its end.
			ends.poll(ctx)
		}
	}
	return context.Cause(ctx)
}

// A drainingNode prints the answer to a drain.
type drainingNode httpapi.DrainingNode

// Table describes the draining node.
func (d drainingNode) Table() cli.Table {
	return cli.Table{
		Header: []string{"DRAINING", "WORK MAY GO ON FOR"},
		Rows:   [][]string{{d.Node.Name, max(time.Until(d.Until), 0).Round(time.Second).String()}},
	}
}

// Names returns the name of the node.
func (d drainingNode) Names() iter.Seq[string] { return cli.One(d.Node.Name) }
