// Package server runs a server: a registrar and a node with a gateway in one process, with the keys and certificates by
// which machines join and people log in.
package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/link/fitness"
	"github.com/tandem-actors/tandem/internal/link/tunnel"
	"github.com/tandem-actors/tandem/internal/node/otelsetup"
	"github.com/tandem-actors/tandem/internal/node/runner"
	"github.com/tandem-actors/tandem/internal/node/toolset"
	"github.com/tandem-actors/tandem/internal/registrar/daemon"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/trust/issuer"
)

// A Server is one start of a server.
type Server struct {
	cfg     Config
	lock    io.Closer
	service enroll.Service
	// stateless is nil unless the server is a copy without state.
	stateless *stateless
	// With one port, the registrar's HTTP server passes requests on to these, once their parts have started.
	sharedGateway, sharedNATS, sharedNode web.Pending
	door                                  doorway
	standby                               web.Standby

	isNewcomer bool // whether the secret has got it its keys at this start

	registrar daemon.Ready // its addresses
	failure   error        // why the registrar has ended; read after the wait for wg
	wg        sync.WaitGroup
}

// Open checks cfg, and locks the state directory. It does not use the network. The caller must close the result.
func Open(cfg Config) (*Server, error) {
	if err := cfg.Complete(); err != nil {
		return nil, err
	}
	s := &Server{cfg: cfg}
	if err := s.takeDir(); err != nil {
		return nil, err
	}
	s.service.Front = cfg.Fleet.Front
	s.door.knocks = make(chan enroll.Knock, lease.MaxVoters)
	s.service.Knocks = s.door.knocks
	s.cfg.Registrar.Fitness = new(fitness.State)
	s.mount()
	return s, nil
}

// takeDir locks the state directory, or makes the scratch directory that takes its place.
func (s *Server) takeDir() (err error) {
	if !s.cfg.IsStateless() {
		s.lock, err = enroll.LockDir(s.cfg.StateDir)
		return err
	}
	if s.stateless, err = newStateless(&s.cfg); err != nil {
		return err
	}
	s.lock = s.stateless
	s.cfg.StateDir = s.stateless.scratch.path
	s.cfg.Registrar.Keys = enroll.KeysIn(s.cfg.StateDir)
	return nil
}

// Close unlocks the state directory, or removes the scratch directory.
func (s *Server) Close() {
	_ = s.lock.Close() // Nothing was written that must last.
}

// Configure gives cfg the name, keys and addresses of the server's node.
func (s *Server) Configure(cfg *runner.Config) {
	cfg.UseServerKeys(s.cfg.Registrar.Keys)
	cfg.Name = enroll.Server{Name: s.cfg.Registrar.Name}.Node() // Its own name lets the machine join the cluster, too.
	cfg.StateDir = filepath.Join(s.cfg.StateDir, "node")
	cfg.Notes = runner.Notes{ClusterDir: cfg.StateDir}
	if s.stateless != nil {
		cfg.Notes = runner.Notes{Root: filepath.Join(filepath.Dir(s.cfg.StateDir), notesDir), Key: s.cfg.Registrar.Database.Tables()}
	}
	cfg.Ring = ""
	if port, lacksHost := strings.CutPrefix(cfg.Direct, ":"); lacksHost {
		cfg.Direct = net.JoinHostPort(s.directHost(), port)
	}
	cfg.IsServer = true
	cfg.HTTP = s.cfg.Gateway
	cfg.Toolset = new(toolset.Set)
	cfg.Standby = &s.standby
	cfg.HTTPFlag = "gateway"
	cfg.Fitness = s.cfg.Registrar.Fitness
	cfg.SharedPort = &s.sharedGateway
	cfg.Certificate = s.cfg.Registrar.Brought
	cfg.OpenRoutes = s.service.At(enroll.PortGateway) // People log in with the URL of the gateway, too.
}

// directHost returns the address at which the node accepts direct connections. The node both listens there and tells it
// to its peers, so the advertised one will do only if this machine has it.
func (s *Server) directHost() string {
	own := issuer.OwnAddresses()
	if slices.ContainsFunc(own, func(ip netip.Addr) bool { return ip.String() == s.cfg.Registrar.Advertise }) {
		return s.cfg.Registrar.Advertise
	}
	return defaultHost("", own)
}

var errRegistrarEnded = errors.New("the registrar has ended")

// Run runs the registrar, and a node with cfg, until ctx is done or one of them ends. The registrar stops last, so that
// the node can leave, and so can others that stop at the same time. cfg must have passed through [Server.Configure]. Run may be called once.
func (s *Server) Run(ctx context.Context, cfg runner.Config) error {
	ctx, stopNode := context.WithCancelCause(ctx)
	defer stopNode(nil)
	serving, stopServing := context.WithCancel(context.WithoutCancel(ctx))
	defer stopServing()
	s.cfg.Registrar.Abort = cfg.Abort
	starting, endStart := context.WithCancel(serving)
	defer endStart()
	ready := cfg.Ready
	cfg.Ready = func(n runner.ReadyNode) error {
		if err := s.becomeReady(ctx, serving, n); err != nil {
			return err
		}
		endStart()
		if ready == nil {
			return nil
		}
		return ready(n)
	}
	cfg.ShouldDrain = s.door.unlessRefused(cfg.ShouldDrain)
	n, err := runner.Prepare(ctx, s.withLease(cfg))
	if err != nil {
		return err
	}
	if err := s.cfg.resolveJoin(ctx); err != nil {
		return enroll.Explain(err, enroll.JoinServer)
	}
	if err := s.prepare(ctx, n.Logger()); err != nil {
		return enroll.Explain(err, enroll.JoinServer)
	}
	var refusal error
	s.wg.Go(func() {
		if refusal = s.keepKeys(serving, starting); refusal != nil {
			stopNode(refusal)
		}
	})
	select {
	case <-s.startRegistrar(serving, stopNode):
		_, addr, _ := strings.Cut(s.registrar.NATSURL, "://")
		s.sharedNATS.Set(tunnel.To(addr))
		err = n.Run(ctx, runner.Uplink{URLs: s.registrar.NATSURL, Tunnels: s.tunnelEnds(), Home: s.home()})
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	stopServing()
	release := cfg.Systemd.Hold(serving, n.Logger()) // The registrar may stay for nodes that stop.
	s.wg.Wait()
	release()
	if refusal = cmp.Or(refusal, s.door.refused()); refusal != nil {
		return refusal
	}
	if errors.As(s.failure, new(*daemon.ListenError)) {
		return explainListen(s.failure)
	}
	if errors.Is(err, errRegistrarEnded) {
		return s.failure
	}
	return errors.Join(err, s.failure)
}

// becomeReady announces the server, whose upkeep then runs until serving is done, and waits for [Config.Await].
func (s *Server) becomeReady(ctx, serving context.Context, n runner.ReadyNode) error {
	if err := s.door.open(ctx); err != nil {
		return err
	}
	if err := s.announce(serving, n.GatewayURL()); err != nil {
		return err
	}
	if s.cfg.Await == nil {
		return nil
	}
	return s.cfg.Await(ctx, n)
}

// startRegistrar runs the registrar and the upkeep of its certificates until ctx is done. The result is closed when the
// registrar is ready. When the registrar ends, it stops the node.
func (s *Server) startRegistrar(ctx context.Context, stopNode context.CancelCauseFunc) <-chan struct{} {
	cfg := s.cfg.Registrar
	cfg.Meters = cmp.Or(cfg.Meters, otelsetup.RegistrarMeters())
	isReady := make(chan struct{})
	cfg.Ready = func(r daemon.Ready) error {
		s.registrar = r
		close(isReady)
		return nil
	}
	s.door.listening = time.Now() // The registrar opens its port first.
	cfg.Opened = func(hasWork func() bool) { s.door.hasWork = hasWork }
	s.wg.Go(func() { s.answerKnocks(ctx, stopNode) })
	s.wg.Go(func() { s.service.KeepCertificate(ctx, cfg.Advertise) })
	s.wg.Go(func() { s.watchCertificate(ctx) })
	s.wg.Go(func() {
		s.failure = daemon.Explain(daemon.Registrar(ctx, cfg), cfg)
		stopNode(errRegistrarEnded)
	})
	return isReady
}

// mount gives the port of the API the routes for machines and, with --one-port, those of the other parts.
func (s *Server) mount() {
	if !s.cfg.HasOnePort {
		s.cfg.Registrar.Enrolling = s.service.At(enroll.PortAPI)
		return
	}
	s.cfg.Registrar.Enrolling = s.service.At(enroll.PortAll)
	s.cfg.Registrar.Beside = []web.Mount{
		web.Below(enroll.PathGateway, &s.sharedGateway),
		{Path: "/mcp", Handler: &s.sharedGateway},
		{Path: enroll.PathNATS, Handler: &s.sharedNATS},
		{Path: enroll.PathNode, Handler: &s.sharedNode},
	}
}

// announce makes the server known to machines, other servers and the caller, when all of its parts run.
func (s *Server) announce(ctx context.Context, gateway string) error {
	self := enroll.Server{
		Name: s.cfg.Registrar.Name, Host: s.cfg.Registrar.Advertise, API: portOf(s.registrar.HTTPURL), Gateway: portOf(gateway),
		NATS: portOf(s.registrar.NATSURL), Route: portOf(s.registrar.NATSRoute), Gossip: portOf(s.registrar.GossipAddr), HasOnePort: s.cfg.HasOnePort,
	}
	if err := s.service.Announce(self); err != nil {
		return fmt.Errorf("announce the server: %w", err)
	}
	s.wg.Go(func() { s.service.Keep(ctx) })
	s.keepFleet(ctx)
	s.wg.Go(func() { s.keepStandby(ctx) })
	if s.cfg.Ready == nil {
		return nil
	}
	return s.cfg.Ready(self, s.service.State)
}

// portOf returns the port at the end of an address that a listener has reported.
func portOf(addr string) int {
	port, _ := strconv.Atoi(addr[strings.LastIndexByte(addr, ':')+1:])
	return port
}
