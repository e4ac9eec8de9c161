package dispatch

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/transport"
)

// An emptyStore has no entries, and counts its commits.
type emptyStore struct {
	Term
	commits atomic.Int32
}

func (s *emptyStore) Lead(ctx context.Context) (Term, error)       { return s, ctx.Err() }
func (*emptyStore) Open(context.Context, func(*store.Entry)) error { return nil }
func (*emptyStore) Changed() <-chan identity.UUID                  { return nil }
func (*emptyStore) Done() <-chan struct{}                          { return nil }
func (*emptyStore) Close()                                         {}

func (s *emptyStore) Commit(context.Context, []*store.Entry, []*store.Entry) error {
	s.commits.Add(1)
	return nil
}

func TestGlance_leavesTheStoreAlone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		bus, s := transport.NewMemory().Attach(), new(emptyStore)
		defer bus.Close()
		d, err := Start(Config{
			Bus: bus, Store: s, Logger: slog.New(slog.DiscardHandler), QueueFor: []string{"m"},
			Actors: func(func(identity.ActorID) bool) []identity.ActorID { return nil },
			Takers: func() map[identity.NodeID]bool { return nil },
			Room:   func() (int64, bool) { return 1, true },
		})
		if err != nil {
			t.Fatal(err)
		}
		defer d.Close()
		synctest.Wait()
		c := &queue.Client{Bus: bus}
		if got, err := c.Glance(t.Context()); err != nil || len(got.Queues) != 1 || s.commits.Load() != 0 {
			t.Errorf("a glance: %+v, %v, after %d commits; want the queue m, and no commit", got, err, s.commits.Load())
		}
		if _, err := c.Status(t.Context()); err != nil || s.commits.Load() != 1 {
			t.Errorf("the status: %v, after %d commits; want one", err, s.commits.Load())
		}
	})
}
