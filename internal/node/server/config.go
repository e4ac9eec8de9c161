package server

import (
	"cmp"
	"context"
	"net"
	"strconv"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/node/runner"
	"github.com/tandem-actors/tandem/internal/registrar/daemon"
	"github.com/tandem-actors/tandem/internal/trust/issuer"
	"github.com/tandem-actors/tandem/internal/trust/secret"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// A Config says how to run a server. Begin with [Defaults].
type Config struct {
	// StateDir has the keys and the history of the server. It is required, except for a copy without state. That takes
	// the keys from there if its database has none, and leaves the directory alone otherwise.
	StateDir string
	// Registrar has the name of the server, its ports and its store. The server itself sets the registrar's keys, state
	// directory, peers, routes, logger and Ready.
	Registrar daemon.Config
	// DefaultName is the name of a new server whose Registrar has none. If empty, that of the host.
	DefaultName string
	// Gateway is the host:port of the gateway.
	Gateway string
	// HasOnePort also serves the gateway and NATS at the registrar's HTTP port.
	HasOnePort bool
	// HasFreePort says that the caller has chosen that port by chance, as the port 0 does.
	HasFreePort bool
	// Join is the address of another server, whose cluster this one joins with Token at its first start.
	Join, Token string
	// Secret makes the server one of equal copies, which need neither Join nor Token. It may be empty.
	Secret secret.Set
	// Forget has the names of servers that have stopped for good.
	Forget []string
	// TLSCert and TLSKey are the files of a certificate that the operator brings. Both may be empty.
	TLSCert, TLSKey string
	// Fleet is zero unless something like Kubernetes starts the servers.
	Fleet Fleet
	// Ready is called once, when all parts run. state makes tokens. An error stops the server. It may be nil.
	Ready func(self enroll.Server, state *enroll.State) error
	// Await is called after Ready, and delays the Ready of the node. ctx ends when the server stops. It may be nil.
	Await func(ctx context.Context, n runner.ReadyNode) error

	given *givenIdentity // The first call of Complete sets it.
	// Complete sets these for a copy that founds its cluster together with its peers.
	peers     enroll.PeerList
	isFurther bool
}

// A givenIdentity has --name and --advertise without their defaults.
type givenIdentity struct{ name, host string }

// Defaults returns the settings of a server that listens at the usual ports of all interfaces.
func Defaults() Config {
	return Config{
		Registrar: daemon.Config{
			HTTP: ":" + strconv.Itoa(enroll.DefaultPort), NATSListen: ":4222", NATSClusterPort: 6222, Gossip: ":7946", Ring: ":7947",
		},
		Gateway:    ":8080",
		HasOnePort: true,
	}
}

// NodeDefaults returns the default settings of a server's node.
func NodeDefaults() runner.Config {
	cfg := runner.Defaults()
	cfg.Direct = ":7949"
	cfg.DrainGrace = runner.MachineDrainGrace // The calls through its gateway end with a server, on whichever machine they run.
	return cfg
}

// Complete fills in the settings that follow from others or from the last start, and returns an error for those that
// cannot work. It writes no file, and may be called twice.
func (c *Config) Complete() (err error) {
	if c.StateDir == "" && !c.IsStateless() {
		return usererr.Errorf(usererr.Usage, "give --state-dir", "a server needs a state directory")
	}
	r := &c.Registrar
	c.given = cmp.Or(c.given, &givenIdentity{r.Name, r.Advertise})
	previous := c.previous()
	r.Name = cmp.Or(r.Name, previous.Name, c.DefaultName, enroll.HostName(), "server")
	if err := c.completeStateless(); err != nil {
		return err
	}
	if err := usererr.CheckNames("--name", r.Name, identity.DefaultRealm); err != nil {
		return err
	}
	if r.Brought == nil {
		if r.Brought, err = c.openCertificate(); err != nil {
			return err
		}
	}
	r.Keys = enroll.KeysIn(c.StateDir)
	if !r.IsStateless {
		r.StateDir = c.StateDir
	}
	for flag, addr := range map[string]string{"http": r.HTTP, "gateway": c.Gateway, "nats-listen": r.NATSListen, "gossip": r.Gossip, "ring": r.Ring} {
		if err := usererr.CheckBind(flag, addr, r.Keys, false); err != nil {
			return err
		}
	}
	if host, _, _ := net.SplitHostPort(r.HTTP); r.Advertise == "" && issuer.IsHost(host) { // CheckBind has seen the port.
		r.Advertise = host
	}
	if r.Advertise == "" {
		r.Advertise = defaultHost(previous.Host, issuer.OwnAddresses())
	}
	if !issuer.IsHost(r.Advertise) {
		return usererr.Errorf(usererr.Usage, "give it without a port, like a.example or 10.0.0.1", "--advertise %q: not the name or address of a machine", r.Advertise)
	}
	if r.Voters < 0 || r.Voters > lease.MaxVoters {
		return usererr.Errorf(usererr.Usage, "give the number of servers in the cluster, like --voters 3", "--voters is %d: want 1 to %d", r.Voters, lease.MaxVoters)
	}
	if c.Join != "" {
		if _, err := enroll.ParseServer(c.Join); err != nil {
			return err
		}
	}
	if err := c.checkPlainHTTP(); err != nil {
		return err
	}
	return c.completeFleet()
}
