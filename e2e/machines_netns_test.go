//go:build linux

package e2e_test

import (
	"bytes"
	"encoding/base64"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// A computer is a host with a home and a host name of its own. It knows the first host of its lab as a.example. As on
// Debian, its own names stand for 127.0.1.1.
type computer struct {
	*host
	home string
}

func newComputers(t *testing.T, names ...string) (all []*computer) {
	t.Helper()
	for i, h := range newLab(t, names...).hosts {
		c := &computer{h, t.TempDir()}
		hosts := "127.0.1.1 " + h.name + "\n10.77.0.1 a.example alias.example\n"
		if i == 0 {
			hosts = "127.0.1.1 a.example " + h.name + "\n10.77.0.1 alias.example\n"
		}
		succeed(t, os.WriteFile(filepath.Join(c.home, "hosts"), []byte("127.0.0.1 localhost\n"+hosts), 0o600))
		all = append(all, c)
	}
	return all
}

// tandem starts a command line, whose words have spaces between them, with further arguments.
func (c *computer) tandem(line string, more ...string) *program {
	c.lab.Helper()
	return c.command(nil, filepath.Join(bin, "tandem"), append(strings.Fields(line), more...)...)
}

// command starts any program in the home of c, with what env adds to the environment.
func (c *computer) command(env []string, name string, args ...string) *program {
	c.lab.Helper()
	const script = `echo "$1" >/proc/sys/kernel/hostname && mount --bind "$HOME/hosts" /etc/hosts && shift && exec "$@"`
	cmd := exec.Command("ip", append([]string{"netns", "exec", c.ns(), "unshare", "--uts", "sh", "-c", script, "sh", c.name, name}, args...)...)
	cmd.Dir = c.home
	return launch(c.lab.T, append(env, "HOME="+c.home, "XDG_CONFIG_HOME=", "XDG_STATE_HOME=", "HTTPS_PROXY=", "https_proxy="), cmd)
}

// exits runs a command line, checks its exit code and output, and returns that output.
func (c *computer) exits(code int, pattern, line string, more ...string) string {
	c.lab.Helper()
	p := c.tandem(line, more...)
	got := p.wait()
	out := strings.Join(p.printed(), "\n")
	if got != code || !regexp.MustCompile(pattern).MatchString(out) {
		c.lab.Fatalf("on %s, tandem %s exits %d and prints %q, want %d and %q", c.name, line, got, out, code, pattern)
	}
	return out
}

// commandIn returns the command line that the command token prints.
func (c *computer) commandIn(line string) string {
	c.lab.Helper()
	return strings.TrimPrefix(c.exits(0, `^tandem \S+ .*--token \S+$`, line), "tandem ")
}

// putBehind moves h into a private network, from which router lets it dial out.
func (h *host) putBehind(router *host) {
	l := h.lab
	l.ip("", "-n "+h.ns(), "link del eth0", "link add eth0 type veth peer name lan netns "+router.ns(), "addr add 192.168.9.2/24 dev eth0", "link set eth0 up")
	l.ip("", "-n "+router.ns(), "addr add 192.168.9.1/24 dev lan", "link set lan up")
	l.ip("", "-n "+h.ns(), "route add default via 192.168.9.1")
	l.ip("1", "", "netns exec "+router.ns()+" tee /proc/sys/net/ipv4/ip_forward")
	l.ip("table ip nat { chain out { type nat hook postrouting priority 100; oifname eth0 masquerade; }; }\n", "", "netns exec "+router.ns()+" nft -f -")
}

// capture records all packets of the host, also on its loopback, until stop is called.
func (h *host) capture() (stop func() []byte) {
	h.lab.Helper()
	var socket *os.File
	succeed(h.lab.T, h.inside(func() error {
		const allProtocols = unix.ETH_P_ALL << 8 // In network byte order.
		fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, allProtocols)
		socket = os.NewFile(uintptr(fd), "packets")
		return errors.Join(err, unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 32<<20))
	}))
	var all bytes.Buffer
	var wg sync.WaitGroup
	wg.Go(func() {
		for packet := make([]byte, 128<<10); ; {
			n, err := socket.Read(packet)
			if err != nil {
				return
			}
			all.Write(packet[:n])
		}
	})
	stop = sync.OnceValue(func() []byte {
		_ = socket.Close()
		wg.Wait()
		return all.Bytes()
	})
	h.lab.Cleanup(func() { stop() })
	return stop
}

// secrets returns the keys of a server, as text and as bytes.
func (c *computer) secrets() (all []string) {
	for _, name := range []string{"node", "registrar", "ca.key", "tls.key"} {
		text, err := os.ReadFile(filepath.Join(c.home, ".local/state/tandem/server/keys", name))
		succeed(c.lab.T, err)
		line := regexp.MustCompile(`(?m)^[\w+/=]{44,}$`).FindString(string(text))
		raw, err := base64.StdEncoding.DecodeString(line)
		succeed(c.lab.T, err)
		all = append(all, line, string(raw))
	}
	return all
}

const shellFlag = "--pool=sh=sh -c"

// runsAndCancels starts a job from c on the machine that is called on, and cancels it.
func (c *computer) runsAndCancels(on string) {
	c.lab.Helper()
	job := c.tandem("exec sh --as bob --", "echo private-argument; uname -n; sleep 600")
	job.prints(1, `^`+on+`$`)
	c.exits(0, `running`, "ps")
	c.exits(0, `canceled`, "cancel --by admin/bob --as ann --reason private-reason")
	job.prints(1, `^error: canceled by admin/ann@\S+-server: private-reason`)
}

func TestLongMachines_threeCommandsMakeACluster(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	all := newComputers(t, "a", "b", "c", "router")
	a := all[0]
	b := all[1]
	c := all[2]
	router := all[3]
	b.putBehind(router.host)
	stopCapture := a.capture()

	server := a.tandem("server")
	joinToken := server.prints(1, `^  tandem join 10\.77\.0\.1 --token (\S+)$`)[1]
	loginToken := server.prints(1, `^  tandem login 10\.77\.0\.1 --token (\S+)$`)[1]
	join := "join a.example --token " + joinToken
	machine := b.tandem(join, shellFlag)
	c.exits(0, `current cluster is a\.example`, "login a.example --token "+loginToken)
	machine.prints(1, `"joined the cluster"`)
	c.runsAndCancels("b")
	c.exits(0, `\nsh +b `, "actors")

	packets := stopCapture()
	if !bytes.Contains(packets, []byte(`INFO {`)) || !bytes.Contains(packets, []byte("a.example")) { // NATS and TLS begin in clear.
		t.Fatalf("the capture of %d bytes lacks what is known to be in clear", len(packets))
	}
	logs := strings.Join(append(machine.printed(), regexp.MustCompile(`(?m)^\{.*`).FindAllString(strings.Join(server.printed(), "\n"), -1)...), "\n")
	secrets := append(a.secrets(), joinToken, loginToken)
	for i, secret := range append(secrets, "private-argument", "private-reason") {
		if bytes.Contains(packets, []byte(secret)) || i < len(secrets) && strings.Contains(logs, secret) {
			t.Errorf("the capture or a log has %q", secret)
		}
	}

	expiring := a.commandIn("token join --expires 1s")
	expiry := time.After(2 * time.Second)
	a.exits(0, `revoked the join token`, "token revoke "+joinToken)
	router.exits(7, `was revoked\n  hint: .*tandem token join`, join)
	router.tandem("server").prints(1, `tandem join`)
	c.exits(7, `its certificate is not that of the cluster.*\n  hint: the token was not sent`, "join "+router.ip+" --token "+joinToken)
	<-expiry
	c.exits(7, `expired at .*\n  hint: .*tandem token join`, expiring)
	a.drop([]string{"tcp dport 4222 ip saddr " + c.ip}, nil)
	tunneled := c.tandem(a.commandIn("token join"))
	tunneled.prints(1, `"joined the cluster".*wss://10\.77\.0\.1:8400`)
	tunneled.stop(syscall.SIGINT)

	// After a power failure, the machine is up first, and its token is no longer valid.
	server.stop(syscall.SIGKILL)
	machine.stop(syscall.SIGKILL)
	machine = b.tandem(join, shellFlag)
	machine.prints(1, `waiting for a server`)
	a.tandem("server").prints(1, `^  tandem token join$`)
	machine.prints(1, `"joined the cluster"`)
	c.runsAndCancels("b")

	// A machine can move to a new name of its server, and a reload changes nothing.
	machine.stop(syscall.SIGINT)
	file := filepath.Join(b.home, "pools.yaml")
	succeed(t, os.WriteFile(file, []byte("pools: {}"), 0o600))
	machine = b.tandem("join alias.example --config "+file, shellFlag)
	machine.prints(1, `"joined the cluster".*alias\.example`)
	machine.signal(syscall.SIGUSR1)
	machine.prints(1, `"settings reloaded","reason":"no pool has changed"`)
	if log := strings.Join(machine.printed(), "\n"); strings.Contains(log, "need a restart") {
		t.Errorf("the log has %s", log)
	}
}

func TestLongMachines_outlastTheFirstOfThreeServers(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	all := newComputers(t, "a", "b", "c", "worker")
	a := all[0]
	b := all[1]
	c := all[2]
	worker := all[3]
	first := a.tandem("server --advertise a.example")
	login := first.prints(1, `^  tandem (login .*)$`)[1]
	join := a.commandIn("token join")
	b.exits(7, `is a join token, not a server token`, "server --"+join)
	further := a.commandIn("token server")
	b.exits(2, `a server called a runs already`, further+" --name a")
	second := b.tandem(further)
	second.prints(1, `needs both until a third`)
	c.tandem(further).prints(1, `^Tandem server c`)
	askUntil(t, "three servers that are well, without a restart of the first", func() bool {
		check := a.tandem("check --strict")
		members := a.tandem("registrar members -o name")
		return check.wait() == 0 && members.wait() == 0 && len(members.printed()) == 3
	})
	machine := worker.tandem(join, shellFlag)
	machine.prints(1, `"joined the cluster"`)

	// Tokens hold on all servers, and so do revocations.
	alice := b.commandIn("token login alice")
	worker.exits(0, `current cluster`, strings.Replace(alice, b.ip, c.ip, 1))
	a.exits(0, `revoked`, "token revoke alice")
	worker.exits(7, `token`, "ps")

	first.stop(syscall.SIGKILL)
	machine.stop(syscall.SIGKILL)
	worker.tandem("join", shellFlag).prints(1, `"joined the cluster"`)
	worker.exits(0, `current cluster`, strings.Replace(login, "a.example", b.ip, 1))
	worker.exits(0, `^worker$`, "exec sh -- hostname")
	b.exits(5, `revoked on this server, but a has not heard`, "token revoke admin")
	second.stop(syscall.SIGTERM)
	b.tandem("server --forget a").prints(1, `needs both until a third`)
	b.exits(0, `revoked`, "token revoke admin")
}

func TestLongMachines_thatShareAHomeAreRemovedOneByOne(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	all := newComputers(t, "a", "first", "second", "third")
	a := all[0]
	join := a.tandem("server").prints(1, `^  tandem (join .*)$`)[1]
	var running []*program
	for i, line := range []string{join, join, "join"} { // The third has no token.
		c := all[i+1]
		c.home = all[1].home
		running = append(running, c.tandem(line, "--pool="+c.name+"=true"))
		running[i].prints(1, `"joined the cluster"`)
	}
	askUntil(t, "two machines with three pools", func() bool {
		return regexp.MustCompile(`first +up +own .* first,third\nsecond +up +own .* second$`).MatchString(a.exits(0, ``, "machines"))
	})
	a.exits(3, `"third" is no machine, but a node of the machine first`, "machines remove third")
	a.exits(0, `REMOVED`, "machines remove second")
	running[1].prints(1, `this machine was removed`)
	running[1].wait()
	all[2].exits(7, `this machine was removed`, join)
	a.exits(0, ``, "exec first")
	a.exits(0, ``, "exec third")
}
