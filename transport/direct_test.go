package transport_test

import (
	"bytes"
	"io"
	"log/slog"
	"net"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/link/reconnect"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/transport"
	"github.com/tandem-actors/tandem/transport/broker"
	"github.com/tandem-actors/tandem/transport/internal/bustest"
)

// A tapped bus counts the bytes that are published, and lets a test change the proposals of direct connections.
type tapped struct {
	transport.Bus
	reconnect.Causes
	bytes  atomic.Int64
	change func(proposal []byte) []byte
}

func (b *tapped) Publish(subject, reply string, data []byte) error {
	if b.change != nil && data[0] == 0 && bytes.Contains(data, []byte(`"offer"`)) {
		data = b.change(data)
	}
	b.bytes.Add(int64(len(data)))
	return b.Bus.Publish(subject, reply, data)
}

// field returns a function that rewrites a proposal: it replaces the value of the named field by to(value).
func field(name string, to func(old string) string) func([]byte) []byte {
	pattern := regexp.MustCompile(`"` + name + `":"([^"]*)"`)
	return func(proposal []byte) []byte {
		return pattern.ReplaceAllLiteral(proposal, []byte(`"`+name+`":"`+to(string(pattern.FindSubmatch(proposal)[1]))+`"`))
	}
}

// A portPair is two ports that may build a direct connection. The first makes the first proposal.
type portPair struct {
	*testing.T
	ends     [2]*end
	buses    [2]*tapped
	nodeKeys [2]*keys.NodeKey
	isBuilt  atomic.Bool // behindProxy has built its connection.

	mu  sync.Mutex // Guards what follows.
	log strings.Builder
}

func newPortPair(t *testing.T) *portPair {
	c, memory := &portPair{T: t, nodeKeys: [2]*keys.NodeKey{keys.NewNodeKey(), keys.NewNodeKey()}}, transport.NewMemory()
	if c.nodeKeys[0].UUID().String() > c.nodeKeys[1].UUID().String() {
		c.nodeKeys[0], c.nodeKeys[1] = c.nodeKeys[1], c.nodeKeys[0]
	}
	for i := range c.ends {
		c.buses[i] = &tapped{Bus: memory.Attach()}
		t.Cleanup(func() { _ = c.buses[i].Close() })
		c.ends[i] = listenAs(t, c.buses[i], c.nodeKeys[i].UUID())
	}
	return c
}

func (c *portPair) Write(line []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.log.Write(line)
}

// open lets both build direct connections. change adapts the configuration of each, and may be nil.
func (c *portPair) open(change func(i int, cfg *transport.DirectConfig)) {
	c.Helper()
	for i, e := range c.ends {
		cfg := transport.DirectConfig{Listen: "127.0.0.1:0", Patience: time.Hour, Logger: slog.New(slog.NewTextHandler(c, &slog.HandlerOptions{Level: slog.LevelDebug}))}
		if change != nil {
			change(i, &cfg)
		}
		if err := e.OpenDirect(cfg); err != nil {
			c.Fatal(err)
		}
	}
}

// talk sends frames in both directions until holds returns true.
func (c *portPair) talk(what string, holds func() bool) {
	c.Helper()
	testkit.Eventually(c, what, func() bool {
		for i, e := range c.ends {
			send(c, e, c.ends[1-i], transport.Control, "hello")
			expect(c, c.ends[1-i], e, transport.Control, "hello")
		}
		return holds()
	})
}

func (c *portPair) hasDirectConn() bool {
	return len(c.ends[0].Direct()) == 1 && len(c.ends[1].Direct()) == 1
}

// behindProxy builds a direct connection through a proxy in front of the first port.
func (c *portPair) behindProxy(timeout time.Duration) *testkit.Proxy {
	proxy := c.openBehindProxy(timeout)
	c.talk("a direct connection", c.hasDirectConn)
	c.isBuilt.Store(true)
	return proxy
}

// openBehindProxy is like open, but a direct connection can only go through a proxy in front of the first port.
func (c *portPair) openBehindProxy(timeout time.Duration) *testkit.Proxy {
	addr := testkit.FreeAddr(c.T)
	proxy := testkit.NewProxy(c.T, addr)
	c.buses[0].change = field("addr", func(string) string {
		if c.isBuilt.Load() { // It is the only direct connection.
			return ""
		}
		return proxy.Addr
	})
	c.buses[1].change = field("addr", func(string) string { return "" })
	c.open(func(i int, cfg *transport.DirectConfig) {
		cfg.Patience = timeout
		if i == 0 {
			cfg.Listen = addr
		}
	})
	return proxy
}

func newKeys(t *testing.T) *keys.Keyring {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "keys")
	if err := keys.Create(dir); err != nil {
		t.Fatal(err)
	}
	ring, err := keys.OpenKeyring(dir, keys.Node)
	if err != nil {
		t.Fatal(err)
	}
	return ring
}

func TestDirect_takesOverFromTheBus(t *testing.T) {
	for name, open := range map[string]func(c *portPair){
		"plain": func(c *portPair) { c.open(nil) },
		"with keys": func(c *portPair) {
			ring := newKeys(c.T)
			c.open(func(i int, cfg *transport.DirectConfig) {
				cfg.Prover = ring.Login(keys.Node, "default", c.nodeKeys[i])
			})
		},
		"with a key for each machine": func(c *portPair) {
			c.open(func(i int, cfg *transport.DirectConfig) {
				cfg.Prover = keys.Peer{Login: newKeys(c.T).Login(keys.Node, "default", c.nodeKeys[i])}
			})
		},
		"only the first can connect": func(c *portPair) {
			closed := testkit.FreeAddr(c.T)
			c.buses[0].change = field("addr", func(string) string { return closed })
			c.open(nil)
		},
		"IPv6": func(c *portPair) {
			l, err := net.Listen("tcp", "[::1]:0")
			if err != nil {
				c.Skip("this machine has no IPv6: ", err)
			}
			_ = l.Close()
			c.open(func(_ int, cfg *transport.DirectConfig) { cfg.Listen = "[::1]:0" })
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newPortPair(t)
			open(c)
			exchange(t, c.ends[0], c.ends[1], 6000, func(int) {}) // The link moves to the direct connection meanwhile.
			c.talk("a direct connection", c.hasDirectConn)
			before := c.buses[0].bytes.Load() + c.buses[1].bytes.Load()
			large := strings.Repeat("x", c.ends[0].MaxFrame())
			for range 8 { // More than a socket takes at once.
				send(t, c.ends[0], c.ends[1], transport.Data, large)
			}
			for range 8 {
				expect(t, c.ends[1], c.ends[0], transport.Data, large)
			}
			if n := c.buses[0].bytes.Load() + c.buses[1].bytes.Load() - before; n >= int64(len(large)) {
				t.Errorf("the bus has carried %d bytes", n)
			}
		})
	}
}

func TestDirect_busTakesOverInMidStream(t *testing.T) {
	bustest.Slow(t, "waits for timeouts of direct connections")
	for name, trouble := range map[string]func(*testkit.Proxy){
		"reset": (*testkit.Proxy).Cut, "refused": (*testkit.Proxy).Close, "blocked": (*testkit.Proxy).Stall, "blocked one way": (*testkit.Proxy).Hold,
	} {
		t.Run(name, func(t *testing.T) {
			c := newPortPair(t)
			proxy := c.behindProxy(300 * time.Millisecond)
			var once sync.Once
			exchange(t, c.ends[0], c.ends[1], 30_000, func(int) { once.Do(func() { trouble(proxy) }) })
			c.talk("the end of the direct connection", func() bool { return len(c.ends[0].Direct())+len(c.ends[1].Direct()) == 0 })
			if len(c.ends[0].lost)+len(c.ends[1].lost) > 0 {
				t.Error("the link was lost with its direct connection")
			}
		})
	}
}

// The last frames of a port that closes arrive, even if its direct connection is blocked.
func TestDirect_closeLeavesNothingOnTheConnection(t *testing.T) {
	c := newPortPair(t)
	c.behindProxy(time.Hour).Stall()
	send(t, c.ends[0], c.ends[1], transport.Data, "last")
	if err := c.ends[0].Flush(testkit.Soon(t)); err != nil {
		t.Fatal(err)
	}
	c.ends[0].shut()
	expect(t, c.ends[1], c.ends[0], transport.Data, "last")
}

// A peer whose direct connection breaks while it has no subscription is lost at once only if its port is closed, too.
func TestDirect_deathNeedsAllEvidence(t *testing.T) {
	t.Run("all connections are reset", func(t *testing.T) {
		c := newPortPair(t)
		proxy := c.behindProxy(time.Hour)
		proxy.Stall() // Otherwise the peer could close the connection in an orderly way.
		_ = c.buses[0].Close()
		proxy.Cut()
		send(t, c.ends[1], c.ends[0], transport.Control, "ping")
		for range 3 { // By the third, all probes of the peer's TCP port are over.
			testkit.Receive(t, "Unreachable", c.ends[1].missing)
		}
		if len(c.ends[1].lost) > 0 {
			t.Error("a peer that still listens is lost")
		}
	})
	t.Run("the process is gone", func(t *testing.T) {
		c := newPortPair(t)
		proxy := c.behindProxy(time.Hour)
		settled(t, c.ends[:]...) // With nothing unacknowledged, no timeout can end the link.
		proxy.Stall()            // Otherwise the peer could close the connection in an orderly way.
		_ = c.buses[0].Close()
		proxy.Close()
		testkit.Receive(t, "the loss", c.ends[1].lost)
	})
}

// A first call that lasts sends little but heartbeats. They must suffice for a direct connection, because nothing else
// tells the port that the peer has died.
func TestDirect_watchesAFirstCall(t *testing.T) {
	t.Parallel()
	server := bustest.StartBroker(t, broker.Config{})
	c := &portPair{T: t}
	for i := range c.ends {
		c.buses[i] = &tapped{Bus: bustest.Dial(t, server.URL())}
		t.Cleanup(func() { _ = c.buses[i].Close() })
		c.ends[i] = listen(t, c.buses[i])
	}
	callee, caller := c.ends[0], c.ends[1]
	proxy := c.openBehindProxy(time.Hour)
	send(t, caller, callee, transport.Control, "call")
	expect(t, callee, caller, transport.Control, "call")
	for _, beat := range []string{"ping", "pong"} {
		if _, err := callee.Beat(caller.id, []byte(beat)); err != nil {
			t.Fatal(err)
		}
		callee.Wake()
		expect(t, caller, callee, transport.Control, beat)
	}
	testkit.Eventually(t, "a direct connection", c.hasDirectConn)
	settled(t, callee, caller) // With nothing unacknowledged, no timeout can end the link.
	proxy.Stall()              // Otherwise the callee could close the connection in an orderly way.
	_ = c.buses[0].Close()
	proxy.Close()
	testkit.Receive(t, "the loss", caller.lost)
}

func TestDirect_needsEveryProof(t *testing.T) {
	both := func(name, value string) func(*portPair) {
		return func(c *portPair) {
			for _, b := range c.buses {
				b.change = field(name, func(string) string { return value })
			}
			c.open(nil)
		}
	}
	for want, open := range map[string]func(c *portPair){
		"does not have the ticket": both("ticket", "AAAA"),
		"of another host":          both("place", "elsewhere"),
		"its key is not in the file": func(c *portPair) {
			c.open(func(i int, cfg *transport.DirectConfig) {
				cfg.Prover = newKeys(c.T).Login(keys.Node, "default", c.nodeKeys[i])
			})
		},
		"not its own": func(c *portPair) {
			c.open(func(_ int, cfg *transport.DirectConfig) {
				cfg.Prover = keys.Peer{Login: newKeys(c.T).Login(keys.Node, "default", keys.NewNodeKey())}
			})
		},
		"is not its own": func(c *portPair) {
			ring := newKeys(c.T)
			c.open(func(_ int, cfg *transport.DirectConfig) {
				cfg.Prover = ring.Login(keys.Node, "default", keys.NewNodeKey())
			})
		},
	} {
		t.Run(want, func(t *testing.T) {
			c := newPortPair(t)
			open(c)
			c.talk("a refusal in both directions", func() bool {
				c.mu.Lock()
				defer c.mu.Unlock()
				return strings.Count(c.log.String(), want) >= 2
			})
			if len(c.ends[0].Direct())+len(c.ends[1].Direct()) > 0 {
				t.Error("there is a direct connection")
			}
		})
	}
}

func TestResetDirect_movesLinksBackToTheBus(t *testing.T) {
	t.Parallel()
	c := newPortPair(t)
	c.behindProxy(time.Hour)
	if err := transport.ResetDirect(c.buses[1].Bus, "default", c.ends[0].id); err != nil {
		t.Fatal(err)
	}
	c.talk("the end of the direct connection", func() bool { return len(c.ends[0].Direct())+len(c.ends[1].Direct()) == 0 })
}

func TestDirect_uninvitedClientsGetNoAnswer(t *testing.T) {
	c := newPortPair(t)
	addr := c.behindProxy(time.Hour).Addr
	for _, text := range []string{"GET / HTTP/1.1\r\n\r\n", "\x02\x00\x00\x00\x02{}", "\x02\x00\x00\x00\x2f" + `{"node":"` + c.ends[1].id.String() + `"}`} {
		conn, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		_ = conn.SetDeadline(time.Now().Add(testkit.Timeout))
		_, _ = io.WriteString(conn, text)
		if answer, _ := io.ReadAll(conn); len(answer) > 0 || !c.hasDirectConn() {
			t.Errorf("%q is answered with %q, or has ended the direct connection", text, answer)
		}
		_ = conn.Close()
	}
}

// Copies says that the tests keep no frame that begins with "copied".
func (*end) Copies(frame []byte) bool { return bytes.HasPrefix(frame, []byte("copied")) }

func TestDirect_reusesOnlyTheMemoryOfFramesThatAreCopied(t *testing.T) {
	t.Parallel()
	c := newPortPair(t)
	c.open(nil)
	c.talk("a direct connection", c.hasDirectConn)
	const n = 100
	text := func(i int) string { return strings.Repeat(string(rune('A'+i%26)), 30<<10) }
	for i := range n {
		send(t, c.ends[0], c.ends[1], transport.Data, "copied"+text(i))
		send(t, c.ends[0], c.ends[1], transport.Data, "copied") // It shares a batch with a frame that is kept.
		send(t, c.ends[0], c.ends[1], transport.Data, "kept")
		send(t, c.ends[0], c.ends[1], transport.Data, "copied"+text(i))
		send(t, c.ends[0], c.ends[1], transport.Data, text(i))
	}
	var frames [][]byte
	for range 5 * n {
		frames = append(frames, testkit.Receive(t, "a frame", c.ends[1].frames).data)
	}
	used := map[*byte]bool{}
	for i := range n {
		used[&frames[5*i+3][0]], used[&frames[5*i+4][0]] = true, true
		if string(frames[5*i+2]) != "kept" || string(frames[5*i+4]) != text(i) {
			t.Fatalf("the frames of round %d have changed", i)
		}
	}
	if len(used) > 2*n*3/4 {
		t.Errorf("%d frames have %d addresses in memory, although half of them are copied", 2*n, len(used))
	}
}
