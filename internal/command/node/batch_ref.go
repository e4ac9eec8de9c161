package node

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/remote"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// labelHelp is a paragraph in the help of each command that takes a label.
const labelHelp = `A LABEL stands for your runs with that label in one batch: the one in which some have not
ended, or else the newest. If several go on, the command asks for an id. Runs without a
batch count as one batch. An id has priority over a label; --label takes only a label.`

// labelFlags are the flags by which a command takes a label.
type labelFlags struct{ label, by string }

func addLabelFlags(cmd *cobra.Command) *labelFlags {
	f := new(labelFlags)
	cmd.Flags().StringVar(&f.label, "label", "", "take this `TEXT` as the label, in place of the argument (default: none)")
	cmd.Flags().StringVar(&f.by, "by", "", "take only runs of this `OWNER` (default: your own for a label, and all for an id)")
	cmd.Args = orLabel(cmd.Args)
	return f
}

// orLabel returns check, but accepts --label in place of the arguments.
func orLabel(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if cmd.Flags().Changed("label") {
			return cli.Args()(cmd, args)
		}
		return check(cmd, args)
	}
}

// refs returns what the arguments name, or else --label.
func (f *labelFlags) refs(cmd *cobra.Command, args []string) (refs []batches.Ref, err error) {
	if cmd.Flags().Changed("by") && f.by == "" {
		return nil, cli.Errorf(cli.Usage, "give the name of an owner, like --by alice", "--by: empty")
	}
	for _, text := range args {
		refs = append(refs, batches.Ref{Text: text, By: f.by})
	}
	if len(args) == 0 {
		refs = append(refs, batches.Ref{Text: f.label, Kind: batches.KindLabel, By: f.by})
	}
	for _, ref := range refs {
		if ref.Text == "" || runopt.CheckLine("label", ref.Text) != nil {
			return nil, cli.Errorf(cli.Usage, "tandem batch lists the batches, and tandem runs the runs", "%.64q is neither an id nor a label", ref.Text)
		}
	}
	return refs, nil
}

// mayBeWork reports whether ref may be the id of a run or of other work, which stands before a batch.
func mayBeWork(ref batches.Ref) bool {
	return ref.Kind == "" && ref.By == "" && journal.IsID(ref.Text)
}

// describeInstead describes the batch that ref names. missing, unless it is nil, is the error of an earlier search for
// other work. It stays the error unless batches were found.
func describeInstead(ctx context.Context, to remote.Cluster, ref batches.Ref, missing error) (batches.Batch, error) {
	b, err := to.Batches().Describe(ctx, ref)
	switch {
	case err == nil, missing == nil, errors.Is(err, batches.ErrAmbiguous):
		return b, err
	case cli.CodeOf(err) == cli.Failed, cli.CodeOf(err) == cli.Unreachable:
		return b, cli.WithHint(missing, "it may be a label, which was not looked up: "+cli.Verbatim(squeeze(err.Error())))
	}
	return b, missing
}
