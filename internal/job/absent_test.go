package job_test

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job"
	workproto "github.com/tandem-actors/tandem/internal/protocol/work"
)

func twice(_ context.Context, n int) (int, error) { return 2 * n, nil }

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func TestRun_waitsForAnActorWhoseNodeRestarts(t *testing.T) {
	t.Parallel()
	for name, stop := range map[string]func(w *world){
		"drain": func(w *world) { w.must(w.far.Drain(w.Context())) },
		"close": func(w *world) { w.must(w.far.Close()) },
		"kill":  func(w *world) { w.cluster.Kill(w.far) },
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.spawn("calc")
				stop(w)
				ended := make(chan job.End, 1)
				go func() { ended <- w.run(call("calc", "run", "21")) }()
				time.Sleep(20 * time.Second)
				w.far = w.cluster.Node("again")
				done, err := w.far.Internal(door.Key{}).Starting(w.Context(), "calc")
				w.must(err)
				time.Sleep(20 * time.Second)
				w.spawn("calc", double.Serve(twice))
				done()
				w.must((<-ended).Err)
			})
		})
	}
}

// A large argument goes ahead of its call, so a node that is dead has run nothing.
func TestRun_withALargeArgumentLeavesADeadNode(t *testing.T) {
	inWorld(t, func(w *world) {
		length := cluster.Func[string, int]("length")
		serve := length.Serve(func(_ context.Context, text string) (int, error) { return len(text), nil })
		text := strings.Repeat("x", 2<<20)
		dead := w.near.Portal(w.spawn("calc", serve).ID())
		w.cluster.Kill(w.far)
		ended := make(chan job.End, 1)
		go func() { ended <- w.run(call("calc", "length", strconv.Quote(text))) }()
		if _, err := length.Call(w.Context(), dead, text); !job.IsRefusal(dead, new(job.Spec), err) {
			w.Errorf("%v does not prove that nothing has run", err)
		}
		w.far = w.cluster.Node("another")
		other := w.spawn("calc", serve)
		if end := <-ended; end.Err != nil || !end.Actor.Equal(other.ID()) {
			w.Errorf("the job has ended on %v with %v, want a result of %v", end.Actor, end.Err, other.ID())
		}
	})
}

func TestSearch_reportsADeadlineThatFallsIntoTheLookup(t *testing.T) {
	inWorld(t, func(w *world) {
		w.spawn("calc")
		ctx, cancel := context.WithTimeout(w.Context(), time.Second)
		defer cancel()
		search := job.Search{Node: w.near, Name: "calc"}
		err := search.Spread(ctx, func(*cluster.Portal) (bool, error) {
			<-ctx.Done()
			return false, cluster.ErrNotFound
		})
		if !errors.Is(err, context.DeadlineExceeded) {
			w.Errorf("Spread = %v, want the deadline", err)
		}
	})
}

func TestRun_keepsWaitingWhenRegistrarsForgetTheName(t *testing.T) {
	inWorld(t, func(w *world) {
		w.spawn("calc")
		w.must(w.far.Close())
		time.Sleep(50 * time.Second)
		ended := make(chan job.End, 1)
		go func() { ended <- w.run(call("calc", "run", "21")) }()
		time.Sleep(30 * time.Second)
		if isExpected, err := w.near.Internal(door.Key{}).Expects(w.Context(), "calc"); isExpected || err != nil {
			w.Errorf("Expects = %t, %v; want that the name is forgotten", isExpected, err)
		}
		w.far = w.cluster.Node("again")
		w.spawn("calc", double.Serve(twice))
		w.must((<-ended).Err)
	})
}

func TestRun_waitsOnlyForExpectedNamesAndNotForEver(t *testing.T) {
	inWorld(t, func(w *world) {
		w.spawn("calc")
		w.must(w.spawn("ended").Cancel(w.Context(), nil))
		w.must(w.near.Portal(w.spawn("canceled").ID()).Cancel(w.Context(), nil))
		w.must(w.far.Internal(door.Key{}).DrainActor(w.Context(), w.spawn("removed").ID()))
		w.must(w.far.Close())
		time.Sleep(5 * time.Second)
		for _, c := range []struct {
			actor         string
			timeout       time.Duration
			noWait, waits bool
			want          job.Code
		}{
			{"typo", time.Second, false, false, job.CodeActorNotFound},
			{"ended", time.Second, false, false, job.CodeActorNotFound},
			{"canceled", time.Second, false, false, job.CodeActorNotFound},
			{"removed", time.Second, false, false, job.CodeActorNotFound},
			{"calc", time.Second, true, false, job.CodeBusy},
			{"calc", time.Second, false, true, job.CodeDeadline},
			{"calc", 2 * time.Minute, false, true, job.CodeActorNotFound},
			{"calc", time.Second, false, false, job.CodeActorNotFound},
		} {
			hasWaited := false
			work := call(c.actor, "run", "1")
			work.NoWait = c.noWait
			work.Waits = func(workproto.Waiting) { hasWaited = true }
			j := w.begin()
			ctx, stop := context.WithTimeout(j.Context(), c.timeout)
			end := j.Run(ctx, &work)
			stop()
			if end.Code != c.want || end.MayHaveBegun || hasWaited != c.waits {
				w.Errorf("%+v: got %s, %v; has waited: %t", c, end.Code, end.Err, hasWaited)
			}
		}
	})
}

func TestSearch_triesOnceMoreIfTheNodeIsBack(t *testing.T) {
	inWorld(t, func(w *world) {
		w.spawn("calc")
		search, tries := job.Search{Node: w.near, Name: "calc"}, 0
		err := search.Spread(w.Context(), func(*cluster.Portal) (bool, error) {
			tries++
			return false, cluster.ErrUnreachable
		})
		if err == nil || tries != 2 {
			w.Errorf("%v after %d tries, want the error of the second", err, tries)
		}
	})
}
