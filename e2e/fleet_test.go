//go:build linux

package e2e_test

import (
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/internal/testkit"
)

var (
	fleetLight   = flag.Int("fleet.light", 0, "add so many nodes to those of TestLongFleet, all in the process of the test")
	fleetIdle    = flag.Duration("fleet.idle", 6*time.Second, "how long the nodes of TestLongFleet are watched")
	fleetEarlier = flag.String("fleet.earlier", "", "directory with the commands of the previous release, for one registrar and every tenth node")
)

// Many nodes with the ring join, and none is evicted while it lives. The test logs what they cost.
// It runs alone, because it counts the packets of the whole machine and may replace bin.
func TestLongFleet(t *testing.T) {
	processes := 20 * testkit.Long(t)
	first := serve(t, "--name", "r0")
	registrars := []*registrar{first, serve(t, "--name", "r1", "--join", first.Gossip)}
	fromRelease(*fleetEarlier, func() { registrars = append(registrars, serve(t, "--name", "r2", "--join", first.Gossip)) })
	var servers []*program
	var urls []string
	for _, r := range registrars {
		askUntil(t, "three registrars", func() bool { return len(r.members()) == 3 })
		servers, urls = append(servers, r.program), append(urls, r.NATS)
	}
	begun := time.Now()
	nodes := make([]*program, processes)
	for i := range nodes {
		release := ""
		if i%10 == 5 {
			release = *fleetEarlier
		}
		fromRelease(release, func() {
			nodes[i] = start(t, nil, "node", "run", "--name", fmt.Sprint("n", i), "--join", strings.Join(urls, ","), "--actor", "echo")
		})
	}
	startLight(t, *fleetLight, strings.Join(urls, ","), servers)
	size := len(nodes) + *fleetLight
	for _, r := range registrars {
		for r.count(discovery.StateUp) < size {
			for _, node := range nodes {
				select {
				case <-node.eof:
					t.Fatalf("a node has exited: %s", strings.Join(node.printed(), "\n"))
				default:
				}
			}
			if time.Since(begun) > 4*testTimeout {
				t.Fatalf("%d of %d nodes have joined", r.count(discovery.StateUp), size)
			}
			time.Sleep(time.Second)
		}
	}
	t.Logf("%d nodes have joined after %v", size, time.Since(begun).Round(time.Second))

	time.Sleep(*fleetIdle / 3) // The gossip about the joins ends.
	span, n := (*fleetIdle * 2 / 3).Seconds(), float64(len(nodes))
	ofNodes := processorTime(nodes)
	ofRegistrars := processorTime(servers)
	packets := udpPackets(t)
	time.Sleep(*fleetIdle * 2 / 3)
	t.Logf("idle, each second: %.2f ms of processor time for a node, %.1f ms for a registrar, %.0f UDP packets on this machine",
		(processorTime(nodes)-ofNodes)/span/n, (processorTime(servers)-ofRegistrars)/span/3, float64(udpPackets(t)-packets)/span)
	t.Logf("a registrar has %d MB", first.status("VmRSS")>>10)
	for i, r := range registrars {
		lines := r.printed()
		t.Logf("registrar %d has suspected nodes %d times", i, strings.Count(strings.Join(lines, "\n"), string(discovery.EventNodeSuspect)))
		if at := slices.IndexFunc(lines, func(l string) bool { return strings.Contains(l, string(discovery.EventNodeEvicted)) }); at >= 0 {
			t.Errorf("a live node was evicted: %s", lines[at])
		}
		if up := r.count(discovery.StateUp); up != size {
			t.Errorf("registrar %d has %d of %d nodes", i, up, size)
		}
	}

	begun = time.Now()
	nodes[len(nodes)-1].signal(syscall.SIGKILL)
	first.prints(1, string(discovery.EventNodeEvicted))
	t.Logf("a killed node was evicted after %v", time.Since(begun).Round(10*time.Millisecond))
}

// startLight starts n nodes with an actor in this process. When the test ends, it kills the registrars first, which
// would otherwise tell every node about the end of every other.
func startLight(t *testing.T, n int, join string, registrars []*program) {
	t.Helper()
	var nodes []*cluster.Node
	t.Cleanup(func() {
		for _, r := range registrars {
			r.stop(syscall.SIGKILL)
		}
		var closing sync.WaitGroup
		for _, node := range nodes {
			closing.Go(func() { _ = node.Close() }) // It cannot tell a registrar.
		}
		closing.Wait()
	})
	for i := range n {
		node, err := cluster.Start(t.Context(), cluster.Config{Name: fmt.Sprint("light", i), Join: join, Ring: anyPort})
		if err == nil {
			nodes = append(nodes, node)
			_, err = node.Spawn(t.Context(), "light")
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// fromRelease makes f start the commands in dir, unless that is empty.
func fromRelease(dir string, f func()) {
	if dir != "" {
		defer func(ours string) { bin = ours }(bin)
		bin = dir
	}
	f()
}

// count returns how many nodes with an actor are in a state. It starts no command, which a busy machine would delay.
func (r *registrar) count(state discovery.State) (n int) {
	r.t.Helper()
	req, err := http.NewRequestWithContext(soon(r.t), http.MethodGet, r.HTTP+"/v1/nodes", nil)
	if err != nil {
		r.t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		r.t.Fatal(err)
	}
	defer resp.Body.Close()
	var list struct{ Nodes []discovery.NodeRecord }
	if err := json.NewDecoder(resp.Body).Decode(&list); err != nil {
		r.t.Fatal(err)
	}
	for _, node := range list.Nodes {
		if node.State == state && node.Actors > 0 {
			n++
		}
	}
	return n
}

// processorTime returns the milliseconds for which the threads of programs have run.
func processorTime(programs []*program) (ms float64) {
	for _, p := range programs {
		files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", p.cmd.Process.Pid))
		for _, file := range files {
			var ns float64
			text, _ := os.ReadFile(file) // The thread may have ended.
			_, _ = fmt.Sscan(string(text), &ns)
			ms += ns / 1e6
		}
	}
	return ms
}

// udpPackets returns how many UDP packets the machine has sent.
func udpPackets(t *testing.T) int {
	t.Helper()
	text, err := os.ReadFile("/proc/net/snmp")
	m := regexp.MustCompile(`Udp: \d+ \d+ \d+ (\d+)`).FindSubmatch(text)
	if m == nil {
		t.Fatalf("no count of UDP packets in %q: %v", text, err)
	}
	return number(t, string(m[1]))
}
