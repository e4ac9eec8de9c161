//go:build unix

package e2e_test

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// A shellCluster is a local cluster whose pool sh runs its argument as a script. Jobs can call td.
type shellCluster struct{ *loneTandem }

// queue queues a script, and returns the id of its run.
func (c shellCluster) queue(script string, flags ...string) string {
	c.Helper()
	return c.expect(0, ``, append(append([]string{"exec", "-d", "--queue", "sh"}, flags...), "--", script)...)
}

func TestLongBackground_commandsWorkDirectlyAndThroughAGateway(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	l := newLoneTandem(t, `pools: {sh: {command: [sh, -c], protocol: lines, workers: 6, calls: [sh]}}`).withHome()
	l.env = append(l.env, "PATH="+l.dir+":"+os.Getenv("PATH"))
	local := l.start("local", "--nodes=1", "--config", filepath.Join(l.dir, "node.yaml"))
	local.prints(1, `actor registered  sh$`)
	for way, variable := range map[string]string{
		"direct":  "TANDEM_JOIN=" + local.prints(1, `^  registrar .* (nats://\S+)$`)[1],
		"gateway": local.prints(1, `export (TANDEM_GATEWAY=\S+)`)[1],
	} {
		for name, test := range map[string]func(shellCluster){
			"retries": shellCluster.testRetries, "later": shellCluster.testLater, "tree": shellCluster.testTree, "schedule": shellCluster.testSchedule,
			"call": shellCluster.testCall, "interrupted wait": shellCluster.testInterruptedWait,
		} {
			t.Run(way+" "+name, func(t *testing.T) {
				test(shellCluster{&loneTandem{t, l.dir, append([]string{variable}, l.env...)}})
			})
		}
	}
}

func (c shellCluster) testInterruptedWait() {
	id := c.queue("exit 1", "--retries=1", "--retry-delay=10m")
	waiting := c.start("wait", id)
	waiting.prints(1, `attempt 1`)
	waiting.signal(syscall.SIGINT)
	waiting.prints(1, `stopped waiting; nothing was canceled`)
	if code := waiting.wait(); code != 130 {
		c.Errorf("wait exits with %d, want 130", code)
	}
	c.expect(0, `still there`, "cancel", id, "--reason=still there")
}

func (c shellCluster) testRetries() {
	const script = `echo "try $TANDEM_ATTEMPT"; [ "$TANDEM_ATTEMPT" = 2 ]`
	c.expect(0, `try 2\n`, "exec", "sh", "--retries=1", "--retry-delay=10ms", "--", script)
	id := c.queue(script, "--retries=3", "--retry-delay=10ms")
	c.expect(0, ``, "wait", id)
	c.await(`^try 1\n$`, "logs", id, "--attempt=1")
	c.await(`^try 2\n$`, "logs", id)

	id = c.queue(`echo "try $TANDEM_ATTEMPT"; echo "$TANDEM_JOB_REPORT no-retry" >&2; exit 1`, "--retries=3")
	c.expect(1, ``, "wait", id)
	c.await(`^try 1\n$`, "logs", id)
	repeat := c.expect(0, ``, "retry", id)
	if repeat == id {
		c.Errorf("retry prints %s, want the id of a new run", id)
	}
	c.await(`^try 1\n$`, "logs", repeat)
}

func (c shellCluster) testLater() {
	id := identity.New().String()
	for _, flag := range []string{"--id=" + id, "--retries=1"} {
		if got := c.queue("true", "--delay=1h", "--unique=doc", flag); got != id {
			c.Errorf("a unique start with %s gets %s, want %s", flag, got, id)
		}
	}
	c.expect(4, `expired`, "wait", c.queue("true", "--after", id, "--expires=100ms"))
	unwanted := c.queue("true", "--after", id)
	closer := c.queue(`echo "$TANDEM_AFTER_STATE: $TANDEM_AFTER_REASON"`, "--after", id, "--after-any")
	c.expect(0, ``, "cancel", id, "--reason", "not needed")
	c.expect(1, `canceled`, "wait", unwanted)
	c.await(`^canceled: not needed\n$`, "logs", closer)
	c.expect(0, `^again\n`, "exec", "sh", "--delay=10ms", "--unique=doc", "--", "echo again")
}

func (c shellCluster) testTree() {
	root := c.queue(`td exec -d --delay=1h sh -- true
		td exec -d --queue sh -- 'echo "$TANDEM_JOB_REPORT progress 3/10 pages" >&2; sleep 600'
		echo done; sleep 600`)
	c.await(`done`, "logs", root)
	c.await(`3/10 pages`, "ps")
	c.expect(0, `2 .* go on`, "cancel", root)
	c.await(`(?s)running.*queued`, "runs", "--tree", root)
	c.expect(0, ``, "cancel", "--tree", root)
	c.expect(0, `^[^\n]*\n([^\n]* canceled [^\n]*\n){3}$`, "runs", "--tree", root)

	root = c.queue(`td exec -d --delay=100ms sh -- false`)
	c.expect(0, ``, "wait", root)
	c.expect(1, ``, "wait", "--tree", root)
}

// testCall checks that an exec with a priority ends with its job, and names the cancel of that job.
func (c shellCluster) testCall() {
	way := "" // The token of the job.
	if address, ok := strings.CutPrefix(c.env[0], "TANDEM_JOIN="); ok {
		way = "--nats=" + address
	}
	for _, kill := range []string{"--kill=true", "--kill=false"} {
		label := identity.New().String()
		root := c.queue(`td exec ` + way + ` --priority=1 --label=` + label + ` sh -- 'echo begun; sleep 600'`)
		c.await(`begun`, "logs", root)
		c.expect(0, ``, "cancel", root, kill, "--reason=unwanted")
		c.await(`canceled by .*: unwanted`, "runs", "--label", label)
	}
}

func (c shellCluster) testSchedule() {
	c.expect(2, `61`, "schedule", "add", "yearly", "sh", "--cron", "61 * * * *")
	c.expect(0, ``, "schedule", "add", "yearly", "sh", "--cron", "0 3 1 1 *", "--timezone", "Europe/Berlin", "--", "echo tick")
	c.await(`^tick\n$`, "logs", c.expect(0, ``, "schedule", "run", "yearly"))
	c.expect(0, ``, "schedule", "pause", "yearly")
	c.expect(0, `yearly .*paused`, "schedule", "list")
	c.expect(0, ``, "schedule", "resume", "yearly")
	c.expect(0, ``, "schedule", "remove", "yearly")
	c.expect(3, `yearly`, "schedule", "run", "yearly")
}
