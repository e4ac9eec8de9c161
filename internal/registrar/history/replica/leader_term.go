package replica

import (
	"context"
	"errors"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

var errImported = errors.New("queued runs have arrived from another file, so the queue is read again")

// A leaderTerm implements [dispatch.LeaderTerm]. It lies within one Raft term.
type leaderTerm struct {
	node *node
	file *store.Store
	life context.Context // Its cause says why the leader term is over.
	end  context.CancelCauseFunc
}

// Lead waits until this registrar is the Raft leader, and returns a term for serving the queue. It first commits an
// empty command, so that the file has all that earlier terms committed.
func (s *Store) Lead(ctx context.Context) (dispatch.LeaderTerm, error) {
	for ctx.Err() == nil {
		// Subscribe before the check, so that no change of leader is missed.
		change := s.changed.next()
		if n := s.runningNode(); n != nil && n.state().leads() {
			t := &leaderTerm{node: n, file: s.file}
			// The term ends with the epoch, when the Raft leader or term changes. The node can also end it earlier.
			t.life, t.end = context.WithCancelCause(n.state().epoch)
			n.withRaft(func() { n.endLeaderTerm = t.end })
			// If the commit fails, this term ends, and the loop tries again.
			if t.endOnError(n.commit(ctx, t.life, new(store.Command))) == nil {
				return t, nil
			}
		}
		pause(ctx, pollEvery, change)
	}
	return nil, context.Cause(ctx)
}

// changesQueue reports whether a dispatcher must know of e, which has not come from it.
func (s *Store) changesQueue(e *store.Entry) bool {
	stored := s.file.Head(e.ID())
	replacesOpenRun := stored != nil && stored.IsOpen()
	return e.IsPinned() || e.Note != nil || replacesOpenRun
}

// endOnError ends the leader term if err is not nil. It returns why the term is over, or nil while it lasts.
func (t *leaderTerm) endOnError(err error) error {
	if err != nil {
		t.end(err)
	}
	return context.Cause(t.life)
}

func (t *leaderTerm) Open(ctx context.Context, yield func(*store.Entry)) error {
	return t.endOnError(t.file.Unsettled(ctx, t.node.file, yield))
}

func (t *leaderTerm) Get(_ context.Context, ids []identity.UUID, whole bool) ([]*store.Entry, error) {
	entries, err := t.file.Lookup(t.node.file, ids, whole)
	return entries, t.endOnError(err)
}

// Holders returns the reservation of each idempotency key, with nil for a key that is free. It fails if this
// registrar's term as leader is over.
func (t *leaderTerm) Holders(_ context.Context, keys []journal.Hash) ([]*journal.Claim, error) {
	// Holders reports no read errors. That is safe, because a failed file also fails the commit that relies on this.
	holders := t.file.Holders(keys)
	// With nil, endOnError only reports whether the term has already ended.
	return holders, t.endOnError(nil)
}

// AdmitsKey returns an error if owner cannot store another idempotency key. A lack of room is an ordinary refusal. Any
// other error is a failure of the file, and ends the term.
func (t *leaderTerm) AdmitsKey(_ context.Context, owner string) error {
	err := t.file.AdmitsKey(owner)
	if errors.Is(err, store.ErrNoRoomForKey) {
		return err
	}
	return t.endOnError(err)
}

// Commit replicates entries through Raft, and waits until they are applied. Without entries, it passes a nil command,
// which only confirms that the node still leads. An error ends the term.
func (t *leaderTerm) Commit(ctx context.Context, entries []*store.Entry) error {
	if len(entries) == 0 {
		return t.endOnError(t.node.commit(ctx, t.life, nil))
	}
	c := &store.Command{Entries: store.AsDecoded(entries)}
	t.node.withRaft(func() { t.node.own = proposal{command: c} })
	return t.endOnError(t.node.commit(ctx, t.life, c))
}

func (t *leaderTerm) Done() <-chan struct{} { return t.life.Done() }

func (t *leaderTerm) Close() { t.end(nil) }
