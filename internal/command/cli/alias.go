package cli

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// RenameFlag shows the flag old of cmd under another name. Both names work, and the code goes on asking for old.
func RenameFlag(cmd *cobra.Command, old, name string) {
	AcceptFlag(cmd, old, name)
	f, shown := cmd.Flag(old), cmd.Flag(name)
	f.Hidden, shown.Hidden = true, false
	shown.DefValue = f.DefValue
	if f.DefValue == "[]" { // Help omits an empty list only for the types of pflag.
		shown.DefValue = ""
	}
}

// AcceptFlag gives the flag old of cmd a second name, which is hidden.
func AcceptFlag(cmd *cobra.Command, old, name string) {
	f := cmd.Flag(old)
	cmd.Flags().VarPF(alias{f.Value, f}, name, "", f.Usage).Hidden = true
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

// TypedAs returns the name by which the user has given flag; see [RenameFlag].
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
