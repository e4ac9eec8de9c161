package pool

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/internal/base/usertext"
	"github.com/tandem-actors/tandem/internal/job/secrets"
	"github.com/tandem-actors/tandem/internal/process"
)

// This file keeps the secrets of the machine from jobs.

// hiding returns what hides the secrets of the machine from the pool's jobs, or nil.
func (c Config) hiding() *process.Hiding {
	if c.Secrets == nil {
		return nil
	}
	program, _ := exec.LookPath(c.program()) // The start of a worker reports the error.
	n := secrets.Named{Logins: c.values(envUse), Keys: c.paths("TANDEM_KEYS"), Needed: []string{c.Dir, program}}
	n.Files = slices.Concat(c.paths(secrets.TokenFileVar), c.paths("TANDEM_NATS_CREDS"))
	if r := (process.Restrictions{Inherit: c.Inherit, Withhold: c.withheld()}); r.Inherits(secrets.TokenFileVar) {
		n.Files = append(n.Files, usertext.Env(secrets.TokenFileVar))
	}
	for i, arg := range c.Command {
		if name, ok := strings.CutPrefix(arg, "--use="); ok {
			n.Logins = append(n.Logins, name)
		} else if i > 0 && c.Command[i-1] == "--use" {
			n.Logins = append(n.Logins, arg)
		}
	}
	return c.Secrets.HidingFor(n)
}

// withheldSecrets returns the variables that may have Tandem's own secrets or their files, except for those that Inherit
// lists by their whole name.
func (c Config) withheldSecrets() []string {
	return slices.DeleteFunc(secrets.Variables(), func(name string) bool { return slices.Contains(c.Inherit, name) })
}

// values returns the values that the settings give a variable, for any worker.
func (c Config) values(variable string) (values []string) {
	for slot := range max(1, len(c.Slots)) {
		if value := usertext.Clean(c.variable(slot, variable)); value != "" {
			values = append(values, value)
		}
	}
	return values
}

// paths returns the files that the settings name in a variable.
func (c Config) paths(variable string) []string {
	paths := c.values(variable)
	for i, path := range paths {
		if !filepath.IsAbs(path) {
			paths[i] = filepath.Join(c.Dir, path)
		}
	}
	return paths
}

// Outlook says how well the secrets of the machine are hidden from the pool's jobs. A secret is exposed only if the jobs may
// read it, or one of the keys in it.
func (c Config) Outlook() process.Outlook {
	user, err := c.user()
	h := c.hiding()
	if err != nil || h == nil {
		return process.Outlook{}
	}
	o := h.Outlook(user)
	o.Exposed = slices.DeleteFunc(o.Exposed, func(path string) bool {
		if c.User == "" {
			return !c.JobsCanRead(path)
		}
		return !slices.ContainsFunc(secretFilesAt(path), c.JobsCanRead)
	})
	return o
}

// secretFilesAt returns path if that is a file, and otherwise the keys that it may have.
func secretFilesAt(path string) []string {
	if info, err := os.Stat(path); err == nil && !info.IsDir() {
		return []string{path}
	}
	return secrets.KeyFiles(path)
}
