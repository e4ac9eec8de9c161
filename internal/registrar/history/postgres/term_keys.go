package postgres

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/journal"
)

// Holders implements [dispatch.Term].
func (t *term) Holders(ctx context.Context, keys []journal.Hash) ([]*journal.Claim, error) {
	holders := make([]*journal.Claim, len(keys))
	var b pgx.Batch
	for i, key := range keys {
		b.Queue(holderQuery, key[:], uuid(identity.UUID{})).QueryRow(func(r pgx.Row) (err error) {
			holders[i], err = scanHolder(r)
			return err
		})
	}
	err := t.do(ctx, 2*t.store.cfg.Timeout, func(ctx context.Context) error { return t.work.SendBatch(ctx, &b).Close() })
	return holders, err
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
