//go:build linux

package e2e_test

import (
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/internal/testkit"
)

var (
	fleetLight    = flag.Int("fleet.light", 0, "add so many nodes to those of TestLongFleet, up to 2,000 in a process")
	fleetActors   = flag.Int("fleet.actors", 10, "actors of each light node")
	fleetSpread   = flag.Duration("fleet.spread", 0, "spread the starts of the light nodes over this time; 0 starts all at once")
	fleetIdle     = flag.Duration("fleet.idle", 6*time.Second, "how long the nodes of TestLongFleet are watched")
	fleetWait     = flag.Duration("fleet.wait", 6*stepTimeout, "how long a phase of TestLongFleet may take, beyond -fleet.spread")
	fleetStorms   = flag.Bool("fleet.storms", false, "also freeze a node, restart a registrar, and kill a third of the light nodes")
	fleetProfiles = flag.String("fleet.profiles", "", "`directory` for the logs of all processes, and profiles of each phase from registrars and light nodes")
)

// lightPerProcess keeps a process below 10,000 open files.
const lightPerProcess = 2000

// Many nodes with the ring join, and none is evicted while it lives. The test logs what they cost.
// It runs alone, because it counts the packets of the whole machine.
func TestLongFleet(t *testing.T) {
	f := newFleet(t, 20*testkit.Long(t))
	f.phase("join", func() {
		f.startNodes()
		f.awaitAll()
	})
	for _, host := range f.hosts {
		if failed := linesWith(host.printed(), "retry:"); len(failed) > 0 {
			t.Logf("%s has repeated %d starts of nodes or actors; %s", host.name, len(failed), failed[0])
		}
	}
	time.Sleep(*fleetIdle / 3) // The gossip about the joins ends.
	f.phase("idle", func() { time.Sleep(*fleetIdle * 2 / 3) })
	for i, r := range f.registrars {
		if up, _ := f.count(r); up != f.size {
			t.Errorf("r%d has %d of %d nodes", i, up, f.size)
		}
	}
	f.phase("kill-one", func() { f.evictOne(syscall.SIGKILL) })
	if !*fleetStorms {
		return
	}
	f.phase("freeze-one", func() { f.evictOne(syscall.SIGSTOP) })
	f.phase("restart", func() {
		old := f.registrars[1]
		old.stop(syscall.SIGKILL)
		f.startRegistrar(1, "--gossip", old.Gossip, "--nats-listen", strings.TrimPrefix(old.NATS, "nats://"))
		f.awaitAll()
	})
	f.phase("after-restart", func() { time.Sleep(stepTimeout) }) // Longer than any grace period.
	f.phase("kill-third", func() {
		for _, host := range f.hosts[:len(f.hosts)/3] {
			f.end(host, syscall.SIGKILL)
		}
		f.await("the dead nodes are hidden", func(up, _ int) bool { return up == f.size })
	})
	f.phase("evict-third", f.awaitAll)
}

// A fleet is three registrars and their nodes.
type fleet struct {
	t          *testing.T
	dir        string // It has the command fleet, and the registrars' state.
	registrars [3]*registrar
	servers    [3]*fleetProcess // The processes of the registrars.
	nodes      []*fleetProcess  // Each is one node.
	hosts      []*fleetProcess  // Each has many light nodes.
	size       int              // The number of live nodes.
	profile    string           // The start of the names of the current profiles, or "".
}

// A fleetProcess is a process of a fleet.
type fleetProcess struct {
	*program
	name     string // The names of its nodes begin with it.
	nodes    int
	profiles io.Writer // The input of the command fleet, or nil.
	isEnded  bool      // The test has killed or frozen it.
	checked  int       // The number of its lines that earlier phases have read.
	used     float64   // Its processor time before this phase, in milliseconds.
}

// newFleet starts the registrars of a fleet that will have so many nodes in processes of their own.
func newFleet(t *testing.T, processes int) *fleet {
	t.Helper()
	f := &fleet{t: t, dir: t.TempDir(), size: processes + *fleetLight}
	if *fleetLight > 0 || *fleetProfiles != "" {
		if out, err := exec.Command("go", "build", "-ldflags=-w", "-tags=grpcnotrace", "-o", f.dir, "./fleet").CombinedOutput(); err != nil {
			t.Fatalf("build the command fleet: %v\n%s", err, out)
		}
	}
	for i := range f.registrars {
		f.startRegistrar(i)
	}
	for _, r := range f.registrars {
		askUntil(t, "three registrars", func() bool { return len(r.members()) == 3 })
	}
	return f
}

// launch starts a process that runs so many nodes.
func (f *fleet) launch(name string, nodes int, path string, args ...string) *fleetProcess {
	p, cmd := &fleetProcess{name: name, nodes: nodes}, exec.Command(path, args...)
	if filepath.Base(path) == "fleet" {
		var err error
		if p.profiles, err = cmd.StdinPipe(); err != nil {
			f.t.Fatal(err)
		}
	}
	p.program = launch(f.t, []string{"XDG_STATE_HOME=" + filepath.Join(f.dir, name)}, cmd)
	f.t.Cleanup(func() { // A failed test shows all output, which has a line for each actor.
		_ = cmd.Process.Kill() // It may have ended.
		p.wait()
		if *fleetProfiles != "" {
			file := filepath.Join(*fleetProfiles, fmt.Sprintf("%s-%d.log", name, cmd.Process.Pid))
			if err := os.WriteFile(file, []byte(strings.Join(p.printed(), "\n")), 0o600); err != nil {
				f.t.Error(err)
			}
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		p.lines = p.lines[max(0, len(p.lines)-20):]
	})
	f.beginProfile(p)
	return p
}

// startRegistrar starts a registrar, with the state that it had before.
func (f *fleet) startRegistrar(i int, args ...string) {
	name, path := fmt.Sprint("r", i), filepath.Join(bin, "registrar")
	if *fleetProfiles != "" {
		path = filepath.Join(f.dir, "fleet")
	}
	if i > 0 {
		args = append(args, "--join", f.registrars[0].Gossip)
	}
	f.servers[i] = f.launch(name, 0, path, append(serveArgs(args...), "--name", name, "-o", "json")...)
	r := &registrar{program: f.servers[i].program}
	if err := json.Unmarshal([]byte(r.prints(1, `^\{.*"gossip_addr".*`)[0]), r); err != nil {
		f.t.Fatal(err)
	}
	f.registrars[i] = r
}

// startNodes starts all nodes, and does not wait for them.
func (f *fleet) startNodes() {
	join := f.registrars[0].NATS + "," + f.registrars[1].NATS + "," + f.registrars[2].NATS
	for i := range f.size - *fleetLight {
		name := fmt.Sprintf("node%04d", i)
		f.nodes = append(f.nodes, f.launch(name, 1, filepath.Join(bin, "node"), "run", "--name", name, "--join", join, "--actor", "echo"))
	}
	hosts := 3 * ((*fleetLight + 3*lightPerProcess - 1) / (3 * lightPerProcess)) // So that a third can be killed.
	for i := range hosts {
		name, count := fmt.Sprintf("light%02d", i), (*fleetLight+i)/hosts
		f.hosts = append(f.hosts, f.launch(name, count, filepath.Join(f.dir, "fleet"), "nodes", "-join", join, "-prefix", name+"-",
			"-count", fmt.Sprint(count), "-actors", fmt.Sprint(*fleetActors), "-spread", fleetSpread.String()))
	}
}

// live returns the processes that should be running.
func (f *fleet) live() []*fleetProcess {
	return slices.DeleteFunc(slices.Concat(f.servers[:], f.nodes, f.hosts), func(p *fleetProcess) bool { return p.isEnded })
}

// end kills or freezes a process, whose nodes may then be evicted.
func (f *fleet) end(p *fleetProcess, sig syscall.Signal) {
	p.isEnded = true
	f.size -= p.nodes
	p.signal(sig)
}

// evictOne ends the last live node that has a process of its own, and waits until a registrar has evicted it.
func (f *fleet) evictOne(sig syscall.Signal) {
	last := len(f.nodes) - 1
	for f.nodes[last].isEnded {
		last--
	}
	f.end(f.nodes[last], sig)
	testkit.Eventually(f.t, "the eviction", func() bool {
		evictions := linesWith(f.servers[0].printed()[f.servers[0].checked:], string(discovery.EventNodeEvicted))
		return len(linesWith(evictions, f.nodes[last].name)) > 0
	})
}

// awaitAll waits until each registrar has all live nodes with their actors, and has evicted the others.
func (f *fleet) awaitAll() {
	f.await("only the live nodes are listed", func(up, suspect int) bool { return up == f.size && suspect == 0 })
}

// await waits until the counts of each registrar have met a condition.
func (f *fleet) await(what string, holds func(up, suspect int) bool) {
	begun, logged := time.Now(), time.Now()
	for i, r := range f.registrars {
		for up, suspect := f.count(r); !holds(up, suspect); up, suspect = f.count(r) {
			for _, p := range f.live() {
				if !alive(p.cmd.Process.Pid) {
					f.t.Fatalf("%s has exited", p.name)
				}
			}
			state := fmt.Sprintf("after %.0f s, r%d has %d nodes up and %d suspect, and %d live", time.Since(begun).Seconds(), i, up, suspect, f.size)
			if time.Since(begun) > *fleetWait+*fleetSpread {
				f.t.Fatalf("waiting until %s: %s", what, state)
			}
			if time.Since(logged) > 10*time.Second {
				logged = time.Now()
				f.t.Log(state)
			}
			time.Sleep(time.Second)
		}
	}
}

// count returns how many nodes are up at r with all their actors, and how many are suspect. It starts no command, which
// a busy machine would delay.
func (f *fleet) count(r *registrar) (up, suspect int) {
	req, err := http.NewRequestWithContext(soon(f.t), http.MethodGet, r.HTTP+"/v1/nodes", nil)
	if err != nil {
		f.t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		f.t.Fatal(err)
	}
	defer resp.Body.Close()
	var list struct{ Nodes []discovery.NodeRecord }
	if err := json.NewDecoder(resp.Body).Decode(&list); err != nil {
		f.t.Fatal(err)
	}
	for _, node := range list.Nodes {
		actors := 1
		if strings.HasPrefix(node.Node.Name, "light") {
			actors = *fleetActors
		}
		if node.State == discovery.StateSuspect {
			suspect++
		} else if node.State == discovery.StateUp && node.Actors >= actors {
			up++
		}
	}
	return up, suspect
}

// phase runs do, logs what that has cost, and checks that no live node was evicted. It does so even if do ends the test.
func (f *fleet) phase(name string, do func()) {
	if *fleetProfiles != "" {
		if err := os.MkdirAll(*fleetProfiles, 0o750); err != nil {
			f.t.Fatal(err)
		}
		f.profile = filepath.Join(*fleetProfiles, name+"-")
	}
	for _, p := range f.live() {
		f.beginProfile(p)
		p.used = processorTime(p.program)
	}
	begun, packets := time.Now(), udpPackets(f.t)
	defer func() {
		span := time.Since(begun).Seconds()
		f.t.Logf("%s: %.2f s, %d nodes; each second, %.2f ms of processor time for a node, %.3f for a light one, %.0f UDP packets on this machine",
			name, span, f.size, timePerNode(f.nodes)/span, timePerNode(f.hosts)/span, float64(udpPackets(f.t)-packets)/span)
		for i, p := range f.servers {
			lines := p.printed()[p.checked:]
			p.checked += len(lines)
			f.t.Logf("%s: %s takes %.1f ms of processor time a second and %d MB, and has suspected nodes %d times", name, p.name,
				(processorTime(p.program)-p.used)/span, f.registrars[i].status("VmRSS")>>10, len(linesWith(lines, string(discovery.EventNodeSuspect))))
			evictions := linesWith(lines, string(discovery.EventNodeEvicted))
			for _, other := range slices.Concat(f.nodes, f.hosts) {
				if wrong := linesWith(evictions, other.name); len(wrong) > 0 && !other.isEnded {
					f.t.Errorf("%s: %s has evicted %d live nodes of %s: %s", name, p.name, len(wrong), other.name, wrong[0])
				}
			}
		}
		f.endProfiles()
	}()
	do()
}

func (f *fleet) beginProfile(p *fleetProcess) {
	if f.profile != "" && p.profiles != nil {
		_, _ = fmt.Fprintln(p.profiles, f.profile+p.name) // A missing profile fails the phase.
	}
}

// endProfiles waits until the profiles of a phase are written.
func (f *fleet) endProfiles() {
	for _, p := range f.live() {
		if f.profile != "" && p.profiles != nil {
			_, _ = fmt.Fprintln(p.profiles) // After an error, the wait fails.
		}
	}
	for _, p := range f.live() {
		if f.profile != "" && p.profiles != nil {
			p.prints(1, "^wrote "+regexp.QuoteMeta(f.profile+p.name))
		}
	}
}

func linesWith(lines []string, text string) (found []string) {
	for _, line := range lines {
		if strings.Contains(line, text) {
			found = append(found, line)
		}
	}
	return found
}

// timePerNode returns the milliseconds of processor time that a live node of these processes has taken in this phase.
func timePerNode(processes []*fleetProcess) float64 {
	ms, nodes := 0.0, 0
	for _, p := range processes {
		if !p.isEnded {
			ms += processorTime(p.program) - p.used
			nodes += p.nodes
		}
	}
	return ms / float64(max(nodes, 1))
}

// processorTime returns the milliseconds for which the threads of p have run.
func processorTime(p *program) (ms float64) {
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", p.cmd.Process.Pid))
	for _, file := range files {
		var ns float64
		text, _ := os.ReadFile(file) // The thread may have ended.
		_, _ = fmt.Sscan(string(text), &ns)
		ms += ns / 1e6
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
