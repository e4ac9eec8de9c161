package node

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/remote"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/journal"
)

// cancelByFlag cancels the runs that --label stands for.
func (c *cancellation) cancelByFlag(cmd *cobra.Command) error {
	if c.all {
		return cli.Errorf(cli.Usage, "leave out --all: it is for the name of an actor", "both --label and --all")
	}
	refs, err := (&labelFlags{label: c.label, by: c.by}).refs(cmd, nil)
	if err != nil {
		return err
	}
	return c.withCluster(cmd, "node-cancel", func(ctx context.Context, to remote.Cluster) error { return c.cancelLabel(ctx, cmd, to, refs[0]) })
}

// mayMeanSomethingElse reports whether the cancel, which has ended with result, had a single target that matched nothing.
// Several targets, or one with --tree, can only be ids.
func (c *cancellation) mayMeanSomethingElse(targets []string, result error) bool {
	return len(targets) == 1 && !c.why.Tree && errors.Is(result, remote.ErrNoMatch)
}

// orLabel is called with the result of the cancel of targets. If the only one has matched nothing, it may be a label.
func (c *cancellation) orLabel(ctx context.Context, cmd console, to remote.Cluster, targets []string, result error) error {
	if c.all || !c.mayMeanSomethingElse(targets, result) {
		return result
	}
	ref := batches.Ref{Text: targets[0], Kind: batches.KindLabel}
	b, err := describeInstead(ctx, to, ref, result)
	if err != nil {
		return err
	}
	if b.Actor == ref.Text { // The user may mean a pool that is down just now.
		return cli.WithHint(result, "your runs for that actor have this label, too; cancel them with: "+cli.Line("tandem cancel --label", ref.Text))
	}
	return c.cancelLabel(ctx, cmd, to, ref)
}

// orHost is called with the result of orLabel. If the only target is no label either, it may be a pool with per_key, so
// orHost cancels the actor that hosts its keys. If that matches nothing, it returns result.
func (c *cancellation) orHost(ctx context.Context, cmd console, to remote.Cluster, targets []string, result error) error {
	if !c.mayMeanSomethingElse(targets, result) {
		return result
	}
	host := actorname.Meant(targets[0])
	if journal.IsID(targets[0]) || actorname.IsEntity(host) || identity.CheckName(host) != nil {
		return result
	}
	if !c.all {
		if _, err := to.Batches().Describe(ctx, batches.Ref{Text: targets[0], Kind: batches.KindLabel}); !errors.Is(err, batches.ErrUnknown) {
			return result
		}
	}
	if err := c.cancelTarget(ctx, cmd, to, host); !errors.Is(err, remote.ErrNoMatch) {
		return err
	}
	return result
}

// cancelLabel cancels the runs that ref stands for, and waits for their end.
func (c *cancellation) cancelLabel(ctx context.Context, cmd console, to remote.Cluster, ref batches.Ref) error {
	ctx, stop := context.WithTimeout(ctx, remote.CancelTimeout)
	defer stop()
	s, canceled, err := to.Batches().Cancel(ctx, ref, c.why.Reason, c.why.Kill)
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return cli.Errorf(cli.Timeout, "repeat the command, with --kill to end them at once", "not all runs with the label %q are known to have ended", ref.Text)
	}
	if err != nil {
		return err
	}
	text := fmt.Sprintf("canceled %d runs of %s", canceled, s.Name())
	switch canceled {
	case 0:
		text = s.Name() + " had ended already"
	case 1:
		text = "canceled 1 run of " + s.Name()
	}
	_, err = fmt.Fprintln(cmd.OutOrStdout(), strings.Map(cli.Printable, text))
	return err
}
