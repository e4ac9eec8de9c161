package pool

import (
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/internal/job/grant"
)

// This file keeps jobs from acting with the logins that the node's user has saved.

// envUse names the saved cluster that commands and clients use.
const envUse = "TANDEM_USE"

// loginEnv returns the variables that keep a job from acting with the logins that the node's user has saved, unless the
// pool's settings choose one. If the caller's args contain --use, which selects a saved login, that flag is disabled
// too.
func (c Config) loginEnv(slot int, args []string) (env []string) {
	if slices.ContainsFunc(args, func(arg string) bool { return arg == "--use" || strings.HasPrefix(arg, "--use=") }) {
		env = append(env, grant.EnvNoUse+"=1")
	}
	// The settings of this worker, whose number is slot, choose a login with TANDEM_USE.
	if c.variable(slot, envUse) != "" {
		return env
	}
	return append(env, grant.EnvNoLogin+"=1")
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
