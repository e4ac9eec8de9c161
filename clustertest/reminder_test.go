package clustertest_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/clustertest"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/worker"
)

// expireCart takes some seconds, and returns the number of its attempt.
const expireCart = cluster.Func[int, int]("expire")

// A cartShop is a cluster with a queue and the kind cart.
type cartShop struct {
	*testing.T
	*clustertest.Cluster
	ctx     context.Context
	web     *cluster.Node // It is no host.
	kind    cluster.Kind
	onStart func(ctx context.Context) error

	mu    sync.Mutex
	fired map[string]int // By key.
}

func withCarts(t *testing.T, test func(*cartShop)) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{Queue: true}, func(t *testing.T, c *clustertest.Cluster) {
		ctx, stop := context.WithTimeout(t.Context(), 5*time.Minute)
		defer stop()
		s := &cartShop{T: t, Cluster: c, ctx: ctx, web: c.Node("web"), fired: make(map[string]int)}
		s.onStart = func(context.Context) error { return nil }
		s.kind = cluster.Kind{Name: "cart", Allow: func(identity.ActorID) bool { return true }, Serve: s.serve}
		test(s)
	})
}

func (s *cartShop) serve(ctx context.Context, _ *cluster.Nursery) ([]cluster.Endpoint, error) {
	return new(cluster.Mailbox).Serve(expireCart.Serve(func(ctx context.Context, seconds int) (int, error) {
		s.mu.Lock()
		s.fired[cluster.Key(ctx)]++
		s.mu.Unlock()
		return worker.JobOf(ctx).Attempt, sleep.For(ctx, time.Duration(seconds)*time.Second)
	})), s.onStart(ctx)
}

func (s *cartShop) host(name string) *cluster.Node {
	return s.Start(cluster.Config{Name: name, Kinds: []cluster.Kind{s.kind}})
}

func (s *cartShop) remind(key string, seconds int, o cluster.RunOptions) *cluster.Run[int] {
	s.Helper()
	run, err := expireCart.Queue(s.ctx, s.web.Entity("cart", key), seconds, o)
	s.check(err)
	return run
}

func (s *cartShop) check(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *cartShop) succeeds(run *cluster.Run[int], attempt int) {
	s.Helper()
	if got, err := run.Wait(s.ctx); got != attempt || err != nil {
		s.Fatalf("got attempt %d, %v, want %d", got, err, attempt)
	}
}

func (s *cartShop) fails(run *cluster.Run[int], text string) {
	s.Helper()
	if _, err := run.Wait(s.ctx); err == nil || !strings.Contains(err.Error(), text) {
		s.Errorf("got %v, want an error with %q", err, text)
	}
}

func (s *cartShop) hasFired(key string, want int) {
	s.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if got := s.fired[key]; got != want {
		s.Errorf("%.40q has fired %d times, want %d", key, got, want)
	}
}

func TestReminder_outlastsEveryHostWithAnyKey(t *testing.T) {
	withCarts(t, func(s *cartShop) {
		first, runs := s.host("first"), make(map[string]*cluster.Run[int])
		for _, key := range []string{"a", "", "..", "a/b: *.> 100%%", "\xff\x00ü", strings.Repeat("long ", 200)} {
			runs[key] = s.remind(key, 0, cluster.RunOptions{Delay: 30 * time.Second})
		}
		s.Kill(first)
		time.Sleep(time.Minute)
		runs["late"] = s.remind("late", 0, cluster.RunOptions{})
		s.host("second")
		for key, run := range runs {
			s.succeeds(run, 1)
			s.hasFired(key, 1)
			_, err := expireCart.FindRun(s.ctx, s.web.Entity("cart", key), run.ID())
			s.check(err)
			if _, err := expireCart.FindRun(s.ctx, s.web.Entity("cart", key+"x"), run.ID()); !errors.Is(err, cluster.ErrNotFound) {
				s.Errorf("the run of another key: got %v", err)
			}
		}
	})
}

func TestReminder_atLeastOnceOutlastsACrash(t *testing.T) {
	withCarts(t, func(s *cartShop) {
		first := s.host("first")
		run := s.remind("a", 20, cluster.RunOptions{AtLeastOnce: true})
		time.Sleep(10 * time.Second)
		s.Kill(first)
		s.host("second")
		s.succeeds(run, 2)
	})
}

func TestReminder_cannotGetAtLeastOnceFromItsEndpoint(t *testing.T) {
	withCarts(t, func(s *cartShop) {
		s.kind.Serve = func(ctx context.Context, n *cluster.Nursery) ([]cluster.Endpoint, error) {
			endpoints, err := s.serve(ctx, n)
			return []cluster.Endpoint{endpoints[0].AtLeastOnce()}, err
		}
		s.host("a")
		s.fails(s.remind("a", 0, cluster.RunOptions{}), "AtLeastOnce in their RunOptions")
	})
}

func TestReminder_isCanceledOrPostponed(t *testing.T) {
	withCarts(t, func(s *cartShop) {
		s.onStart = func(ctx context.Context) error { return sleep.For(ctx, 5*time.Second) }
		s.host("a")
		later := cluster.RunOptions{Delay: 20 * time.Second, Group: "cart", Replace: true}
		s.remind("postponed", 0, later)
		working := s.remind("working", 3600, cluster.RunOptions{})
		time.Sleep(10 * time.Second)
		last := s.remind("postponed", 0, later)
		waiting, starting := s.remind("canceled", 0, cluster.RunOptions{Delay: 10 * time.Second}), s.remind("canceled", 0, cluster.RunOptions{})
		time.Sleep(2 * time.Second)
		for _, run := range []*cluster.Run[int]{starting, waiting, working} {
			s.check(run.Cancel(s.ctx, errors.New("paid")))
			s.fails(run, "paid")
		}
		s.succeeds(last, 1)
		s.hasFired("postponed", 1)
		s.hasFired("canceled", 0)
	})
}

func TestReminder_firesOnceWhileHostsDrain(t *testing.T) {
	withCarts(t, func(s *cartShop) {
		hosts := []*cluster.Node{s.host("a"), s.host("b"), s.host("c")}
		var runs []*cluster.Run[int]
		for i := range 80 {
			runs = append(runs, s.remind(strconv.Itoa(i%8), 2, cluster.RunOptions{Delay: time.Duration(i) * 100 * time.Millisecond}))
		}
		for _, n := range hosts {
			time.Sleep(3 * time.Second)
			s.check(errors.Join(n.Drain(s.ctx), n.Close()))
		}
		s.host("d")
		for _, run := range runs {
			s.succeeds(run, 1)
		}
		for key := range 8 {
			s.hasFired(strconv.Itoa(key), 10)
		}
	})
}

func TestReminder_followsTheEntitiesOfADeadNode(t *testing.T) {
	withCarts(t, func(s *cartShop) {
		first := s.host("first")
		cut := s.remind("cut", 10, cluster.RunOptions{Retries: 1, RetryOn: "lost", LostAfter: 10 * time.Second})
		time.Sleep(5 * time.Second)
		must.Get(expireCart.Call(s.ctx, s.web.Entity("cart", "held"), 0))
		s.host("second")
		s.Kill(first)
		s.succeeds(s.remind("held", 0, cluster.RunOptions{}), 1)
		s.succeeds(cut, 2)
	})
}

// With several keys, some runs are on the other node than their entities.
func TestReminder_isRetriedWhenEitherNodeEnds(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*cartShop, *cluster.Node){
		"closed": func(s *cartShop, n *cluster.Node) { s.check(n.Close()) },
		"killed": (*cartShop).Kill,
	} {
		t.Run(name, func(t *testing.T) {
			withCarts(t, func(s *cartShop) {
				first := s.host("first")
				s.host("second")
				var runs []*cluster.Run[int]
				for i := range 24 {
					runs = append(runs, s.remind(strconv.Itoa(i), 20, cluster.RunOptions{Retries: 1, RetryOn: "drained,lost", LostAfter: 10 * time.Second}))
				}
				time.Sleep(5 * time.Second)
				end(s, first)
				for _, run := range runs {
					_, err := run.Wait(s.ctx)
					s.check(err)
				}
			})
		})
	}
}

// The store still has these runs as queued when their managers look for what is left of the work.
func TestReminder_isRetriedIfItsEntityDiesBeforeItsBegin(t *testing.T) {
	withCarts(t, func(s *cartShop) {
		first := s.host("first")
		s.host("second")
		var calls sync.WaitGroup
		defer calls.Wait()
		var runs []*cluster.Run[int]
		for i := range 24 {
			key := strconv.Itoa(i)
			calls.Go(func() { _, _ = expireCart.Call(s.ctx, s.web.Entity("cart", key), 20) }) // It only occupies the mailbox.
			delay := 2*time.Second + time.Duration(i)*100*time.Millisecond
			runs = append(runs, s.remind(key, 0, cluster.RunOptions{Delay: delay, Retries: 1, RetryOn: "lost", LostAfter: 10 * time.Second}))
		}
		time.Sleep(8 * time.Second)
		s.Kill(first)
		for _, run := range runs {
			_, err := run.Wait(s.ctx)
			s.check(err)
		}
	})
}

func TestReminder_passesTheRunsOfABlockedKey(t *testing.T) {
	withCarts(t, func(s *cartShop) {
		s.host("a")
		for range 300 {
			s.remind("blocked", 3600, cluster.RunOptions{})
		}
		s.remind("other", 0, cluster.RunOptions{})
		time.Sleep(10 * time.Second)
		s.hasFired("other", 1)
		s.hasFired("blocked", 1)
	})
}

func TestReminder_waitsForItsEntityWithoutCost(t *testing.T) {
	withCarts(t, func(s *cartShop) {
		ready := time.Now().Add(45 * time.Second)
		s.onStart = func(ctx context.Context) error {
			if cluster.Key(ctx) == "slow" {
				return sleep.For(ctx, time.Until(ready))
			}
			if cluster.Key(ctx) == "busy" && time.Now().Before(ready) {
				return cluster.ErrBusy
			}
			return nil
		}
		s.host("a")
		brief := cluster.RunOptions{Timeout: 2 * time.Second}
		slow, busy := s.remind("slow", 1, brief), s.remind("busy", 1, brief)
		s.fails(s.remind("other", 3, brief), "2s")
		s.hasFired("slow", 0)
		s.succeeds(slow, 1)
		s.succeeds(busy, 1)
	})
}

func TestReminder_reportsWhatWaitingCannotCure(t *testing.T) {
	withCarts(t, func(s *cartShop) {
		var now cluster.RunOptions
		_, err := expireCart.Queue(s.ctx, s.web.Entity("cart", "a"), 0, now)
		if !errors.Is(err, cluster.ErrNotFound) || !strings.Contains(err.Error(), "Allow") {
			s.Errorf("without a host: got %v", err)
		}
		s.onStart = func(ctx context.Context) error {
			if cluster.Key(ctx) == "broken" {
				return fmt.Errorf("load the cart: %w", cluster.ErrNotFound)
			}
			return nil
		}
		s.kind.Allow = func(caller identity.ActorID) bool { return caller.Name != "stranger" }
		s.kind.Admit = func(_ identity.ActorID, key string) error {
			return map[string]error{"secret": errors.New("not yours")}[key]
		}
		s.host("a")
		broken := s.remind("broken", 0, cluster.RunOptions{Retries: 1})
		s.fails(broken, "load the cart")
		if info := must.Get(broken.Info(s.ctx)); info.Attempt != 2 {
			s.Errorf("a failed start was not retried: %+v", info)
		}
		s.fails(s.remind("secret", 0, now), "not yours")
		s.fails(must.Get(rest.Queue(s.ctx, s.web.Entity("cart", "a"), 0, cluster.RunOptions{DeployWait: -1})), `"rest"`)
		s.web = s.Start(cluster.Config{Name: "other", Owner: "stranger"})
		s.fails(s.remind("b", 0, now), "Kind.Allow")
	})
}

func TestReminder_reachesTheKeyOfItsOwner(t *testing.T) {
	withCarts(t, func(s *cartShop) {
		s.kind.PerOwner = true
		s.host("a")
		for _, owner := range []string{"alice", "bob"} {
			s.web = s.Start(cluster.Config{Name: "web-" + owner, Owner: owner})
			run := s.remind("k", 0, cluster.RunOptions{})
			s.succeeds(run, 1)
			must.Get(run.Info(s.ctx))
			must.Get(s.web.Find(s.ctx, "entity:cart:"+owner+"%2Fk"))
		}
		s.hasFired("k", 2)
	})
}

func TestReminder_scheduleStartsTheEntityAtEachTick(t *testing.T) {
	withCarts(t, func(s *cartShop) {
		s.kind.Idle = time.Second
		s.host("a")
		key := strings.Repeat("a/b ", 100)
		cart := s.web.Entity("cart", key)
		s.check(expireCart.Schedule(s.ctx, cart, "sweep", 0, cluster.Schedule{Cron: "@every 10s"}))
		time.Sleep(time.Until(must.Get(expireCart.Schedules(s.ctx, cart))[0].Next) + 25*time.Second)
		s.check(expireCart.Unschedule(s.ctx, cart, "sweep"))
		time.Sleep(20 * time.Second)
		s.hasFired(key, 3)
	})
}
