//go:build unix

package e2e_test

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/testkit"
)

var updateFrom = flag.String("update.from", "", "directory with the commands of the release 56c698a7, for TestLongUpdate")

// earlierRelease returns the directory with the commands of the previous release.
func earlierRelease(t *testing.T) string {
	t.Helper()
	testkit.Long(t)
	if *updateFrom == "" {
		t.Skip("needs the commands of the release 56c698a7: name their directory with -update.from")
	}
	return *updateFrom
}

// An update is a cluster of an earlier release in which runs wait.
type update struct {
	*queueCluster
	nodes   []*program
	empties bool // Registrars lose their state directories, as pods without volumes do.
}

func (u *update) startNode(from string, i int) {
	u.Helper()
	u.nodes[i] = u.worker(from, fmt.Sprint("w", i), gatePool, "--drain-grace", "1h")
}

// drain begins the drain of a node, and lets the job end that it has.
func (u *update) drain(i int) {
	u.Helper()
	u.nodes[i].signal(syscall.SIGTERM)
	u.nodes[i].prints(1, `"node draining"`)
	u.write(fmt.Sprint("go-w", i), "")
}

// renew starts a node of this release when the drained one has exited.
func (u *update) renew(i int) {
	u.Helper()
	if code := u.nodes[i].wait(); code != 0 {
		u.Errorf("the node w%d exits with %d", i, code)
	}
	u.check(os.Remove(u.path(fmt.Sprint("go-w", i))))
	u.startNode(bin, i)
}

func (u *update) replaceRegistrar(i int) {
	u.Helper()
	u.stopRegistrar(i)
	u.serve(bin, i)
	u.awaitRegistrars()
}

func (u *update) stopRegistrar(i int) {
	u.Helper()
	if code := u.registrars[i].stop(syscall.SIGTERM); code != 0 {
		u.Errorf("the registrar r%d exits with %d", i, code)
	}
	if u.empties {
		u.check(os.RemoveAll(u.path(fmt.Sprint("r", i))))
	}
}

func (u *update) replaceRegistrars() {
	u.Helper()
	for i := range u.registrars {
		u.replaceRegistrar(i)
	}
}

// inTheOrderOfTheManual replaces the registrars, and then the nodes.
func (u *update) inTheOrderOfTheManual() {
	u.replaceRegistrars()
	for i := range u.nodes {
		u.drain(i)
		u.renew(i)
	}
}

// asAStatefulSet replaces a node and a registrar at a time.
func (u *update) asAStatefulSet() {
	for i := range u.nodes {
		u.drain(i)
		u.replaceRegistrar(i)
		u.renew(i)
	}
}

// asADeployment starts a new node and drains all old ones while the registrars are replaced.
func (u *update) asADeployment() {
	old := len(u.nodes)
	u.nodes = append(u.nodes, nil)
	u.startNode(bin, old)
	for i := range old {
		u.drain(i)
	}
	u.replaceRegistrars()
	for _, p := range u.nodes[:old] {
		p.wait()
	}
}

func TestLongUpdate_keepsQueuedRuns(t *testing.T) {
	old := earlierRelease(t)
	t.Parallel()
	for _, tt := range []struct {
		name              string
		registrars, nodes int
		replace           func(*update)
	}{
		{"in the order of the manual", 3, 2, (*update).inTheOrderOfTheManual},
		{"with one node", 1, 1, (*update).inTheOrderOfTheManual},
		{"as a StatefulSet", 3, 3, (*update).asAStatefulSet},
		{"as a Deployment", 3, 2, (*update).asADeployment},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			u := &update{queueCluster: newQueueCluster(t, old, tt.registrars), nodes: make([]*program, tt.nodes)}
			for i := range u.nodes {
				u.startNode(old, i)
			}
			early, late := numbered("early", 3), numbered("late", 100)
			u.write("go", "")
			done := u.queue(old, early, "gate")
			u.awaitCounts(done, counts{"ok": len(early)})
			u.check(os.Remove(u.path("go")))
			batch := u.queue(old, late, "gate")
			u.awaitBegun(len(early) + tt.nodes)

			tt.replace(u)
			testkit.Retry(t, func() error {
				if listed, stored := u.count(batch)["queued"], u.status("gate").Waiting; listed == 0 || stored != listed {
					return fmt.Errorf("%d runs wait, and the registrars have %d of them", listed, stored)
				}
				return nil
			})
			u.write("go", "")
			u.awaitCounts(batch, counts{"ok": len(late)})
			u.wantOnce(slices.Concat(early, late))
			u.awaitCounts(done, counts{"ok": len(early)})
			for _, r := range u.runs("batch=" + done) {
				if out := u.node(bin, "attach", r.ID.String()); !strings.HasPrefix(out, "result of early") {
					t.Errorf("a run from before the update has the output %q", out)
				}
			}
			for _, r := range u.registrars {
				u.check(exchange(soon(t), "GET", r.HTTP+"/healthz", ""))
			}
		})
	}
}

// quickPool notes the argument of each job in the logbook.
const quickPool = `pools: {quick: {command: [sh, -c, 'echo $1 >>logbook', sh], dir: ., protocol: lines, workers: 2}}`

// startQuick starts a job of quickPool whose argument is its key. Only one whose key ends with 0 is not queued.
func startQuick(ctx context.Context, url, key string) (id identity.UUID, err error) {
	r, err := http.NewRequestWithContext(ctx, "POST", url+"/v1/exec/quick", strings.NewReader(fmt.Sprintf(`{"args":[%q]}`, key)))
	if err != nil {
		return id, err
	}
	r.Header.Set("Idempotency-Key", key)
	if strings.HasSuffix(key, "0") {
		r.Header.Set("Prefer", "respond-async")
	} else {
		r.Header.Set("X-Tandem-Queue", "true")
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return id, err
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(resp.Body)
	var run struct{ ID identity.UUID }
	if resp.StatusCode >= 300 || json.Unmarshal(text, &run) != nil {
		return id, fmt.Errorf("start %s: %d %s", key, resp.StatusCode, text)
	}
	return run.ID, nil
}

// keepStarting starts jobs at each gateway until stop is called. That returns the runs that were accepted, by their keys.
func (u *update) keepStarting(urls ...string) (stop func() map[string]identity.UUID) {
	ctx, cancel := context.WithCancel(u.Context())
	var mu sync.Mutex // Guards accepted.
	accepted := make(map[string]identity.UUID)
	var clients sync.WaitGroup
	for client, url := range urls {
		clients.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				<-time.After(30 * time.Millisecond)
				key := fmt.Sprint("key", client, "-", i)
				id, err := startQuick(u.Context(), url, key)
				if err != nil {
					u.Log(err)
					continue
				}
				mu.Lock()
				accepted[key] = id
				mu.Unlock()
			}
		})
	}
	u.Cleanup(clients.Wait)
	return func() map[string]identity.UUID {
		cancel()
		clients.Wait()
		return accepted
	}
}

func TestLongUpdate_runsEachAcceptedRunOnce(t *testing.T) {
	old := earlierRelease(t)
	t.Parallel()
	for name, tt := range map[string]struct {
		registrars      int
		empties, atOnce bool
	}{
		"one":                   {registrars: 1},
		"three":                 {registrars: 3},
		"three without volumes": {registrars: 3, empties: true},
		"three at once":         {registrars: 3, atOnce: true},
		"five without volumes":  {registrars: 5, empties: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			u := &update{queueCluster: newQueueCluster(t, old, tt.registrars), empties: tt.empties}
			u.worker(old, "slow", gatePool)
			u.worker(old, "quick", quickPool)
			_, oldURL := u.gateway(old, "old")
			_, newURL := u.gateway(bin, "new")
			waiting := numbered("waiting", 20)
			batch := u.queue(old, waiting, "gate")
			stop := u.keepStarting(oldURL, newURL)
			u.awaitBegun(30)
			for i := range u.registrars {
				if tt.atOnce {
					u.stopRegistrar(i)
					continue
				}
				u.replaceRegistrar(i)
				u.awaitBegun(len(u.logbook()) + 30)
				for _, r := range u.registrars { // Both releases give whole lists.
					(&queueCluster{T: t, registrars: []*registrar{r}}).awaitCounts(batch, counts{"running": 1, "queued": 19})
				}
			}
			if tt.atOnce {
				u.serveAll(bin)
				u.awaitBegun(len(u.logbook()) + 30)
			}
			accepted := stop()
			for key, want := range accepted {
				if got, err := startQuick(soon(t), newURL, key); got != want {
					t.Errorf("a repeat of %s gets run %v, %v; want %v", key, got, err, want)
				}
			}
			u.write("go", "")
			u.awaitCounts(batch, counts{"ok": len(waiting)})
			u.awaitEmpty("quick")
			// A start that has failed may have run, too.
			all := slices.Concat(waiting, slices.Collect(maps.Keys(accepted)), u.logbook())
			u.wantOnce(slices.Compact(slices.Sorted(slices.Values(all))))
			t.Logf("%d starts were accepted", len(accepted))
		})
	}
}

func TestLongUpdate_keepsWaitingRunsInARollback(t *testing.T) {
	old := earlierRelease(t)
	t.Parallel()
	withEachStore(t, func(t *testing.T, flags ...string) {
		u := &update{queueCluster: newQueueCluster(t, bin, 3, flags...)}
		u.worker(old, "work", gatePool)
		jobs := numbered("job", 10)
		batch := u.queue(old, jobs, "gate")
		u.awaitCounts(batch, counts{"running": 1, "queued": 9})
		for i := range u.registrars {
			u.stopRegistrar(i)
			u.serve(old, i)
			u.awaitRegistrars()
			(&queueCluster{T: t, registrars: u.registrars[i:]}).awaitCounts(batch, counts{"running": 1, "queued": 9})
		}
		if held := u.status("gate").Held; held != 0 {
			t.Errorf("%d runs are on hold, want none", held)
		}
		u.write("go", "")
		u.awaitCounts(batch, counts{"ok": len(jobs)})
		u.replaceRegistrars()
		u.awaitEmpty("gate")
		u.awaitCounts(batch, counts{"ok": len(jobs)})
		u.wantOnce(jobs)
	})
}

func TestLongUpdate_mixesReleases(t *testing.T) {
	old := earlierRelease(t)
	t.Parallel()
	for name, from := range map[string]struct{ registrar, node, gateway, command string }{
		"old joined command":         {bin, bin, "", old},
		"old gateway and command":    {bin, bin, old, old},
		"old gateway":                {bin, bin, old, bin},
		"old command at new gateway": {bin, bin, bin, old},
		"old node":                   {bin, old, "", bin},
		"old node and new gateway":   {bin, old, bin, bin},
		"old registrar":              {old, bin, "", bin},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newQueueCluster(t, from.registrar, 1)
			c.worker(from.node, "work", gatePool)
			var way []string
			if from.gateway != "" {
				_, url := c.gateway(from.gateway, "gate")
				way = []string{"--gateway", url}
			}
			c.useQueue(from.command, way)
		})
	}
}

// useQueue queues, lists, cancels, attaches to and waits for runs. way has the flags that lead a command to the cluster.
func (c *queueCluster) useQueue(from string, way []string) {
	with := func(args ...string) []string { return slices.Concat(args[:1], way, args[1:]) }
	queue := func(job string) string { return c.node(from, with("exec", "-d", "--queue", "gate", "--", job)...) }
	runsOf := func(id string) []journal.Run { // The id is that of a run or a batch.
		return slices.DeleteFunc(c.runs(""), func(r journal.Run) bool { return r.ID.String() != id && r.Batch.String() != id })
	}
	wantCanceled := func(id, reason string) {
		c.Helper()
		runs := runsOf(id)
		for _, r := range runs {
			if r.State != "canceled" || r.Reason != reason {
				c.Errorf("after a cancel %s, run %v is %s", reason, r.ID, r.Verdict())
			}
		}
		if len(runs) == 0 {
			c.Errorf("no run is listed for %s", id)
		}
	}
	first := queue("first")
	c.awaitBegun(1)
	single := queue("single")
	batch := c.queue(from, numbered("batch", 3), append(way, "gate")...)
	if got := strings.Fields(c.node(from, with("runs", "--state", "queued", "-o", "name")...)); len(got) != 4 || !slices.Contains(got, single) {
		c.Errorf("these runs are queued: %v, want %s and three more", got, single)
	}
	c.node(from, with("cancel", single, "--reason", "by id")...)
	wantCanceled(single, "by id")
	c.node(from, with("cancel", batch, "--reason", "by batch")...)
	wantCanceled(batch, "by batch")

	batch = c.queue(from, numbered("owner", 3), append(way, "gate")...)
	owner, _, _ := strings.Cut(runsOf(first)[0].By, "/")
	c.node(from, with("cancel", "--by", owner, "--reason", "by owner")...)
	wantCanceled(batch, "by owner")

	queue("second")
	c.awaitBegun(2)
	batch = c.queue(from, []string{"third"}, append(way, "gate")...)
	attach, wait := c.startCommand(from, with("attach", queue("last"))...), c.startCommand(from, with("wait", batch)...)
	c.node(from, with("runs")...) // Those two are likely to wait by the end of this.
	c.write("go", "")
	if code := attach.wait(); code != 0 || !slices.Contains(attach.printed(), "result of last") {
		c.Errorf("node attach exits with %d: %q", code, attach.printed())
	}
	if code := wait.wait(); code != 0 {
		c.Errorf("node wait exits with %d: %q", code, wait.printed())
	}
	c.wantOnce([]string{"first", "second", "third", "last"})
}
