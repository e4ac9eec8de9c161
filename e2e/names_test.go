//go:build unix

package e2e_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestNames_linksAreTheProgramsNodeAndRegistrar(t *testing.T) {
	t.Parallel()
	for kind, link := range map[string]func(string, string) error{"symbolic": os.Symlink, "hard": os.Link} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			l := newLoneTandem(t, "pools: {broken: {command: [sh, -c, exit]}}")
			dir := filepath.Base(l.dir)
			for _, name := range []string{"node", "registrar"} {
				succeed(t, link(filepath.Join(l.dir, "tandem"), filepath.Join(l.dir, name)))
				want, _, _ := run(t, nil, name, "--help")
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

func TestNames_earlierAndNewOnesDoTheSame(t *testing.T) {
	t.Parallel()
	l := newLoneTandem(t, "").withHome()
	nats := l.start("local", "--nodes=1").prints(1, `export TANDEM_CLUSTER=(\S+)`)[1]
	id := l.await(`"name":"echo","uuid":"([^"]+)"`, "actors", "echo", "-o", "jsonl")[1]
	file, keys := filepath.Join(l.dir, "backup"), filepath.Join(l.dir, "keys")
	l.expect(0, `USES`, "keys", "new", keys)
	for _, c := range []struct {
		old, now string
		code     int
		want     string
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
		{"ps -q --join " + nats, "ps -o name --nats " + nats, 0, `^(jobs may be missing.*\n)?$`},
		{"serve a.py --workers 0", "start a.py --workers 0", 2, `out of range`},
	} {
		l.expect(c.code, c.want, strings.Fields(c.old)...)
		l.expect(c.code, c.want, strings.Fields(c.now)...)
	}
	for _, args := range [][]string{{"node", "run", "--nats="}, {"registrar", "serve", "--peers=a"}} {
		if _, got, _ := run(t, l.env, args[0], args[1:]...); !strings.HasPrefix(got, "error: --join") {
			t.Errorf("%v prints %q", args, got)
		}
	}
	for _, command := range []string{"registrar keys", "keys rotate --step"} {
		for _, step := range [][2]string{{"add", "td keys rotate --step use"}, {"use", "td keys rotate --step drop"}, {"drop", "no longer accept"}} {
			l.expect(0, step[1], append(strings.Fields(command), step[0], keys)...)
		}
	}
	l.start("registrar", "watch").prints(1, `echo`)
	l.start("watch").prints(1, `echo`)
	for _, command := range []string{"serve", "start"} {
		l.start("registrar", command, "--http=127.0.0.1:0", "--gossip=127.0.0.1:0", "--nats-listen=127.0.0.1:0", "--state-dir", t.TempDir()).prints(1, `http://`)
	}
	for begin, drain := range map[string]string{"run": "registrar drain --node", "start": "drain", "start --nats " + nats: "drain"} {
		node := l.start(strings.Fields(begin + " --name more --pool more=true")...)
		node.prints(1, `"actor registered"`)
		l.expect(0, `\nmore `, strings.Fields(drain+" more")...)
		if code := node.wait(); code != 0 {
			t.Errorf("after a drain, %s exits with %d", begin, code)
		}
	}
}
