package integration_test

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/job/runs/manager"
	"github.com/tandem-actors/tandem/internal/journal"
)

// A farm has nodes with one worker each, whose jobs take a second, and a node for clients. Its time is virtual.
type farm struct {
	*testing.T
	runs.Client
	cluster  *network
	limits   manager.Limits
	managers []*machine
	cleanUp  time.Duration // How long a long job takes to end after its cancel.
	// isAtMostOnce makes the runs of submit end with their first attempt.
	isAtMostOnce bool

	mu      sync.Mutex
	begun   []int  // The arguments of the jobs, in the order of their starts.
	onBegin func() // If not nil, the next job calls it first.
}

// A machine is a node with its manager.
type machine struct {
	*manager.Manager
	node *cluster.Node
}

// longJob is the argument of a job that takes an hour.
const longJob = -1

// flakyJob is the argument of a job that sends how many jobs have begun, and fails unless these are three.
const flakyJob = -100

func inFarm(t *testing.T, limits manager.Limits, test func(f *farm)) {
	synctest.Test(t, func(t *testing.T) {
		c := newNetwork(t)
		f := &farm{T: t, Client: runs.Client{Node: c.Node("client")}, cluster: c, limits: limits}
		defer func() {
			c.Heal()
			for _, m := range f.managers {
				m.Stop(errors.New("the test is over"))
			}
			for _, m := range f.managers {
				m.Wait()
			}
		}()
		test(f)
	})
}

// add starts a node whose actor does one run at a time.
func (f *farm) add(name string) *machine {
	n := f.cluster.Node(name)
	held, err := manager.New(n, f.limits, slog.New(slog.DiscardHandler))
	if err != nil {
		f.Fatal(err)
	}
	m := &machine{held, n}
	f.managers = append(f.managers, m)
	jobTask := cluster.Task[int, cluster.None, int, int, int]("job").Serve(func(ctx context.Context, c *counter, n int) (int, error) {
		f.mu.Lock()
		onBegin := f.onBegin
		f.begun, f.onBegin = append(f.begun, n), nil
		f.mu.Unlock()
		if onBegin != nil {
			onBegin()
		}
		_ = c.Started(ctx, cluster.None{})
		if n == flakyJob {
			return n, f.flake(ctx, c)
		}
		_ = c.Send(ctx, n)
		if n == longJob {
			err := pause(ctx, time.Hour)
			time.Sleep(f.cleanUp)
			return n, err
		}
		return n, pause(ctx, time.Second)
	})
	if _, err := n.Spawn(f.Context(), "farm", jobTask.WithLimit(1)); err != nil {
		f.Fatal(err)
	}
	return m
}

func (f *farm) flake(ctx context.Context, c *counter) error {
	n := len(f.started())
	_ = c.Send(ctx, n)
	if err := pause(ctx, time.Second); err != nil || n == 3 {
		return err
	}
	return errors.New("not yet")
}

func (f *farm) as(name string) context.Context {
	return f.Node.Internal(door.Key{}).As(f.Context(), name, identity.New())
}

func jobSpec(n int) job.Spec {
	return job.Spec{Endpoint: "job", Arg: []byte(strconv.Itoa(n)), Unattended: runs.Forever}
}

func (f *farm) submit(spec job.Spec) journal.Run {
	f.Helper()
	spec.AtMostOnce = spec.AtMostOnce || f.isAtMostOnce
	run, err := f.Starter().Queue(f.as("alice"), "farm", spec)
	if err != nil || run.State != journal.RunQueued {
		f.Fatalf("a new run is %q, %v", run.State, err)
	}
	return run
}

// submitAll queues the jobs from 0 to n-1.
func (f *farm) submitAll(n int) (all []journal.Run) {
	for i := range n {
		all = append(all, f.submit(jobSpec(i)))
	}
	return all
}

func (f *farm) started() []int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.begun)
}

// hasRun fails the test unless the jobs from 0 to n-1 have begun once each, and in order if isOrdered is set.
func (f *farm) hasRun(n int, isOrdered bool) {
	f.Helper()
	got := f.started()
	if !isOrdered {
		slices.Sort(got)
	}
	if len(got) != n || !slices.IsSorted(got) || len(slices.Compact(slices.Clone(got))) != n {
		f.Errorf("of %d jobs, these have begun: %v", n, got)
	}
}

// replace drains and closes the node of m, as "tandem start" does.
func (f *farm) replace(m *machine, grace time.Duration) error {
	ctx, stop := context.WithTimeout(f.Context(), grace)
	defer stop()
	err := m.Drain(ctx)
	m.Stop(errors.New("its node was drained"))
	_ = m.node.Close()
	return err
}

func (f *farm) verdict(run journal.Run) string {
	f.Helper()
	end, err := f.Attacher().Await(f.Context(), run, time.Hour)
	if err != nil {
		f.Fatal(err)
	}
	return end.Run.Verdict()
}

type counter = cluster.Child[cluster.None, int, int]

func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

var endpoints = []cluster.Endpoint{
	cluster.Func[int, int]("sleep").Serve(func(ctx context.Context, n int) (int, error) { return n, pause(ctx, time.Duration(n)*time.Second) }),
	cluster.Task[int, cluster.None, int, int, int]("sum").Serve(func(ctx context.Context, c *counter, sum int) (int, error) {
		err := c.Started(ctx, cluster.None{})
		for n := range c.All(ctx) {
			sum += n
		}
		return sum, err
	}),
}
