//go:build linux

package e2e_test

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job/queue"
)

var (
	queueRuns      = flag.Int("queue.runs", 0, "compare a registrar that has so many waiting runs with one that has 10,000")
	queueDatabases = flag.String("queue.databases", "", "URLs of two empty databases for them, with a comma between")
)

// A backlogged registrar has runs in its queue.
type backlogged struct {
	*registrar
	args   []string
	client *cluster.Node
}

// serve starts the registrar with the limit that it would choose in the chart's container.
func (b *backlogged) serve(t *testing.T) {
	t.Helper()
	env := []string{fmt.Sprintf("GOMEMLIMIT=%dKiB", chartMemory/4*3)}
	b.registrar = &registrar{program: start(t, env, "registrar", append(serveArgs(b.args...), "-o", "json")...)}
	if err := json.Unmarshal([]byte(b.prints(1, `^\{.*"gossip_addr".*`)[0]), b.registrar); err != nil {
		t.Fatal(err)
	}
	b.client = b.join("client")
	awaitDispatcher(t, b.client)
}

func (b *backlogged) add(ctx context.Context, i int64) error {
	return queueProgram(ctx, b.client, fmt.Sprintf("photos/2030/%08d.jpg", i))
}

// fill queues n runs, many at a time, so that they share their writes to disk.
func (b *backlogged) fill(n int) {
	var added atomic.Int64
	begun := time.Now()
	clients, ctx := errgroup.WithContext(b.t.Context())
	for range 256 {
		clients.Go(func() (err error) {
			for i := added.Add(1); i <= int64(n) && err == nil; i = added.Add(1) {
				err = b.add(ctx, i)
			}
			return err
		})
	}
	if err := clients.Wait(); err != nil {
		b.t.Fatalf("after about %d runs: %v", added.Load(), err)
	}
	b.t.Logf("%d runs are queued after %v", n, time.Since(begun).Round(time.Millisecond))
}

func (b *backlogged) waiting() int {
	status, err := queue.ClientOf(b.client.Internal(door.Key{}).Journal()).Status(b.t.Context())
	if err != nil {
		b.t.Fatal(err)
	}
	return status.Total().Waiting
}

// work has a new node take about n runs, and returns the time for each. That does not count the node's start.
func (b *backlogged) work(n int) time.Duration {
	await := func(most int) (int, time.Time) {
		for deadline := time.Now().Add(testTimeout); time.Now().Before(deadline); <-time.After(20 * time.Millisecond) {
			if left := b.waiting(); left <= most {
				return left, time.Now()
			}
		}
		b.t.Fatalf("more than %d runs still wait", most)
		return 0, time.Time{}
	}
	before := b.waiting()
	node := b.poolNode("true")
	defer node.stop(syscall.SIGTERM)
	first, begun := await(before - 1)
	last, ended := await(first - n)
	return ended.Sub(begun) / time.Duration(first-last)
}

func (b *backlogged) checkMemory(when string) {
	peak := b.status("VmHWM") // It counts the mapped pages of the file.
	b.t.Logf("%s: at most %d MiB resident; now %d MiB, and %d MiB of files", when, peak>>10, b.status("RssAnon")>>10, b.status("RssFile")>>10)
	if peak > chartMemory {
		b.t.Errorf("that is more than the chart's %d MiB", chartMemory>>10)
	}
}

// compareMedians measures both registrars in turns, so that the load of the machine affects them alike.
func compareMedians(t *testing.T, what string, both [2]*backlogged, rounds int, measure func(*backlogged) time.Duration) {
	t.Helper()
	var times [2][]time.Duration
	for range rounds {
		for i, b := range both {
			times[i] = append(times[i], measure(b))
		}
	}
	slices.Sort(times[0])
	slices.Sort(times[1])
	few, many := times[0][rounds/2], times[1][rounds/2]
	t.Logf("%s: %v, and with many runs %v: %.2f times; %s", what, few, many, float64(many)/float64(few), loadavg())
	if many > 2*few {
		t.Errorf("%s takes more than twice as long", what)
	}
}

func TestQueue_scales(t *testing.T) {
	if *queueRuns == 0 {
		t.Skip("takes minutes; give -queue.runs")
	}
	few := min(10_000, *queueRuns)
	databases := strings.Split(*queueDatabases, ",")
	if few < 500 || *queueDatabases != "" && len(databases) != 2 {
		t.Fatal("give 500 runs or more, and two databases or none")
	}
	var both [2]*backlogged
	for i, n := range []int{few, *queueRuns} {
		both[i] = &backlogged{args: []string{"--name", "filled", "--queue-for", "s", "--state-dir", t.TempDir()}}
		if *queueDatabases != "" {
			both[i].args = append(both[i].args, "--database", databases[i])
		}
		both[i].serve(t)
		both[i].fill(n)
	}
	compareMedians(t, "a start, until it is accepted", both, few/20, func(b *backlogged) time.Duration {
		begun := time.Now()
		if err := b.add(t.Context(), 0); err != nil {
			t.Fatal(err)
		}
		return time.Since(begun)
	})
	compareMedians(t, "a run on a node with two workers", both, 3, func(b *backlogged) time.Duration { return b.work(few / 20) })
	both[0].checkMemory("with few runs")

	large := both[1]
	large.checkMemory("with many runs")
	before := large.waiting()
	large.stop(syscall.SIGKILL)
	begun := time.Now()
	large.serve(t)
	t.Logf("after a kill, the registrar serves the queue again in %v", time.Since(begun).Round(time.Millisecond))
	if after := large.waiting(); after < before {
		t.Errorf("%d runs wait, and before the kill %d", after, before)
	}
	large.checkMemory("after the kill")
}
