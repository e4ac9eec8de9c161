package clustertest_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/worker"
)

// questionsDuring returns how often anybody has asked for the end of a run while f ran, and what else about runs.
func (s *shop) questionsDuring(f func()) (awaits int, others []string) {
	var mu sync.Mutex
	q := queue.ClientOf(s.front.Internal(door.Key{}).Journal())
	prefix, _, _ := strings.Cut(queue.AllSubjects(q.Realm), "reg.")
	stop, err := q.Bus.Subscribe(prefix+">", "", func(subject, _ string, data []byte) {
		mu.Lock()
		defer mu.Unlock()
		topic, _, _ := strings.Cut(strings.TrimPrefix(subject, prefix+"api."), ".")
		_, isToQueue := queue.SenderOf(q.Realm, subject)
		r, _, _ := queue.DecodeRequest(data)
		if w, isWatch := r.(*queue.Watch); isWatch && isToQueue && len(w.Add) > 0 {
			awaits++
		} else if slices.Contains([]string{"ids", "runs", "history"}, topic) {
			others = append(others, topic)
		}
	})
	s.must(err)
	f()
	time.Sleep(time.Millisecond)
	stop()
	mu.Lock()
	defer mu.Unlock()
	return awaits, others
}

func TestWait_asksOnlyTheDispatcherAndOnce(t *testing.T) {
	inShop(t, func(s *shop) {
		s.spawn(s.back, grind.Serve(s.work))
		s.wantResult(1, s.queue(grind, 0, cluster.RunOptions{}))
		run := s.queue(grind, 0, cluster.RunOptions{Delay: time.Second})
		for _, when := range []string{"before", "long after"} {
			if awaits, others := s.questionsDuring(func() { s.wantResult(1, run) }); awaits != 1 || len(others) > 0 {
				s.Errorf("%s the end, Wait asks the dispatcher %d times, and also about %v", when, awaits, others)
			}
			time.Sleep(time.Minute)
		}
	})
}

func TestWait_givesOnlyTheLastAttempt(t *testing.T) {
	inShop(t, func(s *shop) {
		s.spawn(s.back, grind.Serve(func(ctx context.Context, failures int) (int, error) {
			if attempt := worker.JobOf(ctx).Attempt; attempt > failures {
				return attempt, nil
			}
			return 0, errors.New("not yet")
		}))
		o := cluster.RunOptions{Retries: 2, RetryDelay: 100 * time.Millisecond}
		s.wantResult(3, s.queue(grind, 2, o))
		_, err := s.wait(s.queue(grind, 3, o))
		if failed, ok := errors.AsType[*cluster.RemoteError](err); !ok || !strings.Contains(failed.Error(), "not yet") {
			s.Errorf("Wait returns %v, want the error of the handler", err)
		}
	})
}

func TestWait_returnsAtTheEndOfAnyRun(t *testing.T) {
	inShop(t, func(s *shop) {
		const repeat = cluster.Func[int, string]("repeat")
		s.spawn(s.back, grind.Serve(s.work), repeat.Serve(func(_ context.Context, n int) (string, error) { return strings.Repeat("x", n), nil }))
		s.wantResult(1, s.queue(grind, 0, cluster.RunOptions{}))
		for _, seconds := range []int{0, 2, 3, 4, 7, 45} {
			begun := time.Now()
			s.wantResult(1, s.queue(grind, seconds, cluster.RunOptions{Delay: 5 * time.Second}))
			if late := time.Since(begun) - time.Duration(5+seconds)*time.Second; late > 300*time.Millisecond {
				s.Errorf("the result of a run of %d s is %v late", seconds, late)
			}
		}
		for _, size := range []int{0, 60_000, 70_000, 600_000} {
			run, err := repeat.Queue(s.Context(), s.front.Named("shop"), size, cluster.RunOptions{})
			s.must(err)
			if text, err := run.Wait(s.Context()); len(text) != size || err != nil {
				s.Errorf("a result of %d bytes arrives with %d, %v", size, len(text), err)
			}
		}
	})
}

func TestWait_returnsAtItsDeadlineAlthoughTheNodeIsFrozen(t *testing.T) {
	inShop(t, func(s *shop) {
		s.spawn(s.back, grind.Serve(s.work))
		run := s.queue(grind, 60, cluster.RunOptions{})
		freeze := time.AfterFunc(4*time.Second, func() { s.Stall(s.back) })
		defer freeze.Stop()
		ctx, stop := context.WithTimeout(s.Context(), 5*time.Second)
		defer stop()
		_, err := run.Wait(ctx)
		if deadline, _ := ctx.Deadline(); !errors.Is(err, context.DeadlineExceeded) || time.Since(deadline) > 0 {
			s.Errorf("Wait returns %v, %v after its deadline", err, time.Since(deadline))
		}
		s.Release(s.back)
	})
}
