//go:build unix

package e2e_test

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"net/url"
	"os"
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
)

// The reference elects its registrar: the first process to start binds the
// registry's address, and who finds somebody there joins. Ours is started by its
// operator and never elected, so what is tested of is the same user's
// problem: who starts it in a wrong place, twice, or beside a stranger, is told so
// at once, and nothing is adopted, bound over or left behind.

// a registrar that is alone is one: it says where it answers, which is where
// it was told to, and sees itself.
func TestStart_A02_firstRegistrarSeesItself(t *testing.T) {
	t.Parallel()
	gossip := testkit.FreeAddr(t)
	r := serve(t, "--name", "r1", "--gossip", gossip)
	if r.Gossip != gossip || r.PID != r.cmd.Process.Pid {
		t.Errorf("it says %+v, want gossip at %s and pid %d", r, gossip, r.cmd.Process.Pid)
	}
	if got := r.members(); !slices.Equal(got, []string{"r1"}) {
		t.Errorf("it sees the registrars %q, want itself", got)
	}
	if got := r.actors(); len(got) > 0 {
		t.Errorf("it lists %q, want nobody", got)
	}
}

// a registrar that is to join others, none of which is there, serves alone.
func TestStart_A25_nobodyThere(t *testing.T) {
	t.Parallel()
	r := serve(t, "--name", "r1", "--join", refusingAddr(t))
	r.peer("n", "sleeper")
	askUntil(t, "registration", func() bool { return slices.Equal(r.actors(), []string{"sleeper"}) })
	if got := r.members(); !slices.Equal(got, []string{"r1"}) {
		t.Errorf("it sees the registrars %q, want only itself", got)
	}
}

// a registrar that finds another one joins it, on addresses of its own.
func TestStart_A26_joinsTheOther(t *testing.T) {
	t.Parallel()
	r1 := serve(t, "--name", "r1")
	r2 := serve(t, "--name", "r2", "--nats", r1.NATS, "--join", r1.Gossip)
	if r1.Gossip == r2.Gossip || r1.HTTP == r2.HTTP {
		t.Errorf("addresses are shared: %+v and %+v", r1, r2)
	}
	r1.peer("n", "sleeper")
	for _, r := range []*registrar{r1, r2} {
		askUntil(t, "meeting", func() bool { return slices.Equal(r.members(), []string{"r1", "r2"}) })
		askUntil(t, "registration", func() bool { return slices.Equal(r.actors(), []string{"sleeper"}) })
	}
}

// a stranger on a registrar's address fails the start. The error names the
// address and what to do; the stranger keeps its port.
func TestStart_A27_strangerOnTheAddress(t *testing.T) {
	t.Parallel()
	for what, answer := range strangers {
		t.Run(what, func(t *testing.T) {
			s := listen(t, answer)
			for _, flag := range []string{"--http", "--nats-listen", "--gossip", "--ring"} {
				refusal(t, 1, s.Addr().String(), "registrar", serveArgs(flag, s.Addr().String())...)
				s.isStillThere(t)
			}
		})
	}
}

// nor is a stranger taken for the NATS or the registrar that it is not.
func TestLongStart_A27_strangerIsNotAdopted(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for what, answer := range strangers {
		t.Run(what, func(t *testing.T) {
			t.Parallel() // They wait.
			s := listen(t, answer)
			at, http := "nats://"+s.Addr().String(), "http://"+s.Addr().String()
			unanswered, timeout := 5, "10s"
			if what == "mute" {
				unanswered, timeout = 4, "1s" // It may be one that is slow.
			}
			var wg sync.WaitGroup
			wg.Go(func() { refusal(t, 4, at, "registrar", serveArgs("--nats", at)...) })
			wg.Go(func() { refusal(t, 5, at, "node", "run", "--join", at) })
			wg.Go(func() { refusal(t, 5, at, "node", "cancel", "--join", at, "nobody") })
			wg.Go(func() { refusal(t, unanswered, http, "registrar", "list", "--timeout", timeout, "--registrar", http) })
			defer wg.Wait()
			r := serve(t, "--name", "r1", "--join", s.Addr().String())
			r.peer("n", "sleeper") // It serves alone,
			if _, errOut, code := run(t, nil, "registrar", "status", "--registrar", r.HTTP); code != 0 && code != 6 {
				t.Errorf("status: exit %d\n%s", code, errOut)
			}
			if got := r.members(); !slices.Equal(got, []string{"r1"}) { // and counts only itself.
				t.Errorf("it sees the registrars %q, want only itself", got)
			}
		})
	}
}

// one handshake that stalls does not fail the start of a node: the next one
// is tried, and the first is given up.
func TestStart_A28_slowHandshake(t *testing.T) {
	t.Parallel()
	r := serve(t)
	given := make(chan struct{})
	var first atomic.Bool
	first.Store(true)
	s := listen(t, relay(t, strings.TrimPrefix(r.NATS, "nats://"), func(c net.Conn) bool {
		if !first.Swap(false) {
			return false
		}
		go func() { // It ends with the connection.
			defer close(given)
			_, _ = io.Copy(io.Discard, c)
		}()
		return true
	}))
	start(t, nil, "peer", "--join", "nats://"+s.Addr().String(), "--name", "n", "--actor", "sleeper").prints(1, `"ready"`)
	if got := r.actors(); !slices.Equal(got, []string{"sleeper"}) {
		t.Errorf("listed are %q, want the sleeper", got)
	}
	select {
	case <-given:
	case <-time.After(testTimeout):
		t.Error("the connection that stalled is still open")
	}
}

// what a broker owes on the way out is waited for within bounds: a node and a
// registrar whose NATS has gone mute stop all the same.
func TestStart_A29_stopsBesideAMuteBroker(t *testing.T) {
	t.Parallel()
	r := serve(t)
	var mute atomic.Bool
	s := listen(t, relay(t, strings.TrimPrefix(r.NATS, "nats://"), func(net.Conn) bool { return mute.Load() }, &mute))
	at := "nats://" + s.Addr().String()
	p := start(t, nil, "peer", "--join", at, "--name", "n", "--actor", "sleeper")
	p.prints(1, `"ready"`)
	r2 := serve(t, "--nats", at)
	mute.Store(true)
	for what, p := range map[string]*program{"node": p, "registrar": r2.program} {
		begun := time.Now()
		code := p.stop(syscall.SIGINT)
		t.Logf("the %s stopped after %v with exit code %d", what, time.Since(begun).Round(time.Millisecond), code)
		if d := time.Since(begun); d > 15*time.Second {
			t.Errorf("the %s took %v to stop", what, d)
		}
	}
}

// who only asks leaves no trace: no node, no actor.
func TestStart_A30_askingLeavesNoTrace(t *testing.T) {
	t.Parallel()
	r := serve(t)
	refusal(t, 3, `"nobody"`, "node", "cancel", "--join", r.NATS, "--as", "probe", "nobody")
	var list struct{ Nodes []struct{ State string } }
	r.ask(&list, "nodes")
	if len(list.Nodes) > 0 {
		t.Errorf("it knows the nodes %+v, want none", list.Nodes)
	}
}

// a registrar never quietly becomes something else: the second one on the
// addresses of a first fails, and the first does not notice.
func TestStart_A31_secondRegistrarFails(t *testing.T) {
	t.Parallel()
	r := serve(t, "--name", "r1")
	r.peer("n", "sleeper")
	host := func(u string) string { _, rest, _ := strings.Cut(u, "://"); return rest }
	for _, flags := range [][]string{
		{"--http", host(r.HTTP), "--nats-listen", host(r.NATS), "--gossip", r.Gossip},
		{"--nats-listen", host(r.NATS)},
		{"--gossip", r.Gossip},
		{"--nats", r.NATS, "--gossip", r.Gossip},
	} {
		refusal(t, 1, "address already in use", "registrar", serveArgs(flags...)...)
	}
	if got := r.actors(); !slices.Equal(got, []string{"sleeper"}) {
		t.Errorf("the first lists %q, want the sleeper", got)
	}
}

// what is bound is what was said, no more: and port 0 is a port afterwards.
func TestStart_A32_boundExactly(t *testing.T) {
	t.Parallel()
	explicit := make(map[string]string)
	for _, flag := range []string{"--http", "--nats-listen", "--gossip", "--ring"} {
		explicit[flag] = testkit.FreeAddr(t)
	}
	route := testkit.FreeAddr(t)
	_, port, _ := strings.Cut(route, ":")
	flags, want := []string{"--nats-cluster-port", port}, []string{route}
	for flag, addr := range explicit {
		flags, want = append(flags, flag, addr), append(want, addr)
	}
	r := serve(t, flags...)
	if r.HTTP != "http://"+explicit["--http"] || r.NATS != "nats://"+explicit["--nats-listen"] || r.Gossip != explicit["--gossip"] || r.Ring != explicit["--ring"] {
		t.Errorf("it says %+v, want %v", r, explicit)
	}
	wantBound(t, r.PID, want...)
	free := serve(t)
	var bound []string
	for _, addr := range []string{free.HTTP, free.NATS, free.Route, "tcp://" + free.Gossip, "tcp://" + free.Ring} {
		u, err := url.Parse(addr)
		if err != nil || u.Port() == "0" || u.Port() == "" {
			t.Errorf("%q is no address with a port", addr)
			continue
		}
		bound = append(bound, u.Host)
	}
	wantBound(t, free.PID, bound...)
}

// an address that nothing of ours can serve is refused before anything
// starts, with the flag's name.
func TestStart_A33_addressOfNoTransport(t *testing.T) {
	t.Parallel()
	own := strings.NewReplacer("ADDR", refusingAddr(t), "PATH", filepath.Join(t.TempDir(), "x"))
	for _, args := range []string{
		"serve --http unix:PATH", "serve --http http://ADDR", "serve --http 127.0.0.1",
		"serve --gossip unix:PATH", "serve --gossip nats://127.0.0.1:0", "serve --nats-listen 127.0.0.1", "serve --nats-listen nats://ADDR",
		"serve --join 127.0.0.1", "serve --join http://ADDR", "serve --nats-routes ADDR", "serve --nats-routes nats://127.0.0.1",
		"serve --nats http://ADDR", "serve --nats unix://PATH",
	} {
		begun := time.Now()
		fields := strings.Fields(own.Replace(args))
		given := append([]string{}, fields[1:]...)
		refusal(t, 2, fields[1], "registrar", serveArgs(given...)...)
		if d := time.Since(begun); d > 4*time.Second { // Less than a dial takes.
			t.Errorf("%s: it took %v", args, d)
		}
	}
	for _, join := range []string{"http://ADDR", "unix://PATH", "amqp://ADDR"} {
		join = own.Replace(join)
		refusal(t, 2, join, "node", "run", "--join", join)
	}
}

// an address that is printed can be parsed, and leads back: IPv6, too.
func TestStart_A34_addressesRoundTrip(t *testing.T) {
	t.Parallel()
	if l, err := net.Listen("tcp", "[::1]:0"); err != nil {
		t.Skip("no IPv6 loopback here: ", err)
	} else {
		_ = l.Close()
	}
	r := serve(t, "--name", "r1", "--http", "[::1]:0", "--nats-listen", "[::1]:0", "--gossip", "[::1]:0")
	for _, addr := range []string{strings.TrimPrefix(r.HTTP, "http://"), strings.TrimPrefix(r.NATS, "nats://"), r.Gossip} {
		at, err := netip.ParseAddrPort(addr)
		if err != nil || at.String() != addr || at.Addr() != netip.IPv6Loopback() {
			t.Errorf("%q: parsed it is %v, %v", addr, at, err)
		}
	}
	r.peer("n", "sleeper")
	r2 := serve(t, "--name", "r2", "--http", "[::1]:0", "--gossip", "[::1]:0", "--nats", r.NATS, "--join", r.Gossip)
	for _, r := range []*registrar{r, r2} {
		askUntil(t, "meeting", func() bool { return slices.Equal(r.members(), []string{"r1", "r2"}) })
		askUntil(t, "registration", func() bool { return slices.Equal(r.actors(), []string{"sleeper"}) })
	}
}

// there is no directory of sockets. The only file that is written is the ready file,
// and never in place of a link that somebody has put there.
func TestStart_A43_readyFileFollowsNoLink(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	victim, file := filepath.Join(dir, "victim"), filepath.Join(dir, "ready.json")
	if err := os.WriteFile(victim, []byte("precious"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(victim, file); err != nil {
		t.Fatal(err)
	}
	_, stderr, code := run(t, emptyState(t), "registrar", "serve", "--http", "127.0.0.1:0", "--nats-listen", "127.0.0.1:0", "--gossip", "127.0.0.1:0", "--ready-file", file)
	if code != 2 || !strings.Contains(stderr, "is not the ready file of a registrar") {
		t.Errorf("exit code %d, %s", code, stderr)
	}
	if got, err := os.Readlink(file); got != victim || err != nil {
		t.Errorf("the link names %q, %v", got, err)
	}
	if got, err := os.ReadFile(victim); string(got) != "precious" || err != nil {
		t.Errorf("what the link names has %q, %v", got, err)
	}
	if left, _ := filepath.Glob(filepath.Join(dir, ".*")); len(left) > 0 {
		t.Errorf("left are %q", left)
	}
}

// relay returns an answer that passes a connection on to a server, unless takes
// says that it has been taken care of. While any of mutes is set, nothing passes.
func relay(t *testing.T, server string, takes func(c net.Conn) bool, mutes ...*atomic.Bool) func(net.Conn) {
	t.Helper()
	var wg sync.WaitGroup
	var mu sync.Mutex
	var open []net.Conn
	t.Cleanup(func() { // After the stranger's: what reads from clients has ended.
		mu.Lock()
		for _, c := range open {
			_ = c.Close()
		}
		mu.Unlock()
		wg.Wait()
	})
	pass := func(to, from net.Conn) {
		defer to.Close()
		buf := make([]byte, 32<<10)
		for {
			n, err := from.Read(buf)
			if err != nil {
				return
			}
			if slices.ContainsFunc(mutes, (*atomic.Bool).Load) {
				continue
			}
			if _, err := to.Write(buf[:n]); err != nil {
				return
			}
		}
	}
	return func(c net.Conn) {
		if takes(c) {
			return
		}
		to, err := net.Dial("tcp", server)
		if err != nil {
			_ = c.Close()
			return
		}
		mu.Lock()
		open = append(open, c, to)
		mu.Unlock()
		wg.Go(func() { pass(to, c) })
		wg.Go(func() { pass(c, to) })
	}
}

// wantBound fails the test unless a process listens on exactly these addresses,
// by TCP.
func wantBound(t *testing.T, pid int, want ...string) {
	t.Helper()
	var got []string
	for _, table := range []string{"tcp", "tcp6"} {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/net/%s", pid, table))
		if err != nil {
			t.Skip("no /proc to see what is bound: ", err)
		}
		for line := range strings.Lines(string(text)) {
			if f := strings.Fields(line); len(f) > 9 && f[3] == "0A" && holds(pid, "socket:["+f[9]+"]") {
				got = append(got, parseHex(t, f[1]))
			}
		}
	}
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("bound are %q, want %q", got, want)
	}
}

// holds reports whether a process has that file open.
func holds(pid int, file string) bool {
	dir := fmt.Sprintf("/proc/%d/fd", pid)
	entries, _ := os.ReadDir(dir)
	return slices.ContainsFunc(entries, func(e os.DirEntry) bool {
		to, _ := os.Readlink(filepath.Join(dir, e.Name()))
		return to == file
	})
}

// parseHex reads an IPv4 address as the kernel prints it; others stay.
func parseHex(t *testing.T, addr string) string {
	t.Helper()
	host, port, _ := strings.Cut(addr, ":")
	ip, err := strconv.ParseUint(host, 16, 32)
	if err != nil {
		return addr
	}
	p, err := strconv.ParseUint(port, 16, 16)
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("%d.%d.%d.%d:%d", byte(ip), byte(ip>>8), byte(ip>>16), byte(ip>>24), p)
}
