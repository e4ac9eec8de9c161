//go:build linux

package e2e_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	jobs "github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// queueProgram queues a run of the pool s.
func queueProgram(ctx context.Context, n *cluster.Node, arg string) error {
	spec := jobs.Spec{Endpoint: "run", Program: &jobs.ExecArgs{Args: [][]byte{[]byte(arg)}}, NoInput: true, Unattended: runs.Forever}
	_, err := runs.Starter{Node: n}.Queue(n.Internal(door.Key{}).As(ctx, "alice", identity.New()), "s", spec)
	return err
}

// awaitDispatcher waits until a registrar serves the queue of n.
func awaitDispatcher(t *testing.T, n *cluster.Node) {
	t.Helper()
	testkit.Retry(t, func() error {
		_, err := queue.ClientOf(n.Internal(door.Key{}).Journal()).Status(t.Context())
		return err
	})
}

// poolNode starts a node with a gateway, and with a pool s of two workers that run command.
func (r *registrar) poolNode(command string) *program {
	r.t.Helper()
	file := filepath.Join(r.t.TempDir(), "node.yaml")
	put(r.t, file, fmt.Sprintf("pools: {s: {command: [%q], protocol: lines, workers: 2}}", command))
	return start(r.t, nil, "node", "run", "--join", r.NATS, "--config", file, "--http", anyPort)
}

// awaitSeries waits until the metrics of r have that line.
func (r *registrar) awaitSeries(line string) {
	r.t.Helper()
	testkit.Retry(r.t, func() error {
		resp, err := http.Get(r.HTTP + "/metrics")
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		if err == nil && !strings.Contains(string(text), "\n"+line+"\n") {
			err = fmt.Errorf("no %s among %q", line, regexp.MustCompile(`(?m)^tandem_(queue|runs|function).*`).FindAll(text, -1))
		}
		return err
	})
}

// An autoscaler sees runs that wait for a pool that has never existed, and those that its first node leaves waiting.
func TestQueue_countsInTheMetricOfTheChartAndInCommands(t *testing.T) {
	t.Parallel()
	readme, err := os.ReadFile("../helm/tandem/README.md")
	if err != nil {
		t.Fatal(err)
	}
	metric := string(regexp.MustCompile(`metric: \{name: (\w+)\}`).FindSubmatch(readme)[1]) + `{tandem_pool="s"} `
	r := serveWith(t, append(emptyState(t), "TANDEM_STATE_TEMPORARY=true"), bin, "--queue-for", "s")
	shows := func(want, command string, args ...string) {
		t.Helper()
		testkit.Retry(t, func() error {
			if out, errOut, _ := run(t, nil, command, args...); !regexp.MustCompile(want).MatchString(out) {
				return fmt.Errorf("%s %s lacks %s:\n%s%s", command, args, want, out, errOut)
			}
			return nil
		})
	}
	r.awaitSeries(metric + "0")
	n := r.join("client")
	awaitDispatcher(t, n)
	for range 12 {
		if err := queueProgram(soon(t), n, "1000"); err != nil {
			t.Fatal(err)
		}
	}
	r.awaitSeries(metric + "12")
	shows(`s  12 queued runs wait, the oldest for \w+, NO POOL`, "node", "top", "--registrar", r.HTTP)
	shows(`queued runs \(12\) end with the last registrar`, "registrar", "check", "--registrar", r.HTTP)

	gateway := r.poolNode("sleep").prints(1, `(http://127\.0\.0\.1:\d+)`)[1]
	r.awaitSeries(metric + "10")
	const row = `(?m)^s +10 +10 +0 +2 +\w+ ago +1\b`
	shows(row, "node", "queue", "--join", r.NATS)
	shows(row, "node", "queue", "--gateway", gateway)
	shows(`queue +s: 10 waiting`, "registrar", "status", "--registrar", r.HTTP)
}

// Prometheus often reaches no node.
func TestMetrics_ofARegistrarTellFailedRuns(t *testing.T) {
	t.Parallel()
	r := serveWith(t, emptyState(t), bin, "--queue-for", "s")
	start(t, nil, "node", "run", "--join", r.NATS, "--name", "b", "--pool", "s=test")
	n := r.join("client")
	awaitDispatcher(t, n)
	const ended = `tandem_runs_ended_total{function="run",machine="b",outcome=%q,tandem_pool="s"} %d`
	for range 3 {
		succeed(t, queueProgram(soon(t), n, "")) // The program fails for an empty text.
	}
	r.awaitSeries(`tandem_function_failing{function="run",tandem_pool="s"} 1`)
	succeed(t, queueProgram(soon(t), n, "text"))
	r.awaitSeries(`tandem_functions_failing 0`)
	r.awaitSeries(fmt.Sprintf(ended, "error", 3))
	r.awaitSeries(fmt.Sprintf(ended, "ok", 1))
}
