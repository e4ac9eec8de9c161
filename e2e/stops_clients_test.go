//go:build linux

package e2e_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"golang.org/x/sys/unix"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/gateway"
	jobs "github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// An entryPoint is an entrance: a way for a client to start work.
type entryPoint struct {
	name       string
	route      string // The route or command, see TestStops_coverEveryEntrance.
	isFunction bool   // Its pool has a function, not a program.
	isRun      bool
	start      func(*cell) *client
}

const (
	runRoute  = "POST /v1/actors/{name}/{endpoint}"
	execRoute = "POST /v1/exec/{name}"
)

// entryPoints are all entrances.
var entryPoints = []entryPoint{
	{name: "Go", start: startInGo},
	{name: "HTTP call", route: runRoute, isFunction: true, start: func(c *cell) *client { return startByHTTP(c) }},
	{name: "HTTP stream", route: runRoute, start: func(c *cell) *client { return startByHTTP(c, "Accept: text/event-stream") }},
	{name: "HTTP run", route: runRoute, isRun: true, start: func(c *cell) *client {
		return startByHTTP(c, "Accept: application/x-ndjson", "X-Tandem-Unattended: 3s")
	}},
	{name: "HTTP program", route: execRoute, start: func(c *cell) *client { return startByHTTP(c, "Accept: application/vnd.tandem.frames") }},
	{name: "MCP with a session", route: "POST /mcp", start: func(c *cell) *client { return startByMCP(c, "2025-11-25") }},
	{name: "MCP", route: "POST /mcp", start: func(c *cell) *client { return startByMCP(c, "2026-07-28") }},
	{name: "node exec", route: "node exec", start: startByCommand},
}

// A client has started the work of a cell.
type client struct {
	cancel, disconnect, vanish func()
	// reasons has, for each way to stop the work, the words of which every report must have some.
	reasons map[string][]string
	// What the client does after its own cancel: it returns before the work has ended, or prints no reason.
	leaves, isMute bool

	done chan struct{} // Closed when the client has ended.
	told string        // All that it has got; to be read after done.
}

// begin runs the client until it returns all that it has got.
func (cl *client) begin(c *cell, f func() string) *client {
	cl.done = make(chan struct{})
	go func() {
		defer close(cl.done)
		cl.told = f()
	}()
	c.Cleanup(func() { cl.disconnect(); <-cl.done })
	return cl
}

func (cl *client) stopper(way string) func() {
	return map[string]func(){byCancel: cl.cancel, byTimeout: func() {}, byClose: cl.disconnect, byVanish: cl.vanish}[way]
}

func (cl *client) leavesAtOnce(way string) bool { return way == byCancel && cl.leaves }

func (cl *client) isSilent(way string) bool { return way == byCancel && cl.isMute }

func (cl *client) hasEnded() bool {
	select {
	case <-cl.done:
		return true
	default:
		return false
	}
}

func (cl *client) outcome(c *cell) string {
	select {
	case <-cl.done:
	case <-time.After(testTimeout):
		c.Fatal("the client was never answered")
	}
	return cl.told
}

const (
	ownReason = "the client has had enough"
	deadline  = "deadline exceeded"
)

// runJSON runs the endpoint "run" of p, and returns what it has sent.
func runJSON(ctx context.Context, p *cluster.Portal, arg []byte) (output string, err error) {
	collect := func(_, reading context.Context, s *jobs.Stream) error {
		return s.CopyJSON(reading, func(v value.JSON, isFirst bool) error {
			if !isFirst {
				output += string(v)
			}
			return nil
		})
	}
	end := jobs.RunOn(ctx, nil, p, &jobs.Work{Spec: jobs.Spec{Endpoint: "run", Arg: arg}, Serve: collect})
	return output, end.Err
}

func startInGo(c *cell) *client {
	proxy := testkit.NewProxy(c.T, c.registrar.NATS)
	n, err := cluster.Start(soon(c.T), cluster.Config{Name: "program-" + c.pool, Join: "nats://" + proxy.Addr, Direct: cluster.DirectOff, LinkTimeout: stopsLinkTimeout})
	c.must(err)
	ctx, cancel := context.WithCancelCause(context.Background())
	cl := &client{
		cancel: func() { cancel(errors.New(ownReason)) }, disconnect: proxy.Close, vanish: proxy.Stall,
		reasons: map[string][]string{byCancel: {ownReason}, byTimeout: {deadline}, byClose: {"lost"}, byVanish: {"lost"}},
	}
	cl.begin(c, func() string {
		ctx, stop := context.WithTimeout(ctx, c.timeout())
		defer stop()
		var output string
		err := n.Spread(ctx, c.pool, func(p *cluster.Portal) (err error) {
			output, err = runJSON(ctx, p, c.argument())
			return err
		})
		return fmt.Sprint(output, " ", err)
	})
	c.Cleanup(func() {
		if c.way == byClose || c.way == byVanish {
			proxy.Close()
			n.Abort()
		}
		_ = n.Close()
	})
	return cl
}

func startByCommand(c *cell) *client {
	p := start(c.T, c.env, "node", "exec", c.pool, "--timeout", c.timeout().String(), "--", c.mark())
	signal := func(sig syscall.Signal) func() { return func() { _ = p.cmd.Process.Signal(sig) } }
	cl := &client{
		cancel: signal(syscall.SIGINT), disconnect: signal(syscall.SIGKILL), vanish: signal(syscall.SIGSTOP), isMute: true,
		reasons: map[string][]string{byCancel: {"got signal interrupt"}, byTimeout: {deadline, "not done within"}, byClose: {"lost"}, byVanish: {"lost"}},
	}
	return cl.begin(c, func() string {
		<-p.eof
		<-p.done
		if p.cmd.ProcessState.Success() {
			c.Error("node exec exits with 0")
		}
		return strings.Join(p.printed(), "\n")
	})
}

// A machine holds the connections of an HTTP client.
type machine struct {
	mu     sync.Mutex // Guards what follows.
	conns  []*net.TCPConn
	isGone bool
}

func (m *machine) client() *http.Client {
	return &http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.isGone {
			return nil, net.ErrClosed
		}
		conn, err := (&net.Dialer{KeepAlive: -1}).DialContext(ctx, network, addr)
		if err == nil {
			m.conns = append(m.conns, conn.(*net.TCPConn))
		}
		return conn, err
	}}}
}

// leave does something to all connections, and allows no new ones.
func (m *machine) leave(do func(*net.TCPConn)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.isGone = true
	for _, conn := range m.conns {
		do(conn)
	}
}

func (m *machine) disconnect() { m.leave(func(conn *net.TCPConn) { _ = conn.Close() }) }

// vanish makes the kernel drop all packets for the client, so that it answers none.
func (m *machine) vanish() {
	dropAll := unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
	m.leave(func(conn *net.TCPConn) {
		if raw, err := conn.SyscallConn(); err == nil { // Otherwise it is closed.
			_ = raw.Control(func(fd uintptr) {
				_ = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &dropAll)
			})
		}
	})
}

// httpReasons returns the reasons of a client of the gateway.
func httpReasons(cancel ...string) map[string][]string {
	gone := []string{"client disconnected", "nobody was attached"}
	return map[string][]string{byCancel: cancel, byTimeout: {deadline, "not done"}, byClose: gone, byVanish: gone}
}

func startByHTTP(c *cell, headers ...string) *client {
	path := strings.NewReplacer("POST ", "", "{name}", c.pool, "{endpoint}", "run").Replace(c.entry.route)
	r, err := http.NewRequest(http.MethodPost, c.gateways[0]+path, bytes.NewReader(c.argument()))
	c.must(err)
	for _, h := range append(headers, "X-Request-Timeout: "+c.timeout().String()) {
		name, text, _ := strings.Cut(h, ": ")
		r.Header.Set(name, text)
	}
	m, ids := new(machine), make(chan string, 1)
	cl := &client{disconnect: m.disconnect, vanish: m.vanish, reasons: httpReasons(ownReason)}
	cl.cancel = func() {
		switch {
		case c.entry.isRun:
			c.delete("/v1/runs/" + <-ids)
		case c.entry.isFunction: // Its client learns the id only with the result.
			c.delete("/v1/contexts/" + c.listedID())
		default:
			c.delete("/v1/contexts/" + <-ids)
		}
	}
	return cl.begin(c, func() string {
		defer close(ids)
		resp, err := m.client().Do(r)
		if err != nil {
			return err.Error()
		}
		defer resp.Body.Close()
		ids <- resp.Header.Get("X-Tandem-Context")
		body, _ := io.ReadAll(resp.Body)
		return string(body)
	})
}

// listedID returns the id under which the first gateway lists the work of the cell.
func (c *cell) listedID() string {
	var list gateway.Contexts
	resp, err := http.Get(c.gateways[0] + "/v1/contexts")
	if err == nil {
		defer resp.Body.Close()
		err = json.NewDecoder(resp.Body).Decode(&list)
	}
	for _, one := range list.Contexts {
		if one.Actor == c.pool {
			return one.Context
		}
	}
	c.Errorf("the gateway does not list the work: %v", err)
	return ""
}

// delete cancels the work through the second gateway. No process may be left when that succeeds. While
// other cells have vanished nodes, the gateway may have to say that it is in doubt.
func (c *cell) delete(path string) {
	r, _ := http.NewRequestWithContext(c.Context(), http.MethodDelete, c.gateways[1]+path+"?reason="+strings.ReplaceAll(ownReason, " ", "+"), nil)
	for {
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			c.Error(err)
			return
		}
		body, _ := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		switch left := c.processes(); {
		case resp.StatusCode >= http.StatusBadGateway && c.Context().Err() == nil:
			c.Logf("DELETE %s: %s", path, body)
			continue
		case left > 0 || resp.StatusCode != http.StatusOK && c.moment != atCleanup:
			c.Errorf("DELETE %s: %s, and %d processes are left", path, body, left)
		}
		return
	}
}

func startByMCP(c *cell, version string) *client {
	m := new(machine)
	transport := &mcp.StreamableClientTransport{Endpoint: c.gateways[0] + "/mcp", HTTPClient: m.client(), MaxRetries: -1}
	s, err := mcp.NewClient(&mcp.Implementation{Name: "agent"}, nil).Connect(soon(c.T), transport, &mcp.ClientSessionOptions{ProtocolVersion: version})
	c.must(err)
	c.Cleanup(func() { _ = s.Close() })
	ctx, cancel := context.WithCancel(c.Context())
	cl := &client{cancel: cancel, disconnect: m.disconnect, vanish: m.vanish, leaves: true, isMute: true, reasons: httpReasons("context canceled", "client disconnected")}
	return cl.begin(c, func() string {
		result, err := s.CallTool(ctx, &mcp.CallToolParams{Name: c.pool, Arguments: json.RawMessage(c.argument())})
		if err != nil {
			return err.Error()
		}
		text, _ := json.Marshal(result.Content)
		return string(text)
	})
}
