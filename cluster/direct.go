package cluster

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"time"

	"github.com/tandem-actors/tandem/internal/base/address"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/transport"
)

// DirectOff is the [Config.Direct] of a node that sends everything through NATS.
const DirectOff = "off"

// loopbackPort is a free port that only this host can reach.
const loopbackPort = "127.0.0.1:0"

// openDirect lets the node connect directly to others, as [Config.Direct] says, also through the tunnels that ctx has.
// With ring and nodeKey, it proves who it is. Both are nil in a cluster without keys.
func (n *Node) openDirect(ctx context.Context, ring *keys.Keyring, nodeKey *keys.NodeKey) error {
	if n.cfg.Direct == DirectOff || n.cfg.Direct == "" && n.fabric.Join == "" {
		return nil
	}
	// NATS takes over before anything times out.
	timeout := min(n.cfg.LinkTimeout, n.cfg.ResumeGrace, 3*time.Second) / 4
	cfg := transport.DirectConfig{Listen: cmp.Or(n.cfg.Direct, loopbackPort), Patience: timeout, Logger: n.log}
	if ring != nil {
		login := ring.Login(keys.Node, n.cfg.Realm, nodeKey)
		cfg.Prover = login
		if n.fabric.LogsInWithKeys() {
			cfg.Prover = keys.Peer{Login: login}
		}
	}
	if ring != nil && n.cfg.choosesInterface() {
		cfg.Listen = net.JoinHostPort(n.fabric.OwnHost(ctx), "0")
	}
	if n.ring != nil {
		// If an address is needed and missing, OpenDirect reports it.
		known, _ := netip.ParseAddrPort(n.ring.Addr())
		cfg.Advertise = known.Addr()
		if host, _, _ := net.SplitHostPort(n.cfg.Ring); n.cfg.Direct == "" && (ring != nil || address.IsLoopback(host)) {
			cfg.Listen = net.JoinHostPort(host, "0")
		}
	}
	if err := n.engine.Port.OpenDirect(cfg); err != nil {
		return err
	}
	ends := n.cfg.tunnels
	if n.fabric.Uplink != nil {
		ends = n.fabric.Uplink.Ends
	}
	n.engine.Port.Internal(door.Key{}).AttachTunnels(ends)
	return nil
}

// choosesInterface reports whether c leaves it to the node where it accepts direct connections.
func (c Config) choosesInterface() bool { return c.Direct == "" && c.Ring == "" }

// directOfChild returns the Direct for the process of an actor. An explicit address belongs to its owner's process.
func (c Config) directOfChild() string {
	if c.Direct == DirectOff || c.choosesInterface() {
		return c.Direct
	}
	return loopbackPort
}
