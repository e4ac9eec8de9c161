package registrar

import (
	"context"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
)

// changeTimeout is the default timeout of commands that change the registry. It includes the time that the registrar
// needs to probe a node.
const changeTimeout = 10 * time.Second

func evictCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "evict --node NAME|UUID --reason WHY",
		Short: "Evict a node that does not answer",
		Long: `Evict a node that does not answer, and all of its actors, at all registrars.
Registrars evict dead nodes by themselves; use this if they cannot be sure that
a node is dead. They ask the node first, and if it answers, nothing changes.
With --force they do not ask it; a node that is alive then comes back within a
moment.

If the cluster has keys, this needs a token with the scope admin. Without keys,
it works only on the host of the registrar.`,
		Example: `  registrar evict --node node-3 --reason "its host is gone"`,
	}
	e := addEviction(cmd)
	cmd.Flags().StringVar(&e.node, "node", "", "name or uuid of the node")
	completeFlag(cmd, "node", completeNodes(e.asker))
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if e.node == "" || e.how.Reason == "" || len(e.how.Reason) > identity.MaxName {
			return cli.Errorf(cli.Usage, "usage: registrar "+cmd.Use, "--node and --reason are needed, and a reason of at most %d bytes", identity.MaxName)
		}
		return e.run(cmd.Context())
	}
	return cmd
}

// topEvictCommand returns evict for the top of tandem, which also does the work of declare-dead.
func topEvictCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "evict NODE --reason WHY",
		Short: "Give up on a node that does not answer",
		Long: `Take a silent node and its actors out of the registry. NODE is its name or uuid.
Registrars evict dead nodes by themselves; use this if they cannot be sure. They
ask the node first, and if it answers, nothing changes.

The runs of a silent node are unknown until its machine is back, or until their
lease or timeout ends; "tandem queue" says when. With --dead, they become lost now,
so they can be retried. Make sure that the machine is off: a node that is only cut
off goes on with its work. If it later reports that a run had ended, that end counts.

If the cluster has keys, this needs a token with the scope admin. Without keys,
it works only on the host of the registrar.`,
		Example: `  tandem evict node-3 --reason "it hangs"
  tandem evict --dead node-3 --reason "its machine was deleted"`,
		Args: cli.Args("NODE"),
	}
	e := addEviction(cmd)
	isDead := cmd.Flags().Bool("dead", false, "the node is gone for good: end its runs as lost")
	cmd.ValidArgsFunction = completeNodes(e.asker)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		e.node = args[0]
		switch {
		case e.node == "":
			return cli.Errorf(cli.Usage, "list the nodes with: tandem nodes", "NODE is empty")
		case e.how.Reason == "" || len(e.how.Reason) > identity.MaxName:
			return cli.Errorf(cli.Usage, `say why, like --reason "its host is gone"`, "--reason is needed, of at most %d bytes", identity.MaxName)
		case *isDead && e.how.Force:
			return cli.Errorf(cli.Usage, "leave out --force; a node that answers is not dead", "both --dead and --force")
		case *isDead:
			return e.declareDead(cmd.Context(), httpapi.Declaration{Node: e.node, Reason: e.how.Reason})
		}
		return e.run(cmd.Context())
	}
	return cmd
}

// An eviction holds the flags of evict.
type eviction struct {
	*asker
	node string
	how  httpapi.Eviction
}

func addEviction(cmd *cobra.Command) *eviction {
	e := &eviction{asker: addAsker(cmd, changeTimeout)}
	cmd.Flags().StringVar(&e.how.Reason, "reason", "", "the reason, which everyone can see")
	cmd.Flags().BoolVar(&e.how.Force, "force", false, "evict the node without asking it first")
	return e
}

// run evicts the node, and prints the result.
func (e *eviction) run(ctx context.Context) error {
	e.how.By = operator()
	result, err := ask(ctx, e.asker, func(ctx context.Context, c *httpapi.Client) (httpapi.Evicted, error) {
		id, err := nodeOf(ctx, c, e.node)
		if err != nil {
			return httpapi.Evicted{}, err
		}
		return c.Evict(ctx, id, e.how)
	})
	if err != nil {
		return err
	}
	return e.out.Print(e.cmd.OutOrStdout(), evicted(result))
}

// operator returns "user@host" for this process. The registrar records it as the author of an eviction.
func operator() string {
	by := cli.Me()
	if host, err := os.Hostname(); err == nil {
		by += "@" + host
	}
	return by[:min(len(by), identity.MaxName)]
}

// nodeOf returns the uuid of the node that text identifies. A name must match exactly one node that is not evicted.
// Suspect nodes do not count if one of that name is up.
func nodeOf(ctx context.Context, c *httpapi.Client, text string) (identity.UUID, error) {
	if id, ok := parseUUID(text); ok {
		return id, nil
	}
	list, err := c.Nodes(ctx)
	if err != nil {
		return identity.UUID{}, err
	}
	var matches []identity.UUID
	var names, uuids []string
	isOnlyUp := slices.ContainsFunc(list.Nodes, func(n discovery.NodeRecord) bool {
		return n.Node.Name == text && n.State == discovery.StateUp
	})
	for _, n := range list.Nodes {
		if n.State == discovery.StateEvicted || isOnlyUp && n.State != discovery.StateUp {
			continue
		}
		names = append(names, n.Node.Name)
		if n.Node.Name == text {
			matches, uuids = append(matches, n.Node.UUID), append(uuids, n.Node.UUID.String())
		}
	}
	switch len(matches) {
	case 1:
		return matches[0], nil
	case 0:
		hint := "list them with: tandem nodes"
		if near := cli.Nearest(text, slices.Compact(names)); near != "" {
			hint = "did you mean " + cli.Quote(near) + "? or " + hint
		}
		return identity.UUID{}, cli.Errorf(cli.NotFound, hint, "no node %q is up or suspect", text)
	default:
		return identity.UUID{}, cli.Errorf(cli.Usage, "give the uuid of one: "+strings.Join(uuids, ", "), "%d nodes are named %q", len(matches), text)
	}
}
