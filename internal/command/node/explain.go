package node

import (
	"context"
	"errors"
	"iter"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/base/usertext"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/cli/asking"
	"github.com/tandem-actors/tandem/internal/command/remote"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/lookup"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
)

// askTimeout is the default of --timeout.
const askTimeout = 5 * time.Second

// An asker holds the flags of commands that query a registrar.
type asker struct {
	addrs   []string
	timeout time.Duration
	bearer  *cli.Bearer
}

func addAsker(cmd *cobra.Command) *asker {
	a := new(asker)
	a.bearer = asking.AddFlags(cmd, &a.addrs, &a.timeout, askTimeout)
	return a
}

func (a *asker) client() (*httpapi.Client, error) { return asking.Client(a.addrs, a.timeout, a.bearer) }

// failure adds an exit code and a hint to an error of a registrar. It extends [asking.Explain] with hints about ids.
func failure(err error) error {
	if e, ok := errors.AsType[*httpapi.StatusError](err); ok {
		switch e.Type {
		case "urn:tandem:not-found":
			return cli.Errorf(cli.NotFound, "logs and traces go further back; for an entity, give its name; or ask another registrar with --registrar", "%s", e.Detail)
		case "urn:tandem:ambiguous":
			return cli.Errorf(cli.Usage, remote.HintDigits, "%s", e.Detail)
		}
	}
	return asking.Explain(err)
}

func explainCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "explain ID | LABEL",
		Short: "Show who stopped a job or an actor, when and why",
		Long: `Show who stopped a job or an actor, when and why. If it was canceled, also show
what else the same cancel stopped, by what path and how fast. For a run that was retried,
also show its earlier attempts. For a queued run, show why it waits.

ID is the id of a job, a run, a batch, an attempt, an actor, a cancel or a trace. Logs, traces
and errors have them, as do answers of a gateway, in the header X-Tandem-Context. The last
eight digits are enough.

In place of ID, the name of a singleton or an entity shows which node holds that name, and
why the last holder lost it. That needs a registrar, not --nats or --gateway. Such a
name has priority over a label. Use it for an entity that has ended as idle or with its node,
because the history does not keep such ends.

` + labelHelp + `

For a failed call, also show the type of its error and its stack trace.
Registrars keep runs, failed calls and cancels in their history, and the latest few
thousand other events. If nothing of that is about ID, the exit code is 3.

If the server or registrar has --trace-url or $TANDEM_TRACE_URL, like
http://jaeger:16686/trace/{trace_id}, the output has a link to the trace.`,
		Example: `  tandem explain 3f2a91c4
  tandem explain scheduler
  tandem explain 3f2a91c4 -o json | jq -r .canceller.name`,
		Args: cli.Args("ID|LABEL"),
	}
	c := addConnection(cmd)
	out := cli.AddOutput(cmd)
	flags := addLabelFlags(cmd)
	cmd.Long += cli.IfTandem("", ` It asks a registrar instead if it has --registrar,
or if it has none of these flags and $REGISTRAR_ADDR is set, or if nothing is set.`)
	a := &asker{bearer: c.bearer}
	asking.AddAddress(cmd, &a.addrs, &a.timeout, askTimeout)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		refs, err := flags.refs(cmd, args)
		if err != nil {
			return err
		}
		answer, err := explainAny(cmd, c, a, refs[0])
		if err != nil {
			return err
		}
		if err := out.Print(cmd.OutOrStdout(), answer); err != nil {
			return err
		}
		if x, ok := answer.(explained); ok {
			out.PrintLink(cmd.ErrOrStderr(), x.Link)
		}
		return nil
	}
	return cmd
}

// explainAny explains what has the id in ref, or else that name, or else that label.
func explainAny(cmd *cobra.Command, c *connection, a *asker, ref batches.Ref) (cli.Tabular, error) {
	var missing error
	if mayBeWork(ref) { // A name or a label may look like an id, such as "decade".
		x, err := explain(cmd, c, a, topic{id: ref.Text})
		missing = err
		if err == nil || cli.CodeOf(err) != cli.NotFound {
			return x, err
		}
	}
	// The flags for other ways into a cluster may name another cluster.
	if ref.Kind == "" && ref.By == "" && !hasClusterFlag(cmd) {
		if l, ok := a.lease(cmd.Context(), ref.Text); ok {
			return l, nil
		}
	}
	ref.Me = job.Owner(c.Name)
	x, err := explain(cmd, c, a, topic{label: ref, notes: cmd.ErrOrStderr()})
	switch {
	case err == nil, errors.Is(err, batches.ErrAmbiguous):
		return x, err
	case missing != nil:
		return x, missing
	case errors.Is(err, batches.ErrUnknown) && ref.Kind == "":
		return x, cli.WithHint(err, "give a label, or at least the last six digits of an id; for the name of a singleton, give a --registrar that knows it")
	}
	return x, err
}

// explain gets the explanation of t in the way that the flags and variables choose.
func explain(cmd *cobra.Command, c *connection, a *asker, t topic) (x explained, err error) {
	if hasClusterFlag(cmd) && cmd.Flags().Changed("registrar") {
		return x, cli.Errorf(cli.Usage, "leave out one of them", "both --registrar and --nats or --gateway")
	}
	if a.timeout <= 0 || prefersRegistrar(cmd, c) { // The registrar's client reports a wrong timeout.
		return a.explain(cmd.Context(), t)
	}
	err = c.withCluster(cmd, "node-explain", func(ctx context.Context, to remote.Cluster) (err error) {
		if x, err = explainInCluster(ctx, to, t, a.timeout); err == nil {
			x.setLink(c.links())
		}
		return err
	})
	return x, err
}

// hasClusterFlag reports whether the command line names a NATS server or a gateway.
func hasClusterFlag(cmd *cobra.Command) bool {
	return cmd.Flags().Changed("nats") || cmd.Flags().Changed("gateway")
}

// prefersRegistrar reports whether explain asks a registrar by HTTP. Flags decide first, and then variables.
func prefersRegistrar(cmd *cobra.Command, c *connection) bool {
	switch {
	case cmd.Flags().Changed("registrar"):
		return true
	case hasClusterFlag(cmd):
		return false
	case usertext.Env(asking.AddrVar) != "":
		return true
	case c.gateway != "":
		return false
	}
	return cmd.Flags().Changed("token-file") || usertext.Env(clusterVar) == "" // NATS takes no token.
}

// explainInCluster asks a gateway about t, which may be the command's own.
func explainInCluster(ctx context.Context, to remote.Cluster, t topic, timeout time.Duration) (x explained, _ error) {
	id, err := t.idIn(ctx, to.Batches().Describe)
	if err != nil {
		return x, err
	}
	ctx, stop := context.WithTimeout(ctx, timeout)
	defer stop()
	found, err := to.Explain(ctx, id)
	if err != nil {
		return x, err
	}
	x = explained{Head: httpapi.Head{API: cli.API}, Explanation: found.Explanation, Details: found.Details}
	if !found.Detailed { // The history was too slow for the gateway.
		call := func(ctx context.Context, id string) (*journal.Run, *runs.Failure) {
			return remote.FailureOfCall(ctx, to, id)
		}
		x.Details = lookup.Records{Run: to.Find, Call: call, List: to.List}.Details(ctx, &x.Explanation)
	}
	return x, nil
}

// explain asks a registrar about t.
func (a *asker) explain(ctx context.Context, t topic) (x explained, err error) {
	c, err := a.client()
	if err != nil {
		return x, err
	}
	defer c.Close()
	id, err := t.idIn(ctx, describeAt(c))
	if err != nil {
		return x, err
	}
	ctx, stop := context.WithTimeout(ctx, a.timeout)
	defer stop()
	found, err := c.Explain(ctx, id)
	if err != nil {
		return x, failure(err)
	}
	x = explained{Head: found.Head, Explanation: found.Explanation, Details: found.Details}
	if !found.Detailed { // The history was too slow for the registrar.
		x.Details = lookup.Records{Run: c.Run, Call: c.Call, List: listAt(c)}.Details(ctx, &x.Explanation)
	}
	x.setLink(c.Links())
	return x, nil
}

// lease asks a registrar who holds name. ok is false if no registrar answers or knows the name.
func (a *asker) lease(ctx context.Context, name string) (l explainedLease, ok bool) {
	c, err := a.client()
	if err != nil || name == "" {
		return l, false
	}
	defer c.Close()
	ctx, stop := context.WithTimeout(ctx, a.timeout)
	defer stop()
	if actorname.IsEntity(name) {
		name = actorname.Meant(name)
	}
	list, err := c.Leases(ctx, httpapi.LeaseQuery{Name: name})
	if err != nil || len(list.Leases) == 0 {
		return l, false
	}
	return explainedLease{list.Head, list.Leases[0]}, true
}

// An explainedLease is the explanation of a name.
type explainedLease struct {
	httpapi.Head
	lease.Lease
}

// Table is the explanation in words.
func (l explainedLease) Table() cli.Table { return cli.Table{Text: l.Lines()} }

// Names returns the name of the holder, if there is one.
func (l explainedLease) Names() iter.Seq[string] {
	if l.Fence == 0 {
		return func(func(string) bool) {}
	}
	return cli.One(l.Holder.Name)
}
