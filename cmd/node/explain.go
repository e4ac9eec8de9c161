package main

import (
	"context"
	"errors"
	"iter"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/cli"
	"github.com/tandem-actors/tandem/internal/cli/asking"
	"github.com/tandem-actors/tandem/internal/node/remote"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
	"github.com/tandem-actors/tandem/journal"
)

// An asker holds the flags of commands that query a registrar.
type asker struct {
	addrs   []string
	timeout time.Duration
	bearer  *cli.Bearer
}

func addAsker(cmd *cobra.Command) *asker {
	a := new(asker)
	a.bearer = asking.AddFlags(cmd, &a.addrs, &a.timeout, 5*time.Second)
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
		Use:   "explain ID",
		Short: "Show who stopped a context or an actor, when and why",
		Long: `Show who stopped a context or an actor, when and why. If it was canceled, also show
what else the same cancel stopped, by what path and how fast.

ID is the id of a context, a run, an actor, a cancel or a trace. Logs, traces and errors
have them, as do answers of a gateway, in the header X-Tandem-Context. The last eight digits
are enough.

Nodes and registrars keep only the latest few thousand events. If none of them is about
ID, the exit code is 3.

If the registrar has $TANDEM_TRACE_URL, like http://jaeger:16686/trace/{trace_id}, the
output has a link to the trace.`,
		Example: `  node explain 3f2a91c4
  node explain 3f2a91c4 -o json | jq -r .canceller.name`,
		Args: cli.Args("ID"),
	}
	a, out := addAsker(cmd), cli.AddOutput(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !journal.IsID(args[0]) {
			return cli.Errorf(cli.Usage, "give at least its last six digits", "%.64q is not an id", args[0])
		}
		c, err := a.client()
		if err != nil {
			return err
		}
		defer c.Close()
		ctx, stop := context.WithTimeout(cmd.Context(), a.timeout)
		defer stop()
		x, err := c.Explain(ctx, args[0])
		if err != nil {
			return failure(err)
		}
		return out.Print(cmd.OutOrStdout(), explained(x))
	}
	return cmd
}

// An explained is a registrar's explanation, with the methods that package cli needs to print it.
type explained httpapi.Explained

// Table is the explanation in words.
func (x explained) Table() cli.Table { return cli.Table{Text: x.Lines()} }

// Names returns the name of the canceller, if there is one.
func (x explained) Names() iter.Seq[string] {
	if x.Canceller.IsZero() {
		return func(func(string) bool) {}
	}
	return cli.One(x.Canceller.Name)
}
