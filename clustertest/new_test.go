package clustertest_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/clustertest"
	"github.com/tandem-actors/tandem/transport"
)

func TestNew_worksInRealTime(t *testing.T) {
	t.Parallel()
	c := clustertest.New(t, clustertest.Options{Config: cluster.Config{CancelGrace: time.Second}})
	c.Node("a")
	c.Blip(time.Nanosecond)
	c.Kill(c.Start(cluster.Config{Name: "b", Join: "nats://nowhere"}))
}

// A recorder is a fake testing.TB that records failures.
type recorder struct {
	testing.TB
	failed   bool
	log      strings.Builder
	cleanups []func()
}

// errFatal is the panic with which a recorder replaces the goroutine exit of Fatalf.
var errFatal = errors.New("fatal")

func (r *recorder) Helper()                 {}
func (r *recorder) Failed() bool            { return r.failed }
func (r *recorder) Cleanup(f func())        { r.cleanups = append(r.cleanups, f) }
func (r *recorder) end()                    { r.cleanups[0]() }
func (r *recorder) Logf(f string, a ...any) { fmt.Fprintf(&r.log, f+"\n", a...) }

func (r *recorder) Errorf(f string, a ...any) {
	r.Logf(f, a...)
	r.failed = true
}

func (r *recorder) Fatalf(f string, a ...any) {
	r.Errorf(f, a...)
	panic(errFatal)
}

func (r *recorder) want(t *testing.T, texts ...string) {
	t.Helper()
	if r.failed != (len(texts) > 0) {
		t.Errorf("failed: %v", r.failed)
	}
	for _, text := range texts {
		if !strings.Contains(r.log.String(), text) {
			t.Errorf("log does not say %q:\n%s", text, r.log.String())
		}
	}
}

func TestNew_failureSaysSeed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := &recorder{TB: t}
		clustertest.New(r, clustertest.Options{Seed: 77})
		r.failed = true
		r.end()
		r.want(t, "seed 77")
	})
}

func TestNew_successSaysNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := &recorder{TB: t}
		clustertest.New(r, clustertest.Options{}).Node("a")
		r.end()
		r.want(t)
		if r.log.Len() > 0 {
			t.Errorf("log: %s", r.log.String())
		}
	})
}

// A cluster closes without delay, whatever faults are active.
func TestNew_endsAtOnce(t *testing.T) {
	t.Parallel()
	for what, wreck := range map[string]func(c *clustertest.Cluster, n *cluster.Node){
		"cut":     func(c *clustertest.Cluster, n *cluster.Node) { c.Partition(n) },
		"blip":    func(c *clustertest.Cluster, _ *cluster.Node) { c.Blip(time.Hour) },
		"stall":   func(c *clustertest.Cluster, n *cluster.Node) { c.Stall(n); c.Stall(nil) },
		"dropped": func(c *clustertest.Cluster, _ *cluster.Node) { c.FaultAll(clustertest.Fault{Drop: 1}) },
	} {
		synctest.Test(t, func(t *testing.T) {
			r := &recorder{TB: t}
			c := clustertest.New(r, clustertest.Options{})
			wreck(c, c.Node("a"))
			start := time.Now()
			r.end()
			r.want(t)
			if took := time.Since(start); took != 0 {
				t.Errorf("%s: the end took %v", what, took)
			}
		})
	}
}

func TestCluster_nodeOfAnotherFails(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := &recorder{TB: t}
		c, stranger := clustertest.New(r, clustertest.Options{}), clustertest.New(t, clustertest.Options{}).Node("stranger")
		n := c.Node("a")
		c.Cut(n, stranger)
		c.Stall(stranger)
		c.Kill(stranger)
		c.Reset(stranger)
		c.Partition(stranger)
		c.Partition(n, stranger)
		if _, err := n.Spawn(t.Context(), "actor"); err != nil {
			t.Errorf("something happened: %v", err)
		}
		r.want(t, "node stranger is not of this cluster")
		if err := stranger.Err(); err != nil {
			t.Errorf("the stranger was hit: %v", err)
		}
		r.end()
	})
}

func TestCluster_noStartWithoutBroker(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := &recorder{TB: t}
		c := clustertest.New(r, clustertest.Options{})
		c.Blip(time.Second)
		func() {
			defer func() {
				if err := recover(); err != errFatal {
					t.Errorf("Node() ended with %v, want %v", err, errFatal)
				}
			}()
			c.Node("a")
		}()
		r.want(t, `start node "a"`, transport.ErrDisconnected.Error())
		r.failed = false
		time.Sleep(time.Second)
		c.Node("b")
		r.end()
		r.want(t)
	})
}

// A node that is too slow to close fails the test, unless it was killed.
func TestCluster_slowNodeFails(t *testing.T) {
	t.Parallel()
	for _, kill := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			r, release := &recorder{TB: t}, make(chan bool)
			defer close(release)
			c := clustertest.New(r, clustertest.Options{})
			a, b := c.Node("a"), c.Node("b")
			_, err := a.Spawn(t.Context(), "deaf", Hang.Serve(func(context.Context, cluster.None) (cluster.None, error) {
				<-release
				return cluster.None{}, nil
			}))
			if err != nil {
				t.Fatal(err)
			}
			deaf, err := b.Find(t.Context(), "deaf")
			if err != nil {
				t.Fatal(err)
			}
			go func() { _, _ = Hang.Call(t.Context(), deaf, cluster.None{}) }()
			synctest.Wait()
			start := time.Now()
			if kill {
				c.Kill(a)
				r.end()
				r.want(t)
				if took := time.Since(start); took < 3*time.Second {
					t.Errorf("the killed node had %v to end, want 3s", took)
				}
				return
			}
			r.end()
			r.want(t, "close node a", "deaf", "node b still holds 1 contexts")
		})
	}
}
