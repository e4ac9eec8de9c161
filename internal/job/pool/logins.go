package pool

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/internal/job/grant"
)

// This file keeps jobs from acting with the logins that the node's user has saved.

// envUse names the saved cluster that commands and clients use.
const envUse = "TANDEM_USE"

// loginEnv returns the variables that keep a job from acting with the logins that the node's user has saved, unless the
// pool's settings choose one. If the caller's args contain --use, which selects a saved login, that flag is disabled
// too. isSaved says that saved logins exist.
func (c Config) loginEnv(slot int, args []string, isSaved bool) (env []string) {
	if slices.ContainsFunc(args, func(arg string) bool { return arg == "--use" || strings.HasPrefix(arg, "--use=") }) {
		env = append(env, grant.EnvNoUse+"=1")
	}
	// The settings of this worker, whose number is slot, choose a login with TANDEM_USE.
	if c.variable(slot, envUse) != "" {
		return env
	}
	// Clients of earlier releases ignore EnvNoLogin, and skip the saved login only with TANDEM_USE=local. That also
	// keeps them from the default ports, so it is set only where needed: not if the job has a token, which replaces the
	// login. A job has one if a variable supplies it, or if the job may call other actors (Calls).
	if isSaved && !c.givesTokens() && cmp.Or(c.variable(slot, "TANDEM_TOKEN"), c.variable(slot, "TANDEM_TOKEN_FILE")) == "" {
		env = append(env, envUse+"=local")
	}
	return append(env, grant.EnvNoLogin+"=1")
}

// hasSavedClusters reports whether this user has a file of saved cluster logins. As the XDG specification says, an
// unset or relative XDG_CONFIG_HOME stands for ~/.config.
func hasSavedClusters() bool {
	dir := os.Getenv("XDG_CONFIG_HOME")
	if !filepath.IsAbs(dir) {
		home, _ := os.UserHomeDir() // Without one, the file is not found.
		dir = filepath.Join(home, ".config")
	}
	_, err := os.Stat(filepath.Join(dir, "tandem", "clusters.json"))
	return err == nil
}

// variable returns the value that the settings give an environment variable of the worker in slot, or "". The slot's
// own variables override Env, which all workers share.
func (c Config) variable(slot int, name string) string {
	if len(c.Slots) > 0 {
		if value, ok := c.Slots[slot][name]; ok {
			return value
		}
	}
	return c.Env[name]
}
