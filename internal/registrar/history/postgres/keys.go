package postgres

import (
	"context"
	"encoding/binary"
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

// claimQuery is holderQuery that stores a claim if it finds nothing, and $6 says that there is room. A repeat
// writes, too; see [awaitStandbys].
var claimQuery = `
	WITH holder AS (` + holderQuery + `), claim AS (
		INSERT INTO tandem_entries (kind, version, keyed, key, run, id, account, head)
		SELECT 'claim', 1, true, $1, $2, $3, $4, $5 WHERE $6 AND NOT EXISTS (TABLE holder)
		ON CONFLICT (id) DO UPDATE SET version = tandem_entries.version
	) TABLE holder`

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

// Claim stores c, unless the key is held for another run. Then it returns that claim (P4). The error is
// [store.ErrNoRoomForKey] if c is refused. After any other error, c may be stored or not.
func (s *Store) Claim(ctx context.Context, c journal.Claim) (holder *journal.Claim, err error) {
	var hasRoom bool
	err = s.read(ctx, func(ctx context.Context) (err error) {
		if hasRoom, err = s.hasRoomForKey(ctx, c.Owner); err != nil {
			return err
		}
		head, _ := encode(&store.Entry{Claim: &c})
		return despiteLocks(ctx, s.readers, func() error {
			// The two statements are one message and one transaction. The second sees all that was committed before the lock.
			return s.readers.send(ctx, func(b *pgx.Batch) {
				b.Queue(`SELECT pg_advisory_xact_lock($1)`, int64(binary.BigEndian.Uint64(c.Key[:])>>1))
				b.Queue(claimQuery, c.Key[:], uuid(c.Run), uuid(c.Attempt), account(c.Owner), head, hasRoom).QueryRow(func(r pgx.Row) (err error) {
					holder, err = scanHolder(r)
					return err
				})
			})
		})
	})
	switch {
	case err != nil:
		return nil, err
	case holder == nil && !hasRoom:
		return nil, store.ErrNoRoomForKey
	}
	return holder, nil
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
