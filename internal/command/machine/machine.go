// Package machine has the commands that make a cluster of several machines: server, join, start, login and token. Packages
// server, joiner and enroll do their work.
package machine

import (
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/command/cli"
)

// Commands returns the commands of this package.
func Commands() cli.Commands {
	return cli.Commands{"server": serverCommand, "join": joinCommand, "start": startCommand, "serve": serveCommand, "login": loginCommand, "token": tokenCommand}
}

const stateVar = "TANDEM_STATE_DIR"

// A stateFlag is the flag --state-dir of a role, such as "server".
type stateFlag struct{ role, value string }

func addState(cmd *cobra.Command, role string) *stateFlag {
	f := &stateFlag{role: role}
	cmd.Flags().StringVar(&f.value, "state-dir", os.Getenv(stateVar), "`directory` with this machine's keys and state; also $"+stateVar+" (default: ~/.local/state/tandem/"+role+")")
	return f
}

// path returns the absolute path of the directory.
func (f *stateFlag) path() (string, error) {
	if f.value != "" {
		return filepath.Abs(f.value)
	}
	dir := os.Getenv("XDG_STATE_HOME")
	if !filepath.IsAbs(dir) {
		home, err := os.UserHomeDir()
		if err != nil {
			return "", cli.Errorf(cli.Usage, "give --state-dir", "find the state directory: %w", err)
		}
		dir = filepath.Join(home, ".local", "state")
	}
	return filepath.Join(dir, "tandem", f.role), nil
}
