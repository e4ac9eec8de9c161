package election

import (
	"context"
	"errors"

	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/journal"
)

// Holders implements [dispatch.Term].
func (t *term) Holders(_ context.Context, keys []journal.Hash) ([]*journal.Claim, error) {
	holders := make([]*journal.Claim, len(keys))
	for i, key := range keys {
		holders[i] = t.holder(key)
	}
	return holders, t.failure(nil)
}

// holder returns a claim of key, or nil. It prefers one whose run has started.
func (t *term) holder(key journal.Hash) (holder *journal.Claim) {
	for _, e := range t.m.cfg.Store.WithKey(key) {
		if r := e.Record; r != nil {
			return &journal.Claim{Key: key, Request: r.Request, Run: r.Run.ID, Node: r.Run.Node, Started: true}
		}
		holder = new(*e.Claim)
		holder.Started = t.m.cfg.Store.Head(holder.Run) != nil
		if holder.Started {
			break
		}
	}
	return holder
}

// AdmitsKey implements [dispatch.Term].
func (t *term) AdmitsKey(_ context.Context, owner string) error {
	err := t.m.cfg.Store.Admits(&journal.Claim{Owner: owner})
	if errors.Is(err, store.ErrNoRoomForKey) {
		return err
	}
	return t.failure(err)
}
