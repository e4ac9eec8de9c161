//go:build linux

package cluster_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

// sleeper is a kind whose actors have an endpoint that waits for its end.
var sleeper = cluster.Kind{Name: "sleeper", Serve: func(context.Context, *cluster.Nursery) ([]cluster.Endpoint, error) {
	return append(servePID(), stream.Serve(started)), nil
}}

// G-27: who had work on an actor whose process was killed is told so, though that
// process cannot say anything any more.
func TestJournal_G27_saysThatTheProcessWasKilled(t *testing.T) {
	t.Parallel()
	overNATS(t, func(w *world) {
		n, other := w.with(quick("owner")), w.with(quick("other"))
		w.reporting(func(r *reporter) {
			var id identity.UUID
			err := n.Nursery(w.ctx(), func(ctx context.Context, nursery *cluster.Nursery) error {
				_, pid, err := start(ctx, nursery, "victim", sleeper)
				if err != nil {
					return err
				}
				_, err = stream.Open(w.ctx(), w.find(other, "victim"), 0, func(ctx context.Context, c *parent, _ int) error {
					id = c.ContextID()
					if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
						return err
					}
					return idle(ctx, c)
				})
				if _, lost := errors.AsType[*cluster.LinkLost](err); !lost {
					w.Errorf("got %v, want a lost link", err)
				}
				return nil
			})
			if _, exited := errors.AsType[*cluster.Exited](err); !exited {
				w.Errorf("the nursery returned %v, want how the process ended", err)
			}
			r.explains(id, func(x *journal.Explanation) error {
				if x.Outcome != "lost" || !strings.Contains(x.Cause, "signal: killed") {
					return errors.New("it does not say that the process was killed")
				}
				return nil
			})
			r.save("killed-process")
		})
	})
}

// G-20: a process that does not obey takes more, and the steps are told.
func TestJournal_G20_saysWhatItTook(t *testing.T) {
	t.Parallel()
	overNATS(t, func(w *world) {
		n, other := w.with(quick("owner")), w.with(quick("other"))
		w.reporting(func(r *reporter) {
			var actor identity.UUID
			err := n.Nursery(w.ctx(), func(ctx context.Context, nursery *cluster.Nursery) error {
				p, pid, err := start(ctx, nursery, "frozen", sleeper)
				if err != nil {
					return err
				}
				actor = p.ID().UUID
				_, err = stream.Open(w.ctx(), w.find(other, "frozen"), 0, func(ctx context.Context, c *parent, _ int) error {
					var frozen sync.WaitGroup
					defer frozen.Wait()
					frozen.Go(func() { _, _ = freeze.Call(ctx, p, cluster.None{}) }) // Nobody answers that.
					w.eventually(func() error {
						if s := state(pid); s != "T" {
							return errors.New("its process is in state " + s)
						}
						return nil
					})
					nursery.Cancel(errOwn)
					return idle(ctx, c)
				})
				if _, lost := errors.AsType[*cluster.LinkLost](err); !lost {
					w.Errorf("got %v, want a lost link", err)
				}
				return nil
			})
			if err != nil {
				w.Error(err)
			}
			r.explains(actor, func(x *journal.Explanation) error {
				if x.Canceller.Name != "owner" || x.Reason != errOwn.Error() || len(x.Path) != 1 || len(x.Path[0].Process) != 4 || x.Path[0].Process[3].What != "killed" {
					return errors.New("it does not say who canceled it, or that it took SIGKILL")
				}
				return nil
			})
			r.save("frozen-process")
		})
	})
}
