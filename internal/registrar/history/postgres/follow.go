package postgres

import (
	"context"

	"github.com/tandem-actors/tandem/internal/base/sleep"
)

// followURL rereads the URL of the database until the store closes, so that connections use the current password
// (invariant P10). It uses a new one after it has read that twice, because the file may be half written. If the URL has
// no source to reread, followURL returns at once.
func (s *Store) followURL() {
	var last string
	for s.cfg.Address.Reread != nil && sleep.For(s.life, watchEvery) == nil {
		text, err := s.cfg.Address.Reread()
		// A failed read is ignored, because the operator may remove the file after the start.
		if err == nil && text == last {
			err := s.useURL(text)
			s.health.mu.Lock()
			s.health.urlErr = err
			s.health.mu.Unlock()
		}
		last = text
	}
}

// useURL switches to the URL text, after a test connection shows that it leads to this cluster's tables. Parsing is not
// enough, because a half-written URL may be valid.
func (s *Store) useURL(text string) error {
	a := s.cfg.Address
	if text == a.url.Load().text {
		return nil
	}
	next, err := parseAddress(text, a.password)
	if err != nil {
		return err
	}
	ctx, stop := context.WithTimeout(s.life, commandTimeout)
	defer stop()
	err = withConnection(ctx, next, s.cfg.Timeout, func(db executor) error {
		// This registrar never saw a commit, so the tables may not exist yet. Connecting is then all that is tested.
		if s.seen.last() == 0 {
			return nil
		}
		if err := needTables(ctx, db); err != nil {
			return err
		}
		// This fails if the tables belong to another realm, or to a cluster with other keys.
		_, err := s.describe(ctx, db, &member{fingerprints: s.cfg.Cluster()})
		return err
	})
	if err == nil {
		a.url.Store(next.url.Load())
		s.reconnect()
	}
	return err
}
