package replica

import (
	"context"
	"errors"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/journal"
)

var errImported = errors.New("queued runs have arrived from another file, so the queue is read again")

// A tenure implements [dispatch.LeaderTerm]. It lies within one Raft term.
type tenure struct {
	node *node
	file *store.Store
	life context.Context // Its cause says why the tenure is over.
	end  context.CancelCauseFunc
}

// Lead implements [dispatch.Store].
func (s *Store) Lead(ctx context.Context) (dispatch.LeaderTerm, error) {
	for ctx.Err() == nil {
		change := s.changed.next()
		if n := s.member(); n != nil && n.state().leads() {
			t := &tenure{node: n, file: s.file}
			t.life, t.end = context.WithCancelCause(n.state().epoch)
			n.do(func() { n.endTenure = t.end })
			if t.failure(n.commit(ctx, t.life, new(store.Command))) == nil { // It follows all that an earlier tenure has proposed.
				return t, nil
			}
		}
		pause(ctx, surveyEvery, change)
	}
	return nil, context.Cause(ctx)
}

// changesQueue reports whether a dispatcher must know of e, which has not come from it.
func (s *Store) changesQueue(e *store.Entry) bool {
	stored := s.file.Head(e.ID())
	replacesWaitingRun := stored != nil && stored.IsWaiting()
	return e.Note != nil || e.IsUnbegun() || replacesWaitingRun
}

// failure returns why the tenure is over, or nil. It ends the tenure unless err is nil.
func (t *tenure) failure(err error) error {
	if err != nil {
		t.end(err)
	}
	return context.Cause(t.life)
}

func (t *tenure) Open(ctx context.Context, yield func(*store.Entry)) error {
	return t.failure(t.file.Unsettled(ctx, t.node.file, yield))
}

func (t *tenure) Get(_ context.Context, ids []identity.UUID, whole bool) ([]*store.Entry, error) {
	entries, err := t.file.Lookup(t.node.file, ids, whole)
	return entries, t.failure(err)
}

func (t *tenure) Holders(_ context.Context, keys []journal.Hash) (holders []*journal.Claim, err error) {
	for _, key := range keys {
		holders = append(holders, t.file.Holder(key)) // If the file fails meanwhile, so does the next commit.
	}
	return holders, t.failure(nil)
}

func (t *tenure) AdmitsKey(_ context.Context, owner string) error {
	err := t.file.AdmitsKey(owner)
	if errors.Is(err, store.ErrNoRoomForKey) {
		return err
	}
	return t.failure(err)
}

// Commit implements [dispatch.LeaderTerm]. Without entries, it only proves that the node still leads.
func (t *tenure) Commit(ctx context.Context, entries []*store.Entry) error {
	if len(entries) == 0 {
		return t.failure(t.node.commit(ctx, t.life, nil))
	}
	return t.failure(t.node.commit(ctx, t.life, &store.Command{Entries: entries}))
}

func (t *tenure) Done() <-chan struct{} { return t.life.Done() }

func (t *tenure) Close() { t.end(nil) }
