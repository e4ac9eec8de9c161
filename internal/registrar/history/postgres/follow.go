package postgres

import (
	"context"

	"github.com/tandem-actors/tandem/internal/base/sleep"
)

// followURL rereads the URL of the database until the store closes (P10). It uses a new one after it has read that twice,
// because the file may be half written.
func (s *Store) followURL() {
	var last string
	for s.cfg.Address.Reread != nil && sleep.For(s.life, watchEvery) == nil {
		text, err := s.cfg.Address.Reread()
		if err == nil && text == last { // The file may be removed after the start.
			err := s.useURL(text)
			s.health.mu.Lock()
			s.health.unfollowed = err
			s.health.mu.Unlock()
		}
		last = text
	}
}

// useURL changes the URL if the new one leads to the cluster's tables. Half of a URL may be a valid one.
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
	err = next.visit(ctx, s.cfg.Timeout, func(db executor) error {
		if s.seen.last() == 0 { // No URL has worked yet, so there may be no tables.
			return nil
		}
		if err := needTables(ctx, db); err != nil {
			return err
		}
		_, err := s.describe(ctx, db, &member{fingerprints: s.cfg.Cluster()})
		return err
	})
	if err == nil {
		a.url.Store(next.url.Load())
		s.reconnect()
	}
	return err
}
