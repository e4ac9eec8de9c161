package discovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/tandem-actors/tandem/identity"
)

// A GossipConfig says how a process finds others, and how others find it.
type GossipConfig struct {
	// Bind is the host and port to listen on, for TCP and UDP. Without a host, it is all
	// interfaces. With port 0, it is any free port. If Bind is empty, it is a free port of the
	// loopback interface.
	Bind string
	// Advertise is the host and port at which others reach Bind, if that is different. If its host is a name that this
	// machine maps to a loopback address, others are told an address of its network instead.
	Advertise string
	// Seeds are hosts and ports of other processes. Some may be down, and this process may be among
	// them. They are tried again as long as they are not members.
	Seeds []string
	// Keys returns the 32-byte keys that encrypt the gossip. The first one encrypts, and all of them decrypt.
	// Keys is called every few seconds, so keys can be rotated. If nil, nothing is encrypted, and members that
	// encrypt cannot be understood.
	Keys func() [][]byte

	// Route is passed to the other registrars, which get it as Member.Route. It tells them how to
	// reach something else that belongs to this registrar, such as its broker. It is one line of at
	// most 200 bytes. Only registrars have a route.
	Route string

	transport memberlist.NodeAwareTransport                            // replaces Bind in tests
	lookup    func(ctx context.Context, host string) ([]string, error) // replaces the resolver in tests
}

// withTransport returns c with a network that replaces the sockets of Bind, so that tests can gossip in virtual
// time. It is not a method, because those of GossipConfig are public.
func withTransport(c GossipConfig, t memberlist.NodeAwareTransport) *GossipConfig {
	c.transport = t
	return &c
}

// memberlist returns a memberlist configuration with short timeouts, so that lost members are noticed soon. Groups
// with different labels ignore each other. self is the id of this start of the process. Only the syntax of the seeds
// is checked here, because their hosts may not exist yet.
func (c GossipConfig) memberlist(label string, self identity.UUID, logger *slog.Logger) (*memberlist.Config, error) {
	bind, err := net.ResolveTCPAddr("tcp", cmp.Or(c.Bind, "127.0.0.1:0"))
	errs := []error{err}
	for _, seed := range c.Seeds {
		if _, _, err := net.SplitHostPort(seed); err != nil {
			errs = append(errs, fmt.Errorf("seed: %w", err))
		}
	}
	if err == nil && c.bindsOwnName(bind.IP) {
		host, _, _ := net.SplitHostPort(c.Bind) // It was resolved.
		bind.IP = nil
		c.Advertise = cmp.Or(c.Advertise, net.JoinHostPort(host, "0"))
	}
	to := bind
	if c.Advertise != "" {
		to, err = net.ResolveTCPAddr("tcp", c.Advertise)
		errs = append(errs, err)
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	m := memberlist.DefaultLANConfig()
	// The name is new for each start, so a restarted process need not wait until its predecessor counts as dead.
	m.Name = self.String()
	m.Label = label
	m.BindAddr = bind.IP.String()
	m.BindPort = bind.Port
	m.AdvertisePort = bind.Port
	// Bind has no host, which means all interfaces.
	if bind.IP == nil {
		m.BindAddr = "0.0.0.0"
	}
	if c.Advertise != "" {
		m.AdvertiseAddr, m.AdvertisePort = c.advertisedIP(to.IP, bind.IP, logger), cmp.Or(to.Port, bind.Port)
	}
	if c.transport != nil {
		m.Transport = c.transport
	}
	if c.Keys != nil {
		m.Keyring, err = memberlist.NewKeyring(nil, c.Keys()[0])
		if err = errors.Join(err, syncKeys(m.Keyring, c.Keys())); err != nil {
			return nil, err
		}
	}
	m.ProbeInterval, m.ProbeTimeout = 500*time.Millisecond, 200*time.Millisecond
	m.GossipInterval = 100 * time.Millisecond
	m.TCPTimeout = dialTimeout
	// Messages go uncompressed, which trades bandwidth for processor time.
	m.EnableCompression = false
	// Memberlist drops received packets when this queue is full. Its default is 1024.
	m.HandoffQueueDepth = 4096
	m.Logger = newMemberlistLogger(logger)
	return m, nil
}
