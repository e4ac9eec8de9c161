// Package fabric connects the nodes of one process to their cluster: over NATS, in memory, or through a bus that the
// program provides.
package fabric

import (
	"context"
	"log/slog"
	"strings"
	"sync"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/actor/shutdown"
	"github.com/tandem-actors/tandem/internal/base/address"
	"github.com/tandem-actors/tandem/internal/enroll/membership"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/link/fitness"
	"github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/transport"
)

// A Config selects a fabric. Its fields are those of cluster.Config with the same names. Bus takes precedence over
// Join. Without both, the cluster is in memory.
type Config struct {
	Join, Keys, Credentials string
	Realm                   string
	Bus                     transport.Bus
	Logger                  *slog.Logger
}

// A Fabric is what the nodes of one cluster share within a process: the URL of a NATS server, or a whole cluster in
// memory with its own registrar. The last node that leaves closes it.
type Fabric struct {
	Config
	TLS keys.TLS // the TLS files in the directory Keys
	// Uplink is nil unless the fabric is from [OpenAtServer].
	Uplink *membership.Uplink

	// These fields are set only for a cluster in memory.
	Memory       *transport.Memory    // Stands in for the NATS server.
	Registrar    *discovery.Registrar // The only registrar of the cluster.
	registrarBus transport.Bus        // The registrar's connection to Memory.
	voter        *lease.Server        // Grants the names of singletons and entities.

	mu    sync.Mutex // Guards nodes.
	nodes int        // How many nodes use the fabric; 0 once it is closed.
}

// Open returns the fabric that c selects, with one node on it. That node must call Release. Only a cluster in memory
// starts anything here; Attach connects to NATS.
func Open(ctx context.Context, c Config) (*Fabric, error) {
	if c.Bus != nil {
		return &Fabric{Config: c, nodes: 1}, nil
	}
	if c.Join != "" {
		encrypted, err := keys.OpenTLS(c.Keys)
		if err != nil {
			return nil, err
		}
		return &Fabric{Config: c, TLS: *encrypted, nodes: 1}, nil
	}
	f := &Fabric{Config: c, Memory: transport.NewMemory(), nodes: 1}
	f.registrarBus = f.Memory.Attach()
	var err error
	// No node can be on the new bus yet, so the registrar is Fresh: it need not wait for nodes to register again.
	f.Registrar, err = discovery.NewRegistrar(ctx, discovery.RegistrarConfig{
		Name: "memory", Realm: c.Realm, Bus: f.registrarBus, Fresh: true, Logger: c.Logger,
	})
	if err == nil {
		// The locator finds work by its id or owner, as in a real registrar. It stops when its bus closes, so its stop
		// function is not needed.
		_, err = (&journal.Locator{Bus: f.registrarBus, Realm: c.Realm, Match: f.Registrar.Match}).Serve()
	}
	if err == nil {
		f.voter, err = lease.Serve(lease.ServerConfig{Bus: f.registrarBus, Realm: c.Realm, Name: "memory", MaxLease: lease.Max, Fresh: true})
	}
	if err != nil {
		return nil, shutdown.Join(err, f.registrarBus.Close())
	}
	return f, nil
}

// String describes the fabric for logs. It hides any credentials in the URL.
func (f *Fabric) String() string {
	switch {
	case f.Bus != nil:
		return "given"
	case f.Join == "":
		return "in memory"
	case f.Uplink != nil:
		return f.Uplink.Server
	}
	return address.Hide(f.Join)
}

// Hold adds a node to the fabric and returns f. That node must call Release. Hold fails if the last node has already
// left.
func (f *Fabric) Hold() (*Fabric, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.nodes == 0 {
		return nil, fault.ErrClosed
	}
	f.nodes++
	return f, nil
}

// Keyring reads the keys of the node. It returns nil if the cluster has none.
func (f *Fabric) Keyring() (*keys.Keyring, error) {
	if f.Keys == "" {
		return nil, nil
	}
	return keys.OpenKeyring(f.Keys, keys.Node)
}

// LogsInWithKeys reports whether a broker checks the keys of each node. One that others run has its own logins.
func (f *Fabric) LogsInWithKeys() bool {
	dialsBroker := f.Bus == nil && f.Join != ""
	hasOtherLogin := f.Credentials != "" || strings.Contains(f.Join, "@")
	return dialsBroker && f.Keys != "" && !hasOtherLogin
}

// Attach opens a node's connections for data and for the registry. Over NATS they are separate, so that heartbeats and
// probes never wait behind data. The second one has the node's UUID in its name, so that registrars know which node to
// probe when the broker reports its end. The first one has the node's name. If the cluster has keys, the node logs in
// with ring, and proves its UUID with nodeKey; otherwise both are nil. Without NATS, data and control are the same bus.
func (f *Fabric) Attach(ctx context.Context, node identity.NodeID, log *slog.Logger, ring *keys.Keyring, nodeKey *keys.NodeKey) (data, control transport.Bus, err error) {
	switch {
	case f.Bus != nil:
		return f.Bus, f.Bus, nil
	case f.Join == "":
		b := f.Memory.Attach()
		return b, b, nil
	}
	dial := transport.DialConfig{URL: f.Join, Name: node.Name, Credentials: f.Credentials, Logger: log}
	if ring != nil {
		dial.Login = ring.Login(keys.Node, f.Realm, nodeKey)
	}
	dial.TLS, dial.Certificates = f.TLS.Client(), &f.TLS
	ctx = fitness.WithPolicy(ctx, fitness.Policy{Moves: true, Realm: fitness.Realm(f.Realm)})
	d, err := dialNATS(ctx, dial, f.Uplink)
	if err != nil {
		return nil, nil, err
	}
	dial.Name = discovery.ConnectionPrefix + node.UUID.String()
	c, err := dialNATS(ctx, dial, f.Uplink)
	if err != nil {
		return nil, nil, shutdown.Join(err, d.Close())
	}
	return d, c, nil
}

// Release removes a node from the fabric. After the last one, it closes the uplink, or a cluster in memory. ctx
// bounds the wait for its registrar.
func (f *Fabric) Release(ctx context.Context) error {
	f.mu.Lock()
	f.nodes--
	last := f.nodes == 0
	f.mu.Unlock()
	if last && f.Uplink != nil {
		return f.Uplink.Close()
	}
	if !last || f.Registrar == nil {
		return nil
	}
	f.voter.Close()
	return shutdown.Join(f.Registrar.Close(ctx), f.registrarBus.Close())
}
