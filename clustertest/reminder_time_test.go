package clustertest_test

import (
	"context"
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/must"
)

// beginsWhenDue queues a reminder for each key. They must all be done within a second of their time, which is too soon for
// one that has gone back to the queue.
func (s *cartShop) beginsWhenDue(keys []string) {
	s.Helper()
	const delay = 200 * time.Millisecond
	var runs []*cluster.Run[int]
	for _, key := range keys {
		runs = append(runs, s.remind(key, 0, cluster.RunOptions{Delay: delay}))
	}
	due := time.Now().Add(delay)
	for _, run := range runs {
		s.succeeds(run, 1)
	}
	if late := time.Since(due); late >= time.Second {
		s.Errorf("the last reminder was %v late", late)
	}
}

func TestReminder_beginsWhenDueAfterItsEntityHasEnded(t *testing.T) {
	t.Parallel()
	keys := make([]string, 20)
	for i := range keys {
		keys[i] = strconv.Itoa(i)
	}
	for name, end := range map[string]func(s *cartShop, host *cluster.Node, fail func()){
		"idle":   func(*cartShop, *cluster.Node, func()) { pass(3 * time.Minute) },
		"failed": func(_ *cartShop, _ *cluster.Node, fail func()) { fail() },
		"canceled": func(s *cartShop, _ *cluster.Node, _ func()) {
			for _, key := range keys {
				s.check(s.web.Entity("cart", key).Cancel(s.ctx, nil))
			}
		},
		"drained": func(s *cartShop, host *cluster.Node, _ func()) { drainsSoon(s.T, host) },
		"restarted": func(s *cartShop, host *cluster.Node, _ func()) {
			s.check(host.Close())
			s.host("a")
		},
		"rebalanced": func(s *cartShop, _ *cluster.Node, _ func()) {
			s.host("c")
			pass(100 * time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withCarts(t, func(s *cartShop) {
				broken := make(chan struct{})
				s.kind.Rebalance = true
				s.kind.Serve = func(ctx context.Context, own *cluster.Nursery) ([]cluster.Endpoint, error) {
					own.Go(func(ctx context.Context) error {
						select {
						case <-broken:
							return errors.New("broken")
						case <-ctx.Done():
							return nil
						}
					})
					return s.serve(ctx, own)
				}
				hosts := []*cluster.Node{s.host("a"), s.host("b")}
				for _, key := range keys {
					for _, n := range hosts { // Each of them now remembers where the entity runs.
						must.Get(expireCart.Call(s.ctx, n.Entity("cart", key), 0))
					}
				}
				// A node relies on that only while it hears the entity's node.
				heard := must.Get(hosts[1].Spawn(s.ctx, "heard", expireCart.Serve(func(context.Context, int) (int, error) { return 0, nil })))
				end(s, hosts[0], func() {
					for range keys {
						broken <- struct{}{}
					}
				})
				_, _ = expireCart.Call(s.ctx, hosts[0].Portal(heard.ID()), 0) // It fails if the host has stopped.
				s.beginsWhenDue(keys)
			})
		})
	}
}

func TestReminder_goesOnToTheSuccessorOfItsEntity(t *testing.T) {
	withCarts(t, func(s *cartShop) {
		s.kind.Serve = func(context.Context, *cluster.Nursery) ([]cluster.Endpoint, error) {
			return new(cluster.Mailbox).Serve(expireCart.Serve(func(ctx context.Context, _ int) (int, error) {
				s.mu.Lock()
				s.fired[cluster.Key(ctx)]++
				s.mu.Unlock()
				pass(10 * time.Millisecond) // The other reminders now wait for this entity.
				cluster.EndAfterTurn(ctx)
				return 1, nil
			})), nil
		}
		s.host("a")
		s.host("b")
		s.beginsWhenDue([]string{"k", "k", "k", "k", "k", "k"})
		s.hasFired("k", 6)
	})
}
