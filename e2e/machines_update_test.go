//go:build linux

package e2e_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// A releaseCommand starts a command line of some release on a computer.
type releaseCommand func(c *computer, line string, more ...string) *program

// commandOf returns the releaseCommand for the release whose commands are in dir.
func commandOf(dir string) releaseCommand {
	return func(c *computer, line string, more ...string) *program {
		return c.command(nil, filepath.Join(dir, "tandem"), append(strings.Fields(line), more...)...)
	}
}

// startServers makes a cluster of servers, and logs laptop in. join is the command line that adds a machine.
func startServers(tandem releaseCommand, servers []*computer, laptop *computer) (running []*program, join string) {
	running = []*program{tandem(servers[0], "server")}
	join = running[0].prints(1, `^  tandem (join \S+ --token \S+)$`)[1]
	tandem(laptop, running[0].prints(1, `^  tandem (login \S+ --token \S+)$`)[1]).prints(1, `current cluster`)
	further := tandem(servers[0], "token server").prints(1, `^tandem (.*)$`)[1]
	for _, s := range servers[1:] {
		running = append(running, tandem(s, further))
		running[len(running)-1].prints(1, `^Tandem server `)
	}
	laptop.awaitSuccess(tandem, "check")
	return running, join
}

// awaitSuccess repeats a command line until it succeeds and prints all texts. Any white space counts as one space.
func (c *computer) awaitSuccess(tandem releaseCommand, line string, texts ...string) {
	c.lab.Helper()
	askUntil(c.lab.T, fmt.Sprintf("a success of %q with %q", line, texts), func() bool {
		p := tandem(c, line)
		code := p.wait()
		out := strings.Join(strings.Fields(strings.Join(p.printed(), " ")), " ")
		return code == 0 && !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(out, text) })
	})
}

// queueAtGate queues jobs for gatePool, and returns the id of their batch. files has the directory of that pool.
func (c *computer) queueAtGate(tandem releaseCommand, files *queueCluster, jobs []string) string {
	c.lab.Helper()
	c.awaitSuccess(tandem, "actors gate")
	files.write("list", strings.Join(jobs, "\n"))
	p := tandem(c, "exec -d gate --each", files.path("list"))
	if code := p.wait(); code != 0 {
		c.lab.Fatalf("the command that queues the jobs exits with %d: %q", code, p.printed())
	}
	return p.prints(1, `^[0-9a-f-]{36}$`)[0]
}

// keepQueueing is a script that queues jobs of quickPool until the file stop exists. It notes the argument and the id of
// each run that was accepted. Its arguments are the directory of these files, the command, and a prefix for the jobs.
const keepQueueing = `cd "$0"; i=0
until [ -e stop ]; do
	i=$((i + 1))
	id=$("$1" exec -d --queue quick -- "$2$i") && echo "$2$i=$id" >>accepted || sleep 0.1
done`

// Three servers are upgraded one by one. Meanwhile one job runs, others wait behind it, and commands of both releases
// queue short jobs at all servers.
func TestLongUpdate_ofThreeServersRunsEachAcceptedRunOnce(t *testing.T) {
	old := earlierRelease(t)
	t.Parallel()
	oldTandem, newTandem := commandOf(old), commandOf(bin)
	files := &queueCluster{T: t, dir: t.TempDir()}
	all := newComputers(t, "a", "b", "c", "slow", "quick", "laptop")
	servers, laptop := all[:3], all[5]
	running, join := startServers(oldTandem, servers, laptop)
	for machine, settings := range map[*computer]string{all[3]: gatePool, all[4]: quickPool} {
		files.write(machine.name+".yaml", settings)
		oldTandem(machine, join, "--config", files.path(machine.name+".yaml")).prints(1, `"joined the cluster"`)
	}
	jobs := numbered("waiting", 20)
	batch := laptop.queueAtGate(oldTandem, files, jobs)

	var clients []*program
	for i, from := range []string{old, bin, old} {
		login := oldTandem(servers[i], "token login client-"+servers[i].name).prints(1, `^tandem (login .*)$`)[1]
		oldTandem(servers[i], login, "--name=load").prints(1, `current cluster`)
		clients = append(clients, servers[i].command(nil, "sh", "-c", keepQueueing, files.dir, filepath.Join(from, "tandem"), servers[i].name))
	}
	files.awaitBegun(30)
	for i, s := range servers {
		code := running[i].stop(syscall.SIGTERM)
		// Release 0.6.0 exits with 1 if its node closes while it queues a run. That must not cost a run either.
		hasCutRequest := strings.Contains(strings.Join(running[i].printed(), "\n"), "close http server: it did not end")
		if code != 0 && !hasCutRequest {
			t.Errorf("the server %s exits with %d", s.name, code)
		}
		newTandem(s, "server").prints(1, `^Tandem server `)
		laptop.awaitSuccess(newTandem, "check")
		files.awaitBegun(len(files.logbook()) + 30)
	}
	files.write("stop", "")
	for _, client := range clients {
		client.wait()
	}
	files.write("go", "")
	laptop.exits(0, ``, "wait "+batch)

	accepted, err := os.ReadFile(files.path("accepted"))
	succeed(t, err)
	var ids []string
	for line := range strings.FieldsSeq(string(accepted)) {
		job, id, _ := strings.Cut(line, "=")
		jobs, ids = append(jobs, job), append(ids, id)
	}
	laptop.awaitSuccess(newTandem, "runs --state ok --limit 10000 -o name", ids...)
	jobs = append(jobs, files.logbook()...) // A start that has failed may have run, too.
	files.wantOnce(slices.Compact(slices.Sorted(slices.Values(jobs))))
	t.Logf("%d runs were accepted during the upgrade", len(ids))
}

func TestLongUpdate_needsNoNewTokenOrLogin(t *testing.T) {
	oldTandem := commandOf(earlierRelease(t))
	t.Parallel()
	all := newComputers(t, "a", "b", "c", "early", "late", "laptop")
	servers, laptop := all[:3], all[5]
	early, late := all[3], all[4]
	works := func(tandem releaseCommand, pool string) {
		t.Helper()
		askUntil(t, "a job on "+pool, func() bool {
			return tandem(laptop, "exec --queue "+pool).wait() == 0 && tandem(laptop, "exec "+pool).wait() == 0
		})
	}
	running, join := startServers(oldTandem, servers, laptop)
	first, second := oldTandem(early, join, "--pool=early=true"), oldTandem(late, join, "--pool=late=true")
	works(oldTandem, "early")
	works(oldTandem, "late")

	first.stop(syscall.SIGTERM) // One machine comes before the servers, against the order of the manual.
	first = early.tandem("join --pool=early=true")
	for i, s := range servers {
		works(oldTandem, "early")
		running[i].stop(syscall.SIGTERM)
		s.tandem("server").prints(1, `^Tandem server `)
		works((*computer).tandem, "late")
	}
	second.stop(syscall.SIGTERM)
	second = late.tandem(join, "--pool=late=true")
	laptop.awaitSuccess((*computer).tandem, "machines", "early up own", "late up own")
	works(oldTandem, "late")

	second.stop(syscall.SIGTERM) // The old commands still work, and leave the keys of machines alone.
	oldTandem(late, "join --pool=late=true")
	oldTandem(servers[0], "token login alice").prints(1, `^tandem login`)
	works(oldTandem, "late")
	laptop.exits(0, `REMOVED`, "machines remove early late")
	first.prints(1, `this machine was removed`)
	laptop.exits(3, `late`, "actors late")
}
