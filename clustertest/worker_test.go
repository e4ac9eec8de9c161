package clustertest_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/clustertest"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/worker"
)

// The argument of both is a number of seconds.
const (
	grind  = cluster.Func[int, int]("grind")
	polish = cluster.Func[int, int]("polish")
)

// A shop has a node that queues runs, and one whose actor "shop" does them.
type shop struct {
	*testing.T
	*clustertest.Cluster
	front, back *cluster.Node

	mu           sync.Mutex
	active, most int
	begun        []int // The arguments.
}

// inShop runs f with a manager on the actor's node, and again without one.
func inShop(t *testing.T, f func(s *shop)) {
	t.Parallel()
	for _, name := range []string{"managed", "bare"} {
		t.Run(name, func(t *testing.T) {
			clustertest.WithBareNodes(t, func(t *testing.T, c *clustertest.Cluster) {
				f(&shop{T: t, Cluster: c, front: c.Node("front"), back: c.Node(name)})
			})
		})
	}
}

// work sleeps, and returns the number of its attempt.
func (s *shop) work(ctx context.Context, seconds int) (int, error) {
	s.mu.Lock()
	s.active++
	s.most, s.begun = max(s.most, s.active), append(s.begun, seconds)
	s.mu.Unlock()
	err := sleep.For(ctx, time.Duration(seconds)*time.Second)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.active--
	return worker.JobOf(ctx).Attempt, err
}

func (s *shop) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *shop) spawn(n *cluster.Node, endpoints ...cluster.Endpoint) *cluster.Portal {
	s.Helper()
	p, err := n.Spawn(s.Context(), "shop", endpoints...)
	s.must(err)
	return p
}

func (s *shop) queue(f cluster.Func[int, int], arg int, o cluster.RunOptions) *cluster.Run[int] {
	s.Helper()
	run, err := f.Queue(s.Context(), s.front.Named("shop"), arg, o)
	s.must(err)
	return run
}

func (s *shop) wait(run *cluster.Run[int]) (int, error) {
	ctx, stop := context.WithTimeout(s.Context(), 10*time.Minute)
	defer stop()
	return run.Wait(ctx)
}

func (s *shop) wantResult(want int, runs ...*cluster.Run[int]) {
	s.Helper()
	for _, run := range runs {
		if got, err := s.wait(run); got != want || err != nil {
			s.Fatalf("a run returns %d, %v, want %d", got, err, want)
		}
	}
}

func (s *shop) wantState(want string, run *cluster.Run[int]) cluster.RunInfo {
	s.Helper()
	info, err := run.Info(s.Context())
	if info.State != want || err != nil {
		s.Fatalf("the run is %+v, %v, want %s", info, err, want)
	}
	return info
}

func (s *shop) wantWork(begun, most int) {
	s.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.begun) != begun || s.most != most {
		s.Fatalf("%d have begun, and %d at once, want %d and %d", len(s.begun), s.most, begun, most)
	}
}

func TestWithLimit_makesRunsWaitWithoutUsingTheirTimeout(t *testing.T) {
	inShop(t, func(s *shop) {
		s.spawn(s.back, grind.Serve(s.work).WithLimit(4))
		var runs []*cluster.Run[int]
		for range 125 {
			runs = append(runs, s.queue(grind, 1, cluster.RunOptions{Timeout: 2 * time.Second}))
		}
		begun := time.Now()
		s.wantResult(1, runs...)
		s.wantWork(125, 4)
		if took := time.Since(begun); took > 35*time.Second {
			s.Errorf("32 rounds of a second take %v", took)
		}
	})
}

func TestWithLimit_holdsUpNeitherCallsNorOtherEndpoints(t *testing.T) {
	inShop(t, func(s *shop) {
		s.spawn(s.back, grind.Serve(s.work).WithLimit(1), polish.Serve(s.work).WithLimit(1))
		s.queue(grind, 60, cluster.RunOptions{})
		second := s.queue(grind, 60, cluster.RunOptions{})
		time.Sleep(5100 * time.Millisecond)
		begun := time.Now()
		s.wantResult(1, s.queue(polish, 0, cluster.RunOptions{}))
		if got, err := grind.Call(s.Context(), s.front.Named("shop"), 0); got != 1 || err != nil || time.Since(begun) > 300*time.Millisecond {
			s.Errorf("a call returns %d, %v after %v", got, err, time.Since(begun))
		}
		s.wantState("queued", second)
	})
}

func TestWithLimit_letsOwnersTakeTurns(t *testing.T) {
	inShop(t, func(s *shop) {
		s.spawn(s.back, grind.Serve(s.work).WithLimit(1))
		for range 20 {
			s.queue(grind, 5, cluster.RunOptions{})
		}
		s.front = s.Start(cluster.Config{Name: "other", Owner: "bob"})
		s.wantResult(1, s.queue(grind, 1, cluster.RunOptions{}))
		s.mu.Lock()
		defer s.mu.Unlock()
		if slices.Index(s.begun, 1) > 3 || s.most != 1 {
			s.Errorf("the order is %v, with %d at once", s.begun, s.most)
		}
	})
}

func TestWithLimit_countsAnAbandonedHandler(t *testing.T) {
	inShop(t, func(s *shop) {
		deaf := func(ctx context.Context, seconds int) (int, error) {
			return s.work(context.WithoutCancel(ctx), seconds)
		}
		s.spawn(s.back, grind.Serve(deaf).WithLimit(1))
		first := s.queue(grind, 30, cluster.RunOptions{Timeout: time.Second})
		second := s.queue(grind, 1, cluster.RunOptions{})
		time.Sleep(20 * time.Second)
		s.wantState("running", first)
		s.wantResult(1, second)
		s.wantState("deadline", first)
		s.wantWork(2, 1)
	})
}

func TestMailbox_runsWaitForTheirTurns(t *testing.T) {
	inShop(t, func(s *shop) {
		box := new(cluster.Mailbox)
		p := s.spawn(s.back, box.Serve(grind.Serve(s.work), polish.Serve(s.work))...)
		go grind.Call(s.Context(), p, 25) // It outlasts the Timeout of the mailbox.
		time.Sleep(time.Second)
		o := cluster.RunOptions{Timeout: 13 * time.Second}
		runs := []*cluster.Run[int]{s.queue(grind, 12, o), s.queue(polish, 12, o), s.queue(grind, 12, o)}
		time.Sleep(5 * time.Second)
		s.wantState("queued", runs[0])
		if box.Waiting() != 1 {
			s.Errorf("%d runs are in the mailbox", box.Waiting())
		}
		s.wantResult(1, runs...)
		slow := s.queue(grind, 14, o)
		time.Sleep(20 * time.Second)
		s.wantState("deadline", slow)
		s.wantWork(5, 1)
	})
}

func TestDrain_returnsTheRunsThatHaveNotBegun(t *testing.T) {
	inShop(t, func(s *shop) {
		box := &cluster.Mailbox{Timeout: time.Hour}
		p := s.spawn(s.back, box.Serve(grind.Serve(s.work))...)
		go grind.Call(s.Context(), p, 20)
		time.Sleep(time.Second)
		first, second := s.queue(grind, 1, cluster.RunOptions{}), s.queue(grind, 1, cluster.RunOptions{})
		time.Sleep(5 * time.Second)
		ctx, stop := context.WithTimeout(s.Context(), 20*time.Second)
		defer stop()
		s.must(s.back.Drain(ctx))
		s.wantWork(1, 1)
		s.spawn(s.front, grind.Serve(s.work))
		s.wantResult(1, first, second)
	})
}

func TestCordon_keepsRunsFromGoActors(t *testing.T) {
	inShop(t, func(s *shop) {
		s.spawn(s.front, grind.Serve(s.work))
		s.front.Internal(door.Key{}).SetCordoned(true)
		run := s.queue(grind, 1, cluster.RunOptions{})
		time.Sleep(10 * time.Second)
		s.wantWork(0, 0)
		s.front.Internal(door.Key{}).SetCordoned(false)
		s.wantResult(1, run)
	})
}

func TestWithRetries_followsTheHandlerAndTheRun(t *testing.T) {
	plain := errors.New("jammed")
	cases := []struct {
		err               error
		retries, attempts int
		least             time.Duration
	}{
		{err: plain, attempts: 3},
		{err: plain, retries: 1, attempts: 2},
		{err: plain, retries: -1, attempts: 1},
		{err: fmt.Errorf("wrapped: %w", worker.NoRetry(plain)), attempts: 1},
		{err: worker.NoRetry(cluster.ErrBusy), attempts: 1},
		{err: worker.BadRequest(plain), attempts: 1},
		{err: worker.Retry(plain, time.Minute), attempts: 3, least: 2 * time.Minute},
	}
	inShop(t, func(s *shop) {
		s.spawn(s.back, grind.Serve(func(ctx context.Context, i int) (int, error) {
			return 0, fmt.Errorf("attempt %d: %w", worker.JobOf(ctx).Attempt, cases[i].err)
		}).WithRetries(2).WithDefaults(cluster.RunOptions{Timeout: time.Minute}))
		for i, c := range cases {
			begun := time.Now()
			_, err := s.wait(s.queue(grind, i, cluster.RunOptions{Retries: c.retries}))
			if !strings.Contains(fmt.Sprint(err), fmt.Sprintf("attempt %d: ", c.attempts)) || time.Since(begun) < c.least {
				s.Errorf("%+v: after %v: %v", c, time.Since(begun), err)
			}
		}
	})
}

func TestHandler_knowsItsRunAndReportsProgress(t *testing.T) {
	inShop(t, func(s *shop) {
		serve := func(ctx context.Context, _ int) (int, error) {
			j := worker.JobOf(ctx)
			for range j.Messages(ctx) {
				s.Error("the job has a message")
			}
			if j.Send(1) == nil {
				s.Error("the job can send")
			}
			for i := range 1000 {
				worker.Report(ctx, worker.Progress{Done: int64(i), Total: -1, Text: worker.InfoOf(ctx).ID + j.After.ID + "\xff"})
			}
			time.Sleep(20 * time.Second)
			worker.Report(ctx, worker.Progress{Done: 1000})
			return j.Retries, nil
		}
		s.spawn(s.back, grind.Serve(s.work), polish.Serve(serve).WithRetries(7))
		first := s.queue(grind, 1, cluster.RunOptions{})
		run := s.queue(polish, 0, cluster.RunOptions{After: []string{first.ID()}})
		time.Sleep(10 * time.Second)
		if got := s.wantState("running", run).Progress; got != (worker.Progress{Done: 999, Text: run.ID() + first.ID() + "\uFFFD"}) {
			s.Errorf("the progress is %+v", got)
		}
		s.wantResult(7, run)
		if got := s.wantState("ok", run).Progress; got.Done != 1000 {
			s.Errorf("the last progress is %+v", got)
		}
	})
}

func TestSingleton_doesRunsWithinItsLimit(t *testing.T) {
	inShop(t, func(s *shop) {
		go s.back.Singleton(s.Context(), "only", func(ctx context.Context) error {
			_, err := s.back.Spawn(ctx, "shop", grind.Serve(s.work).WithLimit(1))
			<-ctx.Done()
			return err
		})
		_, err := s.front.WaitFor(s.Context(), "shop")
		s.must(err)
		first, second := s.queue(grind, 10, cluster.RunOptions{}), s.queue(grind, 10, cluster.RunOptions{})
		time.Sleep(5 * time.Second)
		s.wantState("running", first)
		s.wantResult(1, first, second)
		s.wantWork(2, 1)
	})
}

func TestLostAfter_endsAnAttemptBeforeTheNextBegins(t *testing.T) {
	inShop(t, func(s *shop) {
		e := grind.Serve(s.work).WithDefaults(cluster.RunOptions{Retries: 1, RetryOn: "lost", LostAfter: 10 * time.Second})
		s.spawn(s.back, e)
		run := s.queue(grind, 150, cluster.RunOptions{})
		time.Sleep(40 * time.Second)
		s.wantWork(1, 1)
		s.wantState("running", run)
		s.spawn(s.front, e)
		s.Partition(s.back)
		s.wantResult(2, run)
		s.wantWork(2, 1)
	})
}

func TestLostAfter_holdsWhileTheManagerIsCutOff(t *testing.T) {
	t.Parallel()
	clustertest.WithBareNodes(t, func(t *testing.T, c *clustertest.Cluster) {
		s := &shop{T: t, Cluster: c, front: c.Node("front")}
		s.spawn(c.Start(cluster.Config{Name: "bare", LinkTimeout: time.Minute, ResumeGrace: time.Minute}), grind.Serve(s.work))
		s.queue(grind, 150, cluster.RunOptions{LostAfter: 10 * time.Second})
		time.Sleep(30 * time.Second)
		s.wantWork(1, 1)
		c.Partition(s.front)
		time.Sleep(12 * time.Second)
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.active != 0 {
			t.Error("the handler outlasts its lease")
		}
	})
}

func (s *shop) schedules() []cluster.ScheduleInfo {
	s.Helper()
	all, err := grind.Schedules(s.Context(), s.front.Named("shop"))
	s.must(err)
	return all
}

func TestWithSchedule_ticksOnceForAllActorsAndFollowsTheCode(t *testing.T) {
	inShop(t, func(s *shop) {
		every := cluster.Schedule{Cron: "* * * * *", Timezone: "Europe/Berlin"}
		e := grind.Serve(s.work)
		first, second := s.spawn(s.back, e.WithSchedule(every)), s.spawn(s.Node("bare2"), e.WithSchedule(every))
		if all := s.schedules(); len(all) != 1 || all[0].Name != "shop/grind" {
			s.Fatalf("the schedules are %+v", all)
		}
		time.Sleep(190 * time.Second)
		s.wantWork(3, 1)

		s.must(errors.Join(first.Cancel(s.Context(), nil), second.Cancel(s.Context(), nil)))
		every.Options.Label = "new"
		third := s.spawn(s.back, e.WithSchedule(every))
		time.Sleep(time.Minute)
		run, err := grind.FindRun(s.Context(), s.front.Named("shop"), s.schedules()[0].LastRun)
		s.must(err)
		if info := s.wantState("ok", run); info.Label != "new" {
			s.Errorf("after a change of its options, the run is %+v", info)
		}

		s.must(third.Cancel(s.Context(), nil))
		s.spawn(s.back, e)
		time.Sleep(3 * time.Minute)
		if all := s.schedules(); len(all) != 0 {
			s.Errorf("no actor declares %+v", all)
		}
	})
}

func TestWithSchedule_movesToANewOwner(t *testing.T) {
	inShop(t, func(s *shop) {
		e := grind.Serve(s.work).WithSchedule(cluster.Schedule{Cron: "@daily"})
		first := s.spawn(s.back, e)
		time.Sleep(5 * time.Second)
		s.must(first.Cancel(s.Context(), nil))
		other := s.Start(cluster.Config{Name: "other", Owner: "bob"})
		s.spawn(other, e)
		time.Sleep(5 * time.Second)
		old := s.schedules()
		s.front = other
		if now := s.schedules(); len(old) != 0 || len(now) != 1 {
			s.Errorf("the old owner has %+v, and the new one %+v", old, now)
		}
	})
}

func TestSpawn_refusesBadOptionsForRuns(t *testing.T) {
	inShop(t, func(s *shop) {
		e, daily := grind.Serve(s.work), cluster.Schedule{Cron: "@daily"}
		for want, bad := range map[string]cluster.Endpoint{
			"WithLimit":     e.WithLimit(-1).WithRetries(1),
			"Retries":       e.WithRetries(10_001),
			"RetryOn":       e.WithDefaults(cluster.RunOptions{RetryOn: "panic"}),
			"LostAfter":     e.WithDefaults(cluster.RunOptions{LostAfter: time.Second}),
			"Timeout":       e.WithDefaults(cluster.RunOptions{Timeout: -1}),
			"option Group":  e.WithDefaults(cluster.RunOptions{Group: "g"}),
			"cron":          e.WithSchedule(cluster.Schedule{}),
			"overlap":       e.WithSchedule(cluster.Schedule{Cron: "@daily", Overlap: "no"}),
			"time zone":     e.WithSchedule(cluster.Schedule{Cron: "@daily", Timezone: "Mars"}),
			"label":         e.WithSchedule(cluster.Schedule{Cron: "@daily", Options: cluster.RunOptions{Label: strings.Repeat("x", 5000)}}),
			"option Delay":  e.WithSchedule(cluster.Schedule{Cron: "@daily", Options: cluster.RunOptions{Delay: 1}}),
			"two schedules": e.WithSchedule(daily).WithSchedule(daily),
		} {
			if _, err := s.back.Spawn(s.Context(), "shop", bad); !errors.Is(err, cluster.ErrMisuse) || !strings.Contains(err.Error(), want) {
				s.Errorf("%s: %v", want, err)
			}
		}
		bad := cluster.Schedule{Cron: "@daily", Options: cluster.RunOptions{Priority: 1 << 30}}
		if _, err := s.back.Spawn(s.Context(), "shop", e.WithSchedule(daily), polish.Serve(s.work).WithSchedule(bad)); err == nil || len(s.schedules()) > 0 {
			s.Errorf("a Spawn returns %v, and leaves %+v", err, s.schedules())
		}
		s.spawn(s.back, e.WithSchedule(daily))
	})
}
