package postgres

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// withinKeyAge returns the condition that the row with that name would still hold a key.
func withinKeyAge(name string) string {
	return fmt.Sprintf(`(%[1]s.pinned OR %[1]s.changed > now() - interval '%[2]d seconds')`, name, int(store.KeyAge.Seconds()))
}

// holderQuery finds what holds the key $1. A claim lasts as long as the record of its run would,
// because a record from a list or an event has no key.
var holderQuery = `
	SELECT e.head, e.kind = 'run' OR r.id IS NOT NULL AS started, coalesce(e.run, e.id) AS run
	FROM tandem_entries e LEFT JOIN tandem_entries r ON r.id = e.run
	WHERE e.key = $1 AND (` + withinKeyAge("e") + ` OR ` + withinKeyAge("r") + `)
	ORDER BY started DESC, e.id DESC LIMIT 1`

// scanHolder decodes the row that holds an idempotency key, or returns nil if there is none. The row is either a Claim,
// which reserves the key for a run that may not have started yet, or the record of a run. A record proves that the run
// exists, so it is returned as a Claim with Started set. For a Claim row, the second column says whether its run has a
// record.
func scanHolder(r pgx.Row) (*journal.Claim, error) {
	var found stored
	var isStarted bool
	// The third column, the id of the run, is skipped because the decoded entry has it.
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

// Holders returns the reservation that ties each idempotency key to a run, or nil for a free key, in one round trip.
// An error ends this registrar's leadership, because the leader can no longer be sure what is stored.
func (t *leaderTerm) Holders(ctx context.Context, keys []journal.Hash) ([]*journal.Claim, error) {
	holders := make([]*journal.Claim, len(keys))
	ask := func(b *pgx.Batch) {
		for i, key := range keys {
			b.Queue(holderQuery, key[:]).QueryRow(func(r pgx.Row) (err error) {
				holders[i], err = scanHolder(r)
				return err
			})
		}
	}
	// The leader allows this read as much time as a write, which is twice the usual timeout.
	err := t.runOrEnd(ctx, 2*t.store.cfg.Timeout, func(ctx context.Context) error { return t.work.send(ctx, ask) })
	return holders, err
}

// AdmitsKey returns [store.ErrNoRoomForKey] if owner may not store another idempotency key. Keys may take a fixed part
// of the store's size limit, and the last eighth of that part is reserved for owners with few keys. So the owner's
// usage is read only when the rest is full. The sizes were measured when old entries were last removed. A failed query
// ends this registrar's leadership, because the leader can no longer be sure what is stored.
func (t *leaderTerm) AdmitsKey(ctx context.Context, owner string) error {
	s := t.store
	s.health.mu.Lock()
	all := s.health.summary.keyBytes
	s.health.mu.Unlock()
	// Assume the worst case first: that all keys belong to owner.
	if store.HasRoomForKey(s.cfg.Size, all, all) {
		return nil
	}
	var own int64
	// The leader allows this read as much time as a write, which is twice the usual timeout.
	err := t.runOrEnd(ctx, 2*s.cfg.Timeout, func(ctx context.Context) error {
		return s.readers.Query(ctx, `SELECT coalesce(max(key_bytes), 0) FROM tandem_accounts WHERE account = $1`, account(owner)).Scan(&own)
	})
	if err == nil && !store.HasRoomForKey(s.cfg.Size, all, own) {
		return store.ErrNoRoomForKey
	}
	return err
}
