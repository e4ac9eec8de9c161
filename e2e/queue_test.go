//go:build unix

package e2e_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// The only node of a pool ends in three ways. Each costs at most the run that it has begun.
func TestQueue_outlastsTheNodesOfItsPool(t *testing.T) {
	t.Parallel()
	c, jobs := newQueueCluster(t, bin, 1), numbered("job", 6)
	node := c.worker(bin, "crashed", gatePool, "--state-dir", c.path("machine"))
	batch := c.queue(bin, jobs, "gate", "--at-most-once")
	c.awaitBegun(1)
	node.stop(syscall.SIGKILL)

	node = c.worker(bin, "stopped", gatePool, "--drain-grace", "1h", "--state-dir", c.path("machine"))
	node.prints(1, "settled the runs of an earlier node") // Otherwise that is left to the next node with this directory.
	c.awaitBegun(2)
	if out, errOut, code := run(t, nil, "registrar", "drain", "--node", "stopped", "--grace", "0", "--registrar", c.registrars[0].HTTP); code != 0 {
		t.Fatalf("registrar drain exits with %d: %s%s", code, out, errOut)
	}

	node = c.worker(bin, "drained", gatePool, "--drain-grace", "1h")
	c.awaitBegun(3)
	node.signal(syscall.SIGTERM)
	node.prints(1, `"node draining"`)
	c.write("go", "")
	if code := node.wait(); code != 0 { // It does not wait for another node.
		t.Errorf("the drained node exits with %d", code)
	}
	c.awaitCounts(batch, counts{"lost": 1, "canceled": 1, "ok": 1, "queued": 3})

	c.worker(bin, "last", gatePool)
	c.awaitCounts(batch, counts{"lost": 1, "canceled": 1, "ok": 4})
	c.wantOnce(jobs)
}

// notingWorker notes the argument of each job in the logbook. It loads until the file loaded exists. A job whose argument
// begins with wait ends when a file of that name exists. The job crash kills the process whose id is in the file crash.
const notingWorker = `import os, time, worker
def wait_for(name: str) -> None:
    while not os.path.exists(name) or not os.path.getsize(name):
        time.sleep(0.02)
def run(job: worker.Job, arg: str) -> None:
    with open("logbook", "a") as logbook:
        logbook.write(arg + "\n")
    if arg.startswith(("wait", "crash")):
        wait_for(arg)
    if arg == "crash":
        os.kill(int(open(arg).read()), 9)
wait_for("loaded")
worker.serve(run)
`

// notingPool returns the settings of a node whose pool note runs notingWorker.
func (c *queueCluster) notingPool(workers int) string {
	c.Helper()
	return fmt.Sprintf("pools: {note: {%s, workers: %d, start_timeout: 5m}}", c.writeWorker(notingWorker), workers)
}

// queueNotes queues jobs for notingPool.
func (c *queueCluster) queueNotes(jobs []string, flags ...string) string {
	c.Helper()
	return c.queue(bin, jobs, append([]string{"note/run", "--json", `"{}"`}, flags...)...)
}

func TestQueue_acceptsRunsWhileThePoolLoads(t *testing.T) {
	t.Parallel()
	c, jobs := newQueueCluster(t, bin, 1), numbered("job", 2)
	c.launchNode(bin, "loading", c.notingPool(1))
	testkit.Eventually(t, "the name of the pool", func() bool { return c.status("note").Actor != "" })
	batch := c.queueNotes(jobs)
	c.awaitCounts(batch, counts{"queued": 2})
	if _, errOut, code := c.try(bin, "exec", "-d", "--queue", "misspelled"); code == 0 || !strings.Contains(errOut, "misspelled") {
		t.Errorf("a run for an unknown name exits with %d: %s", code, errOut)
	}
	c.write("loaded", "y")
	c.awaitCounts(batch, counts{"ok": 2})
	c.wantOnce(jobs)
}

// After many short jobs, a pool prefetches direct jobs. It must not do so with queued runs.
func TestQueue_keepsNoRunBehindALongOne(t *testing.T) {
	t.Parallel()
	c := newQueueCluster(t, bin, 1)
	c.write("loaded", "y")
	settings := c.notingPool(1)
	c.worker(bin, "a", settings)
	c.worker(bin, "b", settings)
	// Both workers are busy before the rest is queued, because runs may overtake one that is on its way to a worker.
	first := []string{"wait-a", "wait-b"}
	c.awaitCounts(c.queueNotes(first), counts{"running": 2})
	jobs := slices.Concat(numbered("before", 60), []string{"wait-long"}, numbered("after", 10))
	batch := c.queueNotes(jobs)
	c.awaitCounts(batch, counts{"queued": len(jobs)})
	c.write("wait-a", "y")
	c.write("wait-b", "y")
	c.awaitCounts(batch, counts{"running": 1, "ok": len(jobs) - 1})
	c.awaitBegun(len(first) + len(jobs))
	c.wantOnce(slices.Concat(first, jobs))
}

// A backup has all that the store has. Only a run that cannot start again can do without its request.
func TestLongQueue_forgetsPrivateRequestsWhenRunsBegin(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	withEachStore(t, func(t *testing.T, flags ...string) {
		c := newQueueCluster(t, bin, 1, flags...)
		c.worker(bin, "work", gatePool+"    history: false\n    accept: {env: [SECRET]}\n")
		for _, name := range []string{"first", "second"} {
			c.node(bin, "exec", "-d", "--queue", "--at-most-once", "-e", "SECRET=variable-of-"+name, "gate", "--", "argument-of-"+name)
		}
		c.awaitBegun(1)
		awaitStored := func(want ...string) {
			t.Helper()
			askUntil(t, fmt.Sprint("a store with only ", want), func() bool {
				backup, _, code := run(t, nil, "registrar", "backup", "-", "--registrar", c.registrars[0].HTTP)
				texts := []string{"argument-of-first", "variable-of-first", "argument-of-second", "variable-of-second"}
				return code == 0 && slices.Equal(want, slices.DeleteFunc(texts, func(text string) bool { return !strings.Contains(backup, text) }))
			})
		}
		awaitStored("argument-of-second", "variable-of-second")
		c.write("go", "")
		c.awaitEmpty("gate")
		awaitStored()
	})
}

// Neither owner ever runs out of jobs, so the pool changes between them only if they take turns.
func TestQueue_takesTurnsWithDirectJobs(t *testing.T) {
	t.Parallel()
	c := newQueueCluster(t, bin, 1)
	const settings = `pools: {step: {command: [sh, -c, 'echo $1 >>logbook; until [ -e "go-$(wc -l <logbook | tr -d " ")" ]; do sleep 0.05; done', sh], dir: ., protocol: lines, workers: 1}}`
	url := c.worker(bin, "work", settings, "--http", anyPort).prints(1, `"url":"(http://[^"]+)"`)[1]
	testkit.Eventually(t, "a ready gateway", func() bool { return isReady(url) })
	const queued = 40
	c.queue(bin, numbered("queued", queued), "step", "--as", "alice")
	var clients sync.WaitGroup
	defer clients.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	for range 3 {
		clients.Go(func() {
			for ctx.Err() == nil {
				callStep(ctx, t, url)
			}
		})
	}
	for step, changes := 1, 0; changes < 6; step++ {
		if step == queued {
			t.Fatalf("the jobs have begun in this order: %v", c.logbook())
		}
		c.awaitBegun(step)
		if begun := c.logbook(); step > 1 && begun[step-1][0] != begun[step-2][0] {
			changes++
		}
		c.write(fmt.Sprint("go-", step), "")
	}
}

// callStep runs a direct job of the pool step to its end.
func callStep(ctx context.Context, t *testing.T, url string) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url+"/v1/actors/step/run", strings.NewReader(`{"args": ["direct"]}`))
	if err != nil {
		t.Error(err)
		return
	}
	if resp, err := http.DefaultClient.Do(req); err == nil { // The logbook shows whether the jobs run.
		_, _ = io.Copy(io.Discard, resp.Body)
		_ = resp.Body.Close()
	}
}

func TestLongQueue_givesAFailingNodeFewRuns(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	const total = 300
	c := newQueueCluster(t, bin, 1)
	c.worker(bin, "sound", gatePool)
	batch := c.queue(bin, numbered("job", total), "gate")
	c.awaitBegun(1)
	c.worker(bin, "broken", "pools: {gate: {command: [sh, -c, 'exit 1'], protocol: lines, workers: 1}}")
	testkit.Eventually(t, "the first failures", func() bool { return len(c.runs("state=error")) >= 5 })
	c.write("go", "")
	c.awaitEmpty("gate")
	got := c.count(batch)
	t.Logf("the runs are %v", got)
	if got["error"] > total/10 || got["ok"]+got["error"] != total {
		t.Errorf("the runs are %v", got)
	}
	if got := c.status("gate").Failing; !slices.Equal(got, []string{"broken"}) {
		t.Errorf("these nodes are failing: %q", got)
	}
}

// A job kills its node while the other workers do empty jobs as fast as they get them.
func TestLongQueue_losesOneRunForEachWorkerAtMost(t *testing.T) {
	times := testkit.Long(t)
	t.Parallel()
	withEachStore(t, func(t *testing.T, flags ...string) {
		const workers = 4
		c := newQueueCluster(t, bin, 1, append(flags, "--queue-for", "note")...)
		jobs := slices.Concat(numbered("before", 150*times), []string{"crash"}, numbered("after", 100))
		batch, settings := c.queueNotes(jobs, "--at-most-once"), c.notingPool(workers)
		node := c.launchNode(bin, "first", settings, "--state-dir", c.path("machine"))
		c.write("crash", strconv.Itoa(node.cmd.Process.Pid))
		c.write("loaded", "y")
		testkit.Receive(t, "the crash", node.done)
		c.worker(bin, "second", settings, "--state-dir", c.path("machine"))
		c.awaitEmpty("note")
		got, begun := c.count(batch), c.logbook()
		t.Logf("the runs are %v, and %d have begun", got, len(begun))
		if got["lost"] == 0 || got["lost"] > workers || got["ok"]+got["lost"] != len(jobs) || len(begun) <= got["ok"] {
			t.Errorf("the runs are %v, and %d have begun", got, len(begun))
		}
		slices.Sort(begun)
		if len(slices.Compact(slices.Clone(begun))) < len(begun) {
			t.Errorf("a job has begun twice: %v", begun)
		}
	})
}

// With TIMES=50, there are 10,000 runs.
func TestLongQueue_outlastsAllRegistrarsWithoutANode(t *testing.T) {
	total := 200 * testkit.Long(t)
	t.Parallel()
	withEachStore(t, func(t *testing.T, flags ...string) {
		c := newQueueCluster(t, bin, 3, append(flags, "--queue-for", "gate")...)
		c.status("gate")
		began := time.Now()
		c.write("list", strings.Join(numbered("job", total), "\n"))
		for tries := 1; ; tries++ { // A busy machine may change the dispatcher. The same command then queues what is missing.
			_, errOut, code := c.try(bin, "exec", "-d", "--each", c.path("list"), "--results", c.path("results"), "gate")
			if code == 0 {
				break
			}
			t.Logf("node exec exits with %d: %s", code, errOut)
			if tries == 3 {
				t.FailNow()
			}
		}
		t.Logf("%d runs were queued in %v", total, time.Since(began).Round(time.Millisecond))
		for _, r := range c.registrars {
			r.signal(syscall.SIGKILL)
		}
		for _, r := range c.registrars {
			r.wait()
		}

		began = time.Now()
		c.serveAll(bin)
		ready := time.Now()
		c.worker(bin, "first", gatePool)
		joined := time.Now()
		c.awaitBegun(1)
		t.Logf("the registrars were ready after %v; the node has joined %v later, and begun a run %v after that",
			ready.Sub(began).Round(time.Millisecond), joined.Sub(ready).Round(time.Millisecond), time.Since(joined).Round(time.Millisecond))
		if q, listed := c.status("gate"), len(c.runs("")); q.Ready != total-1 || q.Running != 1 || listed != total {
			t.Errorf("the queue is %+v, and %d runs are listed; want %d, of which one is running", q, listed, total)
		}
	})
}
