package clustertest_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/listing"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/worker"
)

// deaf is work that ignores its cancel. Later attempts take no time.
func (s *shop) deaf(ctx context.Context, seconds int) (int, error) {
	if worker.JobOf(ctx).Attempt > 1 {
		seconds = 0
	}
	return s.work(context.WithoutCancel(ctx), seconds)
}

func (s *shop) wantTooSlow(err error) {
	s.Helper()
	if slow, ok := errors.AsType[*cluster.TooSlow](err); !ok || slow.Grace != "3s" || slow.Actor.Name == "" {
		s.Fatalf("the cancel returns %v, want a TooSlow", err)
	}
}

// whyWaits returns what lists say about the wait of run.
func (s *shop) whyWaits(run *cluster.Run[int]) string {
	s.Helper()
	list, err := runs.Client{Node: s.front}.List(s.Context(), journal.RunQuery{ID: fmt.Sprint(run.ID()), Limit: 1, Waits: true})
	s.must(err)
	if len(list.Runs) != 1 || list.Runs[0].Waits == nil {
		s.Fatalf("the run does not say why it waits: %+v", list)
	}
	return list.Runs[0].Waits.Text
}

// wantShown checks that the list of active work and the explanation of run have the text.
func (s *shop) wantShown(run *cluster.Run[int], text string) {
	s.Helper()
	stored, err := runs.Client{Node: s.front}.Find(s.Context(), fmt.Sprint(run.ID()))
	s.must(err)
	active, err := listing.Jobs(s.Context(), s.front, listing.Query{Limit: 10})
	s.must(err)
	for _, shown := range []any{stored.Explain().Lines(), active.Jobs} {
		if !strings.Contains(fmt.Sprint(shown), text) {
			s.Errorf("%v lacks %q", shown, text)
		}
	}
}

// atEachActor runs f for each way to serve the handler. to names its actor.
func atEachActor(t *testing.T, handler func(*shop, context.Context, int) (int, error), f func(s *shop, to *cluster.Portal)) {
	t.Parallel()
	for _, way := range []string{"actor", "mailbox", "entity"} {
		t.Run(way, func(t *testing.T) {
			inShop(t, func(s *shop) {
				endpoints := []cluster.Endpoint{grind.Serve(func(ctx context.Context, n int) (int, error) { return handler(s, ctx, n) })}
				switch way {
				case "entity":
					serve := func(context.Context, *cluster.Nursery) ([]cluster.Endpoint, error) { return endpoints, nil }
					s.Start(cluster.Config{Name: s.back.ID().Name + "2", Kinds: []cluster.Kind{{Name: "till", Allow: cluster.AllowAll, Serve: serve}}})
					f(s, s.front.Entity("till", "7"))
				case "mailbox":
					s.spawn(s.back, new(cluster.Mailbox).Serve(endpoints...)...)
					f(s, s.front.Named("shop"))
				default:
					s.spawn(s.back, endpoints...)
					f(s, s.front.Named("shop"))
				}
			})
		})
	}
}

func (s *shop) queueAt(to *cluster.Portal, arg int, o cluster.RunOptions) *cluster.Run[int] {
	s.Helper()
	run, err := grind.Queue(s.Context(), to, arg, o)
	s.must(err)
	return run
}

func TestOverdue_R21_canceledHandlerKeepsItsTextAndGroup(t *testing.T) {
	atEachActor(t, (*shop).deaf, func(s *shop, to *cluster.Portal) {
		for _, o := range []cluster.RunOptions{{Unique: "page"}, {Group: "page"}} {
			first := s.queueAt(to, 120, o)
			time.Sleep(30 * time.Second)
			s.wantTooSlow(first.Cancel(s.Context(), nil))
			second := s.queueAt(to, 0, o)
			time.Sleep(30 * time.Second)
			s.wantTooSlow(first.Cancel(s.Context(), nil))
			if info := s.wantState("running", first); !strings.Contains(info.Reason, "has not returned") {
				s.Errorf("the run is %+v", info)
			}
			s.wantShown(first, "has not returned")
			if why := s.whyWaits(second); !strings.Contains(why, "has not returned") {
				s.Errorf("the next run says %q", why)
			}
			s.wantResult(1, second)
			s.must(first.Cancel(s.Context(), nil))
			s.wantState("canceled", first)
		}
		s.wantWork(4, 1)
	})
}

func TestOverdue_R21_retryWaitsForTheHandler(t *testing.T) {
	atEachActor(t, (*shop).deaf, func(s *shop, to *cluster.Portal) {
		o := cluster.RunOptions{Timeout: time.Second, Retries: 1, RetryOn: "timeout", LostAfter: 30 * time.Second}
		s.wantResult(2, s.queueAt(to, 200, o))
		s.wantWork(2, 1)
	})
}

func TestOverdue_R21_timedOutRunAbsorbsNoRequest(t *testing.T) {
	inShop(t, func(s *shop) {
		s.spawn(s.back, grind.Serve(s.deaf))
		o := cluster.RunOptions{Unique: "page", Timeout: time.Second}
		first := s.queue(grind, 60, o)
		time.Sleep(20 * time.Second)
		s.wantResult(1, s.queue(grind, 0, o))
		s.wantState("deadline", first)
		s.wantWork(2, 1)
	})
}

func TestOverdue_R21_cancelOfATreeNamesADescendant(t *testing.T) {
	inShop(t, func(s *shop) {
		s.spawn(s.back, grind.Serve(s.deaf), polish.Serve(func(ctx context.Context, seconds int) (int, error) {
			_, err := grind.Queue(ctx, s.back.Named("shop"), seconds, cluster.RunOptions{})
			return 1, err
		}))
		root := s.queue(polish, 60, cluster.RunOptions{})
		s.wantResult(1, root)
		time.Sleep(5 * time.Second)
		s.wantTooSlow(root.Cancel(s.Context(), nil))
		time.Sleep(time.Minute)
		s.must(root.Cancel(s.Context(), nil))
	})
}

func TestOverdue_R21_cancelOfManyRunsSaysSo(t *testing.T) {
	inShop(t, func(s *shop) {
		p := s.spawn(s.back, grind.Serve(s.deaf))
		client, batch := runs.Client{Node: s.front}, identity.New()
		for _, cancel := range []func() error{
			func() error {
				_, err := client.CancelBatch(s.Context(), batch, "", "")
				return err
			},
			func() error {
				_, err := client.StopOwner(s.Context(), "ann", "")
				return err
			},
		} {
			batch = identity.New()
			ctx := s.front.Internal(door.Key{}).As(s.Context(), "ann", identity.New())
			_, err := runs.Starter{Node: s.front}.Start(ctx, s.front.Portal(p.ID()), job.Spec{Endpoint: string(grind), Arg: []byte("60"), Batch: batch, Unattended: runs.Forever})
			s.must(err)
			time.Sleep(5 * time.Second)
			s.wantTooSlow(cancel())
			s.wantTooSlow(cancel())
			time.Sleep(time.Minute)
			s.must(cancel())
		}
	})
}

func TestOverdue_R21_handlerDoesNotHoldUpTheDrainOfItsNode(t *testing.T) {
	inShop(t, func(s *shop) {
		s.spawn(s.back, grind.Serve(s.deaf))
		run := s.queue(grind, 300, cluster.RunOptions{})
		time.Sleep(5 * time.Second)
		s.wantTooSlow(run.Cancel(s.Context(), nil))
		ctx, stop := context.WithTimeout(s.Context(), time.Minute)
		defer stop()
		s.must(s.back.Drain(ctx))
		time.Sleep(5 * time.Minute)
	})
}

func TestOverdue_R21_retryAfterALossWaitsForTheHandler(t *testing.T) {
	inShop(t, func(s *shop) {
		s.spawn(s.back, grind.Serve(s.deaf))
		run := s.queue(grind, 300, cluster.RunOptions{Retries: 3, RetryOn: "lost", LostAfter: 30 * time.Second})
		time.Sleep(5 * time.Second)
		s.Partition(s.back)
		time.Sleep(2 * time.Minute)
		s.Heal()
		if _, err := s.wait(run); err != nil {
			s.Errorf("Wait returns %v", err)
		}
		s.wantWork(2, 1)
	})
}
