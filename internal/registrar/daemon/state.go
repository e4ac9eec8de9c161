package daemon

import (
	"cmp"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/tandem-actors/tandem/internal/base/address"
	"github.com/tandem-actors/tandem/internal/base/statedir"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/internal/registrar/defaultdir"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// StateFile is the file in the state directory whose lock shows that a registrar runs there.
const StateFile = defaultdir.StateFile

// A StateRoot is a directory below which registrars without storage keep their histories.
type StateRoot struct {
	Path        string
	IsTemporary bool // It may not outlast a restart of the machine.
}

// DefaultStateRoots returns where a registrar without storage may keep its history, the best location first.
func DefaultStateRoots() (roots []StateRoot) {
	home, _ := os.UserHomeDir() // Without one, the path is not absolute.
	for _, dir := range []string{os.Getenv("XDG_STATE_HOME"), filepath.Join(home, ".local", "state")} {
		if filepath.IsAbs(dir) {
			roots = append(roots, StateRoot{Path: filepath.Join(dir, "tandem", "registrars")})
			break
		}
	}
	name := "tandem-registrars-" + strconv.Itoa(os.Geteuid())
	return append(roots, StateRoot{Path: filepath.Join(os.TempDir(), name), IsTemporary: true})
}

// openState locks the state directory, if one was given, and checks that it can be read. It is called before any port
// opens.
func (r *registrar) openState() error {
	if r.cfg.StateDir == "" {
		return nil
	}
	dir, err := statedir.OpenOwn(r.cfg.StateDir)
	if err != nil {
		return &StateError{err}
	}
	file := dir.File(StateFile)
	tenure, note, err := file.Take(process.BootID())
	if err != nil {
		return &StateError{err}
	}
	r.stateLock, r.tenure = tenure, tenure
	r.record = decodeRecord(note)
	if _, err := file.Load(); err != nil {
		return &StateError{err}
	}
	r.state = file
	return nil
}

// claimDefaultDir gives a registrar without storage a directory for its history. The ports must be open, so that a
// start that fails on them leaves nothing behind.
//
// The addresses of other registrars are not kept there. By the next start, they may belong to another cluster.
func (r *registrar) claimDefaultDir() {
	if r.cfg.StateDir != "" || r.cfg.Database != nil || len(r.cfg.StateRoots) == 0 {
		return
	}
	var failures error
	// Use the first root that works.
	for _, root := range r.cfg.StateRoots {
		// The label identifies this registrar, so that it finds and locks the same directory after a restart.
		path, lock, err := defaultdir.Claim(root.Path, r.cfg.label(r.addresses()))
		if err != nil {
			failures = errors.Join(failures, err)
			continue
		}
		r.stateLock = lock
		// r.state, which would store those addresses, stays nil.
		r.cfg.StateDir = path
		r.cfg.IsStateTemporary = r.cfg.IsStateTemporary || root.IsTemporary
		// The directory may be a temporary one in memory, so the history gets the smaller default limit.
		r.cfg.HistorySize = cmp.Or(r.cfg.HistorySize, store.DefaultTemporarySize)
		r.hasDefaultDir = true
		// Log: The registrar has neither `--state-dir` nor `--database`, and keeps the history and the queue in `dir`.
		r.cfg.Logger.Info("default state directory", slog.String("dir", path))
		return
	}
	// Log: The registrar's history and queue end with its process. Give it `--state-dir`.
	r.cfg.Logger.Warn("no default state directory", slog.Any("error", failures))
}

// label returns the label by which a restarted registrar finds its default state directory again. The label needs an
// address that is the same at each start. That of NATS is preferred, because nodes know a cluster by it. If its port is
// random, another fixed port serves, or else the working directory.
func (c Config) label(ready Ready) defaultdir.Label {
	host, _ := os.Hostname() // Without it, the other fields still tell most registrars apart.
	// An external NATS may have several URLs. Neither their credentials nor their order may affect the label.
	urls := strings.Split(address.Strip(ready.NATSURL), ",")
	slices.Sort(urls)
	label := defaultdir.Label{
		Owner: defaultdir.Owner{
			Host: host, Name: c.Name, Realm: c.Realm,
			Keys: absolute(c.Keys), KeysID: keys.ID(c.Keys), Credentials: absolute(c.Credentials),
		},
		NATS: strings.Join(urls, ","), Gossip: ready.GossipAddr,
	}
	switch {
	case c.NATS != "" || hasFixedPort(c.NATSListen):
		label.Address = label.NATS
	case hasFixedPort(c.Gossip):
		label.Address = c.Gossip
	case hasFixedPort(c.HTTP):
		label.Address = c.HTTP
	default:
		label.Address = absolute(".")
	}
	return label
}

func hasFixedPort(addr string) bool {
	_, port, _ := net.SplitHostPort(addr) // The registrar listens there, so it is valid.
	return strings.TrimLeft(port, "0") != ""
}

// absolute returns the absolute form of path, or path itself on failure. An empty path means "not set", and stays
// empty.
func absolute(path string) string {
	if full, err := filepath.Abs(path); err == nil && path != "" {
		return full
	}
	return path
}
