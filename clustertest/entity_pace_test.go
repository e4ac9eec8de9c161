package clustertest_test

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/clustertest"
	"github.com/tandem-actors/tandem/internal/base/door"
)

// saves is a store that counts its writes, and how many of them overlap.
type saves struct {
	takes time.Duration

	mu                  sync.Mutex
	running, peak, done int
}

func newSaves(takes time.Duration) *saves { return &saves{takes: takes} }

func (s *saves) save(ctx context.Context) error {
	s.mu.Lock()
	s.running++
	s.peak = max(s.peak, s.running)
	s.mu.Unlock()
	time.Sleep(s.takes)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running--
	if _, isHeld := cluster.Fence(ctx); !isHeld {
		return errors.New("the lease is gone")
	}
	s.done++
	return nil
}

func (s *saves) want(t *testing.T, done, peak int) {
	t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.done != done || s.peak != peak {
		t.Errorf("%d saves, %d at a time; want %d and %d", s.done, s.peak, done, peak)
	}
}

func pacedSaver(maxEnding int, f cleanup) cluster.Kind {
	kind := saverOf(f)
	kind.MaxEnding = maxEnding
	return kind
}

// Each save takes most of the grace period, and all of them take longer than a lease.
func TestMaxEnding_limitsTheEndsAndGivesEachItsGrace(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*testing.T, *cluster.Node, func(context.Context) error){
		"drain":       func(t *testing.T, n *cluster.Node, _ func(context.Context) error) { drainsSoon(t, n) },
		"short drain": func(t *testing.T, n *cluster.Node, _ func(context.Context) error) { drainWithin(t, n, 3*time.Second) },
		"close":       func(*testing.T, *cluster.Node, func(context.Context) error) {},
		"idle":        func(*testing.T, *cluster.Node, func(context.Context) error) { pass(time.Minute) },
		"removal":     func(t *testing.T, _ *cluster.Node, remove func(context.Context) error) { remove(t.Context()) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
				n, s := c.Node("host"), newSaves(2*time.Second)
				kind := pacedSaver(3, s.save)
				kind.Idle = 10 * time.Second
				remove, err := n.Internal(door.Key{}).AddKind(t.Context(), kind)
				if err != nil {
					t.Fatal(err)
				}
				for key := range 60 {
					succeeds(t, n.Entity("saver", strconv.Itoa(key)), "")
				}
				end(t, n, remove)
				if name == "idle" {
					s.want(t, 60, 3)
				}
				if err := n.Close(); err != nil {
					t.Error(err)
				}
				s.want(t, 60, 3)
			})
		})
	}
}

func TestMaxEnding_zeroDoesNotSlowADrain(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		s := newSaves(2 * time.Second)
		if err := drainWithin(t, hostEntities(t, c, saverOf(s.save), 600), 5*time.Second); err != nil {
			t.Error(err)
		}
		s.want(t, 600, 600)
	})
}

func TestMaxEnding_mustNotBeNegative(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		if _, err := c.Node("host").Internal(door.Key{}).AddKind(t.Context(), pacedSaver(-1, failToSave)); !errors.Is(err, cluster.ErrMisuse) {
			t.Errorf("got %v, want a misuse", err)
		}
	})
}

// These are the settings of ExampleEndAfterTurn, and a database with four connections.
func TestMaxEnding_letsThousandsSaveThroughFewConnections(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		s, connections := newSaves(20*time.Millisecond), make(chan struct{}, 4)
		drainsSoon(t, hostEntities(t, c, pacedSaver(8, func(ctx context.Context) error {
			select {
			case connections <- struct{}{}:
				defer func() { <-connections }()
				return s.save(ctx)
			case <-time.After(time.Second):
				return context.DeadlineExceeded
			}
		}), 2000))
		s.want(t, 2000, 4)
	})
}

func TestMaxEnding_letsEndingEntitiesCallThoseThatWait(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		var n *cluster.Node
		n = hostEntities(t, c, pacedSaver(1, func(ctx context.Context) (err error) {
			time.Sleep(500 * time.Millisecond)
			if cluster.Key(ctx) != "0" {
				_, err = work.Call(context.WithoutCancel(ctx), n.Entity("saver", "0"), "")
			}
			return err
		}), 20)
		drainsSoon(t, n)
	})
}

func TestMaxEnding_goesOnAfterAnAbandonedEnd(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := hostEntities(t, c, pacedSaver(1, newSaves(30*time.Second).save), 3)
		defer pass(30 * time.Second)
		if e, ok := errors.AsType[*cluster.EndError](drainWithin(t, n, 15*time.Second)); !ok || e.Count != 3 {
			t.Errorf("got %v, want three slow entities", e)
		}
	})
}

func TestMaxEnding_yieldsToAbort(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := hostEntities(t, c, pacedSaver(1, newSaves(2*time.Second).save), 20)
		defer pass(5 * time.Second)
		defer c.Kill(n)
		began := time.Now()
		time.AfterFunc(time.Second, n.Abort)
		if err := n.Close(); err == nil || time.Since(began) > 2*time.Second {
			t.Errorf("Close returned %v after %v, want an error at the abort", err, time.Since(began))
		}
	})
}

func TestMaxEnding_limitsMoves(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		s := newSaves(100 * time.Millisecond)
		kind := pacedSaver(1, s.save)
		kind.Rebalance = true
		hostEntities(t, c, kind, 150)
		c.Start(cluster.Config{Name: "joins", Kinds: []cluster.Kind{kind}})
		pass(time.Minute)
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.done < 8 || s.peak != 1 {
			t.Errorf("%d entities have moved, %d at a time", s.done, s.peak)
		}
	})
}

func TestMaxEnding_isNotHeldUpByStreamsOrALongCall(t *testing.T) {
	t.Parallel()
	inRooms(t, func(r *rooms) {
		r.kind.MaxEnding = 1
		n, caller := r.host("a"), r.Node("caller")
		var wg sync.WaitGroup
		defer wg.Wait()
		wg.Go(func() {
			if _, err := visit.Call(r.Context(), caller.Entity("room", "busy"), 30*time.Second); err != nil {
				r.Error(err)
			}
		})
		for key := range 20 {
			wg.Go(func() {
				type none = cluster.None
				linger.Open(r.Context(), caller.Entity("room", strconv.Itoa(key)), none{}, func(ctx context.Context, c *cluster.Parent[none, none, none], _ none) (err error) {
					for _, err = range c.All(ctx) {
					}
					return err
				})
			})
		}
		pass(5 * time.Second)
		wg.Go(func() { drainsSoon(r.T, n) })
		pass(5 * time.Second)
		for key := range 20 {
			r.wantEnd(strconv.Itoa(key), "a", "drained")
		}
	})
}
