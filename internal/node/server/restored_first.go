package server

import (
	"context"
	"crypto/rand"
	"errors"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/base/usererr"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/registrar/history/postgres"
)

// This file has the first start of a new server with restored keys. Its flags may be copied from the original cluster,
// so neither --join nor --database may lead there.

const (
	firstServerTimeout = 30 * time.Second // How long the server of --join may take to listen.
	leaderTimeout      = 15 * time.Second // How long a database may still show a dead server as its leader.
	restoredPause      = 500 * time.Millisecond
)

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
	case s.service.Backup != "" && s.service.Backup != info.Backup:
		const hint = "to try the backup, leave out --join; to add this machine to that cluster, empty its state directory, and run on a server: tandem token server"
		return usererr.Errorf(usererr.Usage, hint, "the server at %s was not restored from the same backup as this one", s.cfg.Join)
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

// retryWhile repeats try for up to timeout, while its error matches passing.
func retryWhile(ctx context.Context, passing error, timeout time.Duration, try func() error) error {
	for deadline := time.Now().Add(timeout); ; {
		err := try()
		if !errors.Is(err, passing) || time.Now().After(deadline) || sleep.For(ctx, restoredPause) != nil {
			return err
		}
	}
}
