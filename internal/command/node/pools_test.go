//go:build unix

package node

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/node/poolset"
	"github.com/tandem-actors/tandem/internal/node/runner"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// Where this program is installed, the name node may no longer mean Node.js.
func TestPools_tellNodeFromNodeJS(t *testing.T) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := os.Symlink(self, filepath.Join(dir, "node")); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	err = poolset.Configs{"films": {Command: []string{"node", "films.mjs"}}}.Check()
	if e, ok := errors.AsType[*cli.Error](err); !ok || !strings.Contains(e.Error(), "pools.films: command: node is this program") || !strings.Contains(e.Hint, "nodejs") {
		t.Errorf("got %v", err)
	}
	for _, command := range [][]string{{"node", "exec"}, {"sh", "films.mjs"}} {
		if err := (poolset.Configs{"films": {Command: command}}).Check(); err != nil {
			t.Errorf("%q: %v", command, err)
		}
	}
}

// When the actor of a pool is canceled, the pool's workers end. They may hold much memory.
func TestPools_endWithTheirActor(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Timeout)
	defer cancel()
	n, err := cluster.Start(ctx, cluster.Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	pools := poolset.Configs{"pids": pool.Config{Command: []string{"pid-worker"}, Workers: 1}}
	running := poolset.New(n, slog.New(slog.DiscardHandler))
	err = running.Start(ctx, pools)
	defer func() {
		if err := running.Stop(ctx, runner.ErrStopping); err != nil {
			t.Error(err)
		}
	}()
	if err != nil {
		t.Fatal(err)
	}
	pids, err := n.Find(ctx, "pids")
	if err != nil {
		t.Fatal(err)
	}
	pid, err := cluster.Func[cluster.None, int]("pid").Call(ctx, pids, cluster.None{})
	if err != nil {
		t.Fatal(err)
	}
	if err := pids.Cancel(ctx, errors.New("too expensive")); err != nil {
		t.Fatal(err)
	}
	for !errors.Is(syscall.Kill(pid, 0), syscall.ESRCH) {
		select {
		case <-ctx.Done():
			t.Fatalf("worker %d lives on without its actor", pid)
		case <-time.After(time.Millisecond):
		}
	}
}
