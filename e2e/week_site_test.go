//go:build linux

package e2e_test

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
)

// weekPatience bounds each wait of a week. A drain without servers may take a minute, and so may the retry after a crash.
const weekPatience = 2 * time.Minute

// The roles of processes.
const (
	weekServer  = "server"
	weekCopy    = "go"     // A copy of the Go application, which has a web server and does jobs.
	weekMachine = "python" // A node that runs the Python application.
	weekWeb     = "web"    // The web server of the Python application.
)

// weekDatabase is the name of PostgreSQL in the diary.
const weekDatabase = "database"

// A weekVersion is a version of both applications.
type weekVersion struct {
	hasField, hasFunction bool
	start                 string // Empty, "slow" or "broken".
}

func (v weekVersion) hasCodeOf(other weekVersion) bool {
	return v.hasField == other.hasField && v.hasFunction == other.hasFunction
}

// A weekProcess is one start of a program. The next start on its machine has the same home and settings.
type weekProcess struct {
	*program
	role, name string
	id         string // Its name in the diary.
	home, addr string
	settings   []string // Variables, or the flags of a server.
	hasServer  bool
	version    weekVersion
	host       *host // Nil unless it is a copy without state.
}

// A weekSite is the cluster and its applications.
type weekSite struct {
	*testing.T
	dir, python string
	version     weekVersion    // That of the last deploy which has ended.
	database    *pgtest.Server // Nil with the built-in store.
	env         []string       // Of all servers.
	starts      int
	isShort     bool // Nothing happens for which it would have to wait long.

	numbers atomic.Int64            // The last number of a visit.
	stopped map[string]*weekProcess // Those that were stopped in order, by id.

	url, joinToken string

	// These are nil unless the copies keep no state. front has the visitors, a load balancer and all other processes.
	front, databaseHost *host
	standby             *pgtest.Server

	mu        sync.Mutex
	processes []*weekProcess // Those that are ready. Like a load balancer, the load sends its requests to these.
	copyHosts []*host        // Of all copies without state, also of those that have ended.
}

// startWeekSite starts all processes. With an odd seed, three copies of the Go application embed the servers. With every
// other such seed and the built-in store, they are equal: they have a secret and the same peers, and no tokens.
func startWeekSite(t *testing.T, python, store string, seed uint64, isShort bool) *weekSite {
	s := &weekSite{T: t, dir: t.TempDir(), python: python, isShort: isShort, stopped: make(map[string]*weekProcess)}
	s.check(os.Mkdir(filepath.Join(s.dir, "locks"), 0o700))
	s.check(os.Mkdir(filepath.Join(s.dir, "store"), 0o700))
	s.check(os.WriteFile(filepath.Join(s.dir, "diary"), nil, 0o600))
	artifacts := t.ArtifactDir()
	t.Cleanup(func() { s.keepDiary(artifacts) })
	if store == statelessStore {
		s.startStateless()
		return s
	}
	if store == "embedded" && seed%4 == 1 {
		s.startPeers()
		return s
	}
	isEmbedded := seed%2 == 1
	if store == "postgres" {
		s.database = pgtest.Start(t, "")
		s.env = []string{"TANDEM_DATABASE=" + s.database.URL(t)}
	}
	first := s.startAgain(s.newServer(isEmbedded))[0]
	join := first.prints(1, `tandem join (\S+) --token (\S+)`)
	s.url, s.joinToken = join[1], join[2]
	var rest []*weekProcess
	if isEmbedded {
		pair := first.prints(1, `(TANDEM_JOIN=\S+) (TANDEM_JOIN_TOKEN=\S+)`)
		for range 2 {
			further := s.newServer(true)
			further.settings = append(further.settings, pair[1:]...)
			s.startAgain(further)
		}
	} else {
		rest = append(rest, s.newProcess(weekCopy), s.newProcess(weekCopy))
	}
	login := first.prints(1, `tandem login (\S+) --token (\S+)`)
	if _, stderr, code := run(t, s.homeEnv(filepath.Join(s.dir, weekWeb)), "tandem", "login", login[1], "--token", login[2]); code != 0 {
		t.Fatal(stderr)
	}
	s.startAgain(append(rest, s.newProcess(weekMachine), s.newProcess(weekMachine), s.newProcess(weekWeb))...)
	return s
}

// startPeers starts three equal copies at once, and then the Python application.
func (s *weekSite) startPeers() {
	var copies []*weekProcess
	var peers []string
	for i := range 3 {
		copies, peers = append(copies, s.newProcess(weekCopy)), append(peers, testkit.FreeAddr(s.T))
		copies[i].hasServer = true
	}
	for i, p := range copies {
		p.settings = []string{"TANDEM_LISTEN=" + peers[i], "TANDEM_SECRET=" + statelessSecret, "TANDEM_PEERS=" + strings.Join(peers, ",")}
	}
	s.startAgain(copies...)
	s.url = "https://" + peers[0]
	s.joinBySecret()
}

// joinBySecret logs in by the secret, and starts the Python application.
func (s *weekSite) joinBySecret() {
	tandem := func(env []string, args ...string) string {
		args = slices.Insert(args, 0, filepath.Join(bin, "tandem"))
		if s.isStateless() {
			args = slices.Insert(args, 0, "ip", "netns", "exec", s.front.ns())
		}
		cmd := exec.CommandContext(soon(s.T), args[0], args[1:]...)
		stdout, stderr, code := runCommand(s.T, slices.Concat(ownHome(s.dir), s.homeEnv(filepath.Join(s.dir, weekWeb)), env), cmd)
		if code != 0 {
			s.Fatal(stderr)
		}
		return strings.TrimSpace(stdout)
	}
	tandem([]string{"TANDEM_SECRET=" + statelessSecret}, "login", s.url)
	s.joinToken = tandem(nil, "token", "join", "-o", "name")
	s.startAgain(s.newProcess(weekMachine), s.newProcess(weekMachine), s.newProcess(weekWeb))
}

func (s *weekSite) check(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// newProcess returns a process on a new machine, which has not started.
func (s *weekSite) newProcess(role string) *weekProcess {
	s.starts++
	p := &weekProcess{role: role, name: fmt.Sprint(role, s.starts), addr: testkit.FreeAddr(s.T), version: s.version}
	p.home = filepath.Join(s.dir, p.name)
	switch {
	case role == weekWeb:
		p.home = filepath.Join(s.dir, weekWeb) // It has the login.
	case role == weekCopy && s.isStateless():
		p.hasServer, p.settings = true, s.env
	case role == weekCopy:
		p.settings = []string{"TANDEM_CLUSTER=" + s.url, "TANDEM_JOIN_TOKEN=" + s.joinToken}
	}
	return p
}

func (s *weekSite) newServer(isEmbedded bool) *weekProcess {
	addr := func() string { return testkit.FreeAddr(s.T) }
	if isEmbedded {
		p := s.newProcess(weekCopy)
		p.hasServer, p.settings = true, append([]string{"TANDEM_LISTEN=" + addr()}, s.env...)
		return p
	}
	p := s.newProcess(weekServer)
	p.hasServer, p.settings = true, []string{
		"--advertise=127.0.0.1", "--http=" + p.addr, "--gateway=" + addr(), "--nats-listen=" + addr(), "--direct=" + addr(),
		"--nats-cluster-port=" + strconv.Itoa(testkit.FreePort(s.T)), "--gossip=" + addr(), "--ring=" + addr(),
	}
	return p
}

func (s *weekSite) homeEnv(home string) []string {
	return []string{"HOME=" + home, "XDG_CONFIG_HOME=" + filepath.Join(home, "config"), "XDG_STATE_HOME=" + filepath.Join(home, "state")}
}

// launchOn starts a new process on the machine of p, with the version of p.
func (s *weekSite) launchOn(p weekProcess) *weekProcess {
	s.starts++
	p.id = fmt.Sprint(p.name, ".", s.starts)
	if p.role == weekCopy && s.isStateless() {
		s.giveHost(&p)
	}
	env := append(s.homeEnv(p.home), "WEEK_DIR="+s.dir, "WEEK_PROCESS="+p.id, "WEEK_ADDR="+p.addr, "WEEK_START="+p.version.start)
	var cmd *exec.Cmd
	switch p.role {
	case weekServer:
		cmd = exec.Command(filepath.Join(bin, "tandem"), append([]string{"server", "--name", p.name}, p.settings...)...)
		env = append(env, s.env...)
	case weekCopy:
		cmd = exec.Command(filepath.Join(bin, "week"))
		env = slices.Concat(env, p.settings, []string{"TANDEM_NAME=" + p.name})
		if !s.isStateless() {
			env = append(env, "TANDEM_STATE_DIR="+filepath.Join(p.home, "data"))
		}
		if p.version.hasField {
			env = append(env, "WEEK_FIELD=1")
		}
		if p.version.hasFunction {
			env = append(env, "WEEK_FUNCTION=1")
		}
		if !s.isShort { // If the servers stop first, a letter to an entity waits for the whole grace.
			env = append(env, "WEEK_INBOX=1")
		}
	case weekMachine:
		cmd = exec.Command(filepath.Join(bin, "tandem"), "join", s.url, "--name", p.name, "--app", "shop:app", "--python", s.python)
		if s.isShort { // If the servers stop first, a machine waits a minute for them.
			env = append(env, "TANDEM_LIMITS_DRAIN_GRACE=30s")
		}
		env = slices.Concat(env, p.settings, []string{"TANDEM_JOIN_TOKEN=" + s.joinToken})
	case weekWeb:
		cmd = exec.Command(s.python, "shop.py")
	}
	if s.isStateless() {
		cmd = exec.Command("ip", slices.Concat([]string{"netns", "exec", cmp.Or(p.host, s.front).ns()}, withOwnMemory, cmd.Args)...)
	}
	source, err := filepath.Abs("../clients/python/src")
	s.check(err)
	cmd.Dir = s.codeOf(p.version)
	env = append(env, "PYTHONPATH="+source, "PYTHONDONTWRITEBYTECODE=", "PYTHONPYCACHEPREFIX="+filepath.Join(bin, "pycache"))
	p.program = launchWith(s.T, env, cmd, s.url == "") // The first server prints the tokens.
	s.mark("start", &p)
	return &p
}

// codeOf returns a directory with that version of the Python application.
func (s *weekSite) codeOf(v weekVersion) string {
	dir := filepath.Join(s.dir, fmt.Sprint("code-", v.hasField, "-", v.hasFunction, "-", v.start))
	if os.Mkdir(dir, 0o700) != nil {
		return dir
	}
	shop, err := os.ReadFile("testdata/week/shop.py")
	s.check(err)
	s.check(os.WriteFile(filepath.Join(dir, "shop.py"), shop, 0o600))
	inPython := map[bool]string{false: "False", true: "True"}
	version := fmt.Sprintf("HAS_FIELD, HAS_FUNCTION, START = %s, %s, %q\n", inPython[v.hasField], inPython[v.hasFunction], v.start)
	s.check(os.WriteFile(filepath.Join(dir, "version.py"), []byte(version), 0o600))
	return dir
}

// weekReady has the line by which each role says that it is ready.
var weekReady = map[string]string{weekServer: "  dashboard  ", weekCopy: "service ready", weekMachine: "joined the cluster", weekWeb: "service ready"}

// startAgain starts a process on the machine of each, and returns the new processes when all are ready.
func (s *weekSite) startAgain(all ...*weekProcess) (started []*weekProcess) {
	for _, p := range all {
		started = append(started, s.launchOn(*p))
	}
	for _, p := range started {
		s.await(p.id+" is ready", func() bool {
			select {
			case <-p.done:
				s.Fatalf("%s has exited with %d", p.id, p.wait())
			default:
			}
			return slices.ContainsFunc(p.printed(), func(line string) bool { return strings.Contains(line, weekReady[p.role]) })
		})
		s.record("ready", p.id, 0)
		s.mu.Lock()
		s.processes = append(s.processes, p)
		s.mu.Unlock()
	}
	return started
}

func (s *weekSite) await(what string, holds func() bool) {
	s.Helper()
	for deadline := time.Now().Add(weekPatience); !holds(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			s.Fatalf("%s: not within %v", what, weekPatience)
		}
	}
}

// add starts a process on a new machine.
func (s *weekSite) add(role string, v weekVersion) *weekProcess {
	p := s.newProcess(role)
	p.version = v
	return s.startAgain(p)[0]
}

// replace returns a process with the version v in place of p. A server with state restarts on its machine. Any other
// process stops when a new machine is ready, and never returns.
func (s *weekSite) replace(p *weekProcess, v weekVersion) *weekProcess {
	if !p.hasServer || s.isStateless() {
		defer s.stopAll([]*weekProcess{p})
		return s.add(p.role, v)
	}
	s.stopAll([]*weekProcess{p})
	next := *p
	next.version = v
	return s.startAgain(&next)[0]
}

// tryBroken is like replace, but the new version fails at its start, and the old one stays or returns.
func (s *weekSite) tryBroken(p *weekProcess, v weekVersion) {
	next := *p
	if p.hasServer {
		s.stopAll([]*weekProcess{p})
		defer s.startAgain(p)
	} else {
		next = *s.newProcess(p.role)
	}
	next.version = v
	if broken := s.launchOn(next); s.exitOf(broken) == 0 {
		s.Errorf("%s is broken, but has exited with 0", broken.id)
	}
}

func (s *weekSite) exitOf(p *weekProcess) int {
	s.Helper()
	select {
	case <-p.done:
	case <-time.After(weekPatience):
		s.Fatalf("%s does not end", p.id)
	}
	return p.wait()
}

// stopAll stops processes in order, all at once. Each copy has just had a message whose handler has failed. The diary
// decides which exit code is right.
func (s *weekSite) stopAll(all []*weekProcess) {
	for _, p := range all {
		if p.role == weekCopy {
			s.check(s.visit(p, "wrong", weekVisit{}))
		}
		s.stopped[p.id] = p
		s.recordMemory(p)
	}
	for _, p := range all {
		s.end("stop", p, syscall.SIGTERM)
	}
	for _, p := range all {
		s.record("code", p.id, s.exitOf(p))
		s.mark("exit", p)
	}
}

func (s *weekSite) recordMemory(p *weekProcess) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.cmd.Process.Pid))
	s.check(err)
	_, peak, _ := strings.Cut(string(status), "VmHWM:")
	var kiB int
	_, err = fmt.Sscan(peak, &kiB)
	s.check(err)
	s.record("memory", p.id, kiB>>10)
}

func (s *weekSite) end(event string, p *weekProcess, signal syscall.Signal) {
	s.mu.Lock()
	s.processes = slices.DeleteFunc(s.processes, func(other *weekProcess) bool { return other == p })
	s.mu.Unlock()
	s.mark(event, p)
	p.signal(signal)
}

// mark notes in the diary what happens to p.
func (s *weekSite) mark(event string, p *weekProcess) {
	s.Logf("%s   %s %s", time.Now().Format("15:04:05.000"), event, p.id)
	s.record(event, p.id, 0)
}

// record appends a line about a process to the diary.
func (s *weekSite) record(event, process string, number int) {
	s.note(weekEntry{event: event, process: process, number: number})
}

// noteRun appends a line about a run.
func (s *weekSite) noteRun(event, run string) {
	s.note(weekEntry{event: event, weekSubject: weekSubject{name: run}})
}

// noteRequest appends how a request to a service has ended.
func (s *weekSite) noteRequest(service string, begun time.Time, err error) {
	e := weekEntry{event: "served", weekSubject: weekSubject{service, uint64(begun.UnixMilli())}}
	if err != nil {
		e.event = "failed"
	}
	s.note(e)
}

// keepDiary copies the diary to dir.
func (s *weekSite) keepDiary(dir string) {
	text, err := os.ReadFile(filepath.Join(s.dir, "diary"))
	s.check(err)
	s.check(os.WriteFile(filepath.Join(dir, "diary"), text, 0o600))
}

// note appends e to the diary, with the present time. Any goroutine may call it.
func (s *weekSite) note(e weekEntry) {
	f, err := os.OpenFile(filepath.Join(s.dir, "diary"), os.O_WRONLY|os.O_APPEND, 0)
	if err == nil {
		_, err = fmt.Fprintln(f, time.Now().UnixMilli(), e.event, cmp.Or(e.process, "-"), cmp.Or(e.name, "-"), e.fence, e.number)
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		s.Error(err)
	}
}

func (s *weekSite) all() []*weekProcess {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.processes)
}

func (s *weekSite) withRole(role string) []*weekProcess {
	return slices.DeleteFunc(s.all(), func(p *weekProcess) bool { return p.role != role })
}
