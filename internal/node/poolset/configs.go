// Package poolset runs the pools of a settings file as actors of a node, and changes them in a reload.
package poolset

import (
	"errors"
	"log/slog"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// Configs holds the pools of a settings file by name. Each pool runs as an actor of that name.
type Configs map[string]pool.Config

// Check returns a usage error if a pool cannot work as it is configured.
func (c Configs) Check() error {
	for _, name := range slices.Sorted(maps.Keys(c)) {
		if err := errors.Join(identity.CheckName(name), c[name].Check()); err != nil {
			return usererr.Errorf(usererr.Usage, "correct the settings file; tandem config checks it", "pools.%s: %s", name, strings.ReplaceAll(err.Error(), "\n", "; "))
		}
		if c[name].PerKey && identity.CheckName(hostName(name)) != nil {
			return usererr.Errorf(usererr.Usage, "give the pool a shorter name", "pools.%s: the name is too long for a pool with per_key", name)
		}
		if command := c[name].Command; confusesNodeJS(command) {
			return usererr.Errorf(usererr.Usage, "Node.js is also called nodejs; or give its path", "pools.%s: command: %s is this program, not Node.js", name, command[0])
		}
	}
	return nil
}

// confusesNodeJS reports whether command would pass a script for Node.js to this program, which is also called node.
func confusesNodeJS(command []string) bool {
	if len(command) < 2 || !slices.Contains([]string{".js", ".mjs", ".cjs", ".ts", ".mts"}, filepath.Ext(command[1])) {
		return false
	}
	path, err := exec.LookPath(command[0])
	self, failure := os.Executable()
	if err != nil || failure != nil {
		return false
	}
	a, err := os.Stat(path)
	b, failure := os.Stat(self)
	return err == nil && failure == nil && os.SameFile(a, b)
}

// StartTimeout returns how long all pools may take to start.
func (c Configs) StartTimeout() (longest time.Duration) {
	for _, cfg := range c {
		longest = max(longest, cfg.StartTime())
	}
	return longest
}

const hintRights = "docs/pools.md says what each setting needs, under \"Rights of jobs\""

// Prepare returns an error if this process cannot enforce the settings of a pool. It also sets up the control groups
// for the nodes that this process starts afterwards.
func (c Configs) Prepare() error {
	for _, name := range slices.Sorted(maps.Keys(c)) {
		if _, err := c[name].Prepare(); err != nil {
			return usererr.Errorf(usererr.Failed, hintRights, "pools.%s: %w", name, err)
		}
	}
	return nil
}

// RemoveOldTmps removes the temporary directories of jobs whose node was killed together with their shims.
func (c Configs) RemoveOldTmps() {
	if slices.ContainsFunc(slices.Collect(maps.Values(c)), func(cfg pool.Config) bool { return cfg.Tmp }) {
		process.RemoveOldTmps()
	}
}

// WarnOfName logs a warning if a pool has this name, which is that of a built-in actor.
func (c Configs) WarnOfName(name string, log *slog.Logger) {
	if _, ok := c[name]; ok {
		// Log: Change the settings file.
		log.Warn("a pool has the name of a built-in actor, so work may go to either: rename the pool, or do not run the actor", slog.String("name", name))
	}
}
