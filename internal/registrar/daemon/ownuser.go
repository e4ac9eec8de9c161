package daemon

import (
	"crypto/rand"
	"net"

	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// UserKeySize is the length of Config.UserKey.
const UserKeySize = 32

// restrictListener returns the listener for the HTTP API. With Config.OwnUserOnly, it wraps l to refuse connections
// from other OS users.
func (r *registrar) restrictListener(l net.Listener) net.Listener {
	if r.cfg.OwnUserOnly {
		return web.OwnUserOnly(l)
	}
	return l
}

// gossipKeys returns the keys of the gossip between registrars, or nil if it has none. The kernel does not tell who has
// sent a datagram, so with Config.OwnUserOnly the gossip has a key that other users do not know.
func (r *registrar) gossipKeys() func() [][]byte {
	if !r.cfg.OwnUserOnly {
		return r.keys.gossip(keys.Registrar, r.cfg.Logger)
	}
	key := r.cfg.UserKey
	if key == nil {
		key = make([]byte, UserKeySize)
		_, _ = rand.Read(key) // It never fails.
	}
	return func() [][]byte { return [][]byte{key} }
}
