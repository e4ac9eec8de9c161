package clustertest_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/clustertest"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/journal"
	basework "github.com/tandem-actors/tandem/internal/protocol/work"
)

// This file tests what Drain and Close say about the ends of actors.

var errDiskFull = errors.New("the disk is full")

// A cleanup runs at the end of an actor, with its canceled ctx.
type cleanup func(ctx context.Context) error

func failToSave(context.Context) error { return errDiskFull }

func (f cleanup) atEnd(ctx context.Context) error {
	<-ctx.Done()
	return f(ctx)
}

// saverOf returns the kind "saver", whose actors end with f.
func saverOf(f cleanup) cluster.Kind {
	return cluster.Kind{Name: "saver", Idle: time.Hour, Allow: anyone, Serve: func(_ context.Context, own *cluster.Nursery) ([]cluster.Endpoint, error) {
		own.Go(f.atEnd)
		return []cluster.Endpoint{work.Serve(func(context.Context, string) (string, error) { return "", nil })}, nil
	}}
}

// hostEntities starts a node with count entities of kind.
func hostEntities(t *testing.T, c *clustertest.Cluster, kind cluster.Kind, count int) *cluster.Node {
	t.Helper()
	n := c.Start(cluster.Config{Name: "host", Kinds: []cluster.Kind{kind}})
	for key := range count {
		succeeds(t, n.Entity(kind.Name, strconv.Itoa(key)), "")
	}
	return n
}

func drainWithin(t *testing.T, n *cluster.Node, d time.Duration) error {
	ctx, stop := context.WithTimeout(t.Context(), d)
	defer stop()
	return n.Drain(ctx)
}

// runSaver runs an actor of that sort on host, which ends with f.
func runSaver(ctx context.Context, sort string, host, other *cluster.Node, f cleanup) {
	startAt := func(place cluster.Place) func(context.Context, *cluster.Nursery) error {
		return func(ctx context.Context, nu *cluster.Nursery) error {
			_, err := nu.Start(ctx, "saver", saverOf(f), place)
			return err
		}
	}
	switch sort {
	case "entity":
		work.Call(ctx, other.Entity("saver", "a"), "")
	case "singleton":
		defer func() { recover() }() // Its panic goes to the caller.
		host.Singleton(ctx, "saver", f.atEnd)
	case "guest":
		other.Nursery(ctx, startAt(cluster.Place{Node: "host"}))
	case "owned":
		host.Nursery(ctx, startAt(cluster.Place{}))
	case "supervised":
		host.Supervise(ctx, cluster.Supervision{}, startAt(cluster.Place{}))
	case "plain":
		host.Spawn(ctx, "saver", work.Serve(func(ctx context.Context, _ string) (string, error) { return "", f.atEnd(ctx) }))
		work.Call(ctx, other.Named("saver"), "")
	}
}

func TestEnd_failureIsAnErrorOfTheCallThatEndsTheActor(t *testing.T) {
	t.Parallel()
	ends := map[string]struct {
		end  cleanup
		want string
	}{
		"success":        {func(context.Context) error { return nil }, ""},
		"ctx error":      {context.Context.Err, ""},
		"wrapped cause":  {func(ctx context.Context) error { return fmt.Errorf("loop: %w", context.Cause(ctx)) }, ""},
		"error":          {func(context.Context) error { pass(time.Second); return errDiskFull }, "disk is full"},
		"error in cause": {func(ctx context.Context) error { return errors.Join(context.Cause(ctx), errDiskFull) }, "disk is full"},
		"timeout":        {func(context.Context) error { return context.DeadlineExceeded }, "deadline exceeded"},
		"panic":          {func(context.Context) error { panic("no store") }, "panicked"},
		"too slow":       {func(context.Context) error { pass(30 * time.Second); return nil }, "did not end within"},
	}
	for stop, sorts := range map[string][]string{
		"Drain": {"entity", "singleton", "guest"},
		"Close": {"entity", "singleton", "guest", "owned", "supervised", "plain"},
	} {
		for _, sort := range sorts {
			for name, tt := range ends {
				name = stop + "/" + sort + "/" + name
				if name == "Drain/singleton/too slow" { // Nothing abandons its function, so the drain waits for the result.
					tt.want = ""
				}
				t.Run(name, func(t *testing.T) {
					t.Parallel()
					clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
						host, other := hostEntities(t, c, saverOf(tt.end), 0), c.Node("other")
						var wg sync.WaitGroup
						defer wg.Wait()
						defer pass(30 * time.Second)
						defer c.Kill(host) // The cluster does not check how a killed node has closed.
						wg.Go(func() { runSaver(t.Context(), sort, host, other, tt.end) })
						pass(5 * time.Second)
						var err error
						if stop == "Drain" {
							err = drainWithin(t, host, time.Minute)
						} else {
							err = host.Close()
						}
						if text := fmt.Sprint(err); (err == nil) != (tt.want == "") || !strings.Contains(text, tt.want) {
							t.Errorf("got %v, want %q", err, tt.want)
						}
						if e, ok := errors.AsType[*cluster.EndError](err); ok && (e.Count != 1 || !strings.Contains(e.Error(), "saver")) {
							t.Errorf("got %v, want only the saver", err)
						}
					})
				})
			}
		}
	}
}

func TestDrain_countsAllFailuresAndListsAFew(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		wordy := fmt.Errorf("%w: %s", errDiskFull, strings.Repeat("x", 10_000))
		n := hostEntities(t, c, saverOf(func(context.Context) error { return wordy }), 50)
		for range 2 { // A second drain has nothing left to end, but is no success.
			e, ok := errors.AsType[*cluster.EndError](drainWithin(t, n, time.Minute))
			if !ok || e.Count != 50 || !errors.Is(e, errDiskFull) {
				t.Fatalf("got %v, want 50 failures", e)
			}
			if len(e.Errors) != 10 || len(e.Error()) > 6000 {
				t.Errorf("the error has %d parts and %d bytes", len(e.Errors), len(e.Error()))
			}
		}
		if err := n.Close(); err != nil {
			t.Errorf("Close repeats the failures: %v", err)
		}
	})
}

func TestClose_listsAFewOfManySlowActors(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := hostEntities(t, c, saverOf(func(context.Context) error { pass(10 * time.Second); return nil }), 30)
		defer pass(10 * time.Second)
		defer c.Kill(n)
		if err := n.Close(); !errors.As(err, new(*cluster.TooSlow)) || !strings.HasSuffix(err.Error(), "and 20 more") {
			t.Errorf("got %v, want ten of 30 actors", err)
		}
	})
}

func TestClose_returnsWhatFailsAfterTheDeadlineOfTheDrain(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := hostEntities(t, c, saverOf(func(context.Context) error { pass(2 * time.Second); return errDiskFull }), 1)
		if err := drainWithin(t, n, time.Second); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Drain returned %v, want its deadline", err)
		}
		pass(5 * time.Second)
		if err := n.Close(); !errors.Is(err, errDiskFull) {
			t.Errorf("Close returned %v, want the failure", err)
		}
	})
}

func TestClose_returnsWhatFailsWhileACommandStopsItsPools(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := hostEntities(t, c, saverOf(failToSave), 1)
		n.Internal(door.Key{}).BeginStop()
		n.Entity("saver", "0").Cancel(t.Context(), nil)
		pass(time.Second)
		if err := n.Close(); !errors.Is(err, errDiskFull) {
			t.Errorf("Close returned %v, want the failure", err)
		}
	})
}

func TestClose_doesNotWaitForTheTaskThatCallsIt(t *testing.T) {
	t.Parallel()
	for _, isSecondCall := range []bool{false, true} {
		clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
			n := c.Node("host")
			if isSecondCall {
				time.AfterFunc(time.Second, func() { n.Close() })
			}
			closed := make(chan error, 1)
			closer := cluster.Kind{Name: "closer", Serve: func(_ context.Context, own *cluster.Nursery) ([]cluster.Endpoint, error) {
				own.Go(func(context.Context) error {
					time.Sleep(2 * time.Second)
					closed <- n.Close()
					return nil
				})
				return nil, nil
			}}
			began := time.Now()
			n.Nursery(t.Context(), func(ctx context.Context, nu *cluster.Nursery) error {
				_, err := nu.Start(ctx, "closer", closer, cluster.Place{})
				return err
			})
			if err := <-closed; err != nil || time.Since(began) > 3*time.Second {
				t.Errorf("second call %v: Close returned %v after %v", isSecondCall, err, time.Since(began))
			}
		})
	}
}

func TestDrain_announcesAndRecordsItsOutcomeForTheCommand(t *testing.T) {
	t.Parallel()
	for want, result := range map[string]error{basework.StopClean: nil, basework.StopFailed: errDiskFull} {
		clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
			n := hostEntities(t, c, saverOf(func(context.Context) error { pass(2 * time.Second); return result }), 1)
			wantOutcome := func(want string) {
				if x, err := journal.Explain(n.Internal(door.Key{}).Journal().Events(), basework.StopID(n.ID().UUID).String()); err != nil || x.Outcome != want {
					t.Errorf("got %+v and %v, want %s", x, err, want)
				}
			}
			drainWithin(t, n, time.Second)
			wantOutcome(journal.OutcomeRunning)
			n.Internal(door.Key{}).BeginStop()
			n.Close()
			wantOutcome(want)
		})
	}
}

func TestDrain_failsIfAnotherNodeCancelsASave(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		store := c.Node("store")
		store.Spawn(t.Context(), "store", work.Serve(func(ctx context.Context, _ string) (string, error) { <-ctx.Done(); return "", nil }))
		var n *cluster.Node
		n = hostEntities(t, c, saverOf(func(ctx context.Context) error {
			_, err := work.Call(context.WithoutCancel(ctx), n.Named("store"), "")
			return err
		}), 1)
		time.AfterFunc(2*time.Second, func() { store.Close() })
		if err := drainWithin(t, n, time.Minute); !errors.As(err, new(*cluster.EndError)) {
			t.Errorf("got %v, want the canceled save", err)
		}
	})
}

func TestClose_succeedsWhileEntitiesWaitForCalls(t *testing.T) {
	t.Parallel()
	for _, maxEnding := range []int{0, 2} {
		clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
			c.Node("feed").Spawn(t.Context(), "feed", work.Serve(func(ctx context.Context, _ string) (string, error) { <-ctx.Done(); return "", nil }))
			s := newSaves(time.Second)
			kind := saverOf(s.save)
			serve := kind.Serve
			kind.MaxEnding = maxEnding
			kind.Serve = func(ctx context.Context, own *cluster.Nursery) ([]cluster.Endpoint, error) {
				own.Go(func(ctx context.Context) error { _, err := work.Call(ctx, own.Node().Named("feed"), ""); return err })
				return serve(ctx, own)
			}
			n := hostEntities(t, c, kind, 20)
			pass(time.Second)
			if err := n.Close(); err != nil {
				t.Error(err)
			}
			s.want(t, 20, cmp.Or(maxEnding, 20))
		})
	}
}

func TestEntity_failureAtAnIdleEndIsLoggedAndSparesALaterDrain(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		kind := saverOf(failToSave)
		kind.Idle = time.Second
		n := c.Start(cluster.Config{Name: "host", Kinds: []cluster.Kind{kind}, Logger: slog.New(slog.NewTextHandler(&log, nil))})
		succeeds(t, n.Entity("saver", "a"), "")
		pass(10 * time.Second)
		drainsSoon(t, n)
	})
	if !strings.Contains(log.String(), errDiskFull.Error()) {
		t.Errorf("the log lacks the failure:\n%s", &log)
	}
}

// The test has often closed its store before the cluster ends.
func TestCluster_toleratesFailedEndsAfterTheTest(t *testing.T) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) { hostEntities(t, c, saverOf(failToSave), 1) })
}
