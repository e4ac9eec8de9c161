package postgres

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/journal"
)

// isYoung returns the condition that the row with that name would still hold a key.
func isYoung(name string) string {
	return fmt.Sprintf(`(%[1]s.pinned OR %[1]s.changed > now() - interval '%[2]d seconds')`, name, int(store.KeyAge.Seconds()))
}

// holderQuery finds what holds the key $1 for another run than $2. A claim lasts as long as the record of its run would,
// because a record from a list or an event has no key.
var holderQuery = `
	SELECT e.head, e.kind = 'run' OR r.id IS NOT NULL AS started, coalesce(e.run, e.id) AS run
	FROM tandem_entries e LEFT JOIN tandem_entries r ON r.id = e.run
	WHERE e.key = $1 AND coalesce(e.run, e.id) <> $2 AND (` + isYoung("e") + ` OR ` + isYoung("r") + `)
	ORDER BY started DESC, e.id DESC LIMIT 1`

// scanHolder returns the result of holderQuery, or nil.
func scanHolder(r pgx.Row) (*journal.Claim, error) {
	var found stored
	var isStarted bool
	switch err := r.Scan(&found.head, &isStarted, nil); {
	case errors.Is(err, pgx.ErrNoRows):
		return nil, nil
	case err != nil:
		return nil, err
	}
	e, err := found.entry()
	switch {
	case err != nil:
		return nil, err
	case e.Record != nil:
		return &journal.Claim{Key: e.Record.Key, Request: e.Record.Request, Run: e.ID(), Node: e.Record.Run.Node, Started: true}, nil
	}
	e.Claim.Started = isStarted
	return e.Claim, nil
}

// Holder returns a claim of key, or nil. It prefers one whose run has started.
func (s *Store) Holder(ctx context.Context, key journal.Hash) (holder *journal.Claim, err error) {
	err = s.read(ctx, func(ctx context.Context) (err error) {
		holder, err = scanHolder(s.readers.Query(ctx, holderQuery, key[:], uuid(identity.UUID{})))
		return err
	})
	return holder, err
}

// hasRoomForKey reports whether an owner may have a further key, by the last round of tidying.
func (s *Store) hasRoomForKey(ctx context.Context, owner string) (bool, error) {
	s.health.mu.Lock()
	all := s.health.summary.keyBytes
	s.health.mu.Unlock()
	if store.HasRoomForKey(s.cfg.Size, all, all) {
		return true, nil
	}
	var own int64
	err := s.readers.Query(ctx, `SELECT coalesce(max(key_bytes), 0) FROM tandem_accounts WHERE account = $1`, account(owner)).Scan(&own)
	return store.HasRoomForKey(s.cfg.Size, all, own), err
}
