//go:build unix

package e2e_test

import (
	"flag"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/testkit"
)

var refuseFrom = flag.String("refuse.from", "", "directory with the commands of the release 307a7d8f, for TestLongTooOld")

// refusedRelease returns the directory with the commands of a release that is too old for this one.
func refusedRelease(t *testing.T) string {
	t.Helper()
	testkit.Long(t)
	if *refuseFrom == "" {
		t.Skip("needs the commands of the release 307a7d8f: name their directory with -refuse.from")
	}
	return *refuseFrom
}

// awaitRefusal waits until registrar check fails for that process.
func (c *queueCluster) awaitRefusal(process string) {
	c.Helper()
	askUntil(c.T, "a check that names "+process, func() bool {
		out, _, code := run(c.T, nil, "registrar", "check", "--registrar", c.registrars[0].HTTP)
		return code == 1 && strings.Contains(out, release.TooOld(process).Error())
	})
}

func TestLongTooOld_clusterGetsNoNewProcess(t *testing.T) {
	t.Parallel()
	old := refusedRelease(t)
	c := newQueueCluster(t, old, 3)
	c.worker(old, "a", gatePool)
	jobs := numbered("job", 3)
	batch := c.queue(old, jobs, "gate")
	c.registrars[2].stop(syscall.SIGTERM)
	before, err := os.ReadFile(c.path("r2/history.db"))
	c.check(err)
	for _, args := range [][]string{append([]string{"registrar"}, serveArgs(c.args[2]...)...), {"node", "run"}, {"node", "exec", "gate", "--", "new"}} {
		if _, errOut, code := run(t, c.env(), args[0], args[1:]...); code != 1 || !strings.Contains(errOut, release.Upgrade) {
			t.Errorf("%q exits with %d: %s", args, code, errOut)
		}
	}
	if after, err := os.ReadFile(c.path("r2/history.db")); !slices.Equal(after, before) {
		t.Errorf("the new registrar has changed the history: %v", err)
	}
	c.awaitRefusal("registrar r0")
	c.serve(old, 2)
	c.write("go", "")
	c.awaitCounts(batch, counts{journal.RunOK: len(jobs)})
	c.wantOnce(jobs)
}

func TestLongTooOld_registrarDoesNotStopTheQueue(t *testing.T) {
	t.Parallel()
	old := refusedRelease(t)
	c := newQueueCluster(t, bin, 1)
	c.worker(bin, "a", gatePool)
	stray := serveFrom(t, old, "--name", "stray", "--join", c.registrars[0].Gossip)
	c.awaitRefusal("registrar stray at " + stray.Gossip)
	jobs := numbered("job", 5)
	batch := c.queue(bin, jobs, "gate")
	c.awaitBegun(1)
	id, _, _ := c.try(bin, "exec", "--queue", "gate", "--", "last")
	for range 10 { // Either registrar may answer.
		if _, errOut, code := c.try(bin, "logs", strings.TrimSpace(id)); code != 0 {
			t.Errorf("logs of a waiting run exits with %d: %s", code, errOut)
		}
	}
	if _, errOut, code := c.try(bin, "cancel", strings.TrimSpace(id)); code != 0 {
		t.Errorf("its cancel exits with %d: %s", code, errOut)
	}
	c.registrars[0].stop(syscall.SIGTERM)
	c.serveAll(bin)
	c.write("go", "")
	c.awaitCounts(batch, counts{journal.RunOK: len(jobs)})
	c.wantOnce(jobs)
}

func TestLongTooOld_nodeFinishesItsRunsAndExits(t *testing.T) {
	t.Parallel()
	old := refusedRelease(t)
	c := newQueueCluster(t, old, 1)
	node := c.worker(old, "a", gatePool, "--drain-grace", "0")
	jobs := numbered("job", 3)
	batch := c.queue(old, jobs, "gate")
	c.awaitBegun(1)
	c.registrars[0].stop(syscall.SIGTERM)
	c.serveAll(bin)
	c.awaitRefusal("node a")
	node.prints(1, release.TooOld("node a").Error())
	c.write("go", "")
	c.worker(bin, "b", gatePool) // It takes the runs that still wait.
	c.awaitCounts(batch, counts{journal.RunOK: len(jobs)})
	c.wantOnce(jobs)
	node.wait()
}

// Only nodes ask a command for its version. The queue gets the same request as from the previous release, and takes it.
func TestLongTooOld_commandStartsNoRunAtANode(t *testing.T) {
	t.Parallel()
	old := refusedRelease(t)
	c := newQueueCluster(t, bin, 1)
	c.worker(bin, "a", gatePool)
	_, errOut, code := c.try(old, "exec", "--detach", "--as", "alice", "gate", "--", "job")
	if code == 0 || !strings.Contains(errOut, release.TooOld("alice").Error()) {
		t.Errorf("exec --detach exits with %d: %s", code, errOut)
	}
	if runs := c.runs(""); len(runs) > 0 {
		t.Errorf("got the runs %v, want none", runs)
	}
}
