//go:build unix

package e2e_test

import (
	"encoding/json"
	"io"
	"net"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/testkit"
)

const anyPort = "127.0.0.1:0"

// A registrar is a running registrar serve, and where it answers.
type registrar struct {
	*program
	HTTP   string `json:"http_url"`
	NATS   string `json:"nats_url"`
	Route  string `json:"nats_route"` // Where the NATS of other registrars connects to.
	Gossip string `json:"gossip_addr"`
	Ring   string `json:"ring_addr"`
	PID    int    `json:"pid"`
}

// serve starts a registrar, on free ports unless args name others, and waits
// until it answers.
func serve(t *testing.T, args ...string) *registrar {
	t.Helper()
	return serveFrom(t, bin, args...)
}

// serveFrom is serve with the commands in dir.
func serveFrom(t *testing.T, dir string, args ...string) *registrar {
	t.Helper()
	return serveWith(t, emptyState(t), dir, args...)
}

// emptyState returns the variables that give a registrar a default state directory which no other start has used.
func emptyState(t *testing.T) []string { return []string{"XDG_STATE_HOME=" + t.TempDir()} }

// serveWith is serveFrom with variables.
func serveWith(t *testing.T, env []string, dir string, args ...string) *registrar {
	t.Helper()
	r := &registrar{program: launch(t, env, exec.Command(filepath.Join(dir, "registrar"), append(serveArgs(args...), "-o", "json")...))}
	line := r.prints(1, `^\{.*"gossip_addr".*`)[0]
	if err := json.Unmarshal([]byte(line), r); err != nil {
		t.Fatalf("registrar serve printed %q: %v", line, err)
	}
	return r
}

// serveArgs completes args with free ports.
func serveArgs(args ...string) []string {
	all := append([]string{"serve"}, args...)
	for _, flag := range []string{"--http", "--nats-listen", "--gossip"} {
		if slices.Contains(args, flag) || flag == "--nats-listen" && slices.Contains(args, "--nats") {
			continue
		}
		all = append(all, flag, anyPort)
	}
	return all
}

// ask runs a registrar command on r and decodes what it prints.
func (r *registrar) ask(into any, args ...string) {
	r.t.Helper()
	out, errOut, code := run(r.t, nil, "registrar", append(args, "-o", "json", "--registrar", r.HTTP)...)
	if err := json.Unmarshal([]byte(out), into); code != 0 || err != nil {
		r.t.Fatalf("registrar %v: exit %d, %v\n%s%s", args, code, err, out, errOut)
	}
}

// actors returns the names of the actors that are up, in the registrar's order.
func (r *registrar) actors() (names []string) {
	r.t.Helper()
	var list struct {
		Actors []struct{ Actor identity.ActorID }
	}
	r.ask(&list, "list")
	for _, a := range list.Actors {
		names = append(names, a.Actor.Name)
	}
	return names
}

// members returns the names of the registrars that r sees.
func (r *registrar) members() (names []string) {
	r.t.Helper()
	var status struct{ Members []struct{ Name string } }
	r.ask(&status, "status")
	for _, m := range status.Members {
		names = append(names, m.Name)
	}
	return names
}

// peer starts a process of e2e/peer with an actor, and waits until it is
// registered.
func (r *registrar) peer(node, actor string) *program {
	r.t.Helper()
	p := start(r.t, nil, "peer", "--join", r.NATS, "--name", node, "--actor", actor)
	p.prints(1, `"ready"`)
	return p
}

// join starts a node of the test's own on the registrar's NATS.
func (r *registrar) join(name string) *cluster.Node {
	r.t.Helper()
	return (&local{program: r.program, nats: r.NATS}).join(name)
}

// refusingAddr returns an address that refuses connections. Nobody else can get its port until the test ends.
func refusingAddr(t *testing.T) string {
	t.Helper()
	// The port is that of a connection, so it is in use and nothing listens there.
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}}
	c, err := dialer.Dial("tcp", listen(t, strangers["mute"]).Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c.LocalAddr().String()
}

// A stranger listens where a registrar or a NATS is looked for, and is none.
type stranger struct {
	net.Listener
	wg sync.WaitGroup

	mu    sync.Mutex // Guards what follows.
	conns []net.Conn
}

// strangers are the ways to answer who connects, by what they are.
var strangers = map[string]func(c net.Conn){
	"mute":   func(net.Conn) {},
	"closes": func(c net.Conn) { _ = c.Close() },
	"talks":  func(c net.Conn) { _, _ = io.WriteString(c, "HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\n\r\n") },
}

// listen starts a stranger, which ends with the test.
func listen(t *testing.T, answer func(c net.Conn)) *stranger {
	t.Helper()
	l, err := net.Listen("tcp", anyPort)
	if err != nil {
		t.Fatal(err)
	}
	s := &stranger{Listener: l}
	s.wg.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return // Closed.
			}
			s.mu.Lock()
			s.conns = append(s.conns, c)
			s.mu.Unlock()
			answer(c)
		}
	})
	t.Cleanup(func() {
		_ = l.Close()
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, c := range s.conns {
			_ = c.Close()
		}
		s.wg.Wait()
	})
	return s
}

// isStillThere fails the test unless connections still reach the stranger.
func (s *stranger) isStillThere(t *testing.T) {
	t.Helper()
	s.mu.Lock()
	before := len(s.conns)
	s.mu.Unlock()
	c, err := net.Dial("tcp", s.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	testkit.Eventually(t, "connection to the stranger", func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return len(s.conns) > before
	})
}

// refusal runs a command that must fail soon, with this exit code, one error
// that contains want and one hint.
func refusal(t *testing.T, code int, want, name string, args ...string) {
	t.Helper()
	begun := time.Now()
	out, errOut, got := run(t, nil, name, args...)
	_, text, _ := strings.Cut("\n"+errOut, "\nerror: ") // What is before is the log.
	if got != code || out != "" || !strings.Contains(text, want) || !strings.Contains(text, "\n  hint: ") {
		t.Errorf("%s %s: exit %d, want %d and an error with %q and a hint; it printed %q and %q", name, strings.Join(args, " "), got, code, want, out, errOut)
	}
	if d := time.Since(begun); d > 15*time.Second {
		t.Errorf("%s %s: it took %v to fail", name, strings.Join(args, " "), d)
	}
}
