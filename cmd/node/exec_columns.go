package main

import (
	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/cli"
	"github.com/tandem-actors/tandem/internal/node/batch"
)

// columnFlags holds the flags of exec that say how the lines of a list are split and shown.
type columnFlags struct {
	tag bool
}

// columnFlagNames are the names of these flags. They need --each.
var columnFlagNames = []string{"tag"}

func (c *columnFlags) addFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.BoolVar(&c.tag, "tag", false, "with --each, begin each printed line of output with the job's line and a tab")
}

// parseColumns checks the column flags, adds them to the template, and checks the template.
func (b *each) parseColumns(*cobra.Command) error {
	if b.Tag = b.columns.tag; b.Tag && b.Job.Detach {
		return cli.Errorf(cli.Usage, "leave out one of them: with -d, this command prints no output of jobs", "both -d and --tag")
	}
	return b.Check()
}

// parseList returns the items of the list with that name.
func (b *each) parseList(_ *cobra.Command, _ *batch.Template, name string, data []byte) ([]batch.Item, error) {
	items, err := batch.ParseList(data, b.nul)
	if err != nil {
		return nil, cli.Errorf(cli.Usage, "save the list as UTF-8 text; if its lines end with a zero byte, add -0", "--each: %s: %w", name, err)
	}
	return items, nil
}
