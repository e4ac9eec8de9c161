//go:build unix

package e2e_test

import (
	"encoding/json"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/tandem-actors/tandem/internal/testkit"
)

var updateFrom = flag.String("update.from", os.Getenv("TANDEM_TEST_RELEASE"), "`directory` with the commands of the last release, as .ci/release prints it")

// earlierRelease returns the directory with the commands of the last release.
func earlierRelease(t *testing.T) string {
	t.Helper()
	testkit.Long(t)
	if *updateFrom == "" {
		t.Skip("needs the commands of the last release: run make test-update, or name their directory with -update.from")
	}
	return *updateFrom
}

// lastRelease returns the commit of the last release.
func lastRelease(t *testing.T) string {
	t.Helper()
	script, err := os.ReadFile("../.ci/release")
	succeed(t, err)
	return string(regexp.MustCompile(`[0-9a-f]{40}`).Find(script))
}

// stoppedPools follow gatePool. A reminder notes its key in the logbook, and each tick adds a line to a file.
const stoppedPools = `  tick: {command: [sh, -c, 'echo >>ticks'], dir: ., protocol: lines}
  cart: {command: [python3, -S, -B, cart.py], dir: ., per_key: true}
`

const cartProgram = `import os
import worker

def expire(job: worker.Job, arg: object) -> None:
    with open("logbook", "a") as logbook:
        print(os.environ["TANDEM_KEY"], file=logbook)

worker.serve(expire)
`

// A stoppedUpdate is a cluster of three servers and a machine, which stops as a whole and goes on under today's release.
type stoppedUpdate struct {
	*queueCluster // Only for the files of the pools.
	admin, owner  *loneTandem
	servers       []*serverHome
	serverFlags   []string
	machine       *program
}

// useRelease replaces the command of all users and machines, as a package manager would.
func (u *stoppedUpdate) useRelease(commands string) {
	u.Helper()
	link := filepath.Join(u.admin.dir, "td")
	u.check(os.Remove(link))
	u.check(os.Symlink(absolute(u.T, filepath.Join(commands, "tandem")), link))
	u.write("worker.py", u.admin.expect(0, ``, "worker", "helper", "python"))
}

func (u *stoppedUpdate) startServer(h *serverHome, command ...string) {
	h.server = h.start(h.complete(append(command, u.serverFlags...)...)...)
}

// found starts the servers, and logs the admin in.
func (u *stoppedUpdate) found() {
	u.Helper()
	for i, name := range []string{"a", "b", "c"} {
		h := u.admin.newServerHome()
		h.ports = append(h.ports, "--name="+name, "--nats-listen="+testkit.FreeAddr(u.T))
		u.servers = append(u.servers, h)
		if i == 0 {
			u.startServer(h, "server")
			u.admin.eventually(strings.Fields(h.server.prints(1, `^  td (login \S+ --token \S+)$`)[1])...)
		} else {
			u.startServer(h, u.printedBy("token", "server")...)
		}
		h.server.prints(1, `^  dashboard `)
	}
	u.admin.eventually("check")
}

// printedBy returns the arguments of the command that the admin's command prints.
func (u *stoppedUpdate) printedBy(args ...string) []string {
	u.Helper()
	return slices.Clip(strings.Fields(u.admin.eventually(args...))[1:])
}

func (u *stoppedUpdate) startMachine(join ...string) {
	u.Helper()
	u.machine = awaitJoin(u.owner.start(append(join, "--name=gpu", "--config", u.path("node.yaml"))...))
}

// drainMachine lets the job end that the machine has.
func (u *stoppedUpdate) drainMachine() {
	u.Helper()
	u.machine.signal(syscall.SIGTERM)
	u.machine.prints(1, `"node draining"`)
	u.write("go", "")
	if code := u.machine.wait(); code != 0 {
		u.Errorf("the machine exits with %d", code)
	}
}

func (u *stoppedUpdate) stopServers() {
	u.Helper()
	for _, h := range u.servers {
		h.server.signal(syscall.SIGTERM)
	}
	for _, h := range u.servers {
		h.server.wait()
	}
}

// listed returns the fields of each line of a list, by the value of the field key.
func (u *stoppedUpdate) listed(key string, args ...string) map[any]map[string]any {
	u.Helper()
	all := make(map[any]map[string]any)
	for line := range strings.Lines(u.admin.eventually(append(args, "-o", "jsonl")...)) {
		var fields map[string]any
		u.check(json.Unmarshal([]byte(line), &fields))
		all[fields[key]] = fields
	}
	return all
}

// wantKept fails the test unless the items with these keys have each field that they had before, with the same value.
func (u *stoppedUpdate) wantKept(before, after map[any]map[string]any, keys ...string) {
	u.Helper()
	for _, key := range keys {
		if len(before[key]) == 0 {
			u.Errorf("the last release has not listed %s", key)
		}
		for field, want := range before[key] {
			if diff := cmp.Diff(want, after[key][field]); diff != "" {
				u.Errorf("%s has another %s (-before +after):\n%s", key, field, diff)
			}
		}
	}
}

// It follows "From 0.7.0" in docs/upgrades.md.
func TestLongUpdate_ofAStoppedClusterLosesNothing(t *testing.T) {
	old := earlierRelease(t)
	t.Parallel()
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("needs python3, for the entity that gets reminders")
	}
	withEachStore(t, func(t *testing.T, flags ...string) {
		admin := newLoneTandem(t, "").withHome()
		u := &stoppedUpdate{queueCluster: &queueCluster{T: t, dir: t.TempDir()}, admin: admin, owner: admin.withHome(), serverFlags: flags}
		u.write("node.yaml", gatePool+stoppedPools)
		u.write("cart.py", cartProgram)
		u.useRelease(old)
		u.found()
		join := u.printedBy("token", "join")
		u.startMachine(join...)
		outcast := admin.withHome()
		removed := awaitJoin(outcast.start(append(join, "--name=removed")...))
		admin.eventually("machines", "remove", "removed")
		removed.prints(1, `this machine was removed`)
		removed.wait()

		alice := admin.withHome()
		unused, revoked := u.printedBy("token", "login", "carol"), u.printedBy("token", "login", "bob")
		alice.eventually(u.printedBy("token", "login", "alice")...)
		admin.eventually("token", "revoke", "bob")
		queue := func(args ...string) string {
			t.Helper()
			return alice.expect(0, ``, append([]string{"exec", "-d", "--queue"}, args...)...)
		}
		admin.eventually("actors", "wait", "gate")
		u.write("go", "")
		finished := queue("gate", "--", "finished")
		alice.eventually("wait", finished, queue("entity:cart:early/expire", "--json=null"))
		u.check(os.Remove(u.path("go")))
		running := queue("gate", "--", "running")
		u.awaitBegun(3)
		jobs := numbered("waiting", 10)
		u.write("list", strings.Join(jobs, "\n"))
		batch := alice.expect(0, ``, "exec", "-d", "--each", u.path("list"), "gate")
		first := queue("gate", "--after", batch, "--", "first")
		second := queue("gate", "--after", first, "--", "second")
		unique := queue("gate", "--unique=once", "--", "unique")
		canceled := queue("gate", "--", "canceled")
		alice.expect(0, ``, "cancel", canceled, "--reason=a mistake")
		tomorrow, tomorrowsReminder := queue("gate", "--delay=24h", "--", "tomorrow"), queue("entity:cart:tomorrow/expire", "--delay=24h", "--json=null")
		alice.expect(0, ``, "schedule", "add", "often", "tick", "--cron=@every 1s")
		alice.expect(0, ``, "schedule", "add", "paused", "gate", "--cron=0 3 * * *", "--timezone=Europe/Berlin", "--", "by-hand")
		alice.expect(0, ``, "schedule", "pause", "paused")

		backup := u.path("history.backup")
		admin.eventually("backup", backup, "--with-keys")
		u.drainMachine()
		// No node is left, so these two cannot begin under the last release, however slow the test is.
		delayed, reminder := queue("gate", "--delay=5s", "--", "delayed"), queue("entity:cart:reminded/expire", "--delay=5s", "--json=null")
		runs, schedules := u.listed("id", "runs", "--limit=10000"), u.listed("name", "schedule", "list")
		u.stopServers()
		u.check(os.RemoveAll(u.path("ticks")))

		u.useRelease(bin)
		for _, h := range u.servers {
			u.startServer(h, "server")
		}
		for _, h := range u.servers {
			h.server.prints(1, `^  dashboard `)
		}
		admin.eventually("queue")
		u.wantKept(runs, u.listed("id", "runs", "--limit=10000"), finished, running, canceled, first, second, tomorrow, tomorrowsReminder)
		u.wantKept(schedules, u.listed("name", "schedule", "list"), "paused")
		for _, token := range []string{`alice +call,observe +valid`, `bob +call,observe +revoked`, `carol +call,observe +valid`} {
			admin.await(token, "token", "list")
		}
		if again := queue("gate", "--unique=once", "--", "unique"); again != unique {
			t.Errorf("the unique text of run %s gets run %s", unique, again)
		}

		u.startMachine("join") // It needs no address and no token.
		byHand := alice.eventually("schedule", "run", "paused")
		alice.eventually("wait", batch, second, unique, delayed, reminder, byHand)
		u.wantOnce(append(jobs, "finished", "early", "running", "first", "second", "unique", "delayed", "reminded", "by-hand"))
		if book := u.logbook(); slices.Index(book, "first") > slices.Index(book, "second") {
			t.Errorf("the steps of a chain have begun in the wrong order: %q", book)
		}
		testkit.Eventually(t, "more ticks than can have waited", func() bool {
			ticks, _ := os.ReadFile(u.path("ticks")) // It is missing until the first tick.
			return len(ticks) > 2
		})
		alice.expect(0, `result of finished`, "logs", finished)
		alice.expect(0, `result of running`, "logs", running)
		alice.expect(0, `alice.*a mistake`, "explain", canceled)
		admin.withHome().eventually(unused...)
		admin.withHome().expect(7, `revoked`, revoked...)
		awaitJoin(admin.withHome().start(append(join, "--name=late")...))
		admin.await(`(?m)^gpu +up `, "machines")
		outcast.start("join", "--name=removed").prints(1, `this machine was removed`)
		admin.eventually("check")
		admin.expect(0, ``, "restore", backup, "--state-dir", t.TempDir())
	})
}
