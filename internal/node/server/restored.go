package server

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/registrar/daemon"
	"github.com/tandem-actors/tandem/internal/trust/issuer"
	"github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// This file decides which server a restored state directory is. At the address of a server that its keys name, it is
// that one. Anywhere else it forgets those servers, which may still run, and is a new one. Keys that are put back
// without a restore also replace a stopped server at another address.

// askTimeout is how long a start waits for one name to resolve, or for one server that is probably gone.
const askTimeout = 3 * time.Second

// An Origin says where the keys of a starting server come from.
type Origin int

// The origins of keys.
const (
	Usual    Origin = iota // They are the server's own, or it is new.
	Restored               // They are a copy, with which a new server starts.
	Lost                   // The server has lost its own, and starts a new cluster.
)

// Identify settles the name and address of a server whose state directory may have been restored. It is called before
// [Server.Configure].
func (s *Server) Identify(ctx context.Context) (Origin, error) {
	if s.stateless != nil {
		return Usual, nil
	}
	dir := s.cfg.StateDir
	s.service.Backup, _ = enroll.RestoredFrom(dir)
	state, err := enroll.OpenWhole(dir)
	if errors.Is(err, enroll.ErrNoState) && s.service.Backup != "" && s.cfg.Fleet.KeysFrom != "" {
		// These may be the keys of the original cluster, so they need the same checks as restored ones.
		if state, err = s.openSeeded(); err != nil {
			return Usual, enroll.Explain(err, enroll.JoinServer)
		}
	}
	if errors.Is(err, enroll.ErrNoState) {
		makesKeys := s.cfg.Join == "" && s.cfg.Fleet.KeysFrom == "" && !s.cfg.foundsTogether()
		if makesKeys && enroll.LastStartIn(dir).Pin != "" {
			return Lost, nil
		}
		return Usual, nil
	}
	if err != nil {
		return Usual, explainDamagedKeys(err, dir)
	}
	if err := s.claimKeys(ctx, state); err != nil {
		return Usual, err
	}
	// The defaults of these two come from the keys, which may have changed.
	s.cfg.Registrar.Name, s.cfg.Registrar.Advertise = s.cfg.given.name, s.cfg.given.host
	if err := s.cfg.Complete(); err != nil {
		return Usual, err
	}
	if _, isRestored := enroll.RestoredFrom(dir); !isRestored {
		return Usual, nil
	}
	_, err = state.Self()
	isFirstStart := errors.Is(err, enroll.ErrNeverReady)
	switch err := s.checkAddresses(ctx, state, isFirstStart); {
	case err != nil || !isFirstStart:
		return Usual, err
	case s.cfg.Join != "":
		return Restored, s.joinRestored(ctx, state)
	}
	return Restored, s.checkDatabaseUnused(ctx)
}

// explainDamagedKeys adds the way back to the error of a server that cannot open its keys.
func explainDamagedKeys(err error, stateDir string) error {
	e, ok := errors.AsType[*keys.Error](err)
	if !ok || errors.Is(err, fs.ErrPermission) || enroll.LastStartIn(stateDir).Pin == "" {
		return usererr.ExplainKeys(err)
	}
	hint := enroll.HintRestoreKeys(stateDir)
	if info, err := os.Stat(e.Path); err == nil && info.Mode().Perm()&0o077 != 0 { // The file may only need another mode.
		hint = e.Hint + "; or " + hint
	}
	return usererr.Errorf(usererr.Permission, hint, "%v", err)
}

// claimKeys makes copied keys those of this server.
func (s *Server) claimKeys(ctx context.Context, state *enroll.State) error {
	_, isRestored := enroll.RestoredFrom(s.cfg.StateDir)
	if state.IsCopy() {
		if err := s.claimCopy(ctx, state, isRestored); err != nil {
			return err
		}
	}
	// A copy of a whole state directory looks like its original. But this server does not listen yet.
	if self, err := state.Self(); err == nil && isRestored && isRunning(ctx, self, state.Pin()) {
		return s.detach(state)
	}
	return nil
}

// claimCopy decides which server this is, when its keys were last used in another state directory.
func (s *Server) claimCopy(ctx context.Context, state *enroll.State, isRestored bool) error {
	ledger, err := state.Ledger()
	if err != nil {
		return err
	}
	servers, last := ledger.Others(""), enroll.LastStartIn(s.cfg.StateDir)
	if last.Pin == state.Pin() { // It stays who it was, and has only got other keys of its cluster.
		isListed := slices.ContainsFunc(servers, func(listed enroll.Server) bool {
			return listed.IsAt(last.Server) || listed.ID != "" && listed.ID == last.Server.ID
		})
		if isRestored && !isListed { // They are from before the restore, and name the original servers.
			if err := state.Detach(); err != nil {
				return err
			}
		}
		return state.SaveSelf(last.Server)
	}
	for _, listed := range servers {
		if listed.IsAt(last.Server) || s.hasAddressOf(ctx, listed) {
			return state.SaveSelf(listed)
		}
	}
	// Without a restore, the copy replaces a stopped server, at a new address or behind NAT. Alone, it would be a second
	// majority. With --join it is not alone, and a database may have been restored without a trace in the directory.
	if !isRestored && s.cfg.Join == "" && s.cfg.Registrar.Database == nil {
		name := cmp.Or(s.cfg.given.name, state.LastName())
		for _, listed := range servers {
			if listed.Name == name && !isRunning(ctx, listed, state.Pin()) && ctx.Err() == nil {
				return state.SaveSelf(listed)
			}
		}
	}
	if err := context.Cause(ctx); err != nil { // The questions were interrupted, so their silence means nothing.
		return err
	}
	return s.detach(state)
}

// hasAddressOf reports whether this server is about to listen where listed has. The same --advertise is not enough,
// because flags are copied, too.
func (s *Server) hasAddressOf(ctx context.Context, listed enroll.Server) bool {
	bound, _, _ := net.SplitHostPort(s.cfg.Registrar.HTTP) // The flag was checked.
	isHostGiven := s.cfg.given.host != "" || issuer.IsHost(bound)
	if listed.API != portOf(s.cfg.Registrar.HTTP) || isHostGiven && listed.Host != s.cfg.Registrar.Advertise {
		return false
	}
	ctx, stop := context.WithTimeout(ctx, askTimeout)
	defer stop()
	ips, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", listed.Host) // An unknown name is not that of this machine.
	return slices.ContainsFunc(ips, func(ip netip.Addr) bool {
		return ip.IsLoopback() || slices.Contains(issuer.OwnAddresses(), ip.Unmap())
	})
}

// isRunning reports whether a server answers under its name at its address. The question changes nothing there.
func isRunning(ctx context.Context, server enroll.Server, pin enroll.Pin) bool {
	ctx, stop := context.WithTimeout(ctx, askTimeout)
	defer stop()
	info, err := enroll.Client{Addr: server.At(server.API), Pin: pin}.Info(ctx)
	return err == nil && info.Servers[0].Name == server.Name
}

// detach removes all that would lead this server to those of the original cluster.
func (s *Server) detach(state *enroll.State) error {
	gossipPeers := filepath.Join(s.cfg.StateDir, daemon.StateFile)
	if err := errors.Join(enroll.MarkRestored(s.cfg.StateDir, s.service.Backup), os.RemoveAll(gossipPeers)); err != nil {
		return err
	}
	return state.Detach()
}
