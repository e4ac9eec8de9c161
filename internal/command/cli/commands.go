package cli

import "github.com/spf13/cobra"

// Commands has the functions that make commands, by their names. So a program can make only the command that it runs.
type Commands map[string]func() *cobra.Command

// Make returns the command with that name, if c has it. Without a name, it returns all commands, in no order.
func (c Commands) Make(only string) (made []*cobra.Command) {
	for name, newCommand := range c {
		if only == "" || only == name {
			made = append(made, newCommand())
		}
	}
	return made
}
