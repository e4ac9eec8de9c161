package drain_test

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/serve/drain"
	"github.com/tandem-actors/tandem/internal/simcluster"
	"github.com/tandem-actors/tandem/internal/testkit"
)

const work = cluster.Func[time.Duration, cluster.None]("work")

// busy returns a node with a drainer, which works for d, and another node.
func busy(t *testing.T, c *simcluster.Cluster, d time.Duration) (drainer *drain.Drainer, n, operator *cluster.Node) {
	t.Helper()
	n, operator = c.Node("worker"), c.Node("operator")
	drainer, err := drain.Provide(n, time.Minute, func(drain.Request) {})
	if err != nil {
		t.Fatal(err)
	}
	p, err := n.Spawn(t.Context(), "actor", work.Serve(func(ctx context.Context, d time.Duration) (cluster.None, error) {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
		return cluster.None{}, nil
	}))
	if err != nil {
		t.Fatal(err)
	}
	go func() { _, _ = work.Call(t.Context(), p, d) }()
	synctest.Wait()
	return drainer, n, operator
}

func TestWait_returnsWhenTheWorkHasEnded(t *testing.T) {
	simcluster.Test(t, simcluster.Options{}, func(t *testing.T, c *simcluster.Cluster) {
		d, n, operator := busy(t, c, 90*time.Second)
		if begun, _ := d.State(); begun {
			t.Error("the drain has begun by itself")
		}
		start := time.Now()
		left, err := drain.Ask(t.Context(), operator, n.ID().Node, drain.Request{By: "alice", Grace: new(8 * time.Hour)})
		if left != 8*time.Hour || err != nil {
			t.Fatalf("Ask() = %v, %v", left, err)
		}
		if err := d.Wait(t.Context()); err != nil || time.Since(start).Round(10*time.Second) != 90*time.Second {
			t.Errorf("Wait() = %v after %v, want nil when the work ends", err, time.Since(start))
		}
	})
}

func TestWait_keepsTheEarliestDeadline(t *testing.T) {
	simcluster.Test(t, simcluster.Options{}, func(t *testing.T, c *simcluster.Cluster) {
		d, n, operator := busy(t, c, time.Hour)
		d.Begin()
		start := time.Now()
		done := make(chan error)
		go func() { done <- d.Wait(t.Context()) }()
		synctest.Wait()
		for _, r := range []drain.Request{{By: "alice", Grace: new(10 * time.Second)}, {By: "bob", Grace: new(time.Hour)}, {By: "carol"}} {
			if left, err := drain.Ask(t.Context(), operator, n.ID().Node, r); left.Round(time.Second) != 10*time.Second || err != nil {
				t.Errorf("%s: Ask() = %v, %v, want 10s", r.By, left, err)
			}
		}
		err := <-done
		if err == nil || !strings.Contains(err.Error(), "still run") || time.Since(start).Round(time.Second) != 10*time.Second {
			t.Errorf("Wait() = %v after %v, want an error after 10s", err, time.Since(start))
		}
		if _, by := d.State(); by == nil || by.By != "alice" {
			t.Errorf("the deadline is that of %v, want alice's", by)
		}
	})
}

func TestAsk_nodeWithoutDrainer(t *testing.T) {
	simcluster.Test(t, simcluster.Options{}, func(t *testing.T, c *simcluster.Cluster) {
		if _, err := drain.Ask(t.Context(), c.Node("a"), c.Node("b").ID().Node, drain.Request{By: "alice"}); !errors.Is(err, cluster.ErrNotFound) {
			t.Errorf("Ask() = %v, want ErrNotFound", err)
		}
	})
}

func TestSystemd_isAskedForTime(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has systemd")
	}
	path := filepath.Join(t.TempDir(), "s")
	socket, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path})
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	t.Setenv("NOTIFY_SOCKET", path)
	systemd := drain.TakeSystemd()
	if _, ok := os.LookupEnv("NOTIFY_SOCKET"); ok {
		t.Error("jobs would inherit the socket")
	}
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithTimeout(t.Context(), 25*time.Second)
		defer stop()
		if err := systemd.Extend(ctx); err != nil {
			t.Fatal(err)
		}
	})
	_ = socket.SetReadDeadline(time.Now().Add(testkit.Timeout))
	for range 3 {
		message := make([]byte, 64)
		if n, err := socket.Read(message); string(message[:n]) != "EXTEND_TIMEOUT_USEC=60000000" {
			t.Fatalf("systemd got %q, %v", message[:n], err)
		}
	}
}
