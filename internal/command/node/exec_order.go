package node

import (
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// orderFlags are the flags that make the work a queued run, whatever their values are.
var orderFlags = slices.Concat([]string{"priority", "group"}, retryFlagNames, laterFlags, onceFlags)

// tiedUnattended is how long a queued run outlasts the command that follows it, if that dies without a cancel. It is long
// enough to attach again after the loss of a gateway or a registrar.
const tiedUnattended = time.Minute

func (e *execution) addOrderFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.IntVar(&e.job.Priority, "priority", 0, "queue the work as a run that begins before your queued runs with a lower `N` (default: 0)")
	f.StringVar(&e.job.Group, "group", "", "queue the work as a run; of your runs with this `TEXT`, one works at a time (default: none)")
	f.BoolVar(&e.job.Replace, "replace", false, "cancel your older runs of the --group, and begin when their processes are gone")
}

// parseOrder checks the flags of addOrderFlags, and makes the work a queued run if one of orderFlags is given. It is
// called when the other flags of runs have been read.
func (e *execution) parseOrder(cmd *cobra.Command) error {
	j, given := &e.job, cmd.Flags().Changed
	switch {
	case j.Group == "" && given("group"): // A script's variable is not set, and its runs would overlap.
		return cli.Errorf(cli.Usage, "give a text, like --group deploy", "--group: empty")
	case j.Replace && j.Group == "":
		return cli.Errorf(cli.Usage, "add --group TEXT; flags for the program go after --", "--replace is only for --group")
	case !slices.ContainsFunc(orderFlags, given):
		return nil
	}
	if err := (&runopt.Options{Priority: j.Priority}).Check(); err != nil {
		return cli.Errorf(cli.Usage, "give a number like 10 or -1", "--priority: %w", err)
	}
	if err := runopt.CheckLine("group", j.Group); err != nil {
		return cli.Errorf(cli.Usage, "give one short line of text", "--group: %w", err)
	}
	j.Queue = true
	if j.Unattended == 0 {
		j.IsTied = true
		j.Unattended = tiedUnattended
	}
	return nil
}

// parseLostAfter checks --lost-after. It is called after parseOrder, which may make the work a run.
func (e *execution) parseLostAfter(cmd *cobra.Command) error {
	if err := setOptions(cmd, &e.job.Options, "lost-after"); err != nil {
		return err
	}
	if e.job.LostAfter != 0 && e.job.Unattended == 0 {
		return cli.Errorf(cli.Usage, "add -d, --queue or --unattended; other work ends as soon as its machine is silent", "--lost-after: only runs have a lease")
	}
	return nil
}
