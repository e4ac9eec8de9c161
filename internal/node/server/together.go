package server

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/base/usertext"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/registrar/daemon"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// This file starts equal copies that have the built-in store: each has the secret, the peers, and a directory of its own.

// Limit (cluster): Wait of a new copy for its peers: {}. It then exits, and names those that are missing.
const peersTimeout = 10 * time.Minute

// foundsTogether reports whether the server is one of such copies. With a database, [Config.Complete] drops the peers.
func (c *Config) foundsTogether() bool {
	return len(c.Secret) > 0 && c.Fleet.Peers != "" && c.Fleet.KeysFrom == ""
}

// lacksPeers reports whether a new copy is one of several, and has no way to find the others.
func (c *Config) lacksPeers() bool {
	isOneOfSeveral := len(c.Secret) > 0 && c.Registrar.Voters > 1 && c.Registrar.Database == nil
	return isOneOfSeveral && c.Fleet.Peers+c.Fleet.KeysFrom+c.Join == "" && !enroll.IsServer(c.StateDir)
}

// PeersFromEnv returns the values of $TANDEM_PEERS and $TANDEM_VOTERS.
func PeersFromEnv() (peers string, voters int, err error) {
	if text := usertext.Env("TANDEM_VOTERS"); text != "" {
		if voters, err = strconv.Atoi(text); err != nil {
			return "", 0, usererr.Errorf(usererr.Usage, "give the number of copies, like 3", "$TANDEM_VOTERS is %.16q", text)
		}
	}
	return usertext.Env("TANDEM_PEERS"), voters, nil
}

// completePeers reads the peers of such a copy, and returns an error for settings that cannot work.
func (c *Config) completePeers() error {
	r := &c.Registrar
	entries, err := enroll.ParsePeers(c.Fleet.Peers, cmp.Or(portOf(r.HTTP), enroll.DefaultPort))
	const hint = "give the addresses of all copies, like a:8400,b:8400,c:8400; or one name for all, and their number as --voters"
	switch {
	case err != nil:
		return usererr.Errorf(usererr.Usage, hint, "--peers: %w", err)
	case len(entries) == 1 && r.Voters == 0:
		return usererr.Errorf(usererr.Usage, hint, "--peers has one name, which needs --voters")
	case len(entries) > 1 && r.Voters > len(entries):
		return usererr.Errorf(usererr.Usage, hint, "--voters is %d, but --peers has only %d addresses", r.Voters, len(entries))
	case len(entries) > lease.MaxVoters:
		return usererr.Errorf(usererr.Usage, "run three or five servers, and let further machines join them", "--peers has %d addresses: want at most %d", len(entries), lease.MaxVoters)
	case len(entries) > 1 && r.Voters > 0 && 2*r.Voters <= len(entries):
		return usererr.Errorf(usererr.Usage, "leave out --voters", "--voters is %d, so %d copies could have two majorities", r.Voters, len(entries))
	}
	r.Voters = cmp.Or(r.Voters, len(entries))
	r.IsFoundedByAll = true
	c.peers = enroll.PeerList{Entries: entries, Count: r.Voters}
	if c.Join+c.Token != "" && !enroll.IsServer(c.StateDir) { // They may be left from before the secret, and no longer work.
		c.Join, c.Token = "", ""
		c.isFurther = true
	}
	c.nameByAddress()
	return nil
}

// nameByAddress adds a few digits to the default name of a new copy, because the others may have the same, as on hosts
// from one image. They follow from its address, so that a copy which loses its directory takes its earlier place.
func (c *Config) nameByAddress() {
	r := &c.Registrar
	if c.given.name != "" || c.previous().Name != "" {
		return
	}
	sum := sha256.Sum256([]byte(net.JoinHostPort(r.Advertise, strconv.Itoa(portOf(r.HTTP)))))
	r.Name = fmt.Sprintf("%.40s-%x", cmp.Or(c.DefaultName, enroll.HostName(), "server"), sum[:3])
}

// foundOrJoin gets the keys of a copy that has none.
func (s *Server) foundOrJoin(ctx context.Context) (*enroll.State, error) {
	r := &s.cfg.Registrar
	n := &enroll.Newcomer{
		StateDir: s.cfg.StateDir, Secret: s.cfg.Secret, Peers: s.cfg.peers, IsFurther: s.cfg.isFurther, Vet: s.vetGrant, Log: s.service.Log,
		Self: enroll.Server{Name: r.Name, Host: r.Advertise, Gossip: portOf(r.Gossip), Route: r.NATSClusterPort},
	}
	release, err := s.holdPorts()
	if err != nil {
		return nil, err
	}
	defer release()
	l, err := s.listenEarly()
	if err != nil {
		return nil, err
	}
	n.Self.API = portOf(l.Addr().String())
	const hint = "start all copies, also one that still has its directory, and check that --peers leads to each"
	ctx, stop := context.WithTimeoutCause(ctx, peersTimeout, usererr.Errorf(usererr.Unreachable, hint, "this copy has got no keys within %v", peersTimeout))
	defer stop()
	state, hasFounded, err := n.Run(ctx, l)
	r.Fresh, s.isNewcomer = hasFounded, !hasFounded // Only under new keys has no voter promised anything.
	return state, explainPeers(err, s.cfg.StateDir)
}

// listenEarly opens the port of the API before the registrar does.
func (s *Server) listenEarly() (net.Listener, error) {
	l, err := web.Listen(s.cfg.Registrar.HTTP)
	if err != nil {
		return nil, explainListen(&daemon.ListenError{Port: daemon.PortHTTP, Addr: s.cfg.Registrar.HTTP, Err: err})
	}
	return l, nil
}

// holdPorts accepts connections at the fixed ports between servers, until release. So a server can check that it
// reaches them before this copy counts for its majority.
func (s *Server) holdPorts() (release func(), err error) {
	r := &s.cfg.Registrar
	var held []net.Listener
	release = func() {
		for _, l := range held {
			_ = l.Close() // Nothing was written.
		}
	}
	host, _, _ := net.SplitHostPort(r.NATSListen) // Complete has checked it.
	for _, addr := range []string{r.Gossip, net.JoinHostPort(host, strconv.Itoa(r.NATSClusterPort))} {
		if portOf(addr) == 0 {
			continue
		}
		l, err := net.Listen("tcp", addr)
		if err != nil {
			release()
			return nil, explainListen(err)
		}
		held = append(held, l)
	}
	return release, nil
}

func explainListen(err error) error {
	return usererr.Errorf(usererr.Failed, "is a server running already? for the flags that choose other ports, see: tandem server --help", "%w", err)
}

// vetGrant returns an error if this copy cannot work with the servers of grant.
func (s *Server) vetGrant(ctx context.Context, pin enroll.Pin, grant *enroll.Grant) error {
	if s.isOfOtherBackup(grant.Info) {
		return otherBackupError("--peers", grant.Advertised)
	}
	return s.checkServers(ctx, pin, grant)
}

// explainPeers gives an exit code and a hint to err, which may be nil.
func explainPeers(err error, stateDir string) error {
	switch {
	case errors.Is(err, enroll.ErrWrongSecret):
		const hint = "give all copies the same secret; to change it, first give all of them the new one, a comma, and the old one"
		return usererr.Errorf(usererr.Permission, hint, "the secret of this copy is wrong: %w", err)
	case errors.Is(err, enroll.ErrNoSecret):
		return usererr.Errorf(usererr.Permission, "check --peers, and restart the earlier servers with the secret first", "this copy cannot join by its secret: %w", err)
	case errors.Is(err, enroll.ErrSameName):
		return usererr.Errorf(usererr.Usage, "give each copy its own --name, or none", "%w", err)
	case errors.Is(err, enroll.ErrOtherCluster):
		return usererr.Errorf(usererr.Failed, "check --peers; to join them as a new member, move "+stateDir+" away", "this copy has other keys than most of its peers: %w", err)
	}
	return err
}

// checkPeers returns an error if a copy that had its keys before this start differs from most of its peers.
func (s *Server) checkPeers(ctx context.Context) error {
	if !s.cfg.foundsTogether() || s.isNewcomer || s.cfg.Registrar.Fresh {
		return nil
	}
	return explainPeers(s.service.CheckPeers(ctx, s.cfg.peers), s.cfg.StateDir)
}

// meetPeers keeps the copy in touch with its peers, until ctx is done. s.wg waits for that.
func (s *Server) meetPeers(ctx context.Context) {
	if s.isNewcomer {
		// Before the program runs, which may fail. After an error, the others replace the absent servers a little later.
		_ = s.service.ReplaceAbsent(ctx)
	}
	s.wg.Go(func() { s.service.MeetPeers(ctx, s.cfg.peers) })
}
