//go:build unix

package e2e_test

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
	workerlib "github.com/tandem-actors/tandem/worker"
)

// The stores in which registrars keep the queue.
const (
	embeddedStore = "embedded"
	postgresStore = "postgres"
)

// gatePool has one worker. A job notes its argument in the logbook, and ends when the file go, or go- with the name of its
// node, exists.
const gatePool = `pools:
  gate:
    command: [sh, -c, 'echo $1 >>logbook; until [ -e go ] || [ -e "go-$TANDEM_JOB_NODE" ]; do sleep 0.1; done; echo "result of $1"', sh]
    dir: .
    protocol: lines
    workers: 1
`

// A queueCluster has registrars with state directories. Its methods that start a process take the directory of the
// commands, which is bin unless they are of an earlier release.
type queueCluster struct {
	*testing.T
	dir        string
	registrars []*registrar
	args       [][]string // Of each registrar.
	join       string
}

// newQueueCluster starts so many registrars, with further flags.
func newQueueCluster(t *testing.T, from string, registrars int, flags ...string) *queueCluster {
	t.Helper()
	c := &queueCluster{T: t, dir: t.TempDir(), registrars: make([]*registrar, registrars)}
	var gossip, brokers []string
	for range registrars {
		gossip = append(gossip, testkit.FreeAddr(t))
	}
	for i := range registrars {
		name, broker := fmt.Sprint("r", i), testkit.FreeAddr(t)
		args := []string{"--name", name, "--state-dir", c.path(name), "--http", testkit.FreeAddr(t), "--nats-listen", broker, "--gossip", gossip[i]}
		if registrars > 1 {
			args = append(args, "--voters", strconv.Itoa(registrars), "--join", strings.Join(gossip, ","))
		}
		c.args, brokers = append(c.args, append(args, flags...)), append(brokers, "nats://"+broker)
	}
	c.join = strings.Join(brokers, ",")
	c.serveAll(from)
	return c
}

// withEachStore runs test in parallel subtests, with the flags that give registrars a store.
func withEachStore(t *testing.T, test func(t *testing.T, flags ...string)) {
	t.Run(embeddedStore, func(t *testing.T) {
		t.Parallel()
		test(t)
	})
	t.Run(postgresStore, func(t *testing.T) {
		t.Parallel()
		test(t, "--database", pgtest.URL(t))
	})
}

// serve starts a registrar, or starts it again.
func (c *queueCluster) serve(from string, i int) {
	c.Helper()
	c.registrars[i] = serveFrom(c.T, from, c.args[i]...)
}

func (c *queueCluster) serveAll(from string) {
	c.Helper()
	for i := range c.registrars {
		c.serve(from, i)
	}
	c.awaitRegistrars()
}

func (c *queueCluster) awaitRegistrars() {
	c.Helper()
	for _, r := range c.registrars {
		testkit.Eventually(c.T, "readiness of a registrar", r.isReady)
	}
}

func (c *queueCluster) check(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

func (c *queueCluster) path(name string) string { return filepath.Join(c.dir, name) }

func (c *queueCluster) write(name, text string) {
	c.Helper()
	c.check(os.WriteFile(c.path(name), []byte(text), 0o600))
}

// writeWorker writes the program of a pool of functions, and returns the settings of that pool without its size.
func (c *queueCluster) writeWorker(program string) string {
	c.Helper()
	testkit.WritePythonModule(c.T, c.path("worker.py"), workerlib.Python)
	c.write("program.py", program)
	return "command: [python3, -S, -B, program.py], dir: ."
}

// launchNode starts a node with these settings.
func (c *queueCluster) launchNode(from, name, settings string, flags ...string) *program {
	c.Helper()
	c.write(name+".yaml", settings)
	return c.startCommand(from, append([]string{"run", "--name", name, "--config", c.path(name + ".yaml")}, flags...)...)
}

// worker starts a node with one pool, and waits for that.
func (c *queueCluster) worker(from, name, settings string, flags ...string) *program {
	c.Helper()
	p := c.launchNode(from, name, settings, flags...)
	p.prints(1, `"actor registered"`)
	return p
}

// gateway starts a node without pools, and returns its URL.
func (c *queueCluster) gateway(from, name string) (*program, string) {
	c.Helper()
	p := c.launchNode(from, name, "pools: {}", "--http", anyPort)
	url := p.prints(1, `"url":"(http://[^"]+)"`)[1]
	testkit.Eventually(c.T, "a ready gateway", func() bool { return isReady(url) })
	return p, url
}

// try runs the command node, which joins the cluster unless it gets --gateway.
func (c *queueCluster) try(from string, args ...string) (stdout, stderr string, code int) {
	c.Helper()
	ctx, stop := context.WithTimeout(c.Context(), 3*testTimeout) // It may queue thousands of runs.
	defer stop()
	return runCommand(c.T, c.env(), exec.CommandContext(ctx, filepath.Join(from, "node"), args...))
}

// startCommand is try without the wait.
func (c *queueCluster) startCommand(from string, args ...string) *program {
	c.Helper()
	return launch(c.T, c.env(), exec.Command(filepath.Join(from, "node"), args...))
}

// env returns the variables of a command. No command knows the results of an earlier one.
func (c *queueCluster) env() []string {
	return []string{"TANDEM_CLUSTER=" + c.join, "TANDEM_JOIN_TIMEOUT=" + testTimeout.String(), "XDG_STATE_HOME=" + c.TempDir(), patientLinks}
}

// node is try for a command that must succeed. It returns its output.
func (c *queueCluster) node(from string, args ...string) string {
	c.Helper()
	out, errOut, code := c.try(from, args...)
	if code != 0 {
		c.Fatalf("node %q exits with %d: %s%s", args, code, out, errOut)
	}
	return strings.TrimSpace(out)
}

// numbered returns n texts that begin with prefix.
func numbered(prefix string, n int) (texts []string) {
	for i := range n {
		texts = append(texts, fmt.Sprint(prefix, i))
	}
	return texts
}

// queue queues one run for each of jobs, and returns the id of their batch. args follow node exec.
func (c *queueCluster) queue(from string, jobs []string, args ...string) string {
	c.Helper()
	c.write("list", strings.Join(jobs, "\n"))
	return c.node(from, slices.Concat([]string{"exec", "-d", "--each", c.path("list")}, args)...)
}

// runs returns the runs that the first registrar lists for a query, when it has no doubt.
func (c *queueCluster) runs(query string) []journal.Run {
	c.Helper()
	var list journal.RunList
	testkit.Retry(c.T, func() error {
		list = journal.RunList{}
		if err := exchange(soon(c.T), "GET", c.registrars[0].HTTP+"/v1/runs?limit=10000&"+query, "", &list); err != nil || list.Doubt != "" {
			return fmt.Errorf("list the runs: %v, with the doubt %q", err, list.Doubt)
		}
		return nil
	})
	return list.Runs
}

// counts says how many runs are in each state.
type counts map[string]int

func (c *queueCluster) count(batch string) counts {
	c.Helper()
	n := make(counts)
	for _, r := range c.runs("batch=" + batch) {
		n[r.State]++
	}
	return n
}

// awaitCounts waits until the runs of a batch are in these states. Only a batch that stands still is too slow.
func (c *queueCluster) awaitCounts(batch string, want counts) {
	c.Helper()
	for got := c.count(batch); !maps.Equal(got, want); {
		before := got
		askUntil(c.T, fmt.Sprintf("a change of the runs from %v towards %v", got, want), func() bool {
			got = c.count(batch)
			return !maps.Equal(got, before)
		})
	}
}

// status returns the state of the queue with that name, when a registrar serves it.
func (c *queueCluster) status(name string) queue.Queue {
	c.Helper()
	var s queue.Status
	testkit.Retry(c.T, func() error { return exchange(soon(c.T), "GET", c.registrars[0].HTTP+"/v1/queues", "", &s) })
	for _, q := range s.Queues {
		if q.Actor == name {
			return q
		}
	}
	return queue.Queue{}
}

// awaitEmpty waits until the queue with that name has no runs, and no node has any of them.
func (c *queueCluster) awaitEmpty(name string) {
	c.Helper()
	for left := -1; left != 0; { // Only a queue that stands still is too slow.
		before := left
		askUntil(c.T, "progress of the queue", func() bool {
			q := c.status(name)
			left = q.Waiting + q.Running
			return left != before
		})
	}
}

// logbook returns what jobs have noted.
func (c *queueCluster) logbook() []string {
	data, _ := os.ReadFile(c.path("logbook")) // It is missing until a job has begun.
	return strings.Fields(string(data))
}

func (c *queueCluster) awaitBegun(n int) {
	c.Helper()
	testkit.Eventually(c.T, fmt.Sprint("the begin of ", n, " jobs"), func() bool { return len(c.logbook()) >= n })
}

// wantOnce fails the test unless each of jobs has begun once, and no other has.
func (c *queueCluster) wantOnce(jobs []string) {
	c.Helper()
	if got := c.logbook(); !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(jobs))) {
		c.Errorf("these jobs have begun: %v, want each of %v once", got, jobs)
	}
}
