package dispatch

import (
	"context"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// A Store keeps the queue for all registrars, and lets one of them at a time change it. History.Lead implements
// it, with the terms in leader_term.go of the packages replica and postgres.
type Store interface {
	// Lead waits until this registrar may change the queue. It fails only when ctx is done. The caller must close the
	// term before it calls Lead again.
	Lead(ctx context.Context) (LeaderTerm, error)
}

// A LeaderTerm is the time for which one registrar changes the queue. Its reads have all that earlier terms have
// committed, and nothing of an earlier term is decided later. One goroutine calls its methods. After any error, the
// term is over.
type LeaderTerm interface {
	// Open calls yield for each run that is not over, without its body, each kept cancel, and each note that is not released. A
	// note of the kind [store.NotePart] comes without its data.
	Open(ctx context.Context, yield func(*store.Entry)) error
	// Get returns the entry for each id, or nil if there is none. The record of a run has its body only if whole is
	// set.
	Get(ctx context.Context, ids []identity.UUID, whole bool) ([]*store.Entry, error)
	// Holders returns a claim for each key, or nil if the key is free. It prefers one whose run has started. The record
	// of a run with that key counts as such a claim.
	Holders(ctx context.Context, keys []journal.Hash) ([]*journal.Claim, error)
	// AdmitsKey returns [store.ErrNoRoomForKey] if owner may have no further key. That error does not end the term.
	AdmitsKey(ctx context.Context, owner string) error
	// Commit stores entries. It returns nil only if they last, and no later term had begun when it was called. That
	// also holds without entries, and then needs no disk.
	// After an error, either all later terms see all of the entries, or nobody sees any.
	Commit(ctx context.Context, entries []*store.Entry) error
	// Done is closed when the term is over.
	Done() <-chan struct{}
	// Close ends the term, so that another registrar need not wait for it.
	Close()
}
