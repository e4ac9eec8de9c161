//go:build unix

package e2e_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
)

func TestNames_linksAreTheProgramsNodeAndRegistrar(t *testing.T) {
	t.Parallel()
	for kind, link := range map[string]func(string, string) error{"symbolic": os.Symlink, "hard": os.Link} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			l := newLoneTandem(t, "pools: {broken: {command: [sh, -c, exit]}}")
			dir := filepath.Base(l.dir)
			for _, name := range []string{"node", "registrar", "my-registrar"} {
				succeed(t, link(filepath.Join(l.dir, "tandem"), filepath.Join(l.dir, name)))
				want, _, _ := run(t, nil, strings.TrimPrefix(name, "my-"), "--help")
				if got, _, _ := run(t, nil, filepath.Join(dir, name), "--help"); got != want {
					t.Errorf("the link prints\n%s\nwant\n%s", got, want)
				}
			}
			// The hint comes from a child, which starts after the registrar.
			_, got, _ := run(t, nil, filepath.Join(dir, "node"), "local", "--nodes=1", "--config", filepath.Join(l.dir, "node.yaml"))
			if !strings.Contains(got, "with: node worker check") {
				t.Errorf("node local prints %q", got)
			}
		})
	}
}

func TestNames_ofNodeAndRegistrarDoWhatThoseOfTandemDo(t *testing.T) {
	t.Parallel()
	l := newLoneTandem(t, "").withHome()
	local := l.start("local", "--nodes=1")
	nats := local.prints(1, `export TANDEM_CLUSTER=(\S+)`)[1]
	env := append([]string{local.prints(1, `export (REGISTRAR_ADDR=\S+)`)[1]}, l.env...)
	id := l.await(`"name":"echo","uuid":"([^"]+)"`, "actors", "echo", "-o", "jsonl")[1]
	file, keys := filepath.Join(l.dir, "backup"), filepath.Join(l.dir, "keys")
	l.expect(0, `USES`, "keys", "new", keys)
	// other runs a command of the program node or registrar.
	other := func(code int, want, command string) {
		t.Helper()
		args := strings.Fields(command)
		if out, errOut, got := run(t, env, args[0], args[1:]...); got != code || !regexp.MustCompile(want).MatchString(out+errOut) {
			t.Errorf("%s exits with %d, want %d and %s: %s%s", command, got, code, want, out, errOut)
		}
	}
	for _, c := range []struct {
		other, own string
		code       int
		want       string
	}{
		{"registrar list", "actors", 0, `\nsearcher `},
		{"registrar ls echo", "actors echo", 0, `\necho `},
		{"registrar find ecko", "actors ecko", 3, `did you mean echo`},
		{"registrar get " + id, "actors " + id, 0, `\necho `},
		{"registrar wait echo", "actors wait echo", 0, `\necho `},
		{"registrar nodes", "nodes", 0, `\nnode-1 `},
		{"registrar status", "status", 0, `local`},
		{"registrar check", "check", 0, `local +yes`},
		{"registrar evict --node node-1 --reason x", "evict node-1 --reason x", 1, `the node answers`},
		{"registrar declare-dead --node a --reason x", "evict --dead a --reason x", 3, `--state unknown`},
		{"registrar backup " + file, "backup " + file, 0, `RECORDS`},
		{"registrar restore --check " + file, "restore --check " + file, 0, `RECORDS`},
		{"registrar database hold", "database hold", 2, `--database`},
		{"registrar keys show " + keys, "keys show " + keys, 0, `USES`},
		{"registrar version", "version", 0, `\d\.\d`},
		{"node ps -q --join " + nats, "ps -o name --nats " + nats, 0, `^(jobs may be missing.*\n)?$`},
	} {
		other(c.code, c.want, c.other)
		l.expect(c.code, c.want, strings.Fields(c.own)...)
	}
	for _, args := range [][]string{{"node", "run", "--join="}, {"node", "start", "--nats="}, {"registrar", "serve", "--join=a"}, {"registrar", "start", "--peers=a"}} {
		flag, _, _ := strings.Cut(args[2], "=")
		if _, got, _ := run(t, l.env, args[0], args[1:]...); !strings.HasPrefix(got, "error: "+flag) {
			t.Errorf("%v prints %q", args, got)
		}
	}
	steps := [][2]string{{"add", "keys rotate --step use"}, {"use", "keys rotate --step drop"}, {"drop", "no longer accept"}}
	for _, command := range []string{"registrar keys", "registrar keys rotate --step"} {
		for _, step := range steps {
			other(0, step[1], command+" "+step[0]+" "+keys)
		}
	}
	for _, step := range steps {
		l.expect(0, step[1], "keys", "rotate", "--step", step[0], keys)
	}
	start(t, env, "registrar", "watch").prints(1, `echo`)
	l.start("watch").prints(1, `echo`)
	l.start("registrar", "start", "--http=127.0.0.1:0", "--gossip=127.0.0.1:0", "--nats-listen=127.0.0.1:0", "--state-dir", t.TempDir()).prints(1, `http://`)
	for _, begin := range []string{"start", "start --nats " + nats} {
		node := l.start(strings.Fields(begin + " --name more --pool more=true")...)
		node.prints(1, `"actor registered"`)
		l.expect(0, `\nmore `, "drain", "more")
		if code := node.wait(); code != 0 {
			t.Errorf("after a drain, %s exits with %d", begin, code)
		}
	}
}

func TestStart_settlesTheRunsOfItsKilledPredecessor(t *testing.T) {
	t.Parallel()
	l := newLoneTandem(t, "").withHome()
	l.start("local", "--nodes=1").prints(1, `find the cluster by themselves`)
	args := []string{"start", "--ring=", "--pool=sleep=sleep"} // Without the ring, only the notes prove the node's death.
	node := l.start(args...)
	node.prints(1, `"actor registered"`)
	l.expect(0, ``, "exec", "-d", "sleep", "--", "600")
	node.stop(syscall.SIGKILL)
	l.start(args...)
	l.await(` lost`, "runs")
}

func TestServer_isMaintainedWithTheNewNames(t *testing.T) {
	t.Parallel()
	l := newLoneTandem(t, "").withHome()
	l.env = append(l.env, "OTEL_TRACES_EXPORTER=console")
	server := l.start(append([]string{"server", "--trace-url=http://traces.example/{trace_id}", "--max-lease=20s"}, freePorts...)...)
	join := strings.Fields(server.prints(1, `^  td (join \S+ --token \S+)$`)[1])
	node := l.start("start", "--name=n", "--pool=wait=sleep")
	l.env = l.env[:len(l.env)-1]
	l.expect(0, `\nwait `, "actors", "wait", "wait")

	// The actor has the name of a command.
	l.expect(3, `with: td actors --state all -- wait;`, "actors", "--node=other", "--", "wait")
	l.expect(0, `\nwait `, "actors", "--state", "all", "--", "wait")

	id := l.expect(0, ``, "exec", "-d", "wait", "--", "600")
	l.expect(0, `canceled`, "cancel", id)
	l.await(`http://traces.example/[0-9a-f]{32}`, "explain", id)

	gpu := l.withHome()
	gpu.start(append(join, "--name=gpu")...).prints(1, `"joined the cluster"`)
	gpu.start("start", "--name=second", "--pool=more=true").prints(1, `"actor registered"`)
	l.await(`gpu,second|second,gpu`, "machines", "-o", "wide")
	l.expect(0, `^(gpu\nsecond|second\ngpu)\n`, "drain", "gpu", "-o", "name")

	l.start("start", "--name=twin")
	l.start("start", "--name=twin")
	l.await(`\ntwin .*\ntwin `, "machines")
	l.expect(2, `give the uuid of one: [0-9a-f-]{36}, `, "drain", "twin")

	l.expect(0, ``, "exec", "-d", "wait", "--", "600")
	node.signal(syscall.SIGSTOP)
	defer node.signal(syscall.SIGCONT)
	l.expect(0, `^EVICTED.*\nn `, "evict", "n", "--force", "--reason=it hangs")
	l.await(`^DEAD.*\nn +1 `, "evict", "--dead", "n", "--reason=it is off")
	l.await(`lost: .* declared dead .*: it is off`, "runs")
}
