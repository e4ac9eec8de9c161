package node

import (
	"context"
	"errors"
	"iter"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/base/lease"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/cli/asking"
	"github.com/tandem-actors/tandem/internal/command/remote"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
	"github.com/tandem-actors/tandem/journal"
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
			return cli.Errorf(cli.NotFound, "logs and traces go further back; or ask another registrar with --registrar", "%s", e.Detail)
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
why the last holder lost it. That needs a registrar, not ` + natsFlag() + ` or --gateway. Such a
name has priority over a label.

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
	if ref.Kind == "" && ref.By == "" && !cmd.Flags().Changed("join") && !cmd.Flags().Changed("gateway") {
		if l, ok := a.lease(cmd.Context(), ref.Text); ok {
			return l, nil
		}
	}
	ref.Me = job.Owner(c.Name)
	x, err := explain(cmd, c, a, topic{label: ref, notes: cmd.ErrOrStderr()})
	switch {
	case err == nil, errors.Is(err, batches.ErrAmbiguous):
	case missing != nil:
		err = missing
	case errors.Is(err, batches.ErrUnknown) && ref.Kind == "":
		err = cli.WithHint(err, "give a label, or at least the last six digits of an id; for the name of a singleton, give a --registrar that knows it")
	}
	return x, err
}

// explain gets the explanation of t in the way that the flags and variables choose.
func explain(cmd *cobra.Command, c *connection, a *asker, t topic) (x explained, err error) {
	given := cmd.Flags().Changed
	hasFlag := given("join") || given("gateway")
	switch {
	case hasFlag && given("registrar"):
		return x, cli.Errorf(cli.Usage, "leave out one of them", "both --registrar and %s or --gateway", natsFlag())
	case a.timeout <= 0, given("registrar"):
		return a.explain(cmd.Context(), t)
	case !hasFlag && (os.Getenv(asking.AddrVar) != "" || c.gateway == "" && (given("token-file") || os.Getenv(clusterVar) == "")):
		return a.explain(cmd.Context(), t)
	}
	err = c.withCluster(cmd, "node-explain", func(ctx context.Context, to remote.Cluster) error {
		id, err := t.idIn(ctx, to.Batches().Describe)
		if err != nil {
			return err
		}
		ctx, stop := context.WithTimeout(ctx, a.timeout)
		defer stop()
		found, err := to.Explain(ctx, id)
		if err == nil {
			x.API = cli.API
			x.Explanation = *found
			x.Link = c.links().Of(found.Of, found.ID)
			x.addRun(ctx, to.Find)
			x.addCall(c.links(), func(id string) (*journal.Run, *runs.Failure) { return remote.FailureOfCall(ctx, to, id) })
			x.addDescendants(ctx, to.List)
		}
		return err
	})
	// Earlier releases ignored $TANDEM_CLUSTER here, and asked the registrar on this machine. That still works.
	if usesGateway, _ := c.usesGateway(cmd); err != nil && t.id != "" && !hasFlag && !usesGateway && cli.CodeOf(err) != cli.NotFound {
		if x, failure := a.explain(cmd.Context(), t); failure == nil || cli.CodeOf(failure) != cli.Unreachable {
			return x, failure
		}
	}
	return x, err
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
	x.Explained, err = c.Explain(ctx, id)
	x.Link = c.Links().Of(x.Of, x.ID)
	x.addRun(ctx, c.Run)
	x.addCall(c.Links(), func(id string) (*journal.Run, *runs.Failure) { return c.Call(ctx, id) })
	x.addDescendants(ctx, listAt(c))
	return x, failure(err)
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

// An explained is a registrar's explanation, with the methods that package cli needs to print it.
type explained struct {
	httpapi.Explained
	Link     string            `json:"link,omitempty"`
	Attempts []journal.Attempt `json:"attempts,omitempty"`
	Call     *journal.Run      `json:"call,omitempty"`
	Error    *runs.Failure     `json:"error,omitempty"` // Of Call.
	Schedule string            `json:"schedule,omitempty"`

	DescendantCancels     []journal.Cancel `json:"descendant_cancels,omitempty"`
	MoreDescendantCancels bool             `json:"more_descendant_cancels,omitempty"` // Cancels or runs may be missing.
}

// addRun adds the schedule and the earlier attempts if x explains a run.
func (x *explained) addRun(ctx context.Context, find func(ctx context.Context, id string) (journal.Run, error)) {
	if x.Of == runs.KindRun {
		run, _ := find(ctx, x.ID) // Events may explain a run that the history no longer has.
		x.Attempts = run.Earlier()
		x.Schedule = run.Schedule
	}
}

// Table is the explanation in words.
func (x explained) Table() cli.Table {
	lines := append(x.Lines(), x.callLines()...)
	if x.Schedule != "" {
		lines = append(lines, "", "started by the schedule "+x.Schedule)
	}
	if len(x.Attempts) > 0 {
		lines = append(lines, "", "earlier attempts; "+cli.Named("tandem logs --attempt N")+" prints their output:")
	}
	for _, a := range x.Attempts {
		lines = append(lines, cli.Moment(a.Ended)+"  "+remote.DescribeAttempt(&a))
	}
	return cli.Table{Text: append(lines, x.descendantLines()...)}
}

// Names returns the name of the canceller, if there is one.
func (x explained) Names() iter.Seq[string] {
	if x.Canceller.IsZero() {
		return func(func(string) bool) {}
	}
	return cli.One(x.Canceller.Name)
}
