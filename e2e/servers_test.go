//go:build unix

package e2e_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// A serverGroup has servers on one machine. Its commands are those of an admin's laptop. The first server, a, has the
// pools, and survives every test.
type serverGroup struct {
	*loneTandem
	flags   []string
	args    map[string][]string
	running map[string]*program
}

// newServerGroup starts a server with flags for each letter in names.
func newServerGroup(t *testing.T, names string, flags ...string) *serverGroup {
	t.Helper()
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("python3 is not installed")
	}
	l := newLoneTandem(t, "pools:\n  echo: {command: [echo], protocol: lines}\n"+keyPool("key", "one")).withHome()
	helper, err := os.ReadFile("../worker/worker.py")
	succeed(t, err)
	testkit.WritePythonModule(t, filepath.Join(l.dir, "worker.py"), string(helper))
	writeSettings(t, filepath.Join(l.dir, "main.py"), reloadProgram)
	g := &serverGroup{l, flags, make(map[string][]string), make(map[string]*program)}
	g.install("a", "server", "--config", filepath.Join(l.dir, "node.yaml"))
	g.expect(0, `current cluster`, strings.Fields(g.running["a"].prints(1, `^  td (login \S+ --token \S+)$`)[1])...)
	g.grow(names[1:], len(names))
	return g
}

// install starts a server with an empty state directory, and waits until it is ready.
func (g *serverGroup) install(name string, command ...string) {
	g.Helper()
	own := []string{"--name", name, "--state-dir", filepath.Join(g.TempDir(), name)}
	for _, flag := range []string{"--http", "--gateway", "--gossip"} {
		own = append(own, flag, testkit.FreeAddr(g.T))
	}
	g.args[name] = slices.Concat(command, freePorts, own, g.flags)
	g.boot(name).prints(1, `^  dashboard `)
}

func (g *serverGroup) boot(name string, flags ...string) *program {
	g.Helper()
	g.running[name] = g.withHome().start(slices.Concat(g.args[name], flags)...)
	return g.running[name]
}

// grow adds a server for each letter in names, and waits until the list has size servers that work.
func (g *serverGroup) grow(names string, size int) {
	g.Helper()
	state := g.args["a"][slices.Index(g.args["a"], "--state-dir")+1]
	for name := range strings.SplitSeq(names, "") {
		g.install(name, strings.Fields(g.expect(0, `^td server `, "token", "server", "--state-dir", state))[1:]...)
	}
	g.succeeds(fmt.Sprintf(`^NAME.*\n(\w +up +(leader|follower) .*\n){%d}$`, size), "servers")
}

func (g *serverGroup) kill(names string) {
	for name := range strings.SplitSeq(names, "") {
		g.running[name].stop(syscall.SIGKILL)
	}
}

// succeeds repeats a command until it exits with 0, and its standard output matches pattern. It returns both outputs.
func (g *serverGroup) succeeds(pattern string, args ...string) (last string) {
	g.Helper()
	defer func() { g.Logf("td %q:\n%s", args, last) }()
	askUntil(g.T, fmt.Sprint("success of ", args), func() bool {
		out, errOut, code := g.run(args...)
		last = out + errOut
		return code == 0 && regexp.MustCompile(pattern).MatchString(out)
	})
	return last
}

// works waits until a queued run and a new entity have answered.
func (g *serverGroup) works(word string) {
	g.Helper()
	id := strings.Fields(g.succeeds(`\S`, "exec", "echo", "--queue", "--", word))[0]
	g.succeeds(word, "logs", id)
	g.succeeds(`one`, "exec", "entity:key:"+word+"/who")
}

// refusesReturn starts a removed server, which must say what to do, and exit.
func (g *serverGroup) refusesReturn(name, by string) {
	g.Helper()
	p := g.boot(name)
	p.prints(1, `this server, `+name+`, was removed by `+by)
	p.prints(1, `move its state directory away`)
	if code := p.wait(); code != 7 {
		g.Errorf("the removed server exits with %d", code)
	}
}

func TestLongServers_followTheAdviceAfterALoss(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for name, c := range map[string]struct{ all, lost, advice, refused, added string }{
		"one of three": {"abc", "c", "servers remove", "servers recover a b", "c"},
		"two of three": {"abc", "bc", "servers recover", "servers remove b", "bd"},
		"one of two":   {"ab", "b", "servers recover", "servers remove b", "cd"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withEachStore(t, func(t *testing.T, flags ...string) {
				g := newServerGroup(t, c.all, flags...)
				g.succeeds(` leader `, "servers")
				g.expect(1, `nothing was removed: b still runs`, "servers", "remove", "b")
				g.expect(3, `no server called "x"`, "servers", "remove", "x")
				g.succeeds(``, "exec", "echo", "-d", "--delay=1h")
				g.kill(c.lost)
				command := advised(t, g.awaitAdvice(c.advice, "check"), c.advice)
				g.expect(0, `(?s)"name": "`+c.lost[:1]+`",[^}]*"state": "down"`, "servers", "-o", "json")
				g.expect(1, `nothing was removed.* `+c.advice, strings.Fields(c.refused)...)
				g.expect(0, `^REMOVED`, command...)
				g.running["a"].prints(len(c.lost), `"server removed".*"by":"admin`)
				g.refusesReturn(c.lost[:1], "admin")
				g.works("after")
				mayHaveRun := c.advice == "servers recover" && len(flags) == 0
				if runs := g.expect(0, ``, "runs", "-o", "json"); strings.Contains(runs, "on hold") != mayHaveRun {
					t.Errorf("want the waiting run on hold: %t, in %s", mayHaveRun, runs)
				}
				g.expect(0, ``, "queue", "release")
				g.grow(c.added, 3)
				g.works("grown")
				g.succeeds(``, "check", "--strict")
			})
		})
	}
}

func TestLongServers_restartWithOneVoterActsOnce(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	g := newServerGroup(t, "abc")
	g.kill("abc")
	g.boot("a", "--voters=1").prints(1, `^  dashboard `)
	g.works("after")
	g.refusesReturn("b", "server a")
	g.grow("de", 3)
	g.kill("ade")
	g.boot("a", "--voters=1").prints(1, `more servers count than --voters`)
	g.succeeds(`(?s)"size": 3,.*"majority": false`, "servers", "-o", "json")
}

func TestLongServers_thatWereOnlyFrozenStopAfterARecovery(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	g := newServerGroup(t, "abc")
	frozen := []*program{g.running["b"], g.running["c"]}
	for _, p := range frozen {
		p.signal(syscall.SIGSTOP)
	}
	g.expect(0, `may be lost`, "servers", "recover", "a")
	g.works("alone")
	for _, p := range frozen {
		p.signal(syscall.SIGCONT)
	}
	for _, p := range frozen {
		p.prints(1, `this server, ., was removed by admin`)
		p.wait()
	}
	g.works("after")
	g.succeeds(``, "check")
}

func TestLongServers_aFourthReplacesOneThatIsDown(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	g := newServerGroup(t, "abc")
	g.kill("c")
	g.grow("d", 3)
	g.kill("b")
	g.works("after")
}

func TestServers_showsTheLeaderOfPlainRegistrarsAsMetricsDo(t *testing.T) {
	t.Parallel()
	withEachStore(t, func(t *testing.T, flags ...string) {
		c := newQueueCluster(t, bin, 2, append(flags, "--queue-for=later")...)
		l := newLoneTandem(t, "").withHome()
		l.env = append(l.env, "REGISTRAR_ADDR="+c.registrars[0].HTTP, "TANDEM_CLUSTER="+c.join)
		l.await(`.`, "exec", "later", "-d", "--queue")
		wanted := []string{`leader 1`, `leader_changes_total [1-9]`, `commit_duration_seconds_count [1-9]`}
		if len(flags) == 0 {
			wanted = append(wanted, `follower_lag{follower="r."} 0`)
		}
		l.await(`r. +up +leader `, "servers")
		for _, pattern := range wanted {
			askUntil(t, pattern, func() bool {
				return regexp.MustCompile(`\ntandem_store_` + pattern).MatchString(get(t, c.registrars[0].HTTP+"/metrics") + get(t, c.registrars[1].HTTP+"/metrics"))
			})
		}
		c.registrars[1].stop(syscall.SIGKILL)
		l.expect(0, `(?s)r1 +down .*restart with --voters 1 and without --peers`, "servers")
		l.expect(1, `lower --voters`, "servers", "remove", "r1")
	})
}
