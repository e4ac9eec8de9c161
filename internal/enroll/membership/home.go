package membership

import (
	"context"
	"log/slog"
	"net/url"
	"os"
	"path/filepath"

	"github.com/tandem-actors/tandem/internal/base/statedir"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// hostFile names the machine that was the first to use a default state directory.
const hostFile = "host"

// ownDir returns the part of the default state directory dir that is for this host alone. Machines may share a home. The
// first one has dir itself.
func ownDir(dir, host string) (string, error) {
	if _, err := statedir.Open(dir); err != nil {
		return "", usererr.Errorf(usererr.Permission, "give --state-dir a directory that you can write to", "%w", err)
	}
	// A link is made at once with its content, and only if there is none, also over NFS.
	// If the file system has no links, or is full, the lock still keeps machines apart.
	_ = os.Symlink(partName(host), filepath.Join(dir, hostFile))
	return findOwnDir(dir, host), nil
}

// preferOwnKeys makes j use the keys in own, the directory of this host, if there are any. Otherwise the host shares the key
// of the first one, until it has a token.
func (j *Joiner) preferOwnKeys(own string) {
	if _, err := os.Stat(enroll.KeysIn(own)); err == nil {
		j.dir = own
	}
	if j.dir != own {
		j.hostDir = own
	}
}

// enrollHost gets a key for a host that shares its home, and reports whether it has. If not, that of the first host
// may still do, as when the token has expired since.
func (j *Joiner) enrollHost(ctx context.Context) bool {
	if j.hostDir == "" || j.cfg.Token == "" {
		return false
	}
	shared, addrs := j.dir, j.addrs
	j.dir = j.hostDir
	err := j.becomeMember(ctx)
	if err == nil {
		return true
	}
	// Log: The host shares its home, and has not got a key of its own. If the first host has one, it counts as a part of that machine.
	j.log.Warn("this host has no key of its own", slog.String("error", err.Error()))
	j.dir, j.addrs = shared, addrs
	return false
}

// partName returns the name of the subdirectory for host in a shared state directory.
func partName(host string) string { return "host-" + url.PathEscape(host) }

// findOwnDir returns where host keeps its own state, if several hosts share the state directory dir, as in a home on NFS.
// The first host to use dir has left a link with its name there, and has dir itself. Each other host has a subdirectory.
// findOwnDir writes nothing.
func findOwnDir(dir, host string) string {
	name := partName(host)
	if first, err := os.Readlink(filepath.Join(dir, hostFile)); err != nil || first == name {
		return dir
	}
	return filepath.Join(dir, name)
}

// SharedDir returns the state directory that all hosts share, given that or the directory of this host within it.
func SharedDir(dir string) string {
	if whole := filepath.Dir(dir); dir == findOwnDir(whole, enroll.HostName()) {
		return whole
	}
	return dir
}
