//go:build unix

package e2e_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// withHome returns l for a user with a home of their own, and no variable that names a cluster.
func (l *loneTandem) withHome() *loneTandem {
	home := l.TempDir()
	return &loneTandem{l.T, l.dir, []string{"HOME=" + home, "XDG_CONFIG_HOME=", "XDG_STATE_HOME="}}
}

func TestDemo_showsACancelWithoutAnyOtherStep(t *testing.T) {
	t.Parallel()
	l := newLoneTandem(t, "").withHome()
	l.env = append(l.env, "TANDEM_GATEWAY=http://127.0.0.1:1", "TANDEM_KEYS=/missing") // It uses no other cluster.
	l.expect(0, `(?s)\$ td exec family.*running.*Nothing is left: all 4 .*canceled by alice: we need the machine.*\$ td explain`, "demo")
}

func TestLocal_isFoundWithoutVariables(t *testing.T) {
	t.Parallel()
	self, err := os.Executable()
	succeed(t, err)
	// This worker starts only if it can find the cluster by then.
	const early = `pools: {early: {command: [sh, -c, 'grep -q gateway ~/.config/tandem/local.json && exec "$0"', %q], workers: 1}}`
	l := newLoneTandem(t, fmt.Sprintf(early, self)).withHome()
	local := l.start("local", "--nodes=1", "--config", filepath.Join(l.dir, "node.yaml"), "--pool", "say=printf '[%s]'")
	local.prints(1, `find the cluster by themselves`)
	l.expect(0, `^\[a b\]$`, "exec", "say", "--", "a b")
	l.expect(3, `this was the local cluster`, "exec", "nobody")
	l.start("start", "--pool", "more=true").prints(1, `"actor registered"`)
	l.expect(0, `more`, "actors")
	local.stop(syscall.SIGKILL)
	l.expect(5, `no local cluster runs`, "ps", "--use", "local")
}

func TestLocal_isFoundByEachAddressThatItPrints(t *testing.T) {
	t.Parallel()
	l := newLoneTandem(t, "").withHome()
	first := l.start("local", "--nodes=1", "--gateway=localhost:0")
	first.prints(1, `find the cluster by themselves`)
	if host := first.prints(1, `export TANDEM_GATEWAY=http://(\S+):`)[1]; host != "127.0.0.1" {
		t.Errorf("the gateway is announced at %s, which may be another program on IPv6", host)
	}
	// The gateway listens on 127.0.0.1, which is not the text of its flag.
	second := l.start("local", "--nodes=1", "--realm=blue", "--gateway=[::ffff:127.0.0.1]:0", "--pool", "say=printf '[%s]'")
	nats := second.prints(1, `export TANDEM_CLUSTER=(\S+)`)[1]
	common := l.env
	for _, name := range []string{"TANDEM_GATEWAY", "TANDEM_CLUSTER", "REGISTRAR_ADDR"} {
		l.env = append(slices.Clone(common), second.prints(1, `export (`+name+`=\S+)`)[1])
		l.expect(0, `\nsay `, "actors")
		l.expect(0, `^\[a\]$`, "exec", "say", "--", "a")
		if joined := l.start("start", "--pool", "more=true").prints(1, `"node up".*"cluster":"([^"]+)"`)[1]; joined != nats {
			t.Errorf("with $%s, a node joins %s, want %s", name, joined, nats)
		}
	}
	l.env = append(slices.Clone(common), "TANDEM_GATEWAY=http://127.0.0.1:1")
	l.start("start", "--pool", "more=true").prints(1, `joins the local cluster at .* follow \$TANDEM_GATEWAY`)
}

// freePorts are the flags of a server that disturbs no other test.
var freePorts = strings.Fields("--http=127.0.0.1:0 --gateway=127.0.0.1:0 --nats-listen=127.0.0.1:0 --nats-cluster-port=0 --gossip=127.0.0.1:0 --ring=127.0.0.1:0 --direct=127.0.0.1:0")

func TestServer_letsInAMachineAndAPerson(t *testing.T) {
	t.Parallel()
	a := newLoneTandem(t, "").withHome()
	b, c := a.withHome(), a.withHome()
	server := a.start(append([]string{"server"}, freePorts...)...)
	join := strings.Fields(server.prints(1, `^  td (join \S+ --token \S+)$`)[1])
	b.env = append(b.env, "TANDEM_JOIN_TOKEN="+join[3])
	b.start("join", join[1], "--pool", "env=env").prints(1, `"joined the cluster"`)

	login := strings.Fields(a.expect(0, `^td login `, "token", "login", "alice"))[1:]
	c.expect(7, `is a join token, not a login token`, "login", login[1], "--token", join[3])
	file := filepath.Join(t.TempDir(), "token")
	succeed(t, os.WriteFile(file, []byte(login[3]+"\r\n"), 0o600))
	c.expect(0, `the current cluster is work`, "login", server.prints(1, `gateway +(https://\S+)`)[1], "--token-file", file, "--name", "work")
	if out := c.expect(0, `PATH=`, "exec", "env"); strings.Contains(out, join[3]) {
		t.Error("a job has inherited the join token")
	}
	c.expect(0, `\nenv `, "actors")
	a.expect(0, `alice +call,observe +valid`, "token", "list")
	a.expect(0, `^ID `, "ps") // The server has logged its own user in.

	a.expect(0, `revoked the login token`, "token", "revoke", "alice")
	c.expect(7, `this was the saved cluster work`, "ps")
	b.expect(1, `running already`, "join")
}

func TestMachines_areListedDrainedAndRemovedFromALaptop(t *testing.T) {
	t.Parallel()
	a := newLoneTandem(t, "").withHome()
	laptop, gpu := a.withHome(), a.withHome()
	server := a.start(append([]string{"server", "--name=a"}, freePorts...)...)
	laptop.expect(3, `log in as an admin`, "token", "list", "--state-dir", t.TempDir())
	laptop.expect(0, `current cluster`, strings.Fields(server.prints(1, `^  td (login \S+ --token \S+)$`)[1])...)
	join := append(strings.Fields(laptop.expect(0, `^td join `, "token", "join"))[1:], "--name=gpu", "--pool=sh=sh -c", "--drain-grace=1h")
	machine := gpu.start(join...)
	machine.prints(1, `"joined the cluster"`)
	laptop.await(`(?m)^a-server +up +server .*\ngpu +up +own +\S+ +\d\S+ +now +sh$`, "machines")
	laptop.expect(2, `only server that is up`, "drain", "a")
	laptop.expect(2, `a-server is a server`, "machines", "remove", "a")
	laptop.expect(3, `no machine is called "cpu"`, "machines", "remove", "gpu", "cpu")

	laptop.expect(0, `\ngpu `, "drain", "gpu")
	if code := machine.wait(); code != 0 {
		t.Errorf("the drained machine exits with %d", code)
	}
	laptop.await(`(?m)^gpu +absent +own .* ago +sh$`, "machines")
	laptop.expect(0, `^REMOVED +ID\n$`, "machines", "remove", "--absent-for=1d")

	machine = gpu.start(join...)
	machine.prints(1, `"joined the cluster"`)
	id := laptop.expect(0, ``, "exec", "sh", "-d", "--", "echo pid $$; exec sleep 600")
	pid := number(t, laptop.await(`pid (\d+)`, "logs", id)[1])
	machine.signal(syscall.SIGTERM) // It hears of its removal also while it drains.
	machine.prints(1, `"node draining"`)
	laptop.expect(0, `(?s)\ngpu .*td token revoke [0-9a-f]{8}`, "machines", "remove", "gpu", "--reason=it was stolen")
	laptop.expect(0, `lost.*was removed by admin.*: it was stolen`, "runs", "-o", "jsonl")
	machine.prints(1, `this machine was removed by admin.*: it was stolen`)
	if code := machine.wait(); code != 7 || alive(pid) {
		t.Errorf("the removed machine exits with %d; its job is alive: %t", code, alive(pid))
	}
	gpu.expect(7, `this machine was removed`, join...)
	a.withHome().expect(7, `gpu was removed .* needs a new token`, join...)
	laptop.expect(0, `^a-server\n$`, "machines", "-o", "name")
	gpu.start(strings.Fields(laptop.expect(0, ``, "token", "join"))[1:]...).prints(1, `"joined the cluster"`)

	login := strings.Fields(laptop.expect(0, `^td login `, "token", "login", "bob"))[1:]
	gpu.expect(0, `current cluster`, login...)
	gpu.expect(7, `scope admin`, "token", "join")
	laptop.expect(0, `bob +call,observe +valid`, "token", "list")
	laptop.expect(0, `revoked the login token`, "token", "revoke", "bob")
	gpu.expect(7, `token`, "machines")
}
