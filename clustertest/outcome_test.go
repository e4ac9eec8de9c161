package clustertest_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/worker"
)

var errKilled = errors.New("signal: killed")

// stoppedErrors are what handlers return after their ctx has ended, although they should return its cause.
var stoppedErrors = []error{
	errKilled, fmt.Errorf("charge: %w", cluster.ErrBusy), cluster.ErrDraining, worker.Retry(errKilled, time.Second),
	fmt.Errorf("step 2: %w", &cluster.Canceled{Canceller: identity.ActorID{Name: "cleanup", UUID: identity.New()}}),
	&cluster.LinkLost{Why: "of another call"}, &cluster.TooSlow{Grace: "1s"},
}

// failAfterStop returns an endpoint whose first attempt waits for its stop, and returns the stoppedErrors of that index.
func failAfterStop(ids chan<- string) cluster.Endpoint {
	return grind.Serve(func(ctx context.Context, i int) (int, error) {
		if attempt := worker.JobOf(ctx).Attempt; attempt > 1 {
			return attempt, nil
		}
		state, _ := cluster.Current(ctx)
		ids <- state.Context.String()
		<-ctx.Done()
		return 0, stoppedErrors[i]
	})
}

func TestOutcome_R19_errorAfterACancelKeepsTheCanceller(t *testing.T) {
	inShop(t, func(s *shop) {
		ids, why := make(chan string, 1), errors.New("pressed Stop")
		s.spawn(s.back, failAfterStop(ids))
		for i, own := range stoppedErrors {
			for _, isByRun := range []bool{true, false} {
				run := s.queue(grind, i, cluster.RunOptions{Retries: 3})
				id := <-ids
				if isByRun {
					s.must(run.Cancel(cluster.OnBehalfOf(s.Context(), "omar"), why))
				} else {
					_, err := s.front.StopID(s.front.Internal(door.Key{}).As(s.Context(), "go/omar", identity.New()), id, why)
					s.must(err)
				}
				_, err := s.wait(run)
				c, _ := errors.AsType[*cluster.Canceled](err)
				info := s.wantState("canceled", run)
				if info.Canceller.Name != "go/omar" || info.Reason != why.Error() || info.Attempt != 1 {
					s.Errorf("after %v, the run is %+v", own, info)
				}
				hasDetail := !errors.Is(own, context.Canceled) // A cancel has nothing to add.
				if c == nil || hasDetail && !strings.Contains(c.Stack, own.Error()) {
					s.Errorf("Wait returns %v, which lacks the detail %q", err, own)
				}
			}
		}
	})
}

func TestOutcome_R19_errorAfterATimeoutIsATimeout(t *testing.T) {
	inShop(t, func(s *shop) {
		s.spawn(s.back, failAfterStop(make(chan string, 2*len(stoppedErrors))))
		for i := range stoppedErrors {
			final := s.queue(grind, i, cluster.RunOptions{Timeout: time.Second, Retries: 1, RetryOn: "error"})
			s.wantResult(2, s.queue(grind, i, cluster.RunOptions{Timeout: time.Second, Retries: 1, RetryOn: "timeout"}))
			s.wantState("deadline", final)
		}
	})
}

func TestOutcome_R19_errorAfterTheStopOfItsNodeIsADrain(t *testing.T) {
	inShop(t, func(s *shop) {
		ids := make(chan string)
		s.spawn(s.back, failAfterStop(ids))
		var all []*cluster.Run[int]
		for i := range len(stoppedErrors) - 1 { // Package clustertest would take the TooSlow for a leak.
			all = append(all, s.queue(grind, i, cluster.RunOptions{Retries: 1, RetryOn: "drained"}))
			<-ids
		}
		_ = s.back.Close() // It reports the errors as failed clean-ups.
		s.spawn(s.Node("next"), failAfterStop(nil))
		s.wantResult(2, all...)
	})
}

func TestOutcome_R19_stoppedHandlerCanForbidARetry(t *testing.T) {
	inShop(t, func(s *shop) {
		s.spawn(s.back, grind.Serve(func(ctx context.Context, _ int) (int, error) {
			<-ctx.Done()
			return 0, worker.NoRetry(errors.New("the charge may have gone through"))
		}))
		run := s.queue(grind, 0, cluster.RunOptions{Timeout: time.Second, Retries: 2, RetryOn: "timeout"})
		_, err := s.wait(run)
		if info := s.wantState("deadline", run); info.Attempt != 1 {
			s.Errorf("the run has had %d attempts, and Wait returns %v", info.Attempt, err)
		}
	})
}

func TestOutcome_R19_returnAfterTheTimeoutIsATimeout(t *testing.T) {
	inShop(t, func(s *shop) {
		// In a mailbox, the handler sees its deadline before the manager's cancel has arrived.
		untilDeadline := func(ctx context.Context, _ int) (int, error) {
			deadline, _ := ctx.Deadline()
			select {
			case <-ctx.Done():
			case <-time.After(time.Until(deadline)):
			}
			return 1, nil
		}
		s.spawn(s.back, append(new(cluster.Mailbox).Serve(polish.Serve(untilDeadline)), grind.Serve(untilDeadline))...)
		for _, f := range []cluster.Func[int, int]{grind, polish} {
			run := s.queue(f, 0, cluster.RunOptions{Timeout: time.Second})
			if _, err := s.wait(run); !errors.Is(err, context.DeadlineExceeded) {
				s.Errorf("%s: Wait returns %v", f, err)
			}
		}
	})
}

func TestOutcome_R19_handlerThatIgnoresItsCancelIsNamed(t *testing.T) {
	inShop(t, func(s *shop) {
		s.spawn(s.back, grind.Serve(func(context.Context, int) (int, error) {
			time.Sleep(time.Minute)
			return 1, nil
		}))
		run := s.queue(grind, 0, cluster.RunOptions{})
		time.Sleep(5 * time.Second)
		s.wantTooSlow(run.Cancel(cluster.OnBehalfOf(s.Context(), "omar"), nil))
		time.Sleep(time.Minute)
		if info := s.wantState("canceled", run); info.Canceller.Name != "go/omar" || !strings.Contains(info.Reason, "was abandoned") {
			s.Errorf("the run is %+v", info)
		}
	})
}

func TestOutcome_R19_errorOfAHandlerIsNoRefusalAndNoCancel(t *testing.T) {
	inShop(t, func(s *shop) {
		failures := []error{
			fmt.Errorf("charge: %w", cluster.ErrBusy), fmt.Errorf("charge: %w", cluster.ErrDraining), errors.Join(errKilled, cluster.ErrBusy),
			&cluster.BadMessage{What: "argument", Endpoint: string(grind)}, context.Canceled, fmt.Errorf("upload: %w", context.Canceled),
		}
		var begun atomic.Int32
		s.spawn(s.back, grind.Serve(func(_ context.Context, i int) (int, error) {
			begun.Add(1)
			return 0, failures[i]
		}))
		for i, failure := range failures {
			begun.Store(0)
			run := s.queue(grind, i, cluster.RunOptions{Retries: 1})
			_, err := s.wait(run)
			if info := s.wantState("error", run); info.Attempt != 2 || begun.Load() != 2 {
				s.Errorf("%v: the handler has run %d times for %d attempts, and Wait returns %v", failure, begun.Load(), info.Attempt, err)
			}
		}
	})
}

func TestOutcome_R19_errorOfATaskIsNoRefusalOfItsStart(t *testing.T) {
	const charge = cluster.Task[int, int, int, int, int]("charge")
	inShop(t, func(s *shop) {
		p := s.spawn(s.back, charge.Serve(func(context.Context, *cluster.Child[int, int, int], int) (int, error) {
			return 0, fmt.Errorf("charge: %w", cluster.ErrBusy)
		}))
		ctx := s.front.Internal(door.Key{}).As(s.Context(), "ann", identity.New())
		run, err := runs.Starter{Node: s.front}.Start(ctx, s.front.Portal(p.ID()), job.Spec{Endpoint: string(charge), Arg: []byte("1")})
		if err != nil || run.ID == (identity.UUID{}) {
			s.Errorf("Start returns %+v and %v, want the run that has failed", run, err)
		}
	})
}

func TestOutcome_R19_handlerAndMiddlewareCanStillRefuse(t *testing.T) {
	inShop(t, func(s *shop) {
		var tries atomic.Int32
		limit := func(ctx context.Context, _ cluster.CallInfo, next func(context.Context) error) error {
			if tries.Add(1) == 1 {
				return fmt.Errorf("rate limit: %w", cluster.ErrBusy)
			}
			return next(ctx)
		}
		n := s.Start(cluster.Config{Name: s.back.ID().Name + "2", Middleware: []cluster.Middleware{limit}})
		s.spawn(n, grind.Serve(func(ctx context.Context, _ int) (int, error) {
			if tries.Load() == 2 {
				return 0, cluster.ErrBusy
			}
			return s.work(ctx, 0)
		}))
		s.wantResult(1, s.queue(grind, 0, cluster.RunOptions{}))
	})
}

func TestOutcome_R19_finishedWorkIsNotRepeated(t *testing.T) {
	const fetch = cluster.Func[int, any]("fetch")
	inShop(t, func(s *shop) {
		results := []any{make(chan int), strings.Repeat("x", 2<<20), map[[1]int]int{{1}: 1}}
		var begun atomic.Int32
		n := s.Start(cluster.Config{Name: s.back.ID().Name + "2", MaxMessage: 1 << 20})
		s.spawn(n, fetch.Serve(func(_ context.Context, i int) (any, error) {
			begun.Add(1)
			return results[i], nil
		}))
		for i, result := range results {
			begun.Store(0)
			run, err := fetch.Queue(s.Context(), s.front.Named("shop"), i, cluster.RunOptions{Retries: 3})
			s.must(err)
			if _, err = run.Wait(s.Context()); !strings.Contains(fmt.Sprint(err), "its work was done") || begun.Load() != 1 {
				s.Errorf("with a %T, the handler has run %d times, and Wait returns %v", result, begun.Load(), err)
			}
		}
	})
}

func TestOutcome_R19_middlewareIsPartOfTheWork(t *testing.T) {
	inShop(t, func(s *shop) {
		commit := func(ctx context.Context, _ cluster.CallInfo, next func(context.Context) error) error {
			err := next(ctx)
			switch worker.JobOf(ctx).Attempt {
			case 1:
				return errors.New("could not serialize access")
			case 2:
				panic("no connection")
			}
			return err
		}
		s.spawn(s.Start(cluster.Config{Name: s.back.ID().Name + "2", Middleware: []cluster.Middleware{commit}}), grind.Serve(s.work))
		s.wantResult(3, s.queue(grind, 0, cluster.RunOptions{Retries: 2}))
	})
}
