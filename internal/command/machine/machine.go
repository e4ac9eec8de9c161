// Package machine has the commands that make a cluster of several machines: server, join, start, login and token. Packages
// server, joiner and enroll do their work.
package machine

import (
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/base/usertext"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/enroll/membership"
)

// Commands returns the commands of this package.
func Commands() cli.Commands {
	return cli.Commands{"server": serverCommand, "join": joinCommand, "start": startCommand, "login": loginCommand, "token": tokenCommand}
}

const stateVar = "TANDEM_STATE_DIR"

// A stateFlag is the flag --state-dir of a role, such as "server".
type stateFlag struct{ role, value string }

func addState(cmd *cobra.Command, role string) *stateFlag {
	f := &stateFlag{role: role}
	cmd.Flags().StringVar(&f.value, "state-dir", usertext.EnvDir(stateVar), "`directory` with this machine's keys and state; also $"+stateVar+" (default: ~/.local/state/tandem/"+role+")")
	return f
}

// path returns the absolute path of the directory.
func (f *stateFlag) path() (string, error) {
	if f.value != "" {
		return filepath.Abs(f.value)
	}
	return membership.DefaultDir(f.role)
}
