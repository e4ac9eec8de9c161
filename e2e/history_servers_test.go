//go:build linux

package e2e_test

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// historyLease is the --lost-after of the machines that have one. It is the shortest that Tandem takes.
const historyLease = 10 * time.Second

// joinedWorkers are the machines that run tandem join. Only its own notes can settle the runs of one without a lease.
var joinedWorkers = []struct {
	name       string
	router     string // The host that does its NAT, if any.
	hasLease   bool
	isBalanced bool // Its router is a load balancer instead.
}{
	{name: "w1", router: "nat1", isBalanced: true},
	{name: "w2", router: "nat2", hasLease: true},
	{name: "w3", hasLease: true},
	{name: "w4"},
}

// hostsFor returns the names of the hosts of a history with so many servers.
func hostsFor(servers int) (names []string) {
	if servers == 0 {
		return []string{"r1", "r2", "r3", "g1", "g2", "g3", "w1", "w2", "w3"}
	}
	for i := range servers {
		names = append(names, fmt.Sprint("r", i+1))
	}
	for _, w := range joinedWorkers {
		names = append(names, w.name)
		if w.router != "" {
			names = append(names, w.router)
		}
	}
	// These spot machines never return. Five are a mass failure even after the other machines are back.
	return append(names, "s1", "s2", "s3", "s4", "s5")
}

// foundCluster sets up the cluster as the README does: a first server, and tokens for all others.
func (h *history) foundCluster() {
	h.Helper()
	servers := h.withRoles("r")
	first := servers[0]
	h.boot(first)
	h.joinToken = first.process.prints(1, `^  tandem join \S+ --token (\S+)$`)[1]
	h.token = first.process.prints(1, `^  tandem login \S+ --token (\S+)$`)[1]
	certificates, err := keys.OpenTLS(filepath.Join(first.disk, "keys"))
	succeed(h.T, err)
	config := certificates.Client()
	config.CurvePreferences = []tls.CurveID{tls.CurveP256} // Each request has its own handshake, so that must be cheap.
	h.client.Transport.(*http.Transport).TLSClientConfig = config
	for _, m := range servers[1:] {
		h.serverToken = first.start("tandem", "token", "server", "--state-dir", first.disk, "-o", "name").prints(1, `^server~\S+$`)[0]
		h.boot(m)
		m.process.prints(1, `^Tandem server`)
	}
	h.awaitReady("r")
	h.joinWorkers()
}

// joinWorkers starts the machines that run tandem join.
func (h *history) joinWorkers() {
	h.Helper()
	servers := h.withRoles("r")
	for i, w := range joinedWorkers {
		m := h.machine(w.name)
		m.entrance = servers[i%len(servers)].ip
		m.hasLease = w.hasLease
		if w.router != "" {
			m.router = h.machine(w.router).host
			m.putBehind(m.router)
			m.ip = m.router.ip
		}
		if w.isBalanced {
			h.putBehindBalancer(m)
			m.entrance = balancerAddr
		}
		h.boot(m)
	}
	h.awaitReady("w")
	testkit.Eventually(h.T, "a list without doubt", func() bool {
		list, err := h.list(h.gateways()[0], "limit=1")
		return err == nil && list.Doubt == ""
	})
}

// startServer starts tandem server from the binary with that name.
func (h *history) startServer(m *historyMachine, binary string) *program {
	h.Helper()
	if h.isStateless {
		return h.startCopy(m, binary)
	}
	args := []string{"server"}
	if first := h.withRoles("r")[0]; m != first && m.process == nil {
		args = append(args, "--join", first.ip, "--token", h.serverToken)
	}
	if h.database != nil {
		args = append(args, "--database", h.databaseURL)
	}
	return h.startOn(m, binary, args)
}

// startJoin starts tandem join, with the same arguments each time, as a service would.
func (h *history) startJoin(m *historyMachine) *program {
	h.Helper()
	args := []string{"join", m.entrance, "--token", h.joinToken, "--config", h.path("pools.yaml"), "--pool", probePool + m.name + "=true"}
	if m.hasLease {
		args = append(args, "--lost-after", historyLease.String())
	}
	if m.process != nil {
		h.deaths[m.name]++
	}
	return h.startOn(m, "tandem", args)
}

// ownMachine runs a command with the host name $1, and with the ids of a machine and its boot from the directory $HOME.
// "ip netns exec" has given it mounts of its own.
const ownMachine = `echo "$1" >/proc/sys/kernel/hostname
mount --bind "$HOME/boot_id" /proc/sys/kernel/random/boot_id
[ ! -e /etc/machine-id ] || mount --bind "$HOME/machine-id" /etc/machine-id
shift
exec "$@"`

// startOn starts tandem server or tandem join, which takes m for a computer of its own.
func (h *history) startOn(m *historyMachine, binary string, args []string) *program {
	h.Helper()
	if m.home == "" {
		m.home = h.newDir()
		writeSettings(h.T, filepath.Join(m.home, "machine-id"), strings.ReplaceAll(identity.New().String(), "-", "")+"\n")
		h.changeBootID(m)
	}
	if m.spare == nil {
		args = append(args, "--state-dir", m.disk)
	}
	args = append(args, "--drain-grace", "4s")
	if !*historyDirect {
		args = append(args, "--direct", "off")
	}
	env := append(ownHome(m.home), "TANDEM_JOIN_TIMEOUT=10m")
	cmd := m.command(binary, args...)
	if m.name[0] == 'r' { // Linux shares the processors among sessions, so the jobs cannot starve the servers.
		cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	}
	return launch(h.T, env, cmd)
}

// command returns a command that takes m for a computer of its own.
func (m *historyMachine) command(binary string, args ...string) *exec.Cmd {
	wrapper := []string{"netns", "exec", m.ns(), "unshare", "--uts", "sh", "-ec", ownMachine, "sh", m.name, filepath.Join(bin, binary)}
	if m.spare != nil {
		wrapper = slices.Insert(wrapper, 3, withOwnMemory...)
	}
	return exec.Command("ip", append(wrapper, args...)...)
}

// ownHome returns the variables of a command that keeps all its files in home, and uses no proxy of the tester.
func ownHome(home string) []string {
	return []string{"HOME=" + home, "TMPDIR=" + home, "XDG_CONFIG_HOME=", "XDG_STATE_HOME=", "HTTPS_PROXY=", "https_proxy="}
}

// newDir returns an empty directory that outlasts the processes of the history.
func (h *history) newDir() string {
	h.Helper()
	dir := h.path(identity.New().String())
	succeed(h.T, os.Mkdir(dir, 0o700))
	return dir
}

func (h *history) changeBootID(m *historyMachine) {
	h.Helper()
	writeSettings(h.T, filepath.Join(m.home, "boot_id"), identity.New().String()+"\n")
}

// replace makes m a new computer, with another address and an empty disk. Only its name stays, as that of a pod does.
func (h *history) replace(m *historyMachine) {
	h.Helper()
	m.home = ""
	m.disk = h.newDir()
	last := 100 + m.starts.Load()%150
	if m.router != nil {
		m.lab.ip("", "-n "+m.ns(), "addr flush dev eth0", fmt.Sprintf("addr add 192.168.9.%d/24 dev eth0", last), "route add default via 192.168.9.1")
		return
	}
	m.ip = fmt.Sprint("10.77.0.", last)
	m.lab.ip("", "-n "+m.ns(), "addr flush dev eth0", "addr add "+m.ip+"/24 dev eth0")
}

// hasJoined reports whether the last tandem join of m has said that it takes work.
func (m *historyMachine) hasJoined() bool {
	return slices.ContainsFunc(m.process.printed(), func(line string) bool { return strings.Contains(line, `"joined the cluster"`) })
}

// isEnrolled reports whether m has got the key of the cluster for its token.
func (m *historyMachine) isEnrolled() bool {
	_, err := os.Stat(filepath.Join(m.disk, "keys", keys.Node))
	return err == nil
}

// A historyAPI is the HTTP API of a gateway or a registrar. A server has both.
type historyAPI struct {
	machine *historyMachine
	name    string // It begins with g or r.
	url     string
}

// api returns the API of a registrar, or of the node on a host that has none.
func (h *history) api(m *historyMachine) historyAPI {
	if h.hasServers {
		return historyAPI{m, m.name, "https://" + m.ip + ":8400"}
	}
	return historyAPI{m, m.name, "http://" + m.ip + ":8400"}
}

func (m *historyMachine) serverGateway() historyAPI {
	return historyAPI{m, "g" + m.name[1:], "https://" + m.ip + ":8080"}
}

func (h *history) gateways() (all []historyAPI) {
	for _, m := range h.machines {
		switch {
		case m.name[0] == 'g':
			all = append(all, h.api(m))
		case m.name[0] == 'r' && h.hasServers:
			all = append(all, m.serverGateway())
		}
	}
	return all
}

// listers returns the APIs of all registrars and gateways.
func (h *history) listers() (all []historyAPI) {
	for _, m := range h.withRoles("r") {
		all = append(all, h.api(m))
	}
	return append(all, h.gateways()...)
}
