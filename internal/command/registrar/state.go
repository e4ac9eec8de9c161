package registrar

import (
	"os"
	"path/filepath"
	"strconv"

	"github.com/tandem-actors/tandem/internal/registrar/daemon"
)

// The chart sets these variables. They are not flags, which the images of earlier releases would refuse.
const (
	handoverVar       = "TANDEM_HANDOVER"        // See [daemon.Config].Handover.
	handoverServerVar = "TANDEM_HANDOVER_SERVER" // A host:port, where serve runs a handover server in place of a registrar.
	handoverKeysVar   = "TANDEM_HANDOVER_KEYS"   // The directory with that server's registrar key.
)

// stateRoots returns where a registrar without storage may keep its history, the best location first.
func stateRoots() (roots []daemon.StateRoot) {
	home, _ := os.UserHomeDir() // Without one, the path is not absolute.
	for _, dir := range []string{os.Getenv("XDG_STATE_HOME"), filepath.Join(home, ".local", "state")} {
		if filepath.IsAbs(dir) {
			roots = append(roots, daemon.StateRoot{Path: filepath.Join(dir, "tandem", "registrars")})
			break
		}
	}
	name := "tandem-registrars-" + strconv.Itoa(os.Geteuid())
	return append(roots, daemon.StateRoot{Path: filepath.Join(os.TempDir(), name), IsTemporary: true})
}
