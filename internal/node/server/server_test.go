//go:build unix

package server

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/statedir"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/node/joiner"
	"github.com/tandem-actors/tandem/internal/node/poolset"
	"github.com/tandem-actors/tandem/internal/node/runner"
	"github.com/tandem-actors/tandem/internal/registrar/daemon"
	"github.com/tandem-actors/tandem/internal/testkit"
)

const anyPort = "127.0.0.1:0"

// start runs a node until the test ends, and returns it when it is ready.
func start(t *testing.T, cfg runner.Config, run func(context.Context, runner.Config) error) runner.ReadyNode {
	t.Helper()
	ready := make(chan runner.ReadyNode, 1)
	cfg.Ready = func(n runner.ReadyNode) error {
		ready <- n
		return nil
	}
	ctx, stop := context.WithCancel(context.WithoutCancel(t.Context())) // Nodes must stop before their server.
	var wg sync.WaitGroup
	wg.Go(func() {
		defer close(ready)
		if err := run(ctx, cfg); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(func() {
		stop()
		wg.Wait()
	})
	n, ok := <-ready
	if !ok {
		t.Fatal("the node has ended before it was ready")
	}
	return n
}

func TestServer_runsAJobOnAMachineThatHasJoined(t *testing.T) {
	t.Parallel()
	machine := joiner.Config{StateDir: t.TempDir(), Name: "worker"}
	cfg := Defaults()
	cfg.StateDir = t.TempDir()
	cfg.Gateway = anyPort
	cfg.Registrar = daemon.Config{HTTP: anyPort, NATSListen: anyPort, Gossip: anyPort, Ring: anyPort}
	cfg.Ready = func(self enroll.Server, state *enroll.State) (err error) {
		machine.Addrs = []string{self.At(self.API)}
		machine.Token, _, err = state.Mint(enroll.Token{Kind: enroll.Join, Expires: time.Now().Add(time.Hour)})
		return err
	}
	s, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	own := NodeDefaults()
	own.Direct = anyPort
	s.Configure(&own)
	caller := start(t, own, s.Run).Cluster()

	j, err := joiner.Open(machine)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(j.Close)
	worker := joiner.NodeDefaults()
	worker.Pools = poolset.Configs{"greet": {Command: []string{"echo", "hello"}, Protocol: pool.Lines}}
	j.Configure(&worker)
	start(t, worker, j.Run)

	ctx := testkit.Soon(t)
	greet, err := caller.Find(ctx, "greet")
	if err != nil {
		t.Fatal(err)
	}
	const run = cluster.Task[pool.Run, any, cluster.None, string, any]("run")
	var output []string
	_, err = run.Open(ctx, greet, pool.Run{}, func(ctx context.Context, c *cluster.Parent[cluster.None, string, any], _ any) error {
		for line, err := range c.All(ctx) {
			if err != nil {
				return err
			}
			output = append(output, line)
		}
		return nil
	})
	if err != nil || !slices.Equal(output, []string{"hello"}) {
		t.Errorf("the job prints %q, and ends with %v", output, err)
	}
}

func TestOpen_needsAStateDirectoryOfItsOwn(t *testing.T) {
	t.Parallel()
	cfg := Defaults()
	if _, err := Open(cfg); err == nil {
		t.Error("a server opens without a state directory")
	}
	cfg.StateDir = t.TempDir()
	first, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer first.Close()
	if _, err := Open(cfg); !errors.Is(err, statedir.ErrInUse) {
		t.Errorf("a second server gets %v, want that the directory is in use", err)
	}
}
