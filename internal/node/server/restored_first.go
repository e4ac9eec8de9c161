package server

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/registrar/history/postgres"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// This file has the first start of a new server with restored keys. Its flags may be copied from the original cluster,
// so none of them may lead there.

const (
	firstServerTimeout = 30 * time.Second // How long the server of --join may take to listen.
	leaderTimeout      = 15 * time.Second // How long a database may still show a dead server as its leader.
	restoredPause      = 500 * time.Millisecond
)

// checkAddresses returns an error if a flag of a restored server leads to the original cluster. That would accept the
// server, its node and its users, because the keys are the same. Later starts are checked until another server has joined.
func (s *Server) checkAddresses(ctx context.Context, state *enroll.State, isFirstStart bool) error {
	ledger, err := state.Ledger()
	if err != nil {
		return err
	}
	fleet := s.cfg.Fleet
	if !isFirstStart && (len(ledger.Servers) > 1 || fleet.Peers != "") {
		return nil
	}
	resolved := s.cfg // The server of --join may not listen yet, so the start resolves it again.
	if err := resolved.resolveJoin(ctx); err != nil {
		return err
	}
	isAlone := s.cfg.Join == "" && fleet.Peers == ""
	port := strconv.Itoa(portOf(s.cfg.Registrar.HTTP))
	type lead struct{ name, value, addr string }
	leads := []lead{
		{"--advertise", s.cfg.given.host, net.JoinHostPort(s.cfg.given.host, port)},
		{"--front", fleet.Front, fleet.Front},
		{"--join", resolved.Join, resolved.Join},
	}
	peers, _ := enroll.ParsePeers(fleet.Peers, portOf(s.cfg.Registrar.HTTP)) // It fails only if there are none.
	for _, peer := range peers {
		leads = append(leads, lead{"--peers", fleet.Peers, peer.At(peer.API)})
	}
	for _, flag := range leads {
		if flag.value == "" {
			continue
		}
		limited, stop := context.WithTimeout(ctx, askTimeout)
		info, err := enroll.Client{Addr: flag.addr, Pin: state.Pin(), MayBeFronted: true}.Info(limited)
		stop()
		switch {
		case err != nil && flag.name == "--join" && !isFirstStart:
			s.cfg.Join = "" // It may be the original, and answer the next request. A first start waits for it instead.
		case err != nil:
			continue
		case s.isOfOtherBackup(info):
			return otherBackupError(flag.name, flag.addr)
		case isAlone:
			hint := "to try a backup, leave out " + flag.name + "; to become a further server of that cluster, give --join"
			return usererr.Errorf(usererr.Usage, hint, "this server has a copy of the keys, but %s leads to a server that runs already, at %s", flag.name, flag.addr)
		}
	}
	return nil
}

// isOfOtherBackup reports whether this server was restored from a known backup, and that of info was not.
func (s *Server) isOfOtherBackup(info enroll.Info) bool {
	return s.service.Backup != "" && s.service.Backup != info.Backup
}

// checkSameBackup returns an error if a token would bring a restored history into a cluster that has another one.
func (s *Server) checkSameBackup(ctx context.Context, pin enroll.Pin) error {
	if s.service.Backup == "" {
		return nil
	}
	info, err := enroll.Client{Addr: s.cfg.Join, Pin: pin}.AwaitInfo(ctx)
	if err == nil && s.isOfOtherBackup(info) {
		return otherBackupError("--join and the token", s.cfg.Join)
	}
	return err
}

// otherBackupError refuses a flag that leads to such a server at addr.
func otherBackupError(flag, addr string) error {
	hint := "to try the backup, leave out " + flag + "; to add this machine to that cluster, empty its state directory, and run on a server: tandem token server"
	return usererr.Errorf(usererr.Usage, hint, "the server at %s was not restored from the same backup as this one", addr)
}

// joinRestored gets the list of servers from that of --join, and gives this one a name that no running one has.
func (s *Server) joinRestored(ctx context.Context, state *enroll.State) error {
	var info enroll.Info
	join := s.cfg.Join
	err := retryWhile(ctx, enroll.ErrUnreachable, firstServerTimeout, func() (err error) {
		s.cfg.Join = join // Which port it means shows only when the server answers.
		if err := s.cfg.resolveJoin(ctx); err != nil {
			return err
		}
		info, err = enroll.Client{Addr: s.cfg.Join, Pin: state.Pin()}.AwaitInfo(ctx)
		return err
	})
	switch {
	case errors.Is(err, enroll.ErrFalseServer):
		return s.otherCluster()
	case err != nil:
		return usererr.Errorf(usererr.Unreachable, "start the first restored server without --join, and give the others its address", "%w", err)
	case s.isOfOtherBackup(info):
		return otherBackupError("--join", s.cfg.Join)
	}
	if err := s.checkDatabaseShared(ctx); err != nil {
		return err
	}
	ledger, err := state.Ledger()
	if err != nil {
		return err
	}
	host, _, _ := net.SplitHostPort(s.cfg.Join) // The request has used it.
	if err := state.Share(ctx, &ledger, []enroll.Server{{Host: host, API: portOf(s.cfg.Join)}})[0]; err != nil {
		return usererr.Errorf(usererr.Failed, "give all servers the keys of the same backup", "%w", err)
	}
	return s.chooseName(ctx, state)
}

// chooseName adds a suffix to the default name if a running server has it, as on hosts from one image.
func (s *Server) chooseName(ctx context.Context, state *enroll.State) error {
	ledger, err := state.Ledger()
	if err != nil {
		return err
	}
	name := s.cfg.Registrar.Name
	if !slices.ContainsFunc(ledger.Others(""), func(other enroll.Server) bool { return other.Name == name && isRunning(ctx, other, state.Pin()) }) {
		return nil
	}
	if s.cfg.given.name != "" {
		return usererr.Errorf(usererr.Usage, "give this one another --name, or none", "a server called %s runs already", name)
	}
	s.cfg.Registrar.Name += "-" + strings.ToLower(rand.Text()[:4])
	return s.cfg.Complete()
}

// checkDatabaseUnused returns an error if a server that starts a cluster would share its database with a running one.
// The database itself would let it in, because it has that cluster's keys.
func (s *Server) checkDatabaseUnused(ctx context.Context) error {
	database := s.cfg.Registrar.Database
	if database == nil || s.cfg.Fleet.Peers != "" {
		return nil
	}
	err := retryWhile(ctx, postgres.ErrInUse, leaderTimeout, func() error { return postgres.CheckUnused(ctx, database) })
	if errors.Is(err, postgres.ErrInUse) {
		const hint = "to try a backup, restore it into another database; to become a further server of that cluster, give --join"
		return usererr.Errorf(usererr.Usage, hint, "this server has a copy of the keys, and would start a second cluster: %w", err)
	}
	if err != nil {
		return usererr.Errorf(usererr.Unreachable, "a restored server needs its database at its first start", "%w", err)
	}
	return nil
}

var errDatabaseUnused = errors.New("no running server uses its database")

// checkDatabaseShared returns an error if a server with copied keys would join a cluster that does not use its database.
// A restore into a database leaves no id of the backup in the state directory, so only this tells a spare apart.
func (s *Server) checkDatabaseShared(ctx context.Context) error {
	database := s.cfg.Registrar.Database
	if database == nil || s.service.Backup != "" {
		return nil
	}
	err := retryWhile(ctx, errDatabaseUnused, firstServerTimeout, func() error {
		return cmp.Or(postgres.CheckUnused(ctx, database), errDatabaseUnused)
	})
	if errors.Is(err, postgres.ErrInUse) {
		return nil
	}
	const hint = "to try a backup, leave out --join; to become a further server of that cluster, give its database"
	return usererr.Errorf(usererr.Failed, hint, "this server has a copy of the keys, and cannot join %s: %w", s.cfg.Join, err)
}

// retryWhile repeats try for up to timeout, while its error matches passing.
func retryWhile(ctx context.Context, passing error, timeout time.Duration, try func() error) error {
	for deadline := time.Now().Add(timeout); ; {
		err := try()
		if !errors.Is(err, passing) || time.Now().After(deadline) {
			return err
		}
		if err := sleep.For(ctx, restoredPause); err != nil {
			return err
		}
	}
}
