package node

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/command/batch"
	"github.com/tandem-actors/tandem/internal/command/cli"
)

// columnFlags holds the flags of exec that say how the lines of a list are split and shown.
type columnFlags struct {
	format batch.Format
	escape string
	tag    bool
	// afterHeader is the index of the first argument after --header.
	afterHeader int
}

// columnFlagNames are the names of these flags. They need --each.
var columnFlagNames = []string{"colsep", "csv", "header", "all-rows", "trim", "escape", "tag"}

func (c *columnFlags) addFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVarP(&c.format.Colsep, "colsep", "C", "", "with --each, split each line into columns at `REGEXP`, like '\\t'; with --csv, at one character (default: the comma, semicolon, tab or bar that the table has)")
	f.BoolVar(&c.format.CSV, "csv", false, "with --each, read the list as CSV, whose cells may be in quotes")
	f.VarPF(headerFlag{c, cmd}, "header", "", `with --each, the first row below any title names the columns; also "--header :", as in GNU parallel`).NoOptDefVal = "true"
	f.BoolVar(&c.format.AllRows, "all-rows", false, "with columns, run each row below the header, even one that looks like a title, units or totals")
	f.StringVar(&c.format.Trim, "trim", "", "with --each, remove white space at these `ENDS` of each line or cell: l, r, lr, or n for none (default: lr, except in quotes and in the name of a file)")
	f.StringVar(&c.escape, "escape", "", "with --each, a brace after `MARK` is text: with --escape @, the program gets @{} as {} (default: none)")
	f.BoolVar(&c.tag, "tag", false, "with --each, begin each printed line of output with the job's line or columns, and a tab")
}

// A headerFlag is --header. It needs no value, but takes that of GNU parallel.
type headerFlag struct {
	c   *columnFlags
	cmd *cobra.Command
}

var errHeader = errors.New(`the header is the first line: give --header alone, or "--header :"`)

func (h headerFlag) Type() string     { return "bool" }
func (h headerFlag) IsBoolFlag() bool { return true }
func (h headerFlag) String() string   { return strconv.FormatBool(h.c.format.Header) }

func (h headerFlag) Set(text string) error {
	if !slices.Contains([]string{":", "1", "true", "false"}, text) {
		return errHeader
	}
	h.c.format.Header, h.c.afterHeader = text != "false", h.cmd.Flags().NArg()
	return nil
}

// takeHeaderValue removes the value of "--header :" from args, where the parser of flags has left it. dash is the
// number of arguments before --, or -1.
func (c *columnFlags) takeHeaderValue(args []string, dash int) ([]string, int, error) {
	i, before := c.afterHeader, dash
	if dash < 0 {
		before = len(args)
	}
	if !c.format.Header || i >= before {
		return args, dash, nil
	}
	switch n, err := strconv.Atoi(args[i]); {
	case args[i] != ":" && (err != nil || before == 1): // It is the actor.
		return args, dash, nil
	case err == nil && n != 1:
		return nil, 0, cli.Errorf(cli.Usage, "to skip lines above the header: tail -n +N FILE | tandem exec --each - ...", "--header %d: %w", n, errHeader)
	}
	return slices.Delete(slices.Clone(args), i, i+1), max(-1, dash-1), nil
}

// parseColumns checks the column flags, adds them to the template, and checks the template.
func (b *each) parseColumns(cmd *cobra.Command) error {
	b.Format = b.columns.format
	b.Escape = b.columns.escape
	b.Tag = b.columns.tag
	for _, name := range []string{"colsep", "trim", "escape"} {
		switch flag := cmd.Flags().Lookup(name); {
		case flag.Changed && flag.Value.String() == "":
			return cli.Errorf(cli.Usage, "give it a value, or leave it out", "--%s: empty", name)
		case strings.HasPrefix(flag.Value.String(), "--") && cmd.Flags().Lookup(flag.Value.String()[2:]) != nil:
			return cli.Errorf(cli.Usage, `put its value in quotes, like --colsep ';'`, "--%s has no value before %s", name, flag.Value)
		}
	}
	if b.Tag && b.Job.Detach {
		return cli.Errorf(cli.Usage, "leave out one of them: with -d, this command prints no output of jobs", "both -d and --tag")
	}
	return b.Check()
}

// parseList returns the items of the list with that name, and prints what may be a mistake in it or in t.
func (b *each) parseList(cmd *cobra.Command, t *batch.Template, name string, data []byte) ([]batch.Item, error) {
	items, warnings, err := t.ReadList(data, b.nul)
	if err != nil {
		return nil, fmt.Errorf("--each: %s: %w", name, err)
	}
	for _, warning := range warnings {
		fmt.Fprint(cmd.ErrOrStderr(), cli.Text("warning: "+warning))
	}
	return items, nil
}
