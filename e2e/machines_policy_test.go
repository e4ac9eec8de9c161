//go:build linux

package e2e_test

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// A soleServer is the only server of a cluster, and the admin on its machine. It keeps its ports over a restart.
type soleServer struct {
	*loneTandem
	process    *program
	api, state string
	args       []string
}

func startSoleServer(t *testing.T, env ...string) *soleServer {
	s := &soleServer{loneTandem: newLoneTandem(t, "").withHome(), api: testkit.FreeAddr(t)}
	s.state = filepath.Join(strings.TrimPrefix(s.env[0], "HOME="), ".local/state/tandem/server")
	s.args = slices.Concat([]string{"server", "--name=a", "--drain-grace=0"}, freePorts,
		[]string{"--http=" + s.api, "--gateway=" + testkit.FreeAddr(t), "--nats-listen=" + testkit.FreeAddr(t)})
	s.process = (&loneTandem{t, s.dir, slices.Concat(s.env, env)}).start(s.args...)
	s.process.prints(1, `^  td login `)
	return s
}

// joinLine makes a token with these flags, and returns the arguments that start a machine with the pool sh.
func (s *soleServer) joinLine(flags ...string) []string {
	line := s.expect(0, `^td join `, append([]string{"token", "join"}, flags...)...)
	return slices.Clip(append(strings.Fields(line)[1:], "--pool=sh=sh -c"))
}

func TestLongCordon_holdsNewWorkAndOutlastsRestarts(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := startSoleServer(t)
	join, gpu := append(s.joinLine(), "--name=gpu"), s.withHome()
	awaitJoin(s.withHome().start(join...)).stop(syscall.SIGTERM) // From now on, an absent machine has the same name.
	machine := awaitJoin(gpu.start(join...))
	gate := filepath.Join(t.TempDir(), "gate")
	running := s.expect(0, ``, "exec", "sh", "-d", "--", "until [ -e "+gate+" ]; do sleep 0.1; done")

	s.expect(2, `a-server has the server key`, "machines", "cordon", "gpu", "a")
	s.expect(0, `\ngpu +up,cordoned `, "machines", "cordon", "gpu", "--reason=new driver")
	s.process.prints(1, `"machine cordoned".*admin.*new driver`)
	queued := s.expect(0, ``, "exec", "sh", "-d", "--queue", "--", "true")
	succeed(t, os.WriteFile(gate, nil, 0o600))
	s.expect(0, ``, "wait", running)
	s.await(`the machines with the pool sh are cordoned`, "explain", queued)

	machine.stop(syscall.SIGTERM)
	s.process.stop(syscall.SIGTERM)
	machine = gpu.start(join...)
	machine.prints(1, `"waiting for a server"`)
	s.start(s.args...).prints(1, `^Tandem server `)
	awaitJoin(machine)
	s.await(`\ngpu +up,cordoned `, "machines")
	s.await(`the machines with the pool sh are cordoned`, "explain", queued)

	call := s.start("exec", "sh", "--", "echo on $MARK")
	s.await(`(?m)\bwaiting\b`, "ps")
	cpu := s.withHome()
	cpu.env = append(cpu.env, "MARK=cpu")
	other := awaitJoin(cpu.start(append(join, "--name=cpu")...))
	call.prints(1, `^on cpu$`)
	s.expect(0, ``, "wait", queued)
	other.stop(syscall.SIGTERM)

	queued = s.expect(0, ``, "exec", "sh", "-d", "--queue", "--", "true")
	s.expect(0, `\ngpu +up `, "machines", "uncordon", "gpu")
	s.expect(0, ``, "wait", queued)
	s.expect(0, `\ngpu `, "drain", "gpu")
	s.expect(2, `2 machines are called "gpu"`, "machines", "remove", "gpu")
}

// awaitSlowly calls try each second until it succeeds, for what takes several timeouts of the cluster.
func awaitSlowly(t *testing.T, try func() error) {
	t.Helper()
	for deadline := time.Now().Add(time.Duration(testkit.Long(t)) * 3 * time.Minute); ; time.Sleep(time.Second) {
		err := try()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
}

// checkNoMachines returns an error while the server's file has any machine, also a removed one.
func (s *soleServer) checkNoMachines() error {
	text, err := os.ReadFile(filepath.Join(s.state, "keys", "machines.json"))
	if n := strings.Count(string(text), `"hash"`); n > 0 {
		return fmt.Errorf("the server still has %d machines", n)
	}
	return err
}

func TestLongEphemeral_machineReturnsWithItsToken(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := startSoleServer(t)
	s.expect(2, `want a duration from 10s`, "token", "join", "--remove-after=1s")
	plain := s.joinLine()
	join := slices.Clip(append(plain, "--remove-after=10s"))
	stopped, early := s.withHome(), s.withHome()
	awaitJoin(stopped.start(append(plain, "--name=stopped")...)).stop(syscall.SIGTERM)
	awaitJoin(stopped.start(append(join, "--name=stopped")...)).stop(syscall.SIGTERM) // The flag also counts later.
	awaitJoin(early.start(append(join, "--name=early")...)).stop(syscall.SIGTERM)
	asleep := awaitJoin(s.withHome().start(append(join, "--name=asleep")...))
	id := s.expect(0, ``, "exec", "sh", "-d", "--queue", "--at-most-once", "--", "echo begun; exec sleep 600")
	s.await(`begun`, "logs", id)
	asleep.signal(syscall.SIGSTOP)
	awaitSlowly(t, s.checkNoMachines)
	s.expect(0, `lost.*lease for 10s`, "runs", "-o", "jsonl")

	asleep.signal(syscall.SIGCONT)
	asleep.prints(1, `"joined the cluster again"`)
	s.await(`\nasleep +up,ephemeral `, "machines")
	s.await(`^back`, "exec", "sh", "--", "echo back")
	stopped.expect(7, `token join`, "join")
	awaitJoin(stopped.start(append(join, "--name=stopped")...))

	s.process.stop(syscall.SIGTERM)
	machine := early.start(append(join, "--name=early")...)
	machine.prints(1, `"waiting for a server"`)
	s.start(s.args...)
	awaitJoin(machine)
}

// A footprint is what a server holds.
type footprint struct {
	lists                                string
	series, files, evicted               int
	goroutines, descriptors, heapInBytes float64
}

// exceeds reports whether f is more than the footprint of a fresh server, or of a warm one where use adds to it.
func (f footprint) exceeds(fresh, warm footprint, machines int) bool {
	const (
		slack      = 10
		buffers    = 2.5e6 // The tail of the Raft log and the recent cancels fill up to about 1 MB each.
		perMachine = 8e3   // Its events, and its entries in bounded caches, take about half of this.
	)
	hasMoreEntries := f.lists != fresh.lists || f.files > warm.files || f.series > warm.series+slack
	hasMoreOpen := f.goroutines > fresh.goroutines+slack || f.descriptors > fresh.descriptors+slack
	return hasMoreEntries || hasMoreOpen || f.heapInBytes > warm.heapInBytes+buffers+float64(machines)*perMachine
}

// footprint measures the server. Each figure is the least of several, which leaves out passing work and garbage.
func (s *soleServer) footprint(token string) (f footprint) {
	for _, list := range []string{"machines", "actors"} {
		names, _, _ := s.run(list, "-o", "name")
		f.lists += fmt.Sprint(list, strings.Fields(names), " ")
	}
	// The names of pools stay listed, because the queue goes on accepting runs for them.
	f.lists += fmt.Sprint("pools of machines: ", strings.Count(s.get(token, "/v1/pools"), "spot-"), " ")
	nodes, _, _ := s.run("nodes", "-o", "jsonl")
	f.evicted = strings.Count(nodes, `"state":"evicted"`)
	f.lists += fmt.Sprint("nodes: ", strings.Count(nodes, `"state":`)-f.evicted)
	succeed(s.T, filepath.WalkDir(s.state, func(string, fs.DirEntry, error) error { f.files++; return nil }))
	samples := make(map[string][]float64)
	for range 10 {
		for line := range strings.Lines(s.get(token, "/metrics")) {
			if strings.Contains(line, `machine="spot-`) { // None of these may stay, so they must not raise the allowance.
				continue
			}
			cut := strings.LastIndexByte(line, ' ')
			if value, err := strconv.ParseFloat(strings.TrimSpace(line[cut:]), 64); err == nil {
				samples[line[:cut]] = append(samples[line[:cut]], value)
			}
		}
	}
	f.series = len(samples)
	f.goroutines = slices.Min(samples["go_goroutines"])
	f.descriptors = slices.Min(samples["process_open_fds"])
	f.heapInBytes = slices.Min(samples["go_memstats_heap_alloc_bytes"])
	return f
}

func (s *soleServer) get(token, path string) string {
	authority, err := os.ReadFile(filepath.Join(s.state, "keys", "ca.crt"))
	succeed(s.T, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(authority)
	request, err := http.NewRequestWithContext(soon(s.T), http.MethodGet, "https://"+s.api+path, nil)
	succeed(s.T, err)
	request.Header.Set("Authorization", "Bearer "+token)
	request.Header.Set("Accept-Encoding", "identity") // A compressor would be most of the garbage.
	answer, err := (&http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true}).RoundTrip(request)
	succeed(s.T, err)
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	succeed(s.T, err)
	if answer.StatusCode != http.StatusOK {
		s.Fatalf("%s answers %s", path, text)
	}
	return string(text)
}

// wave lets size new machines join, and gives each a queued run. It kills every fifth during its run, and drains the
// others.
func (s *soleServer) wave(join []string, number, size int) {
	dir := s.TempDir()
	const settings = `pools: {work: {command: [sh, -c, 'touch "$0/$1.begun"; exec flock -s "$0/gate" true', %q], protocol: lines, workers: 1}}`
	config, list := filepath.Join(dir, "node.yaml"), filepath.Join(dir, "list")
	succeed(s.T, os.WriteFile(config, fmt.Appendf(nil, settings, dir), 0o600))
	names := numbered(fmt.Sprint("spot-", number, "-"), size)
	succeed(s.T, os.WriteFile(list, []byte(strings.Join(names, "\n")), 0o600))
	gate, err := os.Create(filepath.Join(dir, "gate"))
	succeed(s.T, err)
	succeed(s.T, syscall.Flock(int(gate.Fd()), syscall.LOCK_EX))
	var machines []*program
	for _, name := range names {
		machines = append(machines, s.withHome().start(append(join, "--name", name, "--config", config)...))
	}
	for _, m := range machines {
		awaitJoin(m)
	}
	s.expect(0, ``, "exec", "work", "-d", "--at-most-once", "--each", list) // No run may be left for the next wave.
	askUntil(s.T, "a run on each machine", func() bool {
		begun, _ := filepath.Glob(filepath.Join(dir, "*.begun"))
		return len(begun) == size
	})
	s.await(`^called`, "exec", "sh", "--", "echo called") // Calls leave other state in a server than runs.
	for _, m := range machines[:size/5] {
		m.stop(syscall.SIGKILL)
	}
	succeed(s.T, gate.Close())
	for _, m := range machines[size/5:] {
		m.signal(syscall.SIGTERM)
	}
	for _, m := range machines[size/5:] {
		m.wait()
	}
}

func TestLongEphemeral_machinesComeAndGoInWaves(t *testing.T) {
	waves := 10 * testkit.Long(t)
	t.Parallel()
	const size = 20
	s := startSoleServer(t, "GOGC=20") // Its heap then has little garbage.
	join := s.joinLine("--remove-after=10s")
	token := strings.TrimSpace(s.expect(0, ``, "token", "login", "probe", "-o", "name"))
	fresh := s.footprint(token)
	s.wave(join, 0, size)
	warm := s.footprint(token) // Some caches and series come with the first use.
	for number := 1; number < waves; number++ {
		s.wave(join, number, size)
	}
	awaitSlowly(t, s.checkNoMachines)
	awaitSlowly(t, func() error {
		if out, errOut, code := s.run("check"); code != 0 {
			return fmt.Errorf("check exits with %d: %s%s", code, out, errOut)
		}
		return nil
	})
	t.Logf("at the start: %+v", fresh)
	t.Logf("after one wave: %+v", warm)
	var last footprint
	awaitSlowly(t, func() error {
		last = s.footprint(token)
		// Evicted nodes are listed for five minutes, for which only a longer trial waits.
		if last.exceeds(fresh, warm, waves*size) || waves > 10 && last.evicted > 0 {
			return fmt.Errorf("the server still holds %+v", last)
		}
		return nil
	})
	t.Logf("after %d machines: %+v", waves*size, last)
	if text := s.get(token, "/metrics") + s.get(token, "/gateway/metrics"); strings.Contains(text, "spot-") {
		t.Errorf("metrics still name machines:\n%s", text)
	}
}
