package daemon

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strconv"

	"github.com/tandem-actors/tandem/internal/base/statedir"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// restrictListener returns the listener for the HTTP API. With Config.OwnUserOnly, it wraps l to refuse connections
// from other OS users.
func (r *registrar) restrictListener(l net.Listener) net.Listener {
	if r.cfg.OwnUserOnly {
		return web.OwnUserOnly(l)
	}
	return l
}

// gossipKeys returns the keys of the gossip between registrars, or nil if it has none. The kernel does not tell who has
// sent a datagram, so with Config.OwnUserOnly the gossip has a key that only this user can read.
func (r *registrar) gossipKeys() func() [][]byte {
	if !r.cfg.OwnUserOnly {
		return r.keys.gossip(keys.Registrar, r.cfg.Logger)
	}
	// No variable has a say in the path, so that registrars agree on it, whatever has started them.
	dir := "/tmp/tandem-gossip-" + strconv.Itoa(os.Geteuid())
	key := make([]byte, 32)
	_, _ = rand.Read(key) // It never fails.
	if shared, err := shareKey(dir, key); err == nil {
		key = shared
	} else {
		// Log: A registrar without keys cannot share a secret with the other registrars of its user, and stays alone. Give
		// them `--keys`.
		r.cfg.Logger.Warn("no other registrar can join", slog.Any("error", err))
	}
	return func() [][]byte {
		if shared, err := shareKey(dir, key); err == nil { // Something may have cleaned the directory.
			return [][]byte{shared}
		}
		return [][]byte{key}
	}
}

// shareKey returns the key in the private directory dir. If there is none, it puts offer there.
func shareKey(dir string, offer []byte) ([]byte, error) {
	if err := statedir.MakePrivate(dir); err != nil {
		return nil, err
	}
	path := filepath.Join(dir, "key")
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
		// Of two registrars that start at once, only one makes the link, and the other never sees a part of the key.
		draft := path + "-" + rand.Text()
		if err := os.WriteFile(draft, offer, 0o600); err != nil {
			return nil, err
		}
		_, _ = os.Link(draft, path), os.Remove(draft) // The read below tells whether there is a key.
	}
	key, err := os.ReadFile(path)
	if err == nil && len(key) != len(offer) {
		return nil, fmt.Errorf("%s is damaged: remove it", path)
	}
	return key, err
}
