package machine

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/base/statedir"
	"github.com/tandem-actors/tandem/internal/base/usertext"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/enroll/membership"
	"github.com/tandem-actors/tandem/internal/node/server"
	"github.com/tandem-actors/tandem/internal/process"
)

const (
	hideFlagName = "hide-keys"
	hideVar      = "TANDEM_HIDE_KEYS"

	// hideMarkerFile is the empty file of a state directory whose machine hides it by default. Earlier releases made none.
	hideMarkerFile = "hide-keys"

	serverUnitUser = "tandem-server" // The unit of systemd runs a server as this user.
)

// systemTokenFiles are the files from which the units of systemd take their tokens.
var systemTokenFiles = []string{"/etc/tandem/join.env", "/etc/tandem/server.env"}

// A hideFlag is the flag --hide-keys, which keeps the secrets of a machine from its jobs.
type hideFlag struct {
	tokens         *tokenFlags
	given          []string // The paths of --keys-from, --tls-key and the like. They may be empty.
	value, isGiven bool
}

// addHide gives cmd the flag. tokens may name a file, which is a secret, too.
func addHide(cmd *cobra.Command, tokens *tokenFlags) *hideFlag {
	f := &hideFlag{tokens: tokens}
	cmd.Flags().BoolVar(&f.value, hideFlagName, false, "hide the state directory and the token from jobs, which needs Linux and CAP_SYS_ADMIN; also $"+hideVar+" (default: true for a new machine under root or systemd)")
	cmd.PreRunE = f.read
	return f
}

// read completes the flag from its variable before the command runs. Whatever the value, it keeps child processes from
// inheriting CAP_SYS_ADMIN.
func (f *hideFlag) read(cmd *cobra.Command, _ []string) (err error) {
	process.WithholdAdmin() // The unit grants it to every machine, and no job may get it.
	text := usertext.Env(hideVar)
	if f.isGiven = cmd.Flags().Changed(hideFlagName); f.isGiven || text == "" {
		return nil
	}
	f.isGiven = true
	if f.value, err = strconv.ParseBool(text); err != nil {
		return cli.Errorf(cli.Usage, "set it to true or false", "$%s is %q", hideVar, text)
	}
	return nil
}

// apply hides the state directory dir from jobs, if the user or the directory asks for that. It must be the first to
// write there.
func (f *hideFlag) apply(dir string) error {
	return f.applyWithDefault(dir, (process.MayHide() || isOfUnit(dir)) && markIfNew(dir))
}

// applyWithDefault hides dir from jobs if the user asks for that, or says nothing and isDefault holds.
func (f *hideFlag) applyWithDefault(dir string, isDefault bool) error {
	switch {
	case f.isGiven && f.value:
		return f.insist(dir)
	case !f.isGiven && isDefault:
		_ = process.Hide(dir, f.otherSecrets(dir)...) // The node warns of the failure if a pool can read its keys.
	}
	return nil
}

// insist hides dir, or returns an error.
func (f *hideFlag) insist(dir string) error {
	if _, err := statedir.Open(dir); err != nil {
		return cli.Errorf(cli.Permission, "give --state-dir a directory that you can write to", "%w", err)
	}
	if err := process.Hide(dir, f.otherSecrets(dir)...); err != nil {
		return cli.Errorf(cli.Failed, "see \"Keys and jobs\" in docs/security.md; or leave it out, and give each pool a user", "--%s: %w", hideFlagName, err)
	}
	return nil
}

// refuse is called for a node in a cluster without a server, which has no state directory with keys to hide. It returns
// a usage error if the flag is true.
func (f *hideFlag) refuse() error {
	if f.value {
		return cli.Errorf(cli.Usage, "leave it out, and give each pool a user", "--%s applies only to the cluster of a server", hideFlagName)
	}
	return nil
}

// otherSecrets returns where this machine may have a token, or the keys of another command than that with the state
// directory own. Some paths may be empty.
func (f *hideFlag) otherSecrets(own string) []string {
	paths := slices.Concat([]string{membership.SystemJoinDir, systemState}, f.given, systemTokenFiles)
	for _, role := range []string{"join", "server"} {
		// The home of a unit belongs to its jobs, which could put any link there.
		if dir, err := (&stateFlag{role: role}).path(); err == nil && (os.Geteuid() == 0 || !isOfUnit(own)) {
			paths = append(paths, dir)
		}
	}
	if os.Geteuid() == 0 || !isOfUnit(own) { // The units have different users.
		root, _ := server.ScratchRoot() // Without one, no copy of this user has keys here.
		paths = append(paths, root)
	}
	if os.Geteuid() == 0 { // The jobs of other users cannot enter it.
		paths = append(paths, server.ScratchRootOf(serverUnitUser))
	}
	given := cmp.Or(f.tokens.file, usertext.Env(f.tokens.variable+"_FILE"))
	if file, err := filepath.EvalSymlinks(given); err == nil && given != "" { // A name like /dev/stdin may lead to no path.
		paths = append(paths, file)
	}
	return paths
}

// isOfUnit reports whether dir is the state directory of a unit of systemd.
func isOfUnit(dir string) bool { return dir == membership.SystemJoinDir || dir == systemState }

// markIfNew gives the marker to a state directory that is missing, is empty, or has only a restored backup. It reports
// whether dir has it. Any other is of an earlier release, or has files that jobs may need.
func markIfNew(dir string) bool {
	marker := filepath.Join(dir, hideMarkerFile)
	entries, _ := os.ReadDir(dir) // The command reports a directory that it cannot use.
	expected := []string{"lost+found"}
	if _, isRestored := enroll.RestoredFrom(dir); isRestored {
		expected = slices.Concat(expected, enroll.RestoreMarks(), []string{"keys", "history.db", "registrar.lock"})
	}
	if slices.ContainsFunc(entries, func(e os.DirEntry) bool { return !slices.Contains(expected, e.Name()) }) {
		_, err := os.Stat(marker)
		return err == nil
	}
	// The marker is the first entry, so a command that starts at the same time comes to the same result.
	return os.MkdirAll(dir, 0o700) == nil && os.WriteFile(marker, nil, 0o600) == nil
}
