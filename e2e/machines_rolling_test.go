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

	"github.com/tandem-actors/tandem/internal/testkit"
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
	c.awaitSuccess(tandem, "actors wait gate")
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

// Three servers are restarted one by one. Meanwhile one job runs, others wait behind it, and commands queue short jobs at
// all servers.
func TestLongRolling_ofThreeServersRunsEachAcceptedRunOnce(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	tandem := commandOf(bin)
	files := &queueCluster{T: t, dir: t.TempDir()}
	all := newComputers(t, "a", "b", "c", "slow", "quick", "laptop")
	servers, laptop := all[:3], all[5]
	running, join := startServers(tandem, servers, laptop)
	for machine, settings := range map[*computer]string{all[3]: gatePool, all[4]: quickPool} {
		files.write(machine.name+".yaml", settings)
		tandem(machine, join, "--config", files.path(machine.name+".yaml")).prints(1, `"joined the cluster"`)
	}
	jobs := numbered("waiting", 20)
	batch := laptop.queueAtGate(tandem, files, jobs)

	var clients []*program
	for _, s := range servers {
		login := tandem(s, "token login client-"+s.name).prints(1, `^tandem (login .*)$`)[1]
		tandem(s, login, "--name=load").prints(1, `current cluster`)
		clients = append(clients, s.command(nil, "sh", "-c", keepQueueing, files.dir, filepath.Join(bin, "tandem"), s.name))
	}
	files.awaitBegun(30)
	for i, s := range servers {
		if code := running[i].stop(syscall.SIGTERM); code != 0 {
			t.Errorf("the server %s exits with %d", s.name, code)
		}
		tandem(s, "server").prints(1, `^Tandem server `)
		laptop.awaitSuccess(tandem, "check")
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
	laptop.awaitSuccess(tandem, "runs --state ok --limit 10000 -o name", ids...)
	jobs = append(jobs, files.logbook()...) // A start that has failed may have run, too.
	files.wantOnce(slices.Compact(slices.Sorted(slices.Values(jobs))))
	t.Logf("%d runs were accepted during the restarts", len(ids))
}
