package server

import (
	"context"
	"errors"
	"time"

	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/registrar/history/postgres"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// This file ends the start of a server with a state directory if its database will never accept it.

const (
	// refusalTimeout is how long one question may take. Such a server starts without its database, too.
	refusalTimeout = 2 * time.Second
	refusalPause   = 2 * time.Second
)

// checkDatabase returns an error if the database says that it belongs to another cluster than that with fingerprints.
func (s *Server) checkDatabase(ctx context.Context, fingerprints []string) error {
	if s.cfg.Registrar.Database == nil {
		return nil
	}
	ctx, stop := context.WithTimeout(ctx, refusalTimeout)
	defer stop()
	switch err := postgres.CheckCluster(ctx, s.cfg.Registrar.Database, fingerprints); {
	case errors.Is(err, postgres.ErrNeedsSecret):
		return usererr.Errorf(usererr.Failed, "", "%w", err)
	case errors.As(err, new(*postgres.OtherClusterError)):
		const hint = "if this server has lost its directory, put that back, or empty this one and join another server; with a secret, servers need no directory"
		return usererr.Errorf(usererr.Failed, hint, "%w", err)
	}
	return nil // The registrar reports all other failures, and outlasts them.
}

// checkNeedsNoSecret returns an error if the database belongs to copies that share a secret. It is called before the
// server makes keys, because those would keep it from starting as such a copy, too.
func (s *Server) checkNeedsNoSecret(ctx context.Context) error {
	if err := s.checkDatabase(ctx, []string{postgres.NoKeys}); errors.Is(err, postgres.ErrNeedsSecret) {
		return err
	}
	return nil // Other refusals must name the fingerprint of the new keys.
}

// awaitRefusal repeats checkDatabase and checkPeers until one fails, or ctx is done. The database may have been away,
// or another cluster may take it first, and peers may start later.
func (s *Server) awaitRefusal(ctx context.Context) error {
	for sleep.For(ctx, refusalPause) == nil {
		if err := s.checkDatabase(ctx, s.service.State.Fingerprints()); err != nil {
			return err
		}
		if err := s.checkPeers(ctx); err != nil {
			return err
		}
	}
	return nil
}
