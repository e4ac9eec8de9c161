package server

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/internal/base/keys"
	"github.com/tandem-actors/tandem/internal/base/usererr"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/registrar/daemon"
)

// This file decides which server a restored state directory is. At the address of a server that its keys name, it is
// that one. Anywhere else it forgets those servers, which may still run, and is a new one.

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
	dir := s.cfg.StateDir
	state, err := enroll.OpenWhole(dir)
	if errors.Is(err, enroll.ErrNoState) {
		makesKeys := s.cfg.Join == "" && s.cfg.Fleet.KeysFrom == ""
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
	backup, isRestored := enroll.RestoredFrom(dir)
	s.service.Backup = backup
	switch _, err := state.Self(); {
	case !isRestored || !errors.Is(err, enroll.ErrNeverReady):
		return Usual, nil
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
	if !state.IsCopy() {
		// A copy of a whole state directory looks like its original. But this server does not listen yet.
		_, isRestored := enroll.RestoredFrom(s.cfg.StateDir)
		if self, err := state.Self(); err == nil && isRestored && isRunning(ctx, self, state.Pin()) {
			return s.detach(state)
		}
		return nil
	}
	last := enroll.LastStartIn(s.cfg.StateDir)
	if _, isRestored := enroll.RestoredFrom(s.cfg.StateDir); !isRestored && last.Pin == state.Pin() {
		return state.SaveSelf(last.Server) // It has only got the keys of another server of its cluster.
	}
	ledger, err := state.Ledger()
	if err != nil {
		return err
	}
	for _, listed := range ledger.Others("") {
		if listed.IsAt(last.Server) || s.hasAddressOf(ctx, listed) {
			return state.SaveSelf(listed)
		}
	}
	return s.detach(state)
}

// hasAddressOf reports whether this server is about to listen where listed has. The same --advertise is not enough,
// because flags are copied, too.
func (s *Server) hasAddressOf(ctx context.Context, listed enroll.Server) bool {
	bound, _, _ := net.SplitHostPort(s.cfg.Registrar.HTTP) // The flag was checked.
	isHostGiven := s.cfg.given.host != "" || enroll.IsHost(bound)
	if listed.API != portOf(s.cfg.Registrar.HTTP) || isHostGiven && listed.Host != s.cfg.Registrar.Advertise {
		return false
	}
	ctx, stop := context.WithTimeout(ctx, askTimeout)
	defer stop()
	ips, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", listed.Host) // An unknown name is not that of this machine.
	return slices.ContainsFunc(ips, func(ip netip.Addr) bool {
		return ip.IsLoopback() || slices.Contains(enroll.OwnAddresses(), ip.Unmap())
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
	backup, _ := enroll.RestoredFrom(s.cfg.StateDir)
	gossipPeers := filepath.Join(s.cfg.StateDir, daemon.StateFile)
	if err := errors.Join(enroll.MarkRestored(s.cfg.StateDir, backup), os.RemoveAll(gossipPeers)); err != nil {
		return err
	}
	return state.Detach()
}
