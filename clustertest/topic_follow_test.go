package clustertest_test

import (
	"context"
	"errors"
	"iter"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// A follower is a kind whose actors read the key "k" of news. Its endpoint takes "end", "wait" for the next value, or "".
type follower struct {
	keepsAlive bool
	isInTask   bool // It subscribes with the ctx of its task, and not that of Serve.

	got, starts, ends atomic.Int32
	log               testkit.Log
}

// eachFollower runs test for both contexts with which an entity can subscribe.
func eachFollower(t *testing.T, keepsAlive bool, test func(newsroom, *follower)) {
	for name, isInTask := range map[string]bool{"in Serve": false, "in a task": true} {
		t.Run(name, func(t *testing.T) {
			inNewsroom(t, func(w newsroom) { test(w, &follower{keepsAlive: keepsAlive, isInTask: isInTask}) })
		})
	}
}

func (f *follower) kind() cluster.Kind {
	return cluster.Kind{Name: "follower", Allow: anyone, Idle: time.Minute, Serve: f.serve}
}

func (f *follower) host(w newsroom) *cluster.Node {
	return w.Start(cluster.Config{Kinds: []cluster.Kind{f.kind()}, Logger: f.log.Logger()})
}

func (f *follower) serve(ctx context.Context, own *cluster.Nursery) ([]cluster.Endpoint, error) {
	f.starts.Add(1)
	var values iter.Seq2[string, error]
	if !f.isInTask {
		values = news.Subscribe(ctx, own.Node(), "k")
	}
	done := func() {}
	if f.keepsAlive {
		done = cluster.KeepAlive(ctx)
	}
	own.Go(func(ctx context.Context) error {
		defer done()
		if f.isInTask {
			values = news.Subscribe(ctx, own.Node(), "k")
		}
		return f.read(values)
	})
	endpoint := work.Serve(func(ctx context.Context, what string) (string, error) {
		if what == "end" {
			cluster.EndAfterTurn(ctx)
		}
		for before := f.got.Load(); what == "wait" && f.got.Load() == before && ctx.Err() == nil; {
			pass(time.Second)
		}
		return "", ctx.Err()
	})
	return []cluster.Endpoint{endpoint}, cluster.OnEnd(ctx, func(context.Context, error) error {
		f.ends.Add(1)
		return nil
	})
}

func (f *follower) read(values iter.Seq2[string, error]) error {
	for _, err := range values {
		if err != nil {
			return err
		}
		f.got.Add(1)
	}
	return nil
}

// expect checks the counts after a second, and that nothing has failed.
func (f *follower) expect(w newsroom, got, starts, ends int32) {
	w.Helper()
	pass(time.Second)
	if have, want := [3]int32{f.got.Load(), f.starts.Load(), f.ends.Load()}, [3]int32{got, starts, ends}; have != want {
		w.Errorf("values, starts and ends are %v, want %v", have, want)
	}
	if log := f.log.String(); strings.Contains(log, "level=WARN") {
		w.Errorf("a node has warned:\n%s", log)
	}
}

// Programs rely on this to save and free the entities that nobody uses.
func TestTopic_entityWithoutKeepAliveEndsAsIdleAndIsNotResumed(t *testing.T) {
	t.Parallel()
	eachFollower(t, false, func(w newsroom, f *follower) {
		first := f.host(w)
		succeeds(w.T, w.a.Entity("follower", "ann"), "")
		for range 3 {
			pass(50 * time.Second)
			w.publish(w.a, "k", "v")
		}
		f.expect(w, 1, 1, 1)
		succeeds(w.T, w.a.Entity("follower", "ann"), "")
		f.host(w)
		drainsSoon(w.T, first)
		f.expect(w, 1, 2, 2)
	})
}

func TestTopic_entityWithKeepAliveOutlastsSilence(t *testing.T) {
	t.Parallel()
	eachFollower(t, true, func(w newsroom, f *follower) {
		f.host(w)
		succeeds(w.T, w.a.Entity("follower", "ann"), "")
		pass(5 * time.Minute)
		w.publish(w.a, "k", "v")
		f.expect(w, 1, 1, 0)
		succeeds(w.T, w.a.Entity("follower", "ann"), "end")
		f.expect(w, 1, 1, 1)
	})
}

func TestTopic_followerMovesWithADrain(t *testing.T) {
	t.Parallel()
	eachFollower(t, true, func(w newsroom, f *follower) {
		first := f.host(w)
		succeeds(w.T, w.a.Entity("follower", "ann"), "")
		second := f.host(w)
		var running sync.WaitGroup
		running.Go(func() { succeeds(w.T, w.a.Entity("follower", "ann"), "wait") })
		pass(time.Second)
		running.Go(func() { drainsSoon(w.T, first) })
		pass(5 * time.Second)
		w.publish(w.a, "k", "for the running call")
		running.Wait()
		f.expect(w, 1, 2, 1)
		w.publish(w.a, "k", "for the successor")
		f.expect(w, 2, 2, 1)
		if err := drainWithin(w.T, second, 2*time.Second); err != nil {
			w.Errorf("the last host: %v", err)
		}
		f.expect(w, 2, 2, 2)
	})
}

func TestTopic_hostsOfFollowersStopTogether(t *testing.T) {
	inNewsroom(t, func(w newsroom) {
		f := &follower{keepsAlive: true}
		hosts := []*cluster.Node{f.host(w), f.host(w), f.host(w)}
		for key := range strings.FieldsSeq("a b c d e f g h i") {
			succeeds(w.T, w.a.Entity("follower", key), "")
		}
		var drains sync.WaitGroup
		for _, n := range hosts {
			drains.Go(func() { drainsSoon(w.T, n) })
		}
		drains.Wait()
		f.expect(w, 0, f.starts.Load(), f.starts.Load())
	})
}

func TestTopic_followerThatCannotMoveIsLogged(t *testing.T) {
	inNewsroom(t, func(w newsroom) {
		f := &follower{keepsAlive: true}
		first := f.host(w)
		succeeds(w.T, w.a.Entity("follower", "ann"), "")
		closed := f.kind()
		closed.Allow = func(identity.ActorID) bool { return false }
		w.Start(cluster.Config{Kinds: []cluster.Kind{closed}})
		drainsSoon(w.T, first)
		if log := f.log.String(); !strings.Contains(log, `WARN msg="entity not resumed"`) {
			w.Errorf("no warning in:\n%s", log)
		}
	})
}

func TestTopic_singletonWithKeepAliveMovesWithADrain(t *testing.T) {
	inNewsroom(t, func(w newsroom) {
		var f follower
		var running sync.WaitGroup
		defer running.Wait()
		for _, n := range []*cluster.Node{w.a, w.b} {
			running.Go(func() {
				_ = n.Singleton(w.Context(), "one", func(ctx context.Context) error {
					f.starts.Add(1)
					defer cluster.KeepAlive(ctx)()
					return f.read(news.Subscribe(ctx, n, "k"))
				})
			})
			pass(time.Second)
		}
		drainsSoon(w.T, w.a)
		w.publish(w.b, "k", "v")
		f.expect(w, 1, 2, 0)
		drainsSoon(w.T, w.b)
	})
}

func TestTopic_plainActorFollowsThroughADrain(t *testing.T) {
	inNewsroom(t, func(w newsroom) {
		f := &follower{keepsAlive: true}
		err := w.b.Nursery(w.Context(), func(ctx context.Context, nu *cluster.Nursery) error {
			defer nu.Cancel(nil)
			_, err := nu.Start(ctx, "plain", f.kind(), cluster.Place{})
			err = errors.Join(err, drainWithin(w.T, w.b, 2*time.Second))
			w.publish(w.a, "k", "v")
			f.expect(w, 1, 1, 0)
			return err
		})
		if err != nil {
			w.Error(err)
		}
	})
}
