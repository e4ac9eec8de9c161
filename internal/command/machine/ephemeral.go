package machine

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/enroll"
)

// ephemeralFlags are --ephemeral and --remove-after. Those of a command that has neither are zero.
type ephemeralFlags struct {
	isOn  bool
	after string
}

// add gives cmd the flags. whom names the machines to which they apply.
func (f *ephemeralFlags) add(cmd *cobra.Command, whom string) {
	cmd.Flags().BoolVar(&f.isOn, "ephemeral", false, "remove "+whom+" when it has gone, and give its runs a lease")
	cmd.Flags().StringVar(&f.after, "remove-after", "", "how long an ephemeral machine may be gone, as a `duration`; implies --ephemeral (default: 10m)")
}

// removeAfter returns how long the machine may be gone, or zero if it is not ephemeral.
func (f *ephemeralFlags) removeAfter(cmd *cobra.Command) (time.Duration, error) {
	switch hasTime := cmd.Flags().Changed("remove-after"); {
	case !hasTime && f.isOn:
		return enroll.DefaultRemoveAfter, nil
	case !hasTime:
		return 0, nil
	case !f.isOn && cmd.Flags().Changed("ephemeral"):
		return 0, cli.Errorf(cli.Usage, "leave out one of them", "--remove-after contradicts --ephemeral=false")
	}
	d, err := enroll.ParseRemoveAfter(f.after)
	if err != nil {
		return 0, cli.Errorf(cli.Usage, "for the default, give only --ephemeral", "--remove-after %.40q: %w", f.after, err)
	}
	return d, nil
}

// refuse returns a usage error if a flag is set, for a node whose machine has no key of its own.
func (f *ephemeralFlags) refuse() error {
	if *f == (ephemeralFlags{}) {
		return nil
	}
	return cli.Errorf(cli.Usage, "give its runs a lease with --lost-after", "only a machine that joins a server can be ephemeral")
}
