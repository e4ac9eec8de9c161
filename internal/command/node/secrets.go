package node

import (
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"github.com/spf13/pflag"

	"github.com/tandem-actors/tandem/internal/base/usertext"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/enroll/membership"
	"github.com/tandem-actors/tandem/internal/job/secrets"
	"github.com/tandem-actors/tandem/internal/node/runner"
	"github.com/tandem-actors/tandem/internal/registrar/daemon"
)

// This file lists the secrets of a machine, which every node hides from its jobs.

const (
	hideFlag  = "hide-keys"
	hideVar   = "TANDEM_HIDE_KEYS"
	usageHide = "hide the keys, tokens and saved logins of this machine from jobs; if you give it, the node fails where that cannot work; also $" + hideVar
)

// systemSecrets are where the units of systemd have their tokens and keys, and the history of a registrar.
var systemSecrets = []string{
	"/etc/tandem/join.env", "/etc/tandem/server.env", "/etc/tandem/registrar.env", "/etc/tandem/keys", "/var/lib/tandem/registrar",
}

// secretFileVars name files with secrets in the environment of a node.
var secretFileVars = []string{"TANDEM_SECRET_FILE", "TANDEM_JOIN_TOKEN_FILE", "TANDEM_DATABASE_FILE", secrets.TokenFileVar}

// newSecrets returns the secrets that do not depend on flags. It must be called before commands remove their variables.
func newSecrets() *secrets.Machine {
	m := secrets.New()
	m.Add(systemSecrets...)
	for _, variable := range secretFileVars {
		m.Add(usertext.Env(variable))
	}
	return m
}

// HideState hides a state directory of join or server from jobs, and the further files and directories in others. All
// paths may be empty.
func (l *Launcher) HideState(dir string, others ...string) {
	l.hidden.Add(others...)
	if dir != "" {
		l.hidden.Add(dir)
		l.hideKeysIn(dir) // Jobs may need other files in it.
	}
}

// HidePlace hides a directory in which other processes keep their keys or work, now or later.
func (l *Launcher) HidePlace(dir string) { l.hidden.AddPlaces(dir) }

// hideKeysIn hides what is secret in a state directory.
func (l *Launcher) hideKeysIn(dir string) {
	l.hidden.AddKeys(enroll.KeysIn(dir))
	l.hidden.Add(filepath.Join(dir, "history.db"))
	for _, pattern := range []string{"keys?*", "history.db?*", "host-*/keys"} { // Earlier ones, and the keys of hosts that share a home.
		names, _ := fs.Glob(os.DirFS(dir), pattern) // The patterns are valid.
		for _, name := range names {
			l.hidden.Add(filepath.Join(dir, name))
		}
	}
}

// beginHiding completes the secrets with those of the machine's other commands, and gives them to the node and its apps.
func (l *Launcher) beginHiding() (err error) {
	if l.hidden.Mode, err = l.hideMode(); err != nil {
		return err
	}
	for _, role := range []string{"join", "server"} {
		if dir, err := membership.DefaultDir(role); err == nil {
			l.HidePlace(dir)
			l.hideKeysIn(dir)
		}
	}
	for _, root := range daemon.DefaultStateRoots() {
		l.hidden.AddHistories(root.Path)
		if !root.IsTemporary {
			l.HidePlace(root.Path)
		}
	}
	if root, err := runner.DefaultNotesRoot(); err == nil {
		l.HidePlace(root)
	}
	l.hidden.Add(membership.SystemJoinDir, membership.SystemServerDir)
	l.IsLocal = l.IsLocal || l.child || l.given != nil
	l.Secrets, l.apps.secrets = l.hidden, l.hidden
	return nil
}

// hideMode returns what the flag or else the variable asks for.
func (l *Launcher) hideMode() (_ secrets.Mode, err error) {
	hides := l.hidesKeys
	if !l.flags.Changed(hideFlag) {
		text := usertext.Env(hideVar)
		if text == "" {
			return secrets.Default, nil
		}
		if hides, err = strconv.ParseBool(text); err != nil {
			return 0, cli.Errorf(cli.Usage, "set it to true or false", "$%s is %q", hideVar, text)
		}
	}
	if hides {
		return secrets.Insist, nil
	}
	return secrets.Off, nil
}

// passHideFlag turns the flag of tandem local into the variable, which all of its nodes read.
func passHideFlag(flags *pflag.FlagSet) error {
	if !flags.Changed(hideFlag) {
		return nil
	}
	return os.Setenv(hideVar, flags.Lookup(hideFlag).Value.String())
}
