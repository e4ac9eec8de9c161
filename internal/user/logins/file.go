// Package logins stores the clusters that a user has logged in to, and the address of a running local cluster. The files are
// JSON in $XDG_CONFIG_HOME/tandem or ~/.config/tandem, and only their user can read them: clusters.json has [Saved], and
// local.json has [Local], and so do local-2.json and further ones. Other files are those of [Cluster.ForgetLearned].
package logins

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
	"unicode"

	"github.com/tandem-actors/tandem/internal/base/statedir"
	"github.com/tandem-actors/tandem/internal/base/usertext"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// ClustersFile has the saved clusters.
const ClustersFile = "clusters.json"

const (
	formatVersion = 1
	lockTimeout   = 5 * time.Second
)

// A Cluster says how to reach a cluster by HTTP.
type Cluster struct {
	Gateway    string   `json:"gateway"`
	Registrars []string `json:"registrars,omitempty"`
	Token      string   `json:"token,omitempty"`
	CA         string   `json:"ca,omitempty"` // The authority, in PEM. If empty, those of the system.

	// Gateways are further URLs of the cluster, for when Gateway cannot serve. They need https and CA.
	Gateways []string `json:"gateways,omitempty"`
	// Preferred is the one of Gateways to which a command has gone. Later commands try it first.
	Preferred string `json:"preferred,omitempty"`
	// AskedAt is when a command has last asked the cluster for Gateways.
	AskedAt time.Time `json:"asked_at,omitzero"`
	// Stamp came with Gateways. A server says in its next answer if it has another.
	Stamp string `json:"stamp,omitempty"`
	// AnyName says that CA signs only the servers of this cluster, so that their host names are not verified.
	AnyName bool `json:"any_name,omitempty"`
}

// Check returns an error if no command can use c, which is saved under name.
func (c *Cluster) Check(name string) error {
	path, _ := PathOf(ClustersFile) // The file has been read.
	switch {
	case c.Gateway == "" && len(c.Registrars) == 0: // The command would go to the default address instead.
		return usererr.Errorf(usererr.Failed, "save it again with: tandem login", "the saved cluster %s has no gateway in %s", name, path)
	case strings.ContainsFunc(strings.TrimSpace(c.Gateway)+strings.TrimSpace(c.Token), unicode.IsControl):
		return errDamaged(path)
	}
	return nil
}

// Saved is the content of ClustersFile.
type Saved struct {
	Version  int                `json:"version"`
	Current  string             `json:"current,omitempty"`
	Clusters map[string]Cluster `json:"clusters"`
}

// PathOf returns the path of one of the user's files.
func PathOf(name string) (string, error) {
	dir := os.Getenv("XDG_CONFIG_HOME")
	if !filepath.IsAbs(dir) {
		home, err := os.UserHomeDir()
		if err != nil {
			return "", usererr.Errorf(usererr.Failed, "set $HOME or $XDG_CONFIG_HOME", "find the saved clusters: %w", err)
		}
		dir = filepath.Join(home, ".config")
	}
	return filepath.Join(dir, "tandem", name), nil
}

// read decodes one of the user's files into v, whose field version is. It reports false if there is no such file.
func read(name string, v any, version *int) (exists bool, err error) {
	path, err := PathOf(name)
	if err != nil {
		return false, nil //nolint:nilerr // A user without a home has saved nothing.
	}
	text, err := os.ReadFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ENOTDIR):
		return false, nil
	case err != nil:
		return false, usererr.Errorf(usererr.Permission, "make it readable for you, or name the cluster with a flag", "%w", err)
	}
	err = json.Unmarshal([]byte(usertext.Decode(text)), v) // It goes on after a field of another type.
	switch {
	case *version == 0, *version == formatVersion && err != nil:
		return false, errDamaged(path)
	case *version != formatVersion:
		return false, usererr.Errorf(usererr.Failed, "update this program", "%s has version %d, and this release knows only %d", path, *version, formatVersion)
	}
	return true, nil
}

// errDamaged gives no details, because they might quote a token.
func errDamaged(path string) error {
	return usererr.Errorf(usererr.Failed, "correct or remove it", "%s is damaged", path)
}

// write replaces the file at path. Only the user can read it.
func write(path string, v any) error {
	text, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return err
	}
	return statedir.ReplacePrivate(path, append(text, '\n'))
}

// lockOf returns the file whose lock belongs to the file at path.
func lockOf(path string) (*statedir.File, error) {
	dir, err := statedir.Open(filepath.Dir(path))
	if err != nil {
		return nil, err
	}
	return dir.File(filepath.Base(path)), nil
}

// Load returns the saved clusters. Their map is never nil.
func Load() (all Saved, err error) {
	_, err = read(ClustersFile, &all, &all.Version)
	if all.Clusters == nil {
		all.Clusters = make(map[string]Cluster)
	}
	return all, err
}

// Update applies change to the saved clusters.
func Update(change func(*Saved) error) error {
	path, err := PathOf(ClustersFile)
	if err != nil {
		return err
	}
	file, err := lockOf(path)
	if err != nil {
		return fmt.Errorf("save clusters: %w", err)
	}
	lock, err := file.AwaitLock(lockTimeout)
	if err != nil {
		return fmt.Errorf("save clusters: %w", err)
	}
	defer lock.Close() //nolint:errcheck // Nothing was written.
	all, err := Load()
	if err == nil {
		err = change(&all)
	}
	if err == nil {
		err = statedir.KeepFileOutOfGit(path) // Many people keep ~/.config in a repository.
	}
	if err != nil {
		return err
	}
	all.Version = formatVersion
	return write(path, all)
}

// Find returns the cluster with that name.
func (all *Saved) Find(name string) (Cluster, error) {
	c, ok := all.Clusters[name]
	switch {
	case ok:
		return c, nil
	case len(all.Clusters) == 0:
		return c, usererr.Errorf(usererr.NotFound, "save one with: tandem login HOST --token TOKEN", "no saved cluster is called %.64q", name)
	}
	return c, usererr.Errorf(usererr.NotFound, "there are: "+strings.Join(slices.Sorted(maps.Keys(all.Clusters)), ", "), "no saved cluster is called %.64q", name)
}
