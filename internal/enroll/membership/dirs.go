package membership

import (
	"os"
	"path/filepath"

	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// The state directories of "tandem join" and "tandem server" under systemd.
const (
	SystemJoinDir   = "/var/lib/tandem/join"
	SystemServerDir = "/var/lib/tandem/server"
)

// DefaultDir returns this user's state directory for the command role, which is "join" or "server".
func DefaultDir(role string) (string, error) {
	dir := os.Getenv("XDG_STATE_HOME")
	if !filepath.IsAbs(dir) {
		home, err := os.UserHomeDir()
		if err != nil {
			return "", usererr.Errorf(usererr.Usage, "give --state-dir", "find the state directory: %w", err)
		}
		dir = filepath.Join(home, ".local", "state")
	}
	return filepath.Join(dir, "tandem", role), nil
}

// DefaultDirs returns the directories that may have the keys of this machine's cluster, in the order of preference. If the
// user has no home, it returns those of the system with an error.
func DefaultDirs() (dirs []string, _ error) {
	joined, err := DefaultDir("join")
	if err == nil {
		dirs = []string{findOwnDir(joined, enroll.HostName()), joined, filepath.Join(filepath.Dir(joined), "server")}
	}
	for _, dir := range []string{SystemJoinDir, SystemServerDir} {
		if _, err := os.Stat(enroll.KeysIn(dir)); err == nil { // Other users cannot look into it.
			dirs = append(dirs, dir)
		}
	}
	return dirs, err
}
