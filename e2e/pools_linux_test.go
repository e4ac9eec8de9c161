package e2e_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// awaitPool waits until the first registrar describes a pool as holds wants.
func (c *queueCluster) awaitPool(name string, holds func(p *httpapi.NamedPool) bool) (p httpapi.NamedPool) {
	c.Helper()
	testkit.Retry(c.T, func() error {
		var list httpapi.Pools
		err := exchange(soon(c.T), "GET", c.registrars[0].HTTP+"/v1/pools?history=true&name="+name, "", &list)
		if err != nil || len(list.Pools) != 1 || list.QueueError != "" || !holds(&list.Pools[0]) {
			text, _ := json.Marshal(list)
			return fmt.Errorf("the pools are %s, %v", text, err)
		}
		p = list.Pools[0]
		return nil
	})
	return p
}

// waitedSince reports whether the oldest job of p has waited at least for a second, and not since before then.
func waitedSince(p *httpapi.NamedPool, then time.Time) bool {
	return p.WaitSeconds != nil && *p.WaitSeconds >= 1 && *p.WaitSeconds <= time.Since(then).Seconds()
}

func TestLongPoolList_countEachWaitingJobAndRunOnce(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	c := newQueueCluster(t, bin, 1)
	c.worker(bin, "a", gatePool)
	c.worker(bin, "b", gatePool)
	_, gateway := c.gateway(bin, "g")
	run := c.node(bin, "exec", "-d", "gate", "--", "run")
	c.startCommand(bin, "exec", "gate", "--", "job")
	// The busy pool may count the job for a moment after the other one has taken it.
	p := c.awaitPool("gate", func(p *httpapi.NamedPool) bool {
		return len(p.Jobs) == 2 && p.Jobs[1].MemoryBytes > 0 && p.Waiting == 0
	})
	if first, second := p.Jobs[0], p.Jobs[1]; !first.Run || !strings.HasSuffix(first.Job.String(), run) || second.Run || first.Node == second.Node {
		t.Errorf("the jobs are %+v, want the run %s and a job", p.Jobs, run)
	}
	if p.Running != 2 || p.Workers != 2 || len(p.Nodes) != 2 || *p.WaitSeconds != 0 {
		t.Errorf("with two jobs: %+v", p)
	}

	begun := time.Now()
	c.write("three", "1\n2\n3\n")
	c.startCommand(bin, "exec", "--each", c.path("three"), "gate", "--", "{}")
	c.startCommand(bin, "exec", "--gateway", gateway, "gate", "--", "through the gateway")
	c.awaitPool("gate", func(p *httpapi.NamedPool) bool { return p.Waiting == 4 && waitedSince(p, begun) })
	c.queue(bin, numbered("queued", 5), "gate", "--", "{}")
	// Meanwhile, each node has a place in its pool for the queued runs.
	c.awaitPool("gate", func(p *httpapi.NamedPool) bool {
		return p.Waiting == 9 && p.Queue.Waiting == 5 && time.Since(p.Queue.Oldest) > 3*time.Second && waitedSince(p, begun) &&
			slices.ContainsFunc(p.History, func(s httpapi.PoolSample) bool { return s.Waiting == 9 && s.Running == 2 })
	})
	c.write("go", "")
	c.awaitPool("gate", func(p *httpapi.NamedPool) bool { return p.Waiting+p.Running+len(p.Jobs) == 0 && *p.WaitSeconds == 0 })
}

// hungryWorker has an endpoint that uses a second of processor time, and one whose child uses 0.3 s and keeps 64 MiB.
const hungryWorker = `import os, subprocess, sys, time, worker

CHILD = """
import time
memory = b"x" * (64 << 20)
while time.process_time() < 0.3: pass
time.sleep(1000)
"""

def burn(job: worker.Job, arg: None) -> None:
    while time.process_time() < 1: pass

def hold(job: worker.Job, arg: None) -> None:
    while not os.path.exists("go"): time.sleep(0.01)
    subprocess.run([sys.executable, "-S", "-c", CHILD])

worker.serve(burn, hold)
`

func TestPoolList_measureTheProcessesOfAJob(t *testing.T) {
	t.Parallel()
	for _, kind := range []struct{ settings, actor, name string }{
		{"workers: 1", "p", "p"},
		{"per_key: true", "entity:p:k", "kind:p"},
	} {
		t.Run(kind.name, func(t *testing.T) {
			t.Parallel()
			c := newQueueCluster(t, bin, 1)
			c.worker(bin, "a", fmt.Sprintf("pools: {p: {%s, %s}}", c.writeWorker(hungryWorker), kind.settings))
			c.node(bin, "exec", kind.actor+"/burn")
			c.startCommand(bin, "exec", kind.actor+"/hold")
			c.awaitPool(kind.name, func(p *httpapi.NamedPool) bool { return len(p.Jobs) == 1 && p.Jobs[0].CPUSeconds != nil })
			c.write("go", "")
			j := c.awaitPool(kind.name, func(p *httpapi.NamedPool) bool {
				return len(p.Jobs) == 1 && p.Jobs[0].CPUSeconds != nil && *p.Jobs[0].CPUSeconds >= 0.25 && p.Jobs[0].MemoryBytes >= 64<<20
			}).Jobs[0]
			if *j.CPUSeconds >= 1 || j.Endpoint != "hold" || j.Shared || j.Run {
				t.Errorf("got %+v with %v s, want a job without the time of the one before", j, *j.CPUSeconds)
			}
			begun := time.Now()
			c.startCommand(bin, "exec", kind.actor+"/burn")
			c.awaitPool(kind.name, func(p *httpapi.NamedPool) bool { return p.Waiting == 1 && p.Running == 1 && waitedSince(p, begun) })
		})
	}
}
