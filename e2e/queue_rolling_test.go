//go:build unix

package e2e_test

import (
	"context"
	"encoding/json"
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
	"github.com/tandem-actors/tandem/internal/testkit"
)

// An update is a cluster in which runs wait while its processes are replaced one by one.
type update struct {
	*queueCluster
	nodes   []*program
	empties bool // Registrars lose their state directories, as pods without volumes do.
}

func (u *update) startNode(i int) {
	u.Helper()
	u.nodes[i] = u.worker(bin, fmt.Sprint("w", i), gatePool, "--drain-grace", "1h")
}

// drain begins the drain of a node, and lets the job end that it has.
func (u *update) drain(i int) {
	u.Helper()
	u.nodes[i].signal(syscall.SIGTERM)
	u.nodes[i].prints(1, `"node draining"`)
	u.write(fmt.Sprint("go-w", i), "")
}

// renew starts a new node when the drained one has exited.
func (u *update) renew(i int) {
	u.Helper()
	if code := u.nodes[i].wait(); code != 0 {
		u.Errorf("the node w%d exits with %d", i, code)
	}
	u.check(os.Remove(u.path(fmt.Sprint("go-w", i))))
	u.startNode(i)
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
	u.startNode(old)
	for i := range old {
		u.drain(i)
	}
	u.replaceRegistrars()
	for _, p := range u.nodes[:old] {
		p.wait()
	}
}

func TestLongRolling_keepsQueuedRuns(t *testing.T) {
	testkit.Long(t)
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
			u := &update{queueCluster: newQueueCluster(t, bin, tt.registrars), nodes: make([]*program, tt.nodes)}
			for i := range u.nodes {
				u.startNode(i)
			}
			early, late := numbered("early", 3), numbered("late", 100)
			u.write("go", "")
			done := u.queue(bin, early, "gate")
			u.awaitCounts(done, counts{"ok": len(early)})
			u.check(os.Remove(u.path("go")))
			batch := u.queue(bin, late, "gate")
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

func TestLongRolling_runsEachAcceptedRunOnce(t *testing.T) {
	testkit.Long(t)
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
			u := &update{queueCluster: newQueueCluster(t, bin, tt.registrars), empties: tt.empties}
			u.worker(bin, "slow", gatePool)
			u.worker(bin, "quick", quickPool)
			_, firstURL := u.gateway(bin, "first")
			_, secondURL := u.gateway(bin, "second")
			waiting := numbered("waiting", 20)
			batch := u.queue(bin, waiting, "gate")
			stop := u.keepStarting(firstURL, secondURL)
			u.awaitBegun(30)
			for i := range u.registrars {
				if tt.atOnce {
					u.stopRegistrar(i)
					continue
				}
				u.replaceRegistrar(i)
				u.awaitBegun(len(u.logbook()) + 30)
				for _, r := range u.registrars { // Each gives whole lists.
					(&queueCluster{T: t, registrars: []*registrar{r}}).awaitCounts(batch, counts{"running": 1, "queued": 19})
				}
			}
			if tt.atOnce {
				u.serveAll(bin)
				u.awaitBegun(len(u.logbook()) + 30)
			}
			accepted := stop()
			for key, want := range accepted {
				if got, err := startQuick(soon(t), secondURL, key); got != want {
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
