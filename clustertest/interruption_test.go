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
	"github.com/tandem-actors/tandem/worker"
)

var errBug = errors.New("a bug beside the run")

// plain has no options, and so repeats only what was interrupted.
var plain cluster.RunOptions

// untilStopped returns an endpoint whose first attempt waits for a stop, and returns what answer makes of its cause.
func untilStopped(answer func(cause error) error) cluster.Endpoint {
	return grind.Serve(func(ctx context.Context, _ int) (int, error) {
		if attempt := worker.JobOf(ctx).Attempt; attempt > 1 {
			return attempt, nil
		}
		<-ctx.Done()
		return 0, answer(context.Cause(ctx))
	})
}

func asItIs(err error) error { return err }

func panics() cluster.Endpoint {
	return polish.Serve(func(context.Context, int) (int, error) { panic(errBug) })
}

func (s *shop) wantAttempt(state string, attempt int, run *cluster.Run[int]) cluster.RunInfo {
	s.Helper()
	_, _ = s.wait(run)
	info := s.wantState(state, run)
	if info.Attempt != attempt {
		s.Fatalf("the run is %+v, want attempt %d", info, attempt)
	}
	return info
}

func TestInterruption_R22_failureOfItsActorRepeatsTheRun(t *testing.T) {
	inShop(t, func(s *shop) {
		for _, answer := range []func(error) error{
			asItIs, func(error) error { return nil }, func(error) error { return errKilled },
			func(error) error { return context.Canceled }, func(cause error) error { return fmt.Errorf("step 2: %w", cause) },
		} {
			p := s.spawn(s.back, append(new(cluster.Mailbox).Serve(panics()), untilStopped(answer))...)
			run := s.queue(grind, 0, plain)
			once := s.queue(grind, 0, cluster.RunOptions{Retries: -1})
			onError := s.queue(grind, 0, cluster.RunOptions{Retries: 1, RetryOn: "error"})
			time.Sleep(10 * time.Second)
			_, _ = polish.Call(s.Context(), p, 0)
			next := s.spawn(s.back, untilStopped(answer))
			s.wantResult(2, run, onError)
			if info := s.wantAttempt("error", 1, once); !info.Canceller.IsZero() || !strings.Contains(info.Reason, "has interrupted it") {
				s.Errorf("the run is %+v", info)
			}
			s.must(next.Cancel(s.Context(), nil))
		}
	})
}

func TestInterruption_R22_failureOfItsEntityRepeatsOnlyTheOtherRuns(t *testing.T) {
	inShop(t, func(s *shop) {
		serve := func(context.Context, *cluster.Nursery) ([]cluster.Endpoint, error) {
			return []cluster.Endpoint{panics(), untilStopped(asItIs)}, nil
		}
		s.Start(cluster.Config{Name: s.back.ID().Name + "2", Kinds: []cluster.Kind{{Name: "till", Allow: cluster.AllowAll, Serve: serve}}})
		till := s.front.Entity("till", "7")
		run := s.queueAt(till, 0, plain)
		time.Sleep(30 * time.Second)
		guilty, err := polish.Queue(s.Context(), till, 0, plain)
		s.must(err)
		s.wantResult(2, run)
		s.wantAttempt("error", 1, guilty)
	})
}

func TestInterruption_R22_panicInAMailboxIsAnError(t *testing.T) {
	inShop(t, func(s *shop) {
		s.spawn(s.back, new(cluster.Mailbox).Serve(panics())...)
		s.wantAttempt("error", 1, s.queue(polish, 0, plain))
	})
}

func TestInterruption_R22_endOfItsNurseryRepeatsTheRun(t *testing.T) {
	inShop(t, func(s *shop) {
		for _, failure := range []error{errBug, nil} {
			var run *cluster.Run[int]
			ctx, stop := context.WithCancel(s.Context())
			_ = s.back.Nursery(ctx, func(ctx context.Context, nu *cluster.Nursery) error {
				_, err := nu.Spawn(ctx, "shop", untilStopped(asItIs))
				s.must(err)
				run = s.queue(grind, 0, plain)
				nu.Go(func(context.Context) error {
					time.Sleep(10 * time.Second)
					if failure == nil {
						stop()
					}
					return failure
				})
				<-ctx.Done()
				return nil
			})
			stop()
			next := s.spawn(s.back, untilStopped(asItIs))
			s.wantResult(2, run)
			s.must(next.Cancel(s.Context(), nil))
		}
	})
}

// callBank returns an endpoint whose first attempt returns the error of a call of the actor bank.
func callBank(n *cluster.Node) cluster.Endpoint {
	return grind.Serve(func(ctx context.Context, arg int) (int, error) {
		if attempt := worker.JobOf(ctx).Attempt; attempt > 1 {
			return attempt, nil
		}
		_, err := grind.Call(ctx, n.Named("bank"), arg)
		return 0, fmt.Errorf("charge: %w", err)
	})
}

func TestInterruption_R22_endOfACalleeRepeatsTheRunUnlessItWasAskedFor(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		end     func(s *shop, n *cluster.Node, bank *cluster.Portal)
		state   string
		attempt int
	}{
		"lost":   {func(s *shop, n *cluster.Node, _ *cluster.Portal) { s.Kill(n) }, "ok", 2},
		"closed": {func(_ *shop, n *cluster.Node, _ *cluster.Portal) { _ = n.Close() }, "ok", 2},
		"drained": {func(s *shop, n *cluster.Node, _ *cluster.Portal) {
			ctx, stop := context.WithTimeout(s.Context(), time.Second)
			defer stop()
			_ = n.Drain(ctx)
			_ = n.Close()
		}, "ok", 2},
		"failed": {func(s *shop, _ *cluster.Node, bank *cluster.Portal) { _, _ = polish.Call(s.Context(), bank, 0) }, "ok", 2},
		"canceled": {func(s *shop, _ *cluster.Node, bank *cluster.Portal) {
			s.must(bank.Cancel(s.Context(), errBug))
		}, "canceled", 1},
	} {
		t.Run(name, func(t *testing.T) {
			inShop(t, func(s *shop) {
				n := s.Node("bank")
				bank, err := n.Spawn(s.Context(), "bank", append(new(cluster.Mailbox).Serve(panics()), untilStopped(asItIs))...)
				s.must(err)
				s.spawn(s.back, callBank(s.back))
				run := s.queue(grind, 0, plain)
				time.Sleep(10 * time.Second)
				c.end(s, n, bank)
				s.wantAttempt(c.state, c.attempt, run)
			})
		})
	}
}

func TestInterruption_R22_errorOfACalleeStaysAnError(t *testing.T) {
	inShop(t, func(s *shop) {
		failures := []error{errBug, context.Canceled, context.DeadlineExceeded}
		_, err := s.front.Spawn(s.Context(), "bank", grind.Serve(func(_ context.Context, i int) (int, error) { return 0, failures[i] }))
		s.must(err)
		s.spawn(s.back, callBank(s.back))
		for i := range failures {
			s.wantAttempt("error", 1, s.queue(grind, i, plain))
		}
	})
}

func TestInterruption_R22_cancelOfItsActorStaysFinal(t *testing.T) {
	handler := func(s *shop, ctx context.Context, seconds int) (int, error) {
		me, _ := cluster.Self(ctx)
		time.AfterFunc(time.Second, func() {
			_ = s.front.Portal(me).Cancel(s.front.Internal(door.Key{}).As(s.Context(), "omar", identity.New()), errBug)
		})
		return s.work(ctx, seconds)
	}
	atEachActor(t, handler, func(s *shop, to *cluster.Portal) {
		if info := s.wantAttempt("canceled", 1, s.queueAt(to, 60, plain)); info.Canceller.Name != "omar" {
			s.Errorf("the run is %+v", info)
		}
	})
}

func TestInterruption_R22_workThatWasDoneBeforeADrainIsOK(t *testing.T) {
	inShop(t, func(s *shop) {
		linger := func(ctx context.Context, _ cluster.CallInfo, next func(context.Context) error) error {
			err := next(ctx)
			<-ctx.Done()
			return err
		}
		n := s.Start(cluster.Config{Name: s.back.ID().Name + "2", Middleware: []cluster.Middleware{linger}})
		s.spawn(n, grind.Serve(s.work))
		all := []*cluster.Run[int]{s.queue(grind, 0, plain), s.queue(grind, 0, cluster.RunOptions{Retries: -1})}
		time.Sleep(10 * time.Second)
		_ = n.Close()
		s.wantResult(1, all...)
	})
}

func TestInterruption_R22_cancelThatCrossesAFailureIsNamed(t *testing.T) {
	inShop(t, func(s *shop) {
		var cancel atomic.Pointer[func()]
		s.spawn(s.back, grind.Serve(func(ctx context.Context, microseconds int) (int, error) {
			(*cancel.Load())()
			time.Sleep(time.Duration(microseconds) * time.Microsecond)
			return 0, errBug
		}))
		for i := range 40 {
			begun := make(chan struct{})
			cancel.Store(new(func() { close(begun) }))
			run := s.queue(grind, i*i/8*50, cluster.RunOptions{Retries: 3, RetryDelay: time.Hour})
			<-begun
			s.must(run.Cancel(cluster.OnBehalfOf(s.Context(), "omar"), errors.New("wrong address")))
			_, err := s.wait(run)
			if info := s.wantState("canceled", run); info.Canceller.Name != "go/omar" || !strings.Contains(fmt.Sprint(err), "wrong address") {
				s.Errorf("the run is %+v, and Wait returns %v", info, err)
			}
		}
	})
}
