// Package integration_test tests the dashboard in a whole registrar. If these tests stood beside those inside the
// package dashboard, Go would compile the registrar a second time for them.
package integration_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/registrar/daemon"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// testTimeout bounds every wait of the tests. It says nothing about speed.
const testTimeout = testkit.Timeout

// A job runs for a while, or until it is canceled, and has others do a part of it.
type job struct {
	For  time.Duration // If zero, until it is canceled.
	Then []string      // Names of actors, each of which works for the one before.
}

const work = cluster.Task[job, cluster.None, cluster.None, cluster.None, cluster.None]("work")

// worker returns the endpoint work on n.
func worker(n func() *cluster.Node) cluster.Endpoint {
	return work.Serve(func(ctx context.Context, c *cluster.Child[cluster.None, cluster.None, cluster.None], j job) (none cluster.None, err error) {
		if err := c.Started(ctx, none); err != nil {
			return none, err
		}
		if len(j.Then) > 0 {
			return none, do(ctx, n(), j)
		}
		return none, last(ctx, j)
	})
}

// last does the last part of a job.
func last(ctx context.Context, j job) error {
	var over <-chan time.Time
	if j.For > 0 {
		over = time.After(j.For)
	}
	select {
	case <-over:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// do has the first actor of j.Then do the rest of j.
func do(ctx context.Context, n *cluster.Node, j job) error {
	p, err := n.WaitFor(ctx, j.Then[0])
	if err != nil {
		return err
	}
	_, err = work.Open(ctx, p, job{j.For, j.Then[1:]}, func(ctx context.Context, c *cluster.Parent[cluster.None, cluster.None, cluster.None], _ cluster.None) error {
		for _, err := range c.All(ctx) {
			return err
		}
		return nil
	})
	return err
}

// childNode is the variable that makes this program a node, with that name.
const (
	childNode   = "TANDEM_TEST_NODE"
	childURL    = "TANDEM_TEST_URL"
	childActors = "TANDEM_TEST_ACTORS"
)

func TestMain(m *testing.M) {
	if os.Getenv(childNode) != "" {
		if err := runChild(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	testkit.Parallel(4)
	testkit.CollectLess()
	code := m.Run()
	chromium.Close()
	os.Exit(code)
}

// runChild is a node until its standard input ends.
func runChild() error {
	n, err := startNode(context.Background(), os.Getenv(childNode), os.Getenv(childURL), strings.Fields(os.Getenv(childActors))...)
	if err != nil {
		return err
	}
	_, _ = os.Stdin.Read(make([]byte, 1))
	return n.Close()
}

func startNode(ctx context.Context, name, url string, actors ...string) (*cluster.Node, error) {
	ctx, stop := context.WithTimeout(ctx, testTimeout)
	defer stop()
	n, err := cluster.Start(ctx, cluster.Config{Name: name, Join: url})
	if err != nil {
		return nil, err
	}
	for _, a := range actors {
		if _, err := n.Spawn(ctx, a, worker(func() *cluster.Node { return n })); err != nil {
			return nil, errors.Join(err, n.Close())
		}
	}
	return n, nil
}

// A world is a registrar and its nodes, which end with the test.
type world struct {
	*testing.T
	daemon.Ready
	stop func() // Ends the registrar.
	jobs sync.WaitGroup
}

func newWorld(t *testing.T, cfg daemon.Config) *world {
	t.Helper()
	w := &world{T: t}
	t.Cleanup(w.jobs.Wait)
	if cfg.HTTP == "" {
		cfg.Name = "demo"
		cfg.HTTP = testkit.FreeAddr(t)
		cfg.NATSListen = testkit.FreeAddr(t)
		cfg.Gossip = testkit.FreeAddr(t)
	}
	w.start(cfg)
	return w
}

// start starts the registrar.
func (w *world) start(cfg daemon.Config) {
	w.Helper()
	cfg.StopGrace = testTimeout
	announced := make(chan daemon.Ready, 1)
	cfg.Ready = func(r daemon.Ready) error { announced <- r; return nil }
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- daemon.Registrar(ctx, cfg) }()
	w.stop = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			w.Errorf("the registrar: %v", err)
		}
	})
	w.Cleanup(w.stop)
	select {
	case w.Ready = <-announced:
	case err := <-ended:
		ended <- nil
		w.Fatal(err)
	}
}

// again starts the registrar where it was.
func (w *world) again() {
	w.stop()
	w.start(daemon.Config{
		Name: w.Name, HTTP: strings.TrimPrefix(w.HTTPURL, "http://"), NATSListen: strings.TrimPrefix(w.NATSURL, "nats://"), Gossip: w.GossipAddr,
	})
}

// node starts a node with those actors in this process.
func (w *world) node(name string, actors ...string) *cluster.Node {
	w.Helper()
	n, err := startNode(w.Context(), name, w.NATSURL, actors...)
	if err != nil {
		w.Fatal(err)
	}
	w.Cleanup(func() { _ = n.Close() })
	return n
}

// process starts a node in a process of its own, and returns what kills it.
func (w *world) process(name string, actors ...string) (kill func()) {
	w.Helper()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), childNode+"="+name, childURL+"="+w.NATSURL, childActors+"="+strings.Join(actors, " "))
	cmd.Stderr = os.Stderr
	stdin, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		w.Fatal(err)
	}
	kill = sync.OnceFunc(func() {
		_ = cmd.Process.Kill()
		_ = stdin.Close()
		_ = cmd.Wait()
	})
	w.Cleanup(kill)
	return kill
}

// begin has n do j in the name of who, until the test ends. It returns what stops it.
func (w *world) begin(n *cluster.Node, who string, j job) (stop func(reason string)) {
	ctx, cancel := context.WithCancelCause(n.Internal(door.Key{}).As(w.Context(), who, identity.New()))
	w.jobs.Go(func() { _ = do(ctx, n, j) }) // How it ends is what the page shows.
	return func(reason string) { cancel(errors.New(reason)) }
}

// cancel cancels an actor in the name of who.
func (w *world) cancel(n *cluster.Node, who, actor, reason string) {
	w.Helper()
	ctx, stop := context.WithTimeout(n.Internal(door.Key{}).As(context.Background(), who, identity.New()), testTimeout)
	defer stop()
	p, err := n.WaitFor(ctx, actor)
	if err == nil {
		err = p.Cancel(ctx, errors.New(reason))
	}
	if err != nil {
		w.Fatal(err)
	}
}
