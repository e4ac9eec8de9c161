//go:build linux

package e2e_test

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
)

var (
	historySeed     = flag.Uint64("history.seed", 7, "the first seed of TestLongHistory")
	historyDuration = flag.Duration("history.duration", 20*time.Second, "how long faults go on in each seed, at least")
	historyRuns     = flag.Int("history.runs", 100, "how many short runs are queued beside the other work")
	historyWhole    = flag.Bool("history.whole", false, "let the faults go on until each kind has come, and all of -history.runs are accepted")
	historyStores   = flag.String("history.stores", embeddedStore, "the stores with which each seed runs: embedded, postgres or copies, with commas")
	historyServers  = flag.String("history.servers", "3", "the numbers of servers with which each seed runs, with commas; 0 runs three registrars and three gateways on hosts of their own")
	historyFaults   = flag.String("history.faults", "kill,drain,freeze,isolate,split,deaf,drop,stall,clock,clock-at-start,full,all-full,db-stop,db-crash,db-cut,power,sleep,vanish,kill-shims,slow,link,disk-fail,disk-hang,proxy,half,apart,no-db,db-failover,all-kill,scale", "the kinds of faults")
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
			if h.isStateless {
				h.verifyTerms()
			}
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
	isStateless            bool // Its servers are copies without state.
	joinToken, serverToken string
	hasLoopDisks           bool   // The disks of its servers can fail and hang.
	userHome               string // It has the login for commands.

	spans       faultLog       // The faults that are healed. Only the goroutine of the test uses it.
	workers     []*program     // All that have run. Only the goroutine of the test uses it.
	goServices  []*program     // The same for the Go services.
	database    *pgtest.Server // Nil with the embedded store.
	standby     *pgtest.Server // Nil unless the servers are copies without state.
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
	spare    []string         // The addresses that a copy without state takes in turn, beside its ip.
	entrance string           // The address with which it joins.
	hasLease bool
	bootedAt time.Time
}

func (h *history) path(name string) string { return filepath.Join(h.dir, name) }

// withRoles returns the machines whose names begin with one of these letters.
func (h *history) withRoles(roles string) []*historyMachine {
	return slices.DeleteFunc(slices.Clone(h.machines), func(m *historyMachine) bool { return !strings.Contains(roles, m.name[:1]) })
}

func (h *history) machine(name string) *historyMachine {
	return h.machines[slices.IndexFunc(h.machines, func(m *historyMachine) bool { return m.name == name })]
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
	if h.isStateless && !*historyWhole { // With less work, more seeds can run at once.
		startClients(h.runBulk, h.runLongTasks)
	} else {
		startClients(slices.Concat(
			slices.Repeat([]step{h.runJob}, jobClients-1), slices.Repeat([]step{h.runBatch}, batchClients-1),
			slices.Repeat([]step{h.runInGroup}, groupClients-1), slices.Repeat([]step{h.runBulk}, bulkClients),
			[]step{h.runRetried, h.runLongTasks},
		)...)
	}
	if *historyPrefetch {
		startClients(h.runPoolBurst)
		if h.hasServers {
			startClients(h.runGoBurst)
		}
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
