package clustertest_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/gateway"
	"github.com/tandem-actors/tandem/internal/gateway/client"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/runproto/runapi"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
	"github.com/tandem-actors/tandem/journal"
)

func TestQueue_withoutHTTPIsTheSameRequest(t *testing.T) {
	inShop(t, func(s *shop) {
		s.spawn(s.back, grind.Serve(s.work))
		s.queue(grind, 0, cluster.RunOptions{})
		local := gateway.ForPrograms(s.Context(), s.front)
		sender := runapi.Sender{Owner: "ann"}
		ctx := gateway.WithSender(s.Context(), sender)
		for _, spec := range []job.Spec{{}, {Options: runopt.Options{Retries: new(2), RetryOn: runopt.OnAny, Priority: -1, Group: "a b", Label: "100%"}}} {
			r := runapi.Request{Sender: sender, Actor: "shop", Endpoint: string(grind), Arg: []byte("0"), Run: identity.New()}
			spec.Endpoint, spec.Arg = r.Endpoint, r.Arg
			spec.Unattended, spec.NoInput = runs.Forever, true
			try := func(what string, r runapi.Request, want bool) {
				if isDone, err := local.TryQueue(ctx, &r, spec); isDone != want || err != nil {
					s.Errorf("%s: TryQueue = %v, %v, want %v", what, isDone, err, want)
				}
			}
			try("a new run", r, true)
			_, err := client.ForPrograms(local).QueueAs(ctx, r.Actor, r.Run, spec)
			s.must(err)
			try("a repeat", r, true)
			for what, change := range map[string]func(*runapi.Request){
				"another argument": func(r *runapi.Request) { r.Arg = []byte("1") },
				"another owner":    func(r *runapi.Request) { r.Owner = "bob" },
				"bad JSON":         func(r *runapi.Request) { r.Run, r.Arg = identity.New(), []byte("{") },
				"no owner":         func(r *runapi.Request) { r.Run, r.Owner = identity.New(), "" },
				"a user":           func(r *runapi.Request) { r.User = "eve" },
				"an origin":        func(r *runapi.Request) { r.Origin = "token" },
				"a key":            func(r *runapi.Request) { r.Options.IdempotencyKey = "k" },
			} {
				other := r
				change(&other)
				try(what, other, false)
			}
		}
	})
}

func TestQueue_withoutHTTPIsCanceledAfterItsCallerHasLeft(t *testing.T) {
	inShop(t, func(s *shop) {
		s.spawn(s.back, grind.Serve(s.work))
		s.queue(grind, 0, cluster.RunOptions{Delay: time.Hour})
		local := gateway.ForPrograms(s.Context(), s.front)
		r := runapi.Request{Sender: runapi.Sender{Owner: "ann"}, Actor: "shop", Endpoint: string(grind), Arg: []byte("0"), Run: identity.New()}
		// The delay keeps the run in the queue, where the cancel below reaches it only through its start.
		spec := job.Spec{Endpoint: r.Endpoint, Arg: r.Arg, Unattended: runs.Forever, Options: runopt.Options{Delay: time.Hour}}
		s.Cut(nil, s.front)
		short, stop := context.WithTimeout(s.Context(), 100*time.Millisecond)
		defer stop()
		if isDone, err := local.TryQueue(short, &r, spec); !isDone || !errors.Is(err, context.DeadlineExceeded) {
			s.Fatalf("without an answer, TryQueue = %v, %v, want the deadline", isDone, err)
		}
		s.Heal()
		_, err := s.back.StopOwner(s.Context(), r.Owner, nil)
		s.must(err)
		time.Sleep(2 * queue.AnswerTimeout)
		run, err := client.ForPrograms(local).Run(gateway.WithSender(s.Context(), r.Sender), r.Run.String())
		if err != nil || run.State != journal.RunCanceled {
			s.Errorf("the run is %q, %v, want it canceled", run.State, err)
		}
	})
}
