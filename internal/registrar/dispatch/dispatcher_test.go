package dispatch

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/journal"
	"github.com/tandem-actors/tandem/transport"
)

// serve starts a dispatcher on the store of w, and returns its client.
func (w *world) serve() *queue.Client {
	bus := transport.NewMemory().Attach()
	w.Cleanup(func() { bus.Close() })
	w.cfg.Bus = bus
	d, err := Start(w.cfg)
	w.check(err)
	w.Cleanup(d.Close)
	synctest.Wait()
	return &queue.Client{Bus: bus}
}

func TestSample_leavesTheStoreAlone(t *testing.T) {
	inWorld(t, func(w *world) {
		c := w.serve()
		if got, err := c.Glance(w.Context()); err != nil || len(got.Queues) != 1 || w.commits != 0 {
			w.Errorf("a sample: %+v, %v, after %d commits; want one queue, and no commit", got, err, w.commits)
		}
		if _, err := c.Status(w.Context()); err != nil || w.commits != 1 {
			w.Errorf("the status: %v, after %d commits; want one", err, w.commits)
		}
	})
}

func TestStart_Q1_outlastsATenure(t *testing.T) {
	inWorld(t, func(w *world) {
		w.fails = afterWrite
		c := w.serve()
		got, err := c.Ask(w.Context(), queue.Request{Start: start(withKey(1, 1)).Add})
		w.check(err)
		holder, err := c.Claim(w.Context(), *claims(1, identity.New()).Claim)
		if err != nil || holder == nil || holder.Run != got.Run.ID {
			w.Errorf("the key is held by %+v, %v; want run %v", holder, err, got.Run.ID)
		}
		w.noMoreKeys = true
		if _, err := c.Ask(w.Context(), queue.Request{Start: start(withKey(2, 1)).Add}); !errors.Is(err, journal.ErrKeyRefused) {
			w.Errorf("without room for keys: %v", err)
		}
	})
}
