package machine

import (
	"errors"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"

	"github.com/tandem-actors/tandem/internal/base/statedir"
	"github.com/tandem-actors/tandem/internal/command/cli"
)

// hostFile names the machine that was the first to use a default state directory.
const hostFile = "host"

// ownDir returns the part of the default state directory dir that is for this host alone. Machines may share a home, and
// with it their keys. The first one has dir itself.
func ownDir(dir, host string) (string, error) {
	if _, err := statedir.Open(dir); err != nil {
		return "", cli.Errorf(cli.Permission, "give --state-dir a directory that you can write to", "%w", err)
	}
	// A link is made at once with its content, and only if there is none, also over NFS.
	path, name := filepath.Join(dir, hostFile), "host-"+url.PathEscape(host)
	if err := os.Symlink(name, path); err != nil && !errors.Is(err, fs.ErrExist) {
		return dir, nil // The file system has no links, or is full. The lock still keeps machines apart.
	}
	first, err := os.Readlink(path)
	if err != nil || first == name {
		return dir, nil //nolint:nilerr // As above.
	}
	return filepath.Join(dir, name), nil
}
