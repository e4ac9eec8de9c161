//go:build linux

package e2e_test

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// A lab is a network of its own: a namespace for each host, and one for the switch
// that connects them. Nothing of it is in the namespace of the test.
type lab struct {
	*testing.T
	id    string
	hosts []*host
}

// A host has an address on the lab's network, and a loopback.
type host struct {
	lab  *lab
	name string
	ip   string // In brackets if it is of IPv6.

	directPort int // The last one in use; zero if -direct does not apply.
}

// newLab makes a network, which goes with the test, however that ends. It skips the
// test where that cannot be done.
func newLab(t *testing.T, names ...string) *lab {
	t.Helper()
	if os.Getuid() != 0 {
		t.Skip("network namespaces need root")
	}
	for _, tool := range []string{"ip", "nft"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("network namespaces need %s: %v", tool, err)
		}
	}
	sweepLabs()
	l := &lab{T: t, id: fmt.Sprintf("tandem-%d-%d", os.Getpid(), rand.Uint32())}
	probe := exec.Command("ip", "netns", "add", l.id+"-switch")
	if out, err := probe.CombinedOutput(); err != nil {
		t.Skipf("this machine makes no network namespaces: %v: %s", err, out)
	}
	t.Cleanup(l.remove)
	l.ip("", "-n "+l.id+"-switch", "link add br0 type bridge", "link set br0 up")
	for _, name := range names {
		l.addHost(name)
	}
	return l
}

// addHost connects a new host, with the next address.
func (l *lab) addHost(name string) *host {
	l.Helper()
	i := len(l.hosts)
	h := &host{lab: l, name: name, ip: fmt.Sprintf("10.77.0.%d", i+1)}
	l.hosts = append(l.hosts, h)
	l.ip("", "", "netns add "+h.ns(), fmt.Sprintf("link add eth0 netns %s type veth peer name v%d netns %s-switch", h.ns(), i, l.id))
	l.ip("", "-n "+l.id+"-switch", fmt.Sprintf("link set v%d master br0 up", i))
	l.ip("", "-n "+h.ns(), "link set lo up", "addr add "+h.ip+"/24 dev eth0", "link set eth0 up")
	return h
}

// ip runs commands of ip, with flags before them.
func (l *lab) ip(stdin, flags string, commands ...string) {
	l.Helper()
	for _, c := range commands {
		cmd := exec.Command("ip", append(strings.Fields(flags), strings.Fields(c)...)...)
		cmd.Stdin = strings.NewReader(stdin)
		if out, err := cmd.CombinedOutput(); err != nil {
			l.Fatalf("ip %s %s: %v\n%s", flags, c, err, out)
		}
	}
}

// remove kills what still runs in the lab, and takes it away.
func (l *lab) remove() { removeSpaces(l.id) }

// sweepLabs removes labs whose test was killed before it could.
func sweepLabs() {
	spaces, _ := filepath.Glob("/run/netns/tandem-*")
	for _, space := range spaces {
		name := filepath.Base(space)
		parts := strings.Split(name, "-")
		if pid, err := strconv.Atoi(parts[1]); err == nil && syscall.Kill(pid, 0) != nil {
			removeSpaces(strings.Join(parts[:3], "-"))
		}
	}
}

func removeSpaces(id string) {
	spaces, _ := filepath.Glob("/run/netns/" + id + "-*")
	for _, space := range spaces {
		pids, _ := exec.Command("ip", "netns", "pids", filepath.Base(space)).Output()
		for pid := range strings.FieldsSeq(string(pids)) {
			if n, err := strconv.Atoi(pid); err == nil && n != os.Getpid() {
				_ = syscall.Kill(n, syscall.SIGKILL)
			}
		}
		_ = exec.Command("ip", "netns", "del", filepath.Base(space)).Run() // It goes when the last process has gone.
	}
}

func (h *host) ns() string { return h.lab.id + "-" + h.name }

// start starts a binary on the host.
func (h *host) start(name string, args ...string) *program {
	h.lab.Helper()
	return launch(h.lab.T, append(emptyState(h.lab.T), h.directEnv()...), exec.Command("ip", append([]string{"netns", "exec", h.ns(), filepath.Join(bin, name)}, args...)...))
}

// drop makes packets vanish on their way to the host, and from it: those that a
// rule of in or out matches. An empty rule matches all. The loopback stays, and so do
// ARP and its counterpart in IPv6.
func (h *host) drop(in, out []string) {
	h.lab.Helper()
	chain := func(hook, dev string, rules []string) string {
		text := fmt.Sprintf("chain %s { type filter hook %s priority 0; %s lo accept; icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } accept;\n", hook, hook, dev)
		for _, rule := range rules {
			text += rule + " drop;\n"
		}
		return text + "}\n"
	}
	h.lab.ip("table inet cut {\n"+chain("input", "iifname", in)+chain("output", "oifname", out)+"}\n", "", "netns exec "+h.ns()+" nft -f -")
}

// heal undoes every drop of the host.
func (h *host) heal() {
	h.lab.Helper()
	_ = exec.Command("ip", "netns", "exec", h.ns(), "nft", "delete", "table", "inet", "cut").Run() // There may be none.
}

// dial connects to an address as a program on the host does.
func (h *host) dial(addr string) (c net.Conn, err error) {
	err = h.inside(func() (err error) {
		c, err = net.DialTimeout("tcp", addr, 2*time.Second)
		return err
	})
	return c, err
}

// inside calls f in the host's network namespace.
func (h *host) inside(f func() error) (err error) {
	runtime.LockOSThread()
	own, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		return err
	}
	defer own.Close()
	space, err := os.Open("/run/netns/" + h.ns())
	if err != nil {
		return err
	}
	defer space.Close()
	if err := unix.Setns(int(space.Fd()), unix.CLONE_NEWNET); err != nil {
		return err
	}
	defer func() {
		if e := unix.Setns(int(own.Fd()), unix.CLONE_NEWNET); e != nil {
			err = errors.Join(err, e) // The thread stays locked: nobody else may have it.
			return
		}
		runtime.UnlockOSThread()
	}()
	return f()
}

// get asks the registrar on the host's loopback, and returns the status and the body.
func (h *host) get(path string) (status int, body string, err error) {
	return h.getFrom("127.0.0.1:8400", path)
}

// getFrom is like get, for the server at addr.
func (h *host) getFrom(addr, path string) (status int, body string, err error) {
	c, err := h.dial(addr)
	if err != nil {
		return 0, "", err
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(5 * time.Second))
	if _, err := fmt.Fprintf(c, "GET %s HTTP/1.0\r\nHost: localhost\r\n\r\n", path); err != nil {
		return 0, "", err
	}
	answer, err := io.ReadAll(c)
	if err != nil {
		return 0, "", err
	}
	head, body, _ := strings.Cut(string(answer), "\r\n\r\n")
	if fields := strings.Fields(head); len(fields) > 1 {
		status, err = strconv.Atoi(fields[1])
	}
	return status, body, err
}
