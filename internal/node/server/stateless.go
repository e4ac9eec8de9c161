package server

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/node/server/vault"
	"github.com/tandem-actors/tandem/internal/registrar/daemon"
	"github.com/tandem-actors/tandem/internal/registrar/history/postgres"
	"github.com/tandem-actors/tandem/internal/trust/secret"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// This file gives a copy without state its keys, which the database has.

const (
	databaseTimeout = 10 * time.Minute // How long a start waits for its database.
	databasePause   = 500 * time.Millisecond
	// inUseTimeout is how long the database may still show a server as its leader that has just stopped.
	inUseTimeout = 5 * time.Second
	// leaveTimeout is how long a stop waits for the database.
	leaveTimeout = 2 * time.Second
)

// IsStateless reports whether the server is one of equal copies that keep everything in their database.
func (c *Config) IsStateless() bool { return len(c.Secret) > 0 && c.Registrar.Database != nil }

// completeStateless gives a copy without state its new name, and returns an error for settings that it cannot have.
func (c *Config) completeStateless() error {
	r := &c.Registrar
	if !c.IsStateless() || r.IsStateless {
		return nil
	}
	if c.Fleet.KeysFrom != "" {
		const hint = "leave out --keys-from; the first start takes the keys from --state-dir"
		return usererr.Errorf(usererr.Usage, hint, "with a secret and a database, the keys are in the database")
	}
	// These tend to stay in the settings after a move. The database says which copies there are.
	c.Join, c.Token = "", ""
	c.Fleet.Peers, r.Voters = "", 0
	r.IsStateless = true
	r.Name += "-" + strings.ToLower(rand.Text()[:6])
	return nil
}

// A stateless is what a copy has in place of a state directory.
type stateless struct {
	scratch scratch
	secrets secret.Set
	db      *postgres.Shared
	former  string // The state directory from before the move. It may be empty, or not exist.

	vault *vault.Vault // These two are nil until open has succeeded.
	state *enroll.State
}

// newStateless does not use the network. The caller must close the result.
func newStateless(cfg *Config) (*stateless, error) {
	root, err := ScratchRoot()
	if err != nil {
		return nil, err
	}
	c := &stateless{secrets: cfg.Secret, former: cfg.StateDir}
	if c.scratch, err = newScratch(root); err != nil {
		return nil, fmt.Errorf("make a directory for the keys of this copy: %w", err)
	}
	if c.db, err = postgres.OpenShared(cfg.Registrar.Database); err != nil {
		return nil, errors.Join(err, c.scratch.Close())
	}
	return c, nil
}

// Close stores the last edits of the scratch directory, and removes it.
func (c *stateless) Close() (err error) {
	if c.vault != nil {
		ctx, stop := context.WithTimeout(context.Background(), leaveTimeout)
		defer stop()
		err = errors.Join(c.state.Flush(ctx), c.vault.Leave(ctx))
	}
	c.db.Close()
	return errors.Join(err, c.scratch.Close())
}

// keepKeys returns why the server cannot go on with its keys, or nil once that need not be watched any more. A copy
// without state stays in step with its database until serving is done. Another server asks it until starting is done.
func (s *Server) keepKeys(serving, starting context.Context) error {
	if s.stateless == nil {
		return s.awaitRefusal(starting)
	}
	s.wg.Go(func() { s.stateless.vault.Keep(serving) })
	s.wg.Go(func() { s.service.KeepShared(serving, s.cfg.Registrar.Advertise) })
	for sleep.For(serving, time.Second) == nil {
		if err := s.stateless.scratch.check(); err != nil {
			return err
		}
	}
	return nil
}

// home returns what names the cluster in the notes of a copy without state, and "" for another server. Notes of an
// unknown cluster stay for weeks, so each crash would leave some in memory.
func (s *Server) home() string {
	if s.stateless == nil {
		return ""
	}
	return string(s.service.State.Pin())
}

// open fills the scratch directory from the database. It waits while that is away.
func (c *stateless) open(ctx context.Context, log *slog.Logger) (*enroll.State, error) {
	awaited := "" // What was last logged about servers of another protocol.
	for begun, isLogged := time.Now(), false; ; {
		err := c.tryOpen(ctx, log)
		if err == nil {
			// Log: The copy has its keys from the database. An edit of the files in `path` reaches [all copies](postgresql.md#copies-without-state).
			log.Info("keys are open", slog.String("path", enroll.KeysIn(c.scratch.path)))
			return c.state, nil
		}
		if errors.Is(err, postgres.ErrOtherProtocol) { // That wait has no limit, because an operator ends it.
			begun = time.Now()
			if err.Error() != awaited {
				awaited = err.Error()
				daemon.LogWaiting(log, err)
			}
		}
		if time.Since(begun) > patienceWith(err) && ctx.Err() == nil {
			return nil, explainOpen(err)
		}
		if postgres.MayPass(err) && !isLogged && ctx.Err() == nil {
			isLogged = true
			// Log: A copy without state cannot start until its database answers. It gives up after ten minutes.
			log.Warn("waiting for the database", slog.Any("error", err))
		}
		if cause := sleep.For(ctx, databasePause); cause != nil {
			return nil, fmt.Errorf("%w while the server waited for its database: %s", cause, err.Error())
		}
	}
}

// patienceWith returns for how long a start tries again after err.
func patienceWith(err error) time.Duration {
	switch {
	case errors.Is(err, postgres.ErrInUse), errors.Is(err, errFormerInUse):
		return inUseTimeout
	case errors.As(err, new(*usererr.Error)), errors.As(err, new(*os.PathError)): // They are about this machine.
		return -1
	case postgres.MayPass(err), errors.Is(err, postgres.ErrOtherProtocol):
		return databaseTimeout
	}
	return -1
}

// explainOpen says what to do about an error of tryOpen.
func explainOpen(err error) error {
	switch {
	case errors.As(err, new(*usererr.Error)):
		return err
	case errors.Is(err, vault.ErrWrongSecret):
		const hint = "give the secret of the cluster that has this database, or another database; to change the secret, first give all copies the new one, a comma, and the old one"
		return usererr.Errorf(usererr.Permission, hint, "%w", err)
	case errors.Is(err, postgres.ErrInUse):
		return usererr.Errorf(usererr.Failed, "stop all servers that have no secret, and then start this one again", "%w", err)
	case patienceWith(err) == databaseTimeout:
		return usererr.Errorf(usererr.Unreachable, "check that the database runs, and that this is its address", "%w", err)
	case errors.As(err, new(*postgres.OtherClusterError)):
		return usererr.Errorf(usererr.Failed, "", "%w", err)
	}
	return err
}

// tryOpen makes one try. It fills a vault that is empty.
func (c *stateless) tryOpen(ctx context.Context, log *slog.Logger) error {
	if err := c.db.Migrate(ctx); err != nil {
		return err
	}
	former, err := openFormer(c.former)
	if err != nil {
		return err
	}
	defer former.close()
	v, content, err := vault.Open(ctx, c.db, c.secrets)
	if errors.Is(err, vault.ErrEmpty) {
		if err := c.fill(ctx, former); err != nil && !errors.Is(err, postgres.ErrChanged) {
			return err
		}
		v, content, err = vault.Open(ctx, c.db, c.secrets)
	}
	if err != nil {
		return err
	}
	if err := os.RemoveAll(enroll.KeysIn(c.scratch.path)); err != nil { // Those of an earlier try.
		return err
	}
	state, err := enroll.OpenShared(c.scratch.path, v, content)
	if err != nil {
		return err
	}
	if err := v.Claim(ctx, state.Fingerprints()); err != nil {
		return err
	}
	if err := former.moveTo(state, log); err != nil {
		return err
	}
	c.vault, c.state = v, state
	return nil
}

// fill gives the empty vault the keys of former, or else those of a new cluster.
func (c *stateless) fill(ctx context.Context, former *former) (err error) {
	state, isNew := former.state, former.state == nil
	if isNew {
		draft := filepath.Join(c.scratch.path, "new")
		defer os.RemoveAll(draft) //nolint:errcheck // It goes with the scratch directory.
		if state, err = enroll.Create(draft, nil); err != nil {
			return err
		}
	}
	content, err := state.Content()
	if err != nil {
		return err
	}
	err = vault.Fill(ctx, c.db, c.secrets, content, state.Fingerprints(), isNew)
	if isNew && errors.As(err, new(*postgres.OtherClusterError)) {
		const hint = "to move that cluster, stop all its servers, and start one with the secret and its --state-dir; " +
			"or give another database; or, if its directories are gone for good, run: tandem database assign " + postgres.NewCopies + " --database-file DATABASE"
		return usererr.Errorf(usererr.Failed, hint, "database %v belongs to a cluster whose servers keep their keys in directories", c.db)
	}
	return err
}
