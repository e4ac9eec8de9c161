//go:build linux

package e2e_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// errFirst is the reason of the operator who makes a job clean up.
var errFirst = errors.New("the operator was first")

const lastWords = "my last words"

// stopsJob is the program of every cell. It waits at named pipes, so that the test decides when it goes on.
// The job under test has its directory in the command line of all its shells, one of them a daemon.
const stopsJob = `
case $1 in
occupy) : >occupied; read _ <free; exit ;;
probe) exit ;;
esac
echo began >>logbook
trap ': >cleaning; read _ <clean; echo ` + lastWords + ` >&2; echo ` + lastWords + `; exit 1' INT
(setsid sh -c 'sleep 1000; :' "$1" >/dev/null 2>&1 &)
sleep 1 # Until its client knows that it has started, the job counts as starting.
: >running
sleep 1000 & wait
`

// stopsWorker runs that program as a function.
const stopsWorker = `
import signal, subprocess, worker
def run(job, arg):
    program = subprocess.Popen(["sh", "../job.sh", *arg["args"]])
    try:
        program.wait()
    except worker.Canceled:
        program.send_signal(signal.SIGINT)
        program.wait()
        raise worker.Canceled("` + lastWords + `")
worker.serve(run)
`

// stopsLinkTimeout keeps a busy machine from losing links. It is also how long a vanished node takes to be noticed.
const stopsLinkTimeout = 10 * time.Second

// A table holds all cells, and their cluster: a registrar, two gateways, and a node with pools for each entrance.
type table struct {
	registrar *registrar
	api       *httpapi.Client
	operator  *cluster.Node
	env       []string
	gateways  [2]string // URLs. Work starts at the first, and is canceled at the second.
	workers   map[string]*program
	noPython  error
	cells     []*cell
	turns     chan struct{} // Holds an element for each cell that keeps the machine busy.

	mu      sync.Mutex // Guards what follows.
	running httpapi.Contexts
	asked   time.Time // When the registrar was asked for that.
}

func newTable(t *testing.T) *table {
	t.Helper()
	s := &table{registrar: serve(t), workers: make(map[string]*program), turns: make(chan struct{}, 8)}
	s.env = []string{"TANDEM_CLUSTER=" + s.registrar.NATS, "TANDEM_AS=carol", "TANDEM_LIMITS_LINK_TIMEOUT=" + stopsLinkTimeout.String()}
	_, s.noPython = exec.LookPath("python3")
	dir := t.TempDir()
	helper, _, _ := run(t, nil, "node", "worker", "helper", "python")
	for name, text := range map[string]string{"job.sh": stopsJob, "job.py": stopsWorker} {
		put(t, filepath.Join(dir, name), text)
	}
	if s.noPython == nil {
		testkit.WritePythonModule(t, filepath.Join(dir, "worker.py"), helper)
	}
	pools, tools := s.addCells(t, dir)
	node := func(name string, settings map[string]any, args ...string) *program {
		text, _ := json.Marshal(settings)
		file := filepath.Join(dir, name+".yaml")
		put(t, file, string(text))
		return start(t, s.env, "node", append([]string{"run", "--name", name, "--config", file, "--ring", ""}, args...)...)
	}
	for i, d := range entryPoints {
		s.workers[d.name] = node(fmt.Sprint("work-", i), map[string]any{"pools": pools[d.name]})
		if n := len(pools[d.name]); n > 0 {
			s.workers[d.name].prints(n, `"actor registered"`)
		}
	}
	for i := range s.gateways {
		s.gateways[i] = node(fmt.Sprint("gate-", i), map[string]any{"tools": tools}, "--http", anyPort).prints(1, `"url":"(http://[^"]+)"`)[1]
		testkit.Eventually(t, "a ready gateway", func() bool { return isReady(s.gateways[i]) })
	}
	var err error
	if s.api, err = httpapi.NewClient(s.registrar.HTTP); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.api.Close)
	if s.operator, err = cluster.Start(soon(t), cluster.Config{Name: "operator", Join: s.registrar.NATS, LinkTimeout: stopsLinkTimeout, OpenTimeout: testTimeout}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.operator.Close() })
	return s
}

// addCells adds all cells. It returns the settings of their pools, by entrance, and of their tools.
func (s *table) addCells(t *testing.T, dir string) (pools map[string]map[string]any, tools map[string]any) {
	t.Helper()
	pools, tools = make(map[string]map[string]any), make(map[string]any)
	for _, d := range entryPoints {
		pools[d.name] = make(map[string]any)
	}
	for _, way := range ways {
		for _, moment := range moments {
			for _, d := range entryPoints {
				name := "cell" + strconv.Itoa(len(s.cells))
				c := &cell{table: s, entry: d, moment: moment, way: way, pool: name, dir: filepath.Join(dir, name)}
				s.cells = append(s.cells, c)
				if err := os.Mkdir(c.dir, 0o700); err != nil {
					t.Fatal(err)
				}
				pool := map[string]any{"dir": c.dir, "workers": 1, "ladder": map[string]string{"ask": "5m", "interrupt": "5m"}}
				switch {
				case !d.isFunction:
					pool["command"], pool["protocol"] = []string{"sh", "../job.sh"}, "lines"
				case s.noPython != nil:
					continue
				default:
					pool["command"] = []string{"python3", "../job.py"}
				}
				pools[d.name][name] = pool
				tools[name] = map[string]any{"description": "Runs until it is stopped.", "timeout": c.timeout().String()}
			}
		}
	}
	return pools, tools
}

// timeout returns how long the work of the cell may take.
func (c *cell) timeout() time.Duration {
	if c.way == byTimeout {
		return cellTimeout
	}
	return time.Hour
}

// mark is in the command lines of the cell's job.
func (c *cell) mark() string { return c.dir + "/mark" }

// argument returns that of the job.
func (c *cell) argument() []byte { return fmt.Appendf(nil, `{"args": [%q]}`, c.mark()) }

// processes counts the shells of the cell's job.
func (c *cell) processes() int {
	return countProcesses("cmdline", func(args string) bool { return strings.HasPrefix(args, "sh\x00") && strings.Contains(args, c.mark()) })
}

// has reports whether the job has made a file.
func (c *cell) has(file string) bool {
	_, err := os.Stat(filepath.Join(c.dir, file))
	return err == nil
}

// fifo makes a named pipe, and returns what lets a job go on that waits there.
func (c *cell) fifo(name string) (release func()) {
	path := filepath.Join(c.dir, name)
	c.must(syscall.Mkfifo(path, 0o600))
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	c.must(err)
	c.Cleanup(func() { _ = f.Close() })
	return func() { _, _ = f.WriteString("\n") }
}

// occupy gives the only worker of the pool another job.
func (c *cell) occupy() {
	var wg sync.WaitGroup
	c.Cleanup(wg.Wait)
	wg.Go(func() { _ = c.runOwn("occupy") })
	testkit.Eventually(c.T, "a busy worker", func() bool { return c.has("occupied") })
}

// probe runs another job. Whatever had still waited would come before it.
func (c *cell) probe() { c.must(c.runOwn("probe")) }

// runOwn runs a job of the test's own.
func (c *cell) runOwn(arg string) error {
	ctx := c.Context()
	return c.operator.Spread(ctx, c.pool, func(p *cluster.Portal) error {
		_, err := runJSON(ctx, p, fmt.Appendf(nil, `{"args": [%q]}`, arg))
		return err
	})
}

// census returns what runs in the cluster. The answer may be a moment old.
func (c *cell) census() httpapi.Contexts {
	return c.censusAfter(time.Now().Add(-200 * time.Millisecond))
}

// censusAfter returns an answer of all nodes that is newer than t. Cells share answers.
func (c *cell) censusAfter(t time.Time) httpapi.Contexts {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.asked.Before(t) {
		now := time.Now()
		all, err := c.api.Contexts(c.Context(), true)
		c.must(err)
		c.running = all
		c.asked = now
		if len(all.Silent) > 0 && len(all.Pools) < c.poolCount() { // A node with pools was slow.
			c.asked = time.Time{}
		}
	}
	return c.running
}

// poolCount returns how many pools there are.
func (s *table) poolCount() (n int) {
	for _, c := range s.cells {
		if !c.entry.isFunction || s.noPython == nil {
			n++
		}
	}
	return n
}

func (c *cell) poolState() journal.Pool { return c.poolOf(c.census()) }

func (c *cell) poolOf(all httpapi.Contexts) journal.Pool {
	for _, p := range all.Pools {
		if p.Actor.Name == c.pool {
			return p
		}
	}
	c.Fatalf("the pool is not listed")
	return journal.Pool{}
}
