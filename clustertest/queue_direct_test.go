package clustertest_test

import (
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/runapi"
	"github.com/tandem-actors/tandem/internal/gateway"
	"github.com/tandem-actors/tandem/internal/gateway/client"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
)

func TestQueue_withoutHTTPIsTheSameRequest(t *testing.T) {
	inShop(t, func(s *shop) {
		s.spawn(s.back, grind.Serve(s.work))
		s.queue(grind, 0, cluster.RunOptions{})
		local := gateway.ForPrograms(s.Context(), s.front)
		sender := runapi.Sender{Owner: "ann"}
		ctx := gateway.WithSender(s.Context(), sender)
		for _, spec := range []job.Spec{{}, {Retries: new(2), RetryOn: queue.OnAny, Priority: -1, Group: "a b", Label: "100%"}} {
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
