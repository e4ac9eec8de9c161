//go:build unix

package e2e_test

import (
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// newDefaultCluster returns a cluster whose registrars have neither names nor storage, and have not started. Only
// their NATS addresses stay the same from one start to the next.
func newDefaultCluster(t *testing.T, registrars int) *queueCluster {
	t.Helper()
	c := &queueCluster{T: t, dir: t.TempDir(), registrars: make([]*registrar, registrars)}
	var brokers []string
	for range registrars {
		broker := testkit.FreeAddr(t)
		c.args = append(c.args, []string{"--nats-listen", broker, "--queue-for", "gate"})
		brokers = append(brokers, "nats://"+broker)
	}
	c.join = strings.Join(brokers, ",")
	return c
}

// serveAllWith starts the registrars, each of which joins the one before.
func (c *queueCluster) serveAllWith(env []string, flags ...string) {
	c.Helper()
	var join []string
	for i := range c.registrars {
		c.registrars[i] = serveWith(c.T, env, bin, slices.Concat(c.args[i], flags, join)...)
		join = []string{"--join", c.registrars[i].Gossip}
	}
	c.awaitRegistrars()
}

func (c *queueCluster) stopAll(sig syscall.Signal) {
	c.Helper()
	for _, r := range c.registrars {
		r.signal(sig)
	}
	for _, r := range c.registrars {
		r.wait()
	}
}

// keepsRunsOver checks that a running run and two waiting ones each run once, although event happens.
func (c *queueCluster) keepsRunsOver(event func()) {
	c.Helper()
	c.worker(bin, "w", gatePool)
	batch := c.queue(bin, numbered("job", 3), "gate", "--", "{}")
	c.awaitCounts(batch, counts{"running": 1, "queued": 2})
	event()
	c.write("go", "")
	c.awaitEmpty("gate")
	if logbook, err := os.ReadFile(c.path("logbook")); len(strings.Fields(string(logbook))) != 3 {
		c.Errorf("the jobs %q have run, want 3 (%v)", logbook, err)
	}
}

func TestRestart_withoutStorageKeepsRuns(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		registrars int
		home       string
		flags      []string
	}{
		"one":           {registrars: 1, home: t.TempDir()},
		"three at once": {registrars: 3, home: t.TempDir(), flags: []string{"--voters=3"}},
		"no home":       {registrars: 1},
		"unusable home": {registrars: 1, home: os.DevNull},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			env := []string{"XDG_STATE_HOME=", "HOME=" + tt.home, "TMPDIR=" + t.TempDir()}
			c := newDefaultCluster(t, tt.registrars)
			c.serveAllWith(env, tt.flags...)
			c.keepsRunsOver(func() {
				for _, sig := range []syscall.Signal{syscall.SIGKILL, syscall.SIGTERM} {
					c.stopAll(sig)
					c.serveAllWith(env, tt.flags...)
				}
			})
		})
	}
}

func TestRestart_withoutStorageAndFormerPeersServesTheQueue(t *testing.T) {
	t.Parallel()
	env := emptyState(t)
	c := newDefaultCluster(t, 2)
	c.serveAllWith(env, "--voters=2")
	c.status("gate")
	c.stopAll(syscall.SIGKILL)
	c.registrars = c.registrars[:1]
	c.serveAllWith(env)
	c.status("gate")
}

// As in an update of the chart, the handover server is told to stop while it holds the history.
func TestRestart_onAnEmptyDiskTakesOverRuns(t *testing.T) {
	t.Parallel()
	addr := testkit.FreeAddr(t)
	server := start(t, []string{"TANDEM_HANDOVER_SERVER=" + addr}, "registrar", serveArgs("--state-dir", t.TempDir())...)
	env := []string{"TANDEM_HANDOVER=" + addr}
	c := newDefaultCluster(t, 1)
	c.serveAllWith(env, "--state-dir", t.TempDir())
	c.keepsRunsOver(func() {
		c.stopAll(syscall.SIGTERM)
		server.signal(syscall.SIGTERM)
		c.serveAllWith(env, "--state-dir", t.TempDir())
	})
	if code := server.wait(); code != 0 {
		t.Errorf("the handover server exits with %d, want 0", code)
	}
}
