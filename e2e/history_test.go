//go:build linux

package e2e_test

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/base/keys"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
	workerlib "github.com/tandem-actors/tandem/worker"
)

var (
	historySeed     = flag.Uint64("history.seed", 7, "the first seed of TestLongHistory")
	historyDuration = flag.Duration("history.duration", 20*time.Second, "how long faults go on in each seed, at least")
	historyRuns     = flag.Int("history.runs", 100, "how many short runs are queued beside the other work")
	historyWhole    = flag.Bool("history.whole", false, "let the faults go on until each kind has come, and all of -history.runs are accepted")
	historyStores   = flag.String("history.stores", embeddedStore, "the stores with which each seed runs: embedded, postgres or both, with a comma")
	historyServers  = flag.String("history.servers", "3", "the numbers of servers with which each seed runs, with commas; 0 runs three registrars and three gateways on hosts of their own")
	historyFaults   = flag.String("history.faults", "kill,drain,freeze,isolate,split,deaf,drop,stall,clock,clock-at-start,full,all-full,db-stop,db-crash,db-cut,power,sleep,vanish,kill-shims,slow,link,disk-fail,disk-hang,proxy,half", "the kinds of faults")
	historyRoles    = flag.String("history.roles", "r,g,w,d", "which hosts get faults: r for servers or registrars, g for gateways, w for workers, d for the database")
	historyAtOnce   = flag.Int("history.at-once", 2, "how many faults there are at a time; with 1, -history.roles r and -history.servers 0, no request may fail and no running job die")
	historyDirect   = flag.Bool("history.direct", true, "let nodes connect directly")
)

// How many clients there are of each kind.
const (
	jobClients   = 6
	batchClients = 4
	groupClients = 2
	bulkClients  = 6
)

// Clients start, read and cancel jobs, runs and batches while the servers and four machines that have joined them fail at
// random, and so does the database if there is one. Jobs record in a logbook when they start, work, get a signal and end.
// Afterwards, every run must end without an operator. All that clients were told must agree with the logbook, and so must
// the lists of runs that each gateway and registrar gave meanwhile.
//
// Other clients queue tasks: runs with retries, which may be unique, form trees, wait for others, or come from a schedule.
// A Go client queues such tasks for Go endpoints.
//
// Before the random faults, a few stay until work has gone on in spite of them. In the end, tandem check must pass.
//
// The seed fixes the order of the faults and what each client tries. It does not fix the timing.
func TestLongHistory(t *testing.T) {
	seeds := testkit.Long(t)
	t.Parallel()
	stores, sizes := strings.Split(*historyStores, ","), strings.Split(*historyServers, ",")
	perSeed := len(stores) * len(sizes)
	for i := range seeds * perSeed {
		seed := *historySeed + uint64(i/perSeed)
		store, servers := stores[i%len(stores)], number(t, sizes[i%perSeed/len(stores)])
		t.Run(fmt.Sprint(store, " servers ", servers, " seed ", seed), func(t *testing.T) {
			if seeds*perSeed > 1 { // A single one would wait for all other trials to begin.
				t.Parallel()
			}
			h := newHistory(t, store, servers)
			defer h.shutDown()
			h.awaitService()
			lists := h.record(seed)
			h.verify(lists)
			if h.hasServers {
				h.awaitCheck()
			}
			testkit.Eventually(t, "the end of all processes of jobs", func() bool { return h.processes(h.mark) == 0 })
		})
	}
}

// A history is a cluster under faults, and all that happened in it.
type history struct {
	*testing.T
	dir      string
	mark     string // begins the id of each job
	client   *http.Client
	token    string
	machines []*historyMachine
	began    time.Time

	hasServers             bool // It runs tandem server and tandem join, and not "registrar serve" and "node run".
	joinToken, serverToken string
	hasLoopDisks           bool   // The disks of its servers can fail and hang.
	userHome               string // It has the login for commands.

	spans       faultLog       // The faults that are healed. Only the goroutine of the test uses it.
	workers     []*program     // All that have run. Only the goroutine of the test uses it.
	goServices  []*program     // The same for the Go services.
	database    *pgtest.Server // Nil with the embedded store.
	databaseURL string
	deaths      map[string]int // How many nodes of each name have ended. Only the goroutine of the test uses it.
	bulkLeft    atomic.Int64   // How many runs the bulk clients have yet to queue.
	bulkBegan   time.Time      // When they began.
	isProbing   atomic.Bool    // The lasting faults are on. Lists are then rarer, because they cost servers more than the work.

	// startNode, if not nil, starts a node that has no HTTP API, in place of "node run".
	startNode func(m *historyMachine, name, join string) *program

	mu        sync.Mutex // guards all below
	jobs      []*historyJob
	tasks     []*historyTask
	faults    []string              // in words, with their times
	sightings map[string][]sighting // by the id of their run
}

// A historyMachine is a host that runs one server, registrar or node.
type historyMachine struct {
	*host
	process *program     // Only the goroutine of the test uses it.
	starts  atomic.Int32 // A gateway forgets its idempotency keys with each start.
	disk    string       // Its state directory.
	node    string       // The name of its last "node run".

	goProcess *program // Its Go service, or nil.

	home     string           // It has the ids of the computer and of its boot.
	router   *host            // Not nil if it is behind NAT. Its ip is then that of the router.
	balancer *historyBalancer // Not nil if it reaches the servers only through that.
	loop     *loopDisk        // Not nil if disk is one.
	entrance string           // The address with which it joins.
	hasLease bool
	bootedAt time.Time
}

// historyScript is a job. Its arguments are its id, how many lines it prints, ten a second, its mode and its group.
//
// A job of a group has two more processes, and all three hold the lock of the group on their machine. So the next job finds
// a lock taken if any of them is left.
const historyScript = `id=$1 lines=$2 mode=$3 group=$4
note() { echo "$1 $id ${EPOCHREALTIME/[.,]/}" >>logbook; }
trap 'note signal; [ "$mode" = stubborn ] || exit 130' INT TERM
note start
[ "$mode" = daemon ] && { setsid bash -c 'exec -a "$0" sleep 600' "$id" >/dev/null 2>&1 </dev/null & }
if [ -n "$group" ]; then
  own=$group.lock@$HOSTNAME
  exec 8>>"$own"
  for lock in "$group".lock@*; do
    if [ "$lock" = "$own" ]; then flock -n -E 99 8; else flock -n -s -E 99 7 7<"$lock"; fi
    [ $? = 99 ] && note "overlap@${lock#*@}"
  done
  (exec -a "$id" sleep 600) >/dev/null 2>&1 </dev/null &
  setsid bash -c 'exec -a "$0" sleep 600' "$id" >/dev/null 2>&1 </dev/null &
fi
[ "$lines" = 0 ] || exec 9<> <(:)
[[ $mode = loud && -z $QUIET && -e slow.$HOSTNAME ]] && printf '%1000s\n' {1..64}
for ((i = 1; i <= lines; i++)); do
  [[ $mode = long && -e over ]] && break
  note work
  [ -n "$QUIET" ] || echo "$id $i"
  read -r -t 0.1 -u 9
done
note end
[ "$mode" != fails ]
`

// historyCaller runs the same job in an endpoint without a stream, as an Idempotency-Key needs one.
const historyCaller = `import subprocess, worker
def call(job, arg):
    subprocess.run(["bash", "job.sh"] + arg["args"])
worker.serve(call)
`

const historyPools = `pools:
  job: {command: [bash, job.sh], dir: ., protocol: lines, workers: 3}
  func: {command: [python3, -S, caller.py], dir: ., workers: 2, env: {QUIET: y}}
  queued-job: {command: [bash, job.sh], dir: ., protocol: lines, workers: 1}
  queued-func: {command: [python3, -S, caller.py], dir: ., workers: 1, env: {QUIET: y}}
  bulk: {command: [bash, job.sh], dir: ., protocol: lines, workers: 2}
  long: {command: [bash, job.sh], dir: ., protocol: lines, workers: 1, env: {QUIET: y}}
  task: {command: [bash, task.sh], dir: ., protocol: lines, workers: 4, calls: [task]}
  short-task: {command: [bash, task.sh], dir: ., protocol: lines, workers: 1, env: {QUIET: y}}
  long-task: {command: [bash, task.sh], dir: ., protocol: lines, workers: 1, env: {QUIET: y}}
`

// historyWorkers has the workers of each pool of historyPools whose runs are not retried.
var historyWorkers = map[string]int{"job": 3, "func": 2, "queued-job": 1, "queued-func": 1, "bulk": 2, "long": 1}

// newHistory starts the cluster. Its clients have a host of their own, which reaches every server that has power and is awake.
func newHistory(t *testing.T, store string, servers int) *history {
	t.Helper()
	for _, tool := range []string{"bash", "setsid", "flock", "python3", "ss", "tc", "unshare", "mount", "fsfreeze"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("the history needs %s: %v", tool, err)
		}
	}
	names := hostsFor(servers)
	if store == postgresStore {
		names = append(names, "d1")
	} else if store != embeddedStore {
		t.Fatalf("-history.stores: no store %q", store)
	}
	h := newHosts(t, names...)
	for _, m := range h.withRoles("d") {
		h.on(m, func() {
			h.database = pgtest.Start(t, m.ip)
			h.databaseURL = h.database.URL(t)
		})
	}
	h.hasServers = servers > 0
	if h.hasServers {
		h.mountLoopDisks()
		h.foundCluster()
	} else {
		h.bootAll()
	}
	return h
}

// shutDown prints the faults, and ends the processes of all workers. A frozen shim would keep the output of its node open.
func (h *history) shutDown() {
	h.Helper()
	h.Logf("clients began at %s; faults:\n%s", h.began.Format("15:04:05.000"), strings.Join(h.faults, "\n"))
	for _, m := range h.withRoles("w") {
		h.killAll(m)
	}
}

// newHosts makes the machines of a history and their files, and starts nothing.
func newHosts(t *testing.T, names ...string) *history {
	t.Helper()
	dir := t.TempDir() // Before the lab, so that it outlasts the lab's processes.
	l := newLab(t, append([]string{"clients"}, names...)...)
	h := &history{T: t, dir: dir, mark: "job-" + l.id + "-", sightings: make(map[string][]sighting), deaths: make(map[string]int)}
	h.client = &http.Client{Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext:       func(_ context.Context, _, addr string) (net.Conn, error) { return l.hosts[0].dial(addr) },
	}}
	err := keys.Create(h.path("keys"))
	if err == nil {
		h.token, err = keys.AddToken(h.path("keys"), "client", keys.Admin)
	}
	for name, text := range map[string]string{
		"job.sh": historyScript, "task.sh": taskScript, "caller.py": historyCaller, "worker.py": workerlib.Python, "pools.yaml": historyPools,
	} {
		if err == nil {
			err = os.WriteFile(h.path(name), []byte(text), 0o600)
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, host := range l.hosts[1:] {
		h.machines = append(h.machines, &historyMachine{host: host})
	}
	for _, m := range h.withRoles("r") {
		h.mountDisk(m)
	}
	for _, m := range h.withRoles("g,w") {
		m.disk = h.newDir()
	}
	return h
}

// bootAll starts the registrars, and then the nodes.
func (h *history) bootAll() {
	h.Helper()
	for _, roles := range []string{"r", "g,w"} {
		for _, m := range h.withRoles(roles) {
			h.boot(m)
		}
		h.awaitReady(roles)
	}
}

func (h *history) path(name string) string { return filepath.Join(h.dir, name) }

// withRoles returns the machines whose names begin with one of these letters.
func (h *history) withRoles(roles string) []*historyMachine {
	return slices.DeleteFunc(slices.Clone(h.machines), func(m *historyMachine) bool { return !strings.Contains(roles, m.name[:1]) })
}

func (h *history) machine(name string) *historyMachine {
	return h.machines[slices.IndexFunc(h.machines, func(m *historyMachine) bool { return m.name == name })]
}

// registrarBinary returns the name of the binary that runs the registrars.
func (h *history) registrarBinary() string {
	if h.hasServers {
		return "tandem"
	}
	return "registrar"
}

// boot starts the process of a machine.
func (h *history) boot(m *historyMachine) {
	h.Helper()
	h.bootWith(m, h.registrarBinary())
}

// bootWith is boot with the name of the binary for a registrar.
func (h *history) bootWith(m *historyMachine, registrar string) {
	h.Helper()
	m.starts.Add(1)
	m.bootedAt = time.Now()
	switch {
	case !h.hasServers:
		h.bootPart(m, registrar)
	case m.name[0] == 'r':
		m.process = h.startServer(m, registrar)
	default:
		m.process = h.startJoin(m)
		if slices.Contains(goWorkers, m.name) {
			h.bootGo(m)
		}
	}
	if m.name[0] == 'w' {
		h.workers = append(h.workers, m.process)
	}
}

// bootPart starts a registrar or a node in a cluster without tandem server.
func (h *history) bootPart(m *historyMachine, registrar string) {
	h.Helper()
	var gossip, brokers []string
	for _, r := range h.withRoles("r") {
		gossip, brokers = append(gossip, r.ip+":7946"), append(brokers, "nats://"+r.ip+":4222")
	}
	starts := m.starts.Load()
	args := []string{"--keys", h.path("keys"), "--http", m.ip + ":8400", "--ring", m.ip + ":7947", "--state-dir", m.disk}
	if m.name[0] == 'r' {
		if h.database != nil {
			args = append(args, "--database", h.databaseURL)
		}
		m.process = m.start(registrar, slices.Concat([]string{
			"serve", "--name", m.name, "--nats-listen", m.ip + ":4222", "--nats-cluster-port", "6222", "--voters", "3",
			"--gossip", m.ip + ":7946", "--join", strings.Join(gossip, ","),
		}, args)...)
		return
	}
	if h.startNode != nil {
		m.process = h.startNode(m, fmt.Sprint(m.name, "-", starts), strings.Join(brokers, ","))
		return
	}
	if !*historyDirect {
		args = append(args, "--direct", "off")
	}
	if m.name[0] == 'w' {
		args = append(args, "--config", h.path("pools.yaml"))
	}
	name := fmt.Sprint(m.name, "-", starts)
	if m.name[1] == '1' { // Some nodes come back under their name, as in a StatefulSet.
		name = m.name
	}
	if m.node != "" {
		h.deaths[m.node]++
	}
	m.node = name
	m.process = m.start("node", slices.Concat([]string{
		"run", "--name", name, "--join", strings.Join(brokers, ","), "--join-timeout", "2m", "--drain-grace", "4s",
	}, args)...)
}

func (h *history) isReady(m *historyMachine) bool {
	answers := func(api historyAPI) bool {
		return h.ask(time.Second, api, http.MethodGet, "/readyz", "").status == http.StatusOK
	}
	switch {
	case h.startNode != nil && m.name[0] != 'r':
		return slices.Contains(m.process.printed(), "ready")
	case !h.hasServers:
		return answers(h.api(m))
	case m.name[0] == 'r':
		return answers(h.api(m)) && answers(m.serverGateway())
	}
	return m.hasJoined() && m.isGoReady()
}

func (h *history) awaitReady(roles string) {
	h.Helper()
	for _, m := range h.withRoles(roles) {
		testkit.Eventually(h.T, "readiness of "+m.name, func() bool {
			h.supervise(m)
			return h.isReady(m)
		})
	}
}

// supervise starts a process again that has ended by itself, as a supervisor would.
func (h *history) supervise(m *historyMachine) {
	h.Helper()
	select {
	case <-m.process.eof:
		if time.Since(m.bootedAt) > time.Second {
			h.checkExit(m)
			h.boot(m)
		}
	default:
		h.superviseGo(m)
	}
}

// checkExit fails the test unless the process of m had a reason to end by itself. A server or a machine that belongs to
// a cluster never has one.
func (h *history) checkExit(m *historyMachine) {
	h.Helper()
	code := m.process.wait()
	if h.hasServers && m.isEnrolled() || !h.hasServers && !hasFailedToRegister(m.process) {
		lines := m.process.printed()
		h.Errorf("at %s, %s has exited by itself with %d: %q", h.clock(time.Now()), m.name, code, lines[max(0, len(lines)-2):])
	}
}

// signal sends a signal to the processes of m, unless their start has just failed.
func (h *history) signal(m *historyMachine, sig syscall.Signal) {
	h.Helper()
	if m.goProcess != nil {
		_ = m.goProcess.cmd.Process.Signal(sig) // Its start may have failed, too.
	}
	if m.process.cmd.Process.Signal(sig) != nil {
		h.checkExit(m)
	}
}

// hasFailedToRegister reports whether a node has exited because a fault hit its registrar during its start.
func hasFailedToRegister(p *program) bool {
	select {
	case <-p.eof:
		return slices.ContainsFunc(p.printed(), func(line string) bool {
			isCut := strings.HasPrefix(line, "error: ") && strings.Contains(line, "no connection to the broker")
			return isCut || strings.Contains(line, "no registrar answered within")
		})
	default:
		return false
	}
}

// awaitService waits until all machines are ready, and every gateway runs jobs in all pools.
func (h *history) awaitService() {
	h.Helper()
	h.awaitReady("r,g,w")
	for _, g := range h.gateways() {
		for _, path := range []string{jobPath, funcPath, queuedJobPath, queuedFuncPath, bulkPath} {
			testkit.Eventually(h.T, "a job through "+g.name, func() bool {
				return h.ask(testTimeout, g, http.MethodPost, path, `{"args": ["check", "0", "plain"]}`).status == http.StatusOK
			})
		}
	}
}

// record runs the clients and the faults, and watches the runs until the healed cluster is calm. It returns the last lists.
func (h *history) record(seed uint64) map[string]historyList {
	h.Helper()
	h.began = time.Now()
	var clients, watchers sync.WaitGroup
	defer watchers.Wait()
	defer clients.Wait()
	watching, stopWatching := context.WithCancel(h.Context())
	defer stopWatching()
	for _, api := range h.listers() {
		watchers.Go(func() { h.watch(watching, api) })
	}
	ctx, stop := context.WithCancel(watching)
	defer stop()
	h.bulkLeft.Store(int64(*historyRuns))
	type step = func(ctx context.Context, id string, random *rand.Rand)
	started := 0
	startClients := func(steps ...step) {
		for _, next := range steps {
			i := started
			started++
			random := rand.New(rand.NewPCG(seed, uint64(i+1)))
			clients.Go(func() {
				for n := 0; ctx.Err() == nil; n++ {
					next(ctx, fmt.Sprintf("%s%d-%d.", h.mark, i, n), random)
				}
			})
		}
	}
	// All clients together saturate a small machine, and the lasting faults would measure that. So most begin later.
	startClients(h.runJob, h.runBatch, h.runInGroup, h.runLong, h.runRetried, h.runTree, h.runUnique)
	if h.hasServers {
		h.startGoClient()
		startClients(h.runGo, h.runLongGo)
	}
	schedule := h.addSchedule([]string{"wait", "skip", "replace"}[seed%3])
	h.awaitLongJobs()
	h.injectLastingFaults(rand.New(rand.NewPCG(seed, 0)))

	h.bulkBegan = time.Now()
	startClients(slices.Concat(
		slices.Repeat([]step{h.runJob}, jobClients-1), slices.Repeat([]step{h.runBatch}, batchClients-1),
		slices.Repeat([]step{h.runInGroup}, groupClients-1), slices.Repeat([]step{h.runBulk}, bulkClients),
		[]step{h.runRetried, h.runLongTasks},
	)...)
	if *historyPrefetch {
		startClients(h.runBursts)
	}
	h.awaitLongJobs()
	h.injectFaults(rand.New(rand.NewPCG(seed, uint64(len(h.machines))<<32))) // Each kind of cluster gets other faults.
	healed := time.Now()
	stop()
	writeSettings(h.T, h.path("over"), "")
	clients.Wait()
	h.awaitService()
	h.removeSchedule(schedule, healed)
	return h.awaitCalm()
}

// clock returns a time as seconds since the clients began.
func (h *history) clock(at time.Time) string { return fmt.Sprintf("%6.2f", at.Sub(h.began).Seconds()) }

// processes counts the processes of the jobs whose ids begin with prefix.
func (h *history) processes(prefix string) (n int) {
	for _, args := range h.commands(h.withRoles("w")...) {
		if strings.HasPrefix(args, prefix) || strings.Contains(args, "\x00"+prefix) && !strings.Contains(args, "shim") {
			n++
		}
	}
	return n
}
