package machine

import (
	"os"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/command/node"
	"github.com/tandem-actors/tandem/internal/node/server"
)

// serverUnitUser is the user as which the unit of systemd runs a server.
const serverUnitUser = "tandem-server"

// secretFlags name files and directories with secrets. A command may lack some.
var secretFlags = []string{"token-file", "secret-file", "database-file", "keys-from", "tls-key"}

// hideSecrets keeps the jobs of l from the state directory dir, which may be empty, from the files that the flags of cmd
// name, and from the keys of servers without state.
func hideSecrets(cmd *cobra.Command, l *node.Launcher, dir string) {
	var files []string
	for _, name := range secretFlags {
		if flag := cmd.Flags().Lookup(name); flag != nil {
			files = append(files, flag.Value.String())
		}
	}
	root, _ := server.ScratchRoot() // Without one, no copy of this user has keys here.
	roots := []string{root}
	if os.Geteuid() == 0 { // The jobs of other users cannot enter it.
		roots = append(roots, server.ScratchRootOf(serverUnitUser))
	}
	for _, root := range roots {
		l.HidePlace(root)
		files = append(files, server.ScratchesIn(root)...)
	}
	l.HideState(dir, files...)
}
