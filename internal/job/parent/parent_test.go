package parent

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/simcluster"
)

// A scene has a node with jobs, and a gateway's node.
type scene struct {
	*testing.T
	network *simcluster.Cluster
	gate    *cluster.Node
	far     *cluster.Node
	watcher Watcher
	begin   func() (job Job, end func(error)) // end returns when the job has.
}

func inScene(t *testing.T, test func(s *scene)) {
	t.Helper()
	simcluster.Test(t, simcluster.Options{}, func(t *testing.T, c *simcluster.Cluster) {
		n, s := c.Node("far"), &scene{T: t, gate: c.Node("gate")}
		s.network, s.far = c, n
		s.watcher.remember(n.ID().Node)
		jobs, err := Provide(n)
		if err != nil {
			t.Fatal(err)
		}
		const work = cluster.Func[int, int]("work")
		ids := make(chan identity.UUID)
		ends := make(chan error)
		ended := make(chan error)
		p, err := n.Spawn(t.Context(), "middle", work.Serve(func(ctx context.Context, _ int) (int, error) {
			state, _ := cluster.Current(ctx)
			jobs.Add(ctx, state.Context)
			ids <- state.Context
			failure := <-ends
			jobs.Remove(state.Context, failure)
			return 0, failure
		}))
		if err != nil {
			t.Fatal(err)
		}
		s.begin = func() (Job, func(error)) {
			go func() {
				_, err := work.Call(t.Context(), p, 0)
				ended <- err
			}()
			return Job{ID: <-ids, Node: "far"}, func(err error) {
				ends <- err
				<-ended
			}
		}
		test(s)
	})
}

// request returns the ctx of a request that job has sent, and its tie.
func (s *scene) request(job Job) (context.Context, *Tie) {
	ctx, cancel := context.WithCancelCause(s.gate.Internal(door.Key{}).As(s.Context(), "bob", identity.New()))
	tie := s.watcher.Tie(ctx, s.gate, job, cancel)
	s.Cleanup(func() { tie.Close() })
	return ctx, tie
}

// expect checks what has ended a request after a while. An empty reason stands for nothing.
func (s *scene) expect(ctx context.Context, reason string) {
	s.Helper()
	time.Sleep(time.Second)
	got, want := "", ""
	if cause := context.Cause(ctx); cause != nil {
		got = cause.Error()
	}
	if reason != "" {
		want = "canceled by middle@far: the calling job has failed: " + reason
	}
	if got != want {
		s.Errorf("the request ends with %q, want %q", got, want)
	}
}

func TestLineage_needsOnlyTheNodeOfItsJob(t *testing.T) {
	t.Parallel()
	inScene(t, func(s *scene) {
		other := s.network.Node("other")
		// The registrar of this cluster cannot search for ids.
		locator := journal.Locator{Bus: queue.ClientOf(s.far.Internal(door.Key{}).Journal()).Bus, Match: func(func(identity.ActorID) bool) ([]identity.NodeID, []identity.ActorID) {
			return []identity.NodeID{s.far.ID().Node, other.ID().Node}, nil
		}}
		stop, err := locator.Serve()
		if err != nil {
			s.Fatal(err)
		}
		defer stop()
		job, end := s.begin()
		defer end(nil)
		time.Sleep(time.Second)
		s.network.Partition(other)
		defer s.network.Heal()
		ended := Job{ID: identity.New(), Node: "far"}
		begun := time.Now()
		if l, err := s.watcher.Lineage(s.Context(), s.gate, ended, "far"); err != nil || l != "" || time.Since(begun) > lineageTimeout/3 {
			s.Errorf("a job that has ended has the lineage %q, %v, after %v", l, err, time.Since(begun))
		}
		if _, err := search(s.Context(), s.gate, Job{ID: ended.ID, Node: "other"}); err == nil {
			s.Error("a job on a silent node counts as ended")
		}
		if l, err := new(Watcher).Lineage(s.Context(), s.gate, job, s.far.ID().Name); err != nil || Last(l) != job.ID {
			s.Errorf("a job on another node has the lineage %q, %v", l, err)
		}
	})
}

func TestTie_failureCancelsTheRequest(t *testing.T) {
	t.Parallel()
	inScene(t, func(s *scene) {
		job, end := s.begin()
		ctx, _ := s.request(job)
		long := fmt.Errorf("%s: %w", strings.Repeat("é", 5000), context.DeadlineExceeded)
		end(long)
		s.expect(ctx, strings.Repeat("é", maxReason))
		if errors.Is(context.Cause(ctx), context.DeadlineExceeded) {
			s.Error("the failure passes for a timeout of the request")
		}
	})
}

func TestTie_successCancelsNothing(t *testing.T) {
	t.Parallel()
	inScene(t, func(s *scene) {
		job, end := s.begin()
		ctx, _ := s.request(job)
		end(nil)
		s.expect(ctx, "")
	})
}

func TestTie_failureReachesLateRequestsForAWhile(t *testing.T) {
	t.Parallel()
	inScene(t, func(s *scene) {
		job, end := s.begin()
		end(errors.New("bad part"))
		ctx, _ := s.request(job)
		s.expect(ctx, "bad part")
		time.Sleep(failureLife)
		ctx, _ = s.request(job)
		s.expect(ctx, "")
	})
}

func TestTie_disconnectWaitsForTheDeathOfTheWorker(t *testing.T) {
	t.Parallel()
	inScene(t, func(s *scene) {
		job, end := s.begin()
		_, tie := s.request(job)
		time.AfterFunc(deathTimeout/2, func() { end(errors.New("worker died")) })
		tie.AwaitDeath()
		if got := tie.Cause(errors.New("client disconnected")); !strings.Contains(got.Error(), "worker died") {
			s.Errorf("Cause = %v, want the failure of the job", got)
		}
	})
}

func TestJobs_repeatedIDIsHarmless(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		jobs := &Jobs{byID: make(map[identity.UUID]*entry)}
		id, failure := identity.New(), errors.New("bad part")
		for _, first := range []error{nil, failure} {
			for _, second := range []error{nil, failure} {
				jobs.Add(t.Context(), id)
				jobs.Add(t.Context(), id)
				jobs.Remove(id, first)
				jobs.Remove(id, second)
				if got, want := jobs.find(id) != nil, first != nil; got != want {
					t.Errorf("after the ends %v and %v, the job is remembered: %v, want %v", first, second, got, want)
				}
			}
		}
		jobs.Add(t.Context(), id)
		time.Sleep(2 * failureLife)
		if jobs.find(id) == nil {
			t.Error("a running job was forgotten with an earlier failure of its id")
		}
	})
}
