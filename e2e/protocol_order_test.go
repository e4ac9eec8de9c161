//go:build unix

package e2e_test

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
)

// These trials update in a wrong order.

const waitsForOthers = `waiting for the servers of another release to stop.*runs Tandem 0\.7\.0`

// newWrongUpdate returns the users and the machine of a cluster of the release in old, which has no servers yet.
func newWrongUpdate(t *testing.T, old string, serverFlags ...string) *stoppedUpdate {
	t.Helper()
	admin := newLoneTandem(t, "").withHome()
	u := &stoppedUpdate{queueCluster: &queueCluster{T: t, dir: t.TempDir()}, admin: admin, owner: admin.withHome(), serverFlags: serverFlags}
	u.write("node.yaml", gatePool)
	u.useRelease(old)
	return u
}

// queueJobs queues jobs at the gate, and returns their batch.
func (u *stoppedUpdate) queueJobs(jobs []string) string {
	u.Helper()
	u.write("list", strings.Join(jobs, "\n"))
	u.admin.eventually("actors", "wait", "gate")
	return u.admin.expect(0, ``, "exec", "-d", "--each", u.path("list"), "gate")
}

// updateMachine waits until h has refused the machine, and restarts that with today's release.
func (u *stoppedUpdate) updateMachine(h *serverHome) {
	u.Helper()
	h.server.prints(1, refusalOf("node gpu"))
	u.admin.await(`(?m)^gpu +(?i:absent|unknown) `, "machines")
	u.machine.signal(syscall.SIGTERM)
	u.machine.wait()
	u.startMachine("join")
}

// storeOf returns what the store of h has, unless servers change that by themselves.
func (u *stoppedUpdate) storeOf(h *serverHome) []byte {
	u.Helper()
	if len(u.serverFlags) > 0 {
		return []byte(pgtest.Exec(u.T, u.serverFlags[1], `SELECT version || ' ' || migration FROM tandem_meta`))
	}
	data, err := os.ReadFile(filepath.Join(h.state, "history.db"))
	u.check(err)
	return data
}

func TestLongProtocol_ofOneServerAfterTheOtherLosesNothing(t *testing.T) {
	old := earlierRelease(t)
	t.Parallel()
	withEachStore(t, func(t *testing.T, flags ...string) {
		u := newWrongUpdate(t, old, flags...)
		u.found()
		u.startMachine(u.printedBy("token", "join")...)
		jobs := numbered("job", 5)
		batch := u.queueJobs(jobs)
		u.awaitBegun(1)

		a, b := u.servers[0], u.servers[1]
		c := u.servers[2]
		c.server.stop(syscall.SIGTERM)
		before := u.storeOf(c)
		u.useRelease(bin)
		u.startServer(c, "server")
		c.server.prints(1, waitsForOthers)
		u.useRelease(old)
		u.admin.eventually("queue") // The others still serve.
		late := u.admin.eventually("exec", "-d", "--queue", "--unique=late", "gate", "--", "late")
		b.server.stop(syscall.SIGTERM)
		u.useRelease(bin)
		u.startServer(b, "server")
		b.server.prints(1, waitsForOthers)
		if !bytes.Equal(u.storeOf(c), before) {
			t.Error("a server that waits has changed its store")
		}

		a.server.stop(syscall.SIGTERM)
		u.write("go", "")
		u.startServer(a, "server")
		for _, h := range u.servers {
			h.server.prints(1, `^  dashboard `)
		}
		u.updateMachine(a)
		u.admin.eventually("wait", batch, late)
		u.wantOnce(append(jobs, "late"))
		u.admin.eventually("check")
	})
}

// The new registrar would be the second of two voters, and neither would have a majority.
func TestLongProtocol_registrarThatWaitsIsAliveAndHoldsUpNobody(t *testing.T) {
	old := earlierRelease(t)
	t.Parallel()
	withEachStore(t, func(t *testing.T, flags ...string) {
		c := newQueueCluster(t, old, 1, flags...)
		c.worker(old, "a", gatePool)
		addr := testkit.FreeAddr(t)
		args := append([]string{"--name", "new", "--state-dir", c.path("new"), "--http", addr, "--nats", c.join}, flags...)
		if len(flags) == 0 { // Otherwise only the database knows the other one.
			args = append(args, "--join", c.registrars[0].Gossip)
		}
		c.write("go", "")
		c.awaitCounts(c.queue(old, []string{"before"}, "gate"), counts{journal.RunOK: 1})
		start(t, emptyState(t), "registrar", serveArgs(args...)...).prints(1, waitsForOthers)
		var health map[string]any
		if err := exchange(soon(t), "GET", "http://"+addr+"/livez", "", &health); err != nil || isReady("http://"+addr) {
			t.Errorf("it is ready, or not alive: %v", err)
		}
		jobs := numbered("job", 5)
		c.awaitCounts(c.queue(old, jobs, "gate"), counts{journal.RunOK: len(jobs)})
		c.wantOnce(append(jobs, "before"))
	})
}

func TestLongProtocol_newCopiesWaitForThoseOfTheLastRelease(t *testing.T) {
	old := earlierRelease(t)
	t.Parallel()
	u := newWrongUpdate(t, old, "--database", pgtest.URL(t))
	const secret = "TANDEM_SECRET=5f1c09be7a3d48e2b6c0917fd4a85e23"
	startCopy := func(h *serverHome) *serverHome {
		h.env = append(h.env, secret)
		u.startServer(h, "server")
		return h
	}
	first, second := u.admin.newServerHome(), u.admin.newServerHome()
	first.ports = append(first.ports, "--nats-listen="+testkit.FreeAddr(t))
	startCopy(first).server.prints(1, `^  dashboard `)
	startCopy(second).server.prints(1, `^  dashboard `)
	u.admin.env = append(u.admin.env, secret)
	u.admin.eventually("login", first.addr)
	u.startMachine(u.printedBy("token", "join")...)
	jobs := numbered("job", 5)
	batch := u.queueJobs(jobs)
	u.awaitBegun(1)

	before := u.storeOf(first)
	u.useRelease(bin)
	added := startCopy(u.admin.newServerHome())
	added.server.prints(1, waitsForOthers)
	first.server.stop(syscall.SIGTERM)
	startCopy(first).server.prints(1, waitsForOthers)
	if !bytes.Equal(u.storeOf(first), before) {
		t.Error("a copy that waits has changed the tables")
	}

	second.server.stop(syscall.SIGTERM)
	u.write("go", "")
	for _, h := range []*serverHome{added, first} {
		h.server.prints(1, `^  dashboard `)
	}
	u.updateMachine(first)
	u.admin.eventually("wait", batch)
	u.wantOnce(jobs)
}

// threeGates has three workers.
var threeGates = strings.Replace(gatePool, "workers: 1", "workers: 3", 1)

func TestLongProtocol_ofTheOnlyServerKeepsTheWorkOfItsNodes(t *testing.T) {
	old := earlierRelease(t)
	t.Parallel()
	withEachStore(t, func(t *testing.T, flags ...string) {
		c := newQueueCluster(t, old, 1, flags...)
		state := []string{"--state-dir", c.path("a")}
		node := c.worker(old, "a", threeGates, state...)
		dead := c.worker(old, "dead", strings.NewReplacer("gate:", "other:", "[ -e go ]", "false").Replace(gatePool))
		queue := func(pool, job string, flags ...string) string {
			t.Helper()
			return c.node(old, slices.Concat([]string{"exec", "-d", "--queue"}, flags, []string{pool, "--", job})...)
		}
		lease := []string{"--lost-after=40s", "--retries=1"}
		ids := []string{queue("gate", "plain"), queue("gate", "leased", lease...), queue("gate", "limited", "--timeout=40s")}
		// When this run is lost, so would be those of the other node.
		doomed := queue("other", "doomed", "--lost-after=45s")
		c.awaitBegun(4)
		ids = append(ids, queue("gate", "waiting"))

		c.registrars[0].stop(syscall.SIGTERM)
		dead.killWithOrphans()
		c.write("go-a", "")
		c.serveAll(bin)
		c.awaitRefusal("node a")
		states := func() map[string]string {
			all := make(map[string]string)
			for _, r := range c.runs("") {
				all[r.ID.String()] = r.State
			}
			return all
		}
		askUntil(t, "the loss of the run on the dead node", func() bool { return states()[doomed] == journal.RunLost })
		now := states()
		for i, want := range []string{journal.RunUnknown, journal.RunUnknown, journal.RunUnknown, journal.RunQueued} {
			if now[ids[i]] != want {
				t.Errorf("run %d is %s, want %s", i, now[ids[i]], want)
			}
		}
		if lines := linesWith(c.registrars[0].printed(), "node a runs"); len(lines) != 1 {
			t.Errorf("want one refusal in the log, got %q", lines)
		}

		node.stop(syscall.SIGTERM)
		c.worker(bin, "a", threeGates, state...)
		c.node(bin, append([]string{"wait"}, ids...)...)
		c.wantOnce([]string{"plain", "leased", "limited", "doomed", "waiting"})
	})
}
