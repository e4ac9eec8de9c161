package clustertest_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/clustertest"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// This file tests the start and the end of entities.

const work = cluster.Func[string, string]("work")

func anyone(identity.ActorID) bool { return true }

// kindOf returns a kind whose entities run do in a mailbox.
func kindOf(name string, do func(ctx context.Context, own *cluster.Nursery, arg string) (string, error)) cluster.Kind {
	return cluster.Kind{Name: name, Allow: anyone, Serve: func(_ context.Context, own *cluster.Nursery) ([]cluster.Endpoint, error) {
		return new(cluster.Mailbox).Serve(work.Serve(func(ctx context.Context, arg string) (string, error) { return do(ctx, own, arg) })), nil
	}}
}

// succeeds calls work, and returns its result.
func succeeds(t *testing.T, p *cluster.Portal, arg string) string {
	t.Helper()
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	result, err := work.Call(ctx, p, arg)
	if err != nil {
		t.Errorf("call %v with %q: %v", p, arg, err)
	}
	return result
}

// drainsSoon drains and closes n, and fails the test if the drain uses up its time.
func drainsSoon(t *testing.T, n *cluster.Node) {
	t.Helper()
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	if err := errors.Join(n.Drain(ctx), n.Close()); err != nil {
		t.Errorf("drain %v: %v", n.ID(), err)
	}
}

func TestDrain_letsItsWorkReachEntities(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name              string
		hasOther, bobRuns bool
	}{
		{"on another node", true, true},
		{"on the only host", false, true},
		{"that no node runs yet", false, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
				kinds := []cluster.Kind{kindOf("account", func(ctx context.Context, own *cluster.Nursery, to string) (string, error) {
					if to == "" {
						return "booked", nil
					}
					pass(3 * time.Second)
					return work.Call(ctx, own.Node().Entity("account", to), "")
				})}
				client := c.Node("client")
				if tt.hasOther {
					c.Start(cluster.Config{Name: "other", Kinds: kinds})
					succeeds(t, client.Entity("account", "bob"), "")
				}
				bank := c.Start(cluster.Config{Name: "bank", Kinds: kinds})
				if tt.bobRuns {
					succeeds(t, client.Entity("account", "bob"), "")
				}
				var wg sync.WaitGroup
				for i := range 20 { // Some of them run on the bank.
					wg.Go(func() { succeeds(t, client.Entity("account", strconv.Itoa(i)), "bob") })
				}
				pass(time.Second)
				drainsSoon(t, bank)
				wg.Wait()
			})
		})
	}
}

func TestDrain_letsWorkersReportToASingleton(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leaves, stays := c.Node("leaves"), c.Node("stays")
		var wg sync.WaitGroup
		defer wg.Wait()
		wg.Go(func() {
			_ = leaves.Singleton(t.Context(), "boss", func(ctx context.Context) error {
				boss, err := leaves.Spawn(ctx, "boss", work.Serve(func(ctx context.Context, arg string) (string, error) {
					if arg == "report" {
						return "thanks", nil
					}
					return work.Call(ctx, leaves.Named("worker"), "")
				}))
				if err != nil {
					return err
				}
				return boss.Wait(ctx)
			})
		})
		if _, err := stays.Spawn(t.Context(), "worker", work.Serve(func(ctx context.Context, _ string) (string, error) {
			pass(3 * time.Second)
			return work.Call(ctx, stays.Named("boss"), "report")
		})); err != nil {
			t.Fatal(err)
		}
		wg.Go(func() { succeeds(t, stays.Named("boss"), "begin") })
		pass(time.Second)
		drainsSoon(t, leaves)
	})
}

func TestDrain_endsAlthoughCallsOverlap(t *testing.T) {
	t.Parallel()
	inRooms(t, func(r *rooms) {
		a, caller := r.host("a"), r.Node("caller")
		p := caller.Entity("room", "busy")
		r.visit(p)
		r.host("b")
		var wg sync.WaitGroup
		defer wg.Wait()
		var isOver atomic.Bool
		defer isOver.Store(true)
		for range 3 {
			pass(time.Second)
			wg.Go(func() {
				for !isOver.Load() {
					if _, err := visit.Call(r.Context(), p, 3*time.Second); err != nil {
						r.Error(err)
						return
					}
				}
			})
		}
		drainsSoon(r.T, a)
	})
}

func TestEntity_endsAfterItsTurn(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(context.Context, *cluster.Nursery){
		"EndAfterTurn": func(ctx context.Context, _ *cluster.Nursery) { cluster.EndAfterTurn(ctx); pass(5 * time.Second) },
		"Cancel":       func(_ context.Context, own *cluster.Nursery) { own.Cancel(nil) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
				var turns []string
				var actors []*cluster.Nursery
				host := c.Start(cluster.Config{Name: "host", Kinds: []cluster.Kind{kindOf("cart", func(ctx context.Context, own *cluster.Nursery, arg string) (string, error) {
					if !slices.Contains(actors, own) {
						actors = append(actors, own)
					}
					turns = append(turns, fmt.Sprint(arg, len(actors)))
					if arg == "pay" {
						pass(time.Second)
						end(ctx, own)
					}
					return arg, nil
				})}})
				for _, n := range []*cluster.Node{c.Node("shop"), host} {
					turns, actors = nil, nil
					var wg sync.WaitGroup
					for _, arg := range []string{"pay", "a", "b", "c"} {
						wg.Go(func() { succeeds(t, n.Entity("cart", n.ID().Name), arg) })
						pass(100 * time.Millisecond)
					}
					wg.Wait()
					if strings.Join(turns, " ") != "pay1 a2 b2 c2" {
						t.Errorf("the calls of %v ran as %v", n.ID(), turns)
					}
				}
			})
		})
	}
}

func TestEntity_keepsTheOrderOfCallsWhileItStarts(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		var got []string
		kind := kindOf("log", func(_ context.Context, _ *cluster.Nursery, arg string) (string, error) {
			got = append(got, arg)
			return "", nil
		})
		serve := kind.Serve
		kind.Serve = func(ctx context.Context, own *cluster.Nursery) ([]cluster.Endpoint, error) {
			pass(10 * time.Second)
			return serve(ctx, own)
		}
		for _, n := range []*cluster.Node{c.Start(cluster.Config{Name: "host", Kinds: []cluster.Kind{kind}}), c.Node("sender")} {
			got = nil
			var wg sync.WaitGroup
			for i := range 50 {
				wg.Go(func() { succeeds(t, n.Entity("log", n.ID().Name), fmt.Sprintf("%02d", i)) })
				pass(250 * time.Millisecond)
			}
			wg.Wait()
			if len(got) != 50 || !slices.IsSorted(got) {
				t.Errorf("the calls of %v ran as %v", n.ID(), got)
			}
		}
	})
}

func TestEntity_cycleThroughAStartFails(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		kinds := []cluster.Kind{{Name: "pair", Allow: anyone, Serve: func(ctx context.Context, own *cluster.Nursery) ([]cluster.Endpoint, error) {
			other := map[string]string{"self": "self", "a": "b", "b": "a", "x": "y", "y": "x"}[cluster.Key(ctx)]
			pass(time.Second)
			_, err := work.Call(ctx, own.Node().Entity("pair", other), "")
			return nil, err
		}}}
		n := c.Start(cluster.Config{Name: "one", Kinds: kinds})
		c.Start(cluster.Config{Name: "two", Kinds: kinds})
		var wg sync.WaitGroup
		defer wg.Wait()
		for _, key := range []string{"self", "a", "x", "y"} { // The last two begin separately.
			wg.Go(func() {
				ctx, stop := context.WithTimeout(t.Context(), 30*time.Second)
				defer stop()
				if _, err := work.Call(ctx, n.Entity("pair", key), ""); !errors.Is(err, cluster.ErrMisuse) || !strings.Contains(err.Error(), "deadlock") {
					t.Errorf("%s: %v", key, err)
				}
			})
		}
	})
}

func TestCancel_stopsWhatHoldsAName(t *testing.T) {
	t.Parallel()
	cancels := map[string]func(context.Context, *cluster.Node, string, *cluster.Portal, error) error{
		"Cancel": func(ctx context.Context, _ *cluster.Node, _ string, p *cluster.Portal, why error) error {
			return p.Cancel(ctx, why)
		},
		"CancelAll": func(ctx context.Context, n *cluster.Node, name string, _ *cluster.Portal, why error) error {
			_, err := n.CancelAll(ctx, name, why)
			return err
		},
	}
	for name, cancel := range cancels {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
				hang := func(ctx context.Context) error { <-ctx.Done(); return context.Cause(ctx) }
				host := c.Start(cluster.Config{Name: "host", Kinds: []cluster.Kind{{
					Name: "chat", Allow: anyone,
					Serve: func(ctx context.Context, _ *cluster.Nursery) ([]cluster.Endpoint, error) { return nil, hang(ctx) },
				}}})
				operator := c.Node("operator")
				stops := func(name string, p *cluster.Portal, run func(context.Context) error) {
					ctx, stop := context.WithTimeout(t.Context(), time.Minute)
					defer stop()
					ended := make(chan error, 1)
					go func() { ended <- run(ctx) }()
					pass(time.Second)
					if err := cancel(ctx, operator, name, p, errors.New("it is stuck")); err != nil {
						t.Errorf("cancel %s: %v", name, err)
					}
					err := <-ended
					if by, ok := errors.AsType[*cluster.Canceled](err); !ok || by.Canceller.Name != "operator" || by.Reason() != "it is stuck" {
						t.Errorf("%s has ended with %v", name, err)
					}
					pass(time.Second)
					if err := cancel(ctx, operator, name, p, nil); !errors.Is(err, cluster.ErrNotFound) {
						t.Errorf("cancel %s again: %v", name, err)
					}
				}
				stops("entity:chat:ann", operator.Entity("chat", "ann"), func(ctx context.Context) error {
					_, err := work.Call(ctx, operator.Entity("chat", "ann"), "")
					return err
				})
				stops("timer", operator.Named("timer"), func(ctx context.Context) error { return host.Singleton(ctx, "timer", hang) })
			})
		})
	}
}

func TestEntity_startsElsewhereIfANodeRefuses(t *testing.T) {
	t.Parallel()
	inRooms(t, func(r *rooms) {
		broken := r.kind
		broken.Serve = func(context.Context, *cluster.Nursery) ([]cluster.Endpoint, error) {
			return nil, fmt.Errorf("no disk: %w", cluster.ErrBusy)
		}
		n := r.Start(cluster.Config{Name: "broken", Kinds: []cluster.Kind{broken}})
		if _, err := visit.Call(r.Context(), n.Entity("room", "x"), 0); !errors.Is(err, cluster.ErrBusy) || !strings.Contains(err.Error(), "no disk") {
			r.Errorf("without another host: %v", err)
		}
		r.host("healthy")
		pass(time.Second)
		for i := range 30 {
			r.visit(n.Entity("room", strconv.Itoa(i)))
		}
	})
}

func TestKind_admitsEachCall(t *testing.T) {
	t.Parallel()
	inRooms(t, func(r *rooms) {
		r.kind.Admit = func(caller identity.ActorID, key string) error {
			if caller.Name != key {
				return errors.New("it is private")
			}
			return nil
		}
		host, ann := r.host("host"), r.Node("ann")
		for starts := range int64(2) {
			for _, n := range []*cluster.Node{host, r.Node("bob")} {
				_, err := visit.Call(r.Context(), n.Entity("room", "ann"), 0)
				if err == nil || !strings.Contains(err.Error(), "it is private") || r.starts.Load() != starts || r.runs.Load() != starts {
					r.Errorf("%v, after %d starts and %d calls: %v", n.ID(), r.starts.Load(), r.runs.Load(), err)
				}
			}
			r.visit(ann.Entity("room", "ann"))
		}
	})
}

func TestKind_givesEachOwnerItsOwnKeys(t *testing.T) {
	t.Parallel()
	inRooms(t, func(r *rooms) {
		r.kind = kindOf("note", func(ctx context.Context, _ *cluster.Nursery, _ string) (string, error) {
			self, _ := cluster.Self(ctx)
			return cluster.Key(ctx) + " " + self.Name, nil
		})
		r.kind.PerOwner = true
		host := r.host("host")
		ann, bob := r.Node("ann"), r.Node("bob")
		for n, want := range map[*cluster.Node]string{ann: "k entity:note:ann%2Fk", bob: "k entity:note:bob%2Fk"} {
			if got := succeeds(r.T, n.Entity("note", "k"), ""); got != want {
				r.Errorf("%v has reached %q", n.ID(), got)
			}
		}
		ctx, stop := context.WithTimeout(r.Context(), time.Minute)
		defer stop()
		if _, err := work.Call(ctx, bob.Named("entity:note:ann%2Fk"), ""); err == nil || !strings.Contains(err.Error(), `belongs to "ann"`) {
			r.Errorf("bob calls ann's entity by its name: %v", err)
		}
		if got := succeeds(r.T, host.Entity("note", "ann/k"), ""); got != "ann/k entity:note:host%2Fann%2Fk" {
			r.Errorf("a key with a slash has reached %q", got)
		}
		// This node has never called the kind.
		other := r.Node("other")
		for owner, want := range map[string]string{"ann": "entity:note:ann%2Fk", "bob/phone": "entity:note:bob%2Fk"} {
			if p, err := other.Internal(door.Key{}).FindHolder(other.Internal(door.Key{}).As(ctx, owner, identity.New()), "entity:note:k"); err != nil || p.ID().Name != want {
				r.Errorf("%s would cancel %v, %v", owner, p, err)
			}
		}
	})
}

func TestKind_endsTheLongestIdleAtItsLimit(t *testing.T) {
	t.Parallel()
	inRooms(t, func(r *rooms) {
		r.kind.Max = 2
		n := r.host("host")
		for _, key := range []string{"a", "b", "a", "c"} {
			r.visit(n.Entity("room", key))
			pass(time.Second)
		}
		r.wantEnd("b", "host", "has room for 2")
		var wg sync.WaitGroup
		defer wg.Wait()
		for _, key := range []string{"a", "c"} {
			wg.Go(func() {
				if v, err := visit.Call(r.Context(), n.Entity("room", key), 20*time.Second); err != nil || v.Visits < 2 {
					r.Errorf("room %s: %+v, %v", key, v, err)
				}
			})
		}
		pass(time.Second)
		began := time.Now()
		r.visit(n.Entity("room", "d"))
		if time.Since(began) < 19*time.Second {
			r.Error("a third room has started while two were busy")
		}
	})
}

func TestKeepAlive_countsAsACall(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		var finished atomic.Int64
		kind := kindOf("job", func(ctx context.Context, own *cluster.Nursery, _ string) (string, error) {
			done := cluster.KeepAlive(ctx)
			own.Go(func(ctx context.Context) error {
				defer done()
				pass(40 * time.Second)
				if ctx.Err() == nil {
					finished.Add(1)
				}
				return nil
			})
			return "", nil
		})
		kind.Idle = time.Second
		n := c.Start(cluster.Config{Name: "host", Kinds: []cluster.Kind{kind}})
		succeeds(t, n.Entity("job", "idle"), "")
		pass(45 * time.Second)
		if _, err := n.Find(t.Context(), "entity:job:idle"); !errors.Is(err, cluster.ErrNotFound) {
			t.Errorf("after its work and its idle time: %v", err)
		}
		succeeds(t, n.Entity("job", "drained"), "")
		drainsSoon(t, n)
		if finished.Load() != 2 {
			t.Errorf("%d of 2 entities have finished their work", finished.Load())
		}
	})
}

func TestLongEntity_evensOutAfterARollingRestart(t *testing.T) {
	testkit.LongOrRace(t)
	t.Parallel()
	inRooms(t, func(r *rooms) {
		const keys = 450
		r.kind.Rebalance = true
		r.kind.Idle = time.Hour
		hosts, caller := []*cluster.Node{r.host("0"), r.host("1"), r.host("2")}, r.Node("caller")
		shares := func(pause time.Duration) map[string]int {
			counts := make(map[string]int)
			for i := range keys {
				counts[r.visit(caller.Entity("room", strconv.Itoa(i))).Node]++
				pass(pause)
			}
			return counts
		}
		shares(0)
		for i := range hosts {
			drainsSoon(r.T, hosts[i])
			shares(0)
			hosts[i] = r.host(strconv.Itoa(i))
		}
		for range 5 {
			shares(time.Minute / keys)
		}
		for _, count := range shares(0) {
			if count > keys/3*13/10 {
				r.Errorf("the nodes have %v", shares(0))
			}
		}
	})
}

// ExampleEndAfterTurn in package cluster saves the state in this way.
func TestEntity_takesATurnAtItsEnd(t *testing.T) {
	t.Parallel()
	for why, end := range map[string]func(r *rooms, n *cluster.Node){
		"idle":     func(*rooms, *cluster.Node) { pass(3 * time.Minute) },
		"drained":  func(r *rooms, n *cluster.Node) { drainsSoon(r.T, n) },
		"closed":   func(_ *rooms, n *cluster.Node) { n.Close() },
		"canceled": func(r *rooms, n *cluster.Node) { n.Entity("note", "k").Cancel(r.Context(), nil) },
		"done":     func(r *rooms, n *cluster.Node) { succeeds(r.T, n.Entity("note", "k"), "end") },
	} {
		t.Run(why, func(t *testing.T) {
			t.Parallel()
			inRooms(t, func(r *rooms) {
				saved := make(chan error, 1)
				r.kind = cluster.Kind{Name: "note", Serve: func(_ context.Context, own *cluster.Nursery) ([]cluster.Endpoint, error) {
					var box cluster.Mailbox
					own.Go(func(ctx context.Context) error {
						<-ctx.Done()
						saved <- box.Do(context.WithoutCancel(ctx), func(ctx context.Context) error { pass(time.Second / 2); return ctx.Err() })
						return nil
					})
					return box.Serve(work.Serve(func(ctx context.Context, arg string) (string, error) {
						if arg == "end" {
							cluster.EndAfterTurn(ctx)
						}
						return "", nil
					})), nil
				}}
				n := r.host("host")
				succeeds(r.T, n.Entity("note", "k"), "")
				end(r, n)
				if err := <-saved; err != nil {
					r.Error(err)
				}
			})
		})
	}
}
