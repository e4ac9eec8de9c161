package postgres

import (
	"cmp"
	"context"
	"encoding/binary"

	"github.com/jackc/pgx/v5"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/journal"
)

// Holders implements [dispatch.Term].
func (t *term) Holders(ctx context.Context, keys []journal.Hash) ([]*journal.Claim, error) {
	holders := make([]*journal.Claim, len(keys))
	ask := func(b *pgx.Batch) {
		for i, key := range keys {
			b.Queue(holderQuery, key[:], uuid(identity.UUID{})).QueryRow(func(r pgx.Row) (err error) {
				holders[i], err = scanHolder(r)
				t.holders[key] = cmp.Or(holders[i], new(journal.Claim)).Run
				return err
			})
		}
	}
	err := t.do(ctx, 2*t.store.cfg.Timeout, func(ctx context.Context) error { return t.work.send(ctx, ask) })
	return holders, err
}

// guardKey adds statements to b that end t if another run has got the key of e since Holders (P4). Registrars of release
// 0.4 decide claims themselves, under the same lock.
func (t *term) guardKey(b *pgx.Batch, e *store.Entry) {
	var c journal.Claim
	if e.Record != nil {
		c.Key, c.Run = e.Record.Key, e.ID()
	} else if e.Claim != nil && !e.Released {
		c = *e.Claim
	}
	if holder, isRead := t.holders[c.Key]; isRead {
		b.Queue(`SELECT pg_advisory_xact_lock($1)`, int64(binary.BigEndian.Uint64(c.Key[:])>>1))
		b.Queue(endTerm+` WHERE id = $3 AND (SELECT run FROM (`+holderQuery+`) h) NOT IN ($4::uuid, $5::uuid)`,
			c.Key[:], uuid(identity.UUID{}), uuid(t.id), uuid(holder), uuid(c.Run))
	}
}

// AdmitsKey implements [dispatch.Term].
func (t *term) AdmitsKey(ctx context.Context, owner string) error {
	var hasRoom bool
	err := t.do(ctx, 2*t.store.cfg.Timeout, func(ctx context.Context) (err error) {
		hasRoom, err = t.store.hasRoomForKey(ctx, owner)
		return err
	})
	if err == nil && !hasRoom {
		return store.ErrNoRoomForKey
	}
	return err
}
