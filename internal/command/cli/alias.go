package cli

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// AddAlias gives a flag of cmd a second name. The code goes on asking for the first.
func AddAlias(cmd *cobra.Command, flag, name string) {
	cmd.Flags().AddFlag(&pflag.Flag{Name: name, Usage: "the same as --" + flag, Value: alias{cmd.Flag(flag).Value, cmd.Flag(flag)}})
}

// An alias is the value of a flag that stands for another one.
type alias struct {
	pflag.Value
	of *pflag.Flag
}

// Set sets the other flag.
func (a alias) Set(text string) error {
	a.of.Changed = true
	return a.Value.Set(text)
}

// TypedAs returns the name by which the user has given flag; see [AddAlias].
func TypedAs(flags *pflag.FlagSet, flag string) string {
	flags.Visit(func(f *pflag.Flag) {
		if a, ok := f.Value.(alias); ok && a.of.Name == flag {
			flag = f.Name
		}
	})
	return flag
}

// HideFlags leaves these flags out of the help and the completion of cmd, if it has them.
func HideFlags(cmd *cobra.Command, names ...string) {
	for _, name := range names {
		if f := cmd.Flags().Lookup(name); f != nil {
			f.Hidden = true
		}
	}
}
