package clustertest_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/gateway"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/gateway/client"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/runapi"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// newRun returns the request of ann for a run of grind.
func newRun(o runopt.Options) api.NewRun {
	spec := job.Spec{Endpoint: string(grind), Arg: []byte("0"), NoInput: true, Unattended: runs.Forever, Options: o}
	return client.NewRun(runapi.Sender{Owner: "ann"}, "shop", identity.New(), "", spec)
}

func TestQueue_withoutHTTPIsTheSameRequest(t *testing.T) {
	inShop(t, func(s *shop) {
		s.spawn(s.back, grind.Serve(s.work))
		s.queue(grind, 0, cluster.RunOptions{})
		local := gateway.ForPrograms(s.Context(), s.front)
		for _, o := range []runopt.Options{
			{},
			{Retries: new(2), RetryOn: runopt.OnAny, Priority: -1, Group: "a b", Label: "100%"},
			{Timeout: time.Hour, LostAfter: runopt.NeverLost, RetryDelay: 1118 * time.Millisecond, At: time.Now().Add(time.Hour), DeployWait: -1},
		} {
			r := newRun(o)
			_, err := local.Queue(s.Context(), r)
			s.must(err)
			given := r.Spec
			given.Options = o
			_, err = client.InProcess(local).QueueAs(api.WithSender(s.Context(), r.Sender), r.Actor, r.ID, given)
			s.must(err)
			if run, err := local.Queue(s.Context(), r); err != nil || run.ID != r.ID {
				s.Errorf("a repeat gets the run %v, %v", run.ID, err)
			}
			for _, tt := range []struct {
				what, code string
				change     func(*api.NewRun)
			}{
				{"another argument", api.CodeIDReused, func(r *api.NewRun) { r.Body = []byte("1") }},
				{"another option", api.CodeIDReused, func(r *api.NewRun) { r.Spec.Priority++ }},
				{"another owner", api.CodeIDReused, func(r *api.NewRun) { r.Owner = "bob" }},
				{"bad JSON", "json", func(r *api.NewRun) { r.ID, r.Body = identity.New(), []byte("{") }},
				{"a large argument", "too-large", func(r *api.NewRun) { r.Body = make([]byte, s.front.MaxMessage()+1) }},
				{"no owner", "token", func(r *api.NewRun) { r.Owner = "" }},
				{"a bad user", "for", func(r *api.NewRun) { r.User = "a\nb" }},
				{"the id of a list", "invalid", func(r *api.NewRun) { r.ID = runopt.ListID(nil) }},
				{"a long key", "invalid", func(r *api.NewRun) { r.Key = strings.Repeat("k", 256) }},
			} {
				other := r
				tt.change(&other)
				_, err := local.Queue(s.Context(), other)
				if p, ok := errors.AsType[*web.Problem](err); !ok || p.Code != tt.code {
					s.Errorf("%s: got %v, want a problem with the code %s", tt.what, err, tt.code)
				}
			}
		}
	})
}

func TestQueue_withoutHTTPIsCanceledAfterItsCallerHasLeft(t *testing.T) {
	inShop(t, func(s *shop) {
		s.spawn(s.back, grind.Serve(s.work))
		s.queue(grind, 0, cluster.RunOptions{Delay: time.Hour})
		local := gateway.ForPrograms(s.Context(), s.front)
		// The delay keeps the run in the queue, where the cancel below reaches it only through its start.
		r := newRun(runopt.Options{Delay: time.Hour})
		s.Cut(nil, s.front)
		short, stop := context.WithTimeout(s.Context(), 100*time.Millisecond)
		defer stop()
		if _, err := local.Queue(short, r); !errors.Is(err, context.DeadlineExceeded) {
			s.Fatalf("without an answer, Queue gives %v, want the deadline", err)
		}
		s.Heal()
		_, err := s.back.Internal(door.Key{}).StopOwner(s.Context(), r.Owner, nil)
		s.must(err)
		time.Sleep(2 * queue.AnswerTimeout)
		run, err := client.InProcess(local).Run(api.WithSender(s.Context(), r.Sender), r.ID.String())
		if err != nil || run.State != journal.RunCanceled {
			s.Errorf("the run is %q, %v, want it canceled", run.State, err)
		}
	})
}

func TestQueueAll_isCanceledAfterItsCallerHasLeft(t *testing.T) {
	inShop(t, func(s *shop) {
		s.spawn(s.back, grind.Serve(s.work))
		s.queue(grind, 0, cluster.RunOptions{Delay: time.Hour})
		local := gateway.ForPrograms(s.Context(), s.front)
		all := []api.NewRun{newRun(runopt.Options{Delay: time.Hour}), newRun(runopt.Options{Delay: time.Hour})}
		s.Cut(nil, s.front)
		short, stop := context.WithTimeout(s.Context(), 100*time.Millisecond)
		defer stop()
		if _, err := local.QueueAll(short, all); !errors.Is(err, context.DeadlineExceeded) {
			s.Fatalf("without an answer, QueueAll gives %v, want the deadline", err)
		}
		s.Heal()
		_, err := s.back.Internal(door.Key{}).StopOwner(s.Context(), all[0].Owner, nil)
		s.must(err)
		time.Sleep(2 * queue.AnswerTimeout)
		for i := range all {
			run, err := client.InProcess(local).Run(api.WithSender(s.Context(), all[i].Sender), all[i].ID.String())
			if err != nil || run.State != journal.RunCanceled {
				s.Errorf("run %d is %q, %v, want it canceled", i, run.State, err)
			}
		}
	})
}

func TestQueueAll_passesOnACancelUnderOneDeadline(t *testing.T) {
	inShop(t, func(s *shop) {
		all := make([]*journal.Run, queue.MaxAdds)
		for i := range all {
			all[i] = &journal.Run{ID: identity.New(), State: journal.RunQueued, Stored: true}
		}
		s.Partition(s.front)
		defer s.Heal()
		failed := make(chan error, len(all))
		var wg sync.WaitGroup
		defer wg.Wait()
		wg.Go(func() {
			runs.Client{Node: s.front}.CancelAllStarted(s.Context(), all, new(cluster.Canceled), func(_ *journal.Run, err error) { failed <- err })
		})
		time.Sleep(time.Minute)
		if len(failed) != len(all) {
			s.Errorf("%d of %d cancels have given up", len(failed), len(all))
		}
	})
}

func TestQueueAll_passesOnACancelToAllRunsThatAreSlowToEnd(t *testing.T) {
	inShop(t, func(s *shop) {
		var canceled atomic.Int64
		s.spawn(s.back, grind.Serve(func(ctx context.Context, _ int) (int, error) {
			<-ctx.Done()
			canceled.Add(1)
			time.Sleep(4 * time.Second)
			return 0, ctx.Err()
		}).WithLimit(queue.MaxAdds))
		all := make([]*journal.Run, queue.MaxAdds)
		for i := range all {
			id := must.Get(uuid.Parse(s.queue(grind, 0, cluster.RunOptions{}).ID()))
			all[i] = &journal.Run{ID: id, State: journal.RunQueued, Stored: true}
		}
		time.Sleep(time.Second)
		var wg sync.WaitGroup
		defer wg.Wait()
		wg.Go(func() {
			why := &cluster.Canceled{Canceller: identity.ActorID{Name: "ann"}}
			runs.Client{Node: s.front}.CancelAllStarted(s.Context(), all, why, func(_ *journal.Run, err error) {
				if !errors.As(err, new(*cluster.TooSlow)) {
					s.Error(err)
				}
			})
		})
		time.Sleep(3 * time.Second)
		if n := canceled.Load(); n != queue.MaxAdds {
			s.Errorf("the cancel has reached %d of %d runs before the first has ended", n, queue.MaxAdds)
		}
	})
}
