package web

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tandem-actors/tandem/internal/testkit"
)

const (
	shortTimeout = 4 * time.Second // Replaces ClientTimeout.
	testDeadline = time.Minute
)

// A call is one request over a real TCP connection, whose handler runs until finish is closed.
type call struct {
	*testing.T
	server  *Server
	client  net.Conn
	socket  *net.TCPConn // Of client.
	monitor *monitor
	ctx     context.Context // Of the request, in the server.
	finish  chan struct{}
}

// A callSpec says what the client and the handler of a call do.
type callSpec struct {
	timeout time.Duration // If zero, shortTimeout.
	tls     bool
	body    bool          // The request has a body, which the handler does not read.
	backlog bool          // The handler first writes more than the client's receive buffer holds.
	every   time.Duration // The handler writes a line so often; if zero, never.
}

var backlog = bytes.Repeat([]byte("x"), 32<<10)

func startCall(t *testing.T, spec callSpec) *call {
	t.Helper()
	c := &call{T: t, finish: make(chan struct{})}
	started := make(chan context.Context, 1)
	log := slog.New(slog.DiscardHandler)
	c.server = NewServer(new(Guard).Protect(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		started <- r.Context()
		c.answer(r.Context(), w, spec)
	}), log), log)
	c.server.clientTimeout = spec.timeout
	if spec.timeout == 0 {
		c.server.clientTimeout = shortTimeout
	}
	l, err := Listen("127.0.0.1:0")
	c.must(err)
	dialer := net.Dialer{KeepAlive: -1, Timeout: testDeadline}
	c.client, err = dialer.Dial("tcp", l.Addr().String())
	c.must(err)
	c.socket = c.client.(*net.TCPConn)
	c.must(c.socket.SetDeadline(time.Now().Add(2 * testDeadline)))
	if spec.tls {
		certified := httptest.NewTLSServer(nil)
		certified.Close()
		config := certified.Client().Transport.(*http.Transport).TLSClientConfig.Clone()
		config.ServerName = "127.0.0.1"
		l, c.client = tls.NewListener(l, certified.TLS), tls.Client(c.client, config)
	}
	var wg sync.WaitGroup
	wg.Go(func() { _ = c.server.Serve(l) })
	t.Cleanup(func() {
		_ = c.socket.Close()
		_ = c.server.Close(t.Context()) // It is done, so what still runs is cut off.
		wg.Wait()
	})
	body := map[bool]string{true: "{}"}[spec.body]
	_, err = fmt.Fprintf(c.client, "POST / HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
	c.must(err)
	select {
	case c.ctx = <-started:
	case <-time.After(testDeadline):
		t.Fatal("the request did not arrive")
	}
	c.monitor = c.ctx.Value(monitorKey{}).(*monitor)
	return c
}

func (c *call) answer(ctx context.Context, w http.ResponseWriter, spec callSpec) {
	flush := http.NewResponseController(w).Flush
	for spec.backlog && ctx.Err() == nil {
		if info, err := tcpInfo(ctx.Value(monitorKey{}).(*monitor).conn); err != nil || info.Notsent_bytes > uint32(4*len(backlog)) {
			break
		}
		_, _ = w.Write(backlog)
		_ = flush()
	}
	for tick := time.Tick(spec.every); ; {
		select {
		case <-tick:
			_, _ = io.WriteString(w, "line\n")
			_ = flush()
		case <-c.finish:
			_, _ = io.WriteString(w, "end")
			return
		case <-ctx.Done():
			return
		}
	}
}

func (c *call) must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

// disconnect makes the client's kernel drop all packets of the connection, so it answers none.
func (c *call) disconnect() {
	c.Helper()
	dropAll := unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
	c.must(control(c.socket, func(fd int) error {
		return unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &dropAll)
	}))
}

func (c *call) reconnect() {
	c.Helper()
	c.must(control(c.socket, func(fd int) error { return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_DETACH_FILTER, 0) }))
}

// pollTCP polls the server's side of the connection, which must stay open, until done returns true.
func (c *call) pollTCP(what string, done func(*unix.TCPInfo) bool) {
	c.Helper()
	for tick, deadline := time.Tick(20*time.Millisecond), time.Now().Add(testDeadline); time.Now().Before(deadline); <-tick {
		info, err := tcpInfo(c.monitor.conn)
		if err != nil {
			c.Fatalf("the connection was closed before %s: %v", what, err)
		}
		if done(info) {
			return
		}
	}
	c.Fatalf("timed out before %s", what)
}

// idleFor waits until the server has been unable to send, or has had nothing to send, for d.
func (c *call) idleFor(d time.Duration) {
	c.Helper()
	c.pollTCP("the pause was over", func(i *unix.TCPInfo) bool { return int64(i.Last_data_sent) >= d.Milliseconds() })
}

func (c *call) wantCanceled() {
	c.Helper()
	select {
	case <-c.ctx.Done():
	case <-time.After(testDeadline):
		c.Fatal("the request was not canceled")
	}
}

func (c *call) wantWholeAnswer() {
	c.Helper()
	resp, err := http.ReadResponse(bufio.NewReader(c.client), nil)
	c.must(err)
	defer resp.Body.Close()
	if got, err := io.ReadAll(resp.Body); err != nil || !bytes.HasSuffix(got, []byte("end")) {
		c.Errorf("got %d bytes and error %v, want the whole answer", len(got), err)
	}
}

func (c *call) needBackoffLimit() {
	c.Helper()
	if err := setMaxBackoff(c.socket, defaultMaxBackoff); errors.Is(err, unix.ENOPROTOOPT) {
		c.Skip("TCP_RTO_MAX_MS needs Linux 6.15")
	}
}

// runAll runs f for each spec, without and with TLS. These tests only wait, so all of them run at
// once, whatever -parallel says.
func runAll(t *testing.T, specs map[string]callSpec, f func(*call, callSpec)) {
	if testing.Short() {
		t.Skip("waits for TCP timers")
	}
	t.Parallel()
	var wg sync.WaitGroup
	defer wg.Wait()
	for name, spec := range specs {
		for scheme, encrypted := range map[string]bool{"http": false, "https": true} {
			spec := spec
			spec.tls = encrypted
			wg.Go(func() { t.Run(name+"/"+scheme, func(t *testing.T) { f(startCall(t, spec), spec) }) })
		}
	}
}

func TestLongServer_cancelsRequestsOfVanishedClients(t *testing.T) {
	testkit.Long(t)
	runAll(t, map[string]callSpec{
		"idle":        {},
		"unread body": {body: true},
		"stream":      {every: 10 * time.Millisecond},
		"heartbeats":  {every: shortTimeout * 3 / 4},
		"paused":      {backlog: true},
	}, func(c *call, spec callSpec) {
		if spec.backlog {
			c.needBackoffLimit()
			c.idleFor(2 * shortTimeout)
		}
		c.disconnect()
		c.wantCanceled()
	})
}

func TestLongServer_keepsClientsThatDoNotRead(t *testing.T) {
	testkit.Long(t)
	runAll(t, map[string]callSpec{
		"idle":   {},
		"paused": {backlog: true, every: 100 * time.Millisecond},
	}, func(c *call, _ callSpec) {
		c.idleFor(2 * shortTimeout)
		close(c.finish)
		c.wantWholeAnswer()
	})
}

// Linux resets a closed connection at its next window probe if it has sent ten already.
func TestLongServer_pausedClientGetsTheEndOfItsAnswer(t *testing.T) {
	testkit.Long(t)
	runAll(t, map[string]callSpec{"paused": {backlog: true}}, func(c *call, _ callSpec) {
		c.needBackoffLimit()
		c.pollTCP("ten probes were sent", func(i *unix.TCPInfo) bool { return i.Backoff >= 10 })
		close(c.finish)
		c.pollTCP("two more probes were sent", func(i *unix.TCPInfo) bool { return i.Backoff >= 12 })
		c.wantWholeAnswer()
	})
}

func TestLongServer_keepsClientsOverShortOutages(t *testing.T) {
	testkit.Long(t)
	runAll(t, map[string]callSpec{
		"idle":   {timeout: ClientTimeout},
		"stream": {timeout: ClientTimeout, every: 10 * time.Millisecond},
		"paused": {timeout: ClientTimeout, backlog: true},
	}, func(c *call, _ callSpec) {
		c.disconnect()
		c.pollTCP("the outage was over", func(i *unix.TCPInfo) bool { return i.Last_ack_recv >= 6000 })
		c.reconnect()
		c.pollTCP("the client answered again", func(i *unix.TCPInfo) bool { return i.Last_ack_recv < 6000 })
		close(c.finish)
		c.wantWholeAnswer()
	})
}

func TestServer_closeDoesNotWaitForPausedClients(t *testing.T) {
	runAll(t, map[string]callSpec{"paused": {backlog: true}}, func(c *call, _ callSpec) {
		c.needBackoffLimit()
		c.pollTCP("the backoff was limited", func(*unix.TCPInfo) bool { return c.monitor.isStalled() })
		close(c.finish)
		ctx, stop := context.WithTimeout(c.Context(), testDeadline)
		defer stop()
		c.must(c.server.Close(ctx))
		c.wantWholeAnswer()
	})
}

func TestListen_refusesMultipathTCP(t *testing.T) {
	l, err := Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	dialer := net.Dialer{Timeout: testDeadline}
	dialer.SetMultipathTCP(true)
	c, err := dialer.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if uses, _ := c.(*net.TCPConn).MultipathTCP(); uses {
		t.Error("the connection uses Multipath TCP")
	}
}

// With an unread body, net/http does not read from the connection, so only the monitor can notice either case.
func TestServer_cancelsRequestsOfLostClientsAndTellsSilenceFromAReset(t *testing.T) {
	runAll(t, map[string]callSpec{
		"reset":  {timeout: time.Hour, body: true},
		"silent": {timeout: time.Hour, body: true, every: 10 * time.Millisecond},
	}, func(c *call, spec callSpec) {
		isSilent := spec.every > 0
		if isSilent {
			c.disconnect()
			c.monitor.mu.Lock()
			c.monitor.timeout = 100 * time.Millisecond
			c.monitor.mu.Unlock()
		} else {
			c.must(errors.Join(c.socket.SetLinger(0), c.socket.Close()))
			c.pollTCP("the reset arrived", func(i *unix.TCPInfo) bool { return i.State == unix.BPF_TCP_CLOSE })
		}
		c.monitor.check()
		c.wantCanceled()
		if got := HasVanished(new(http.Request).WithContext(c.ctx)); got != isSilent {
			c.Errorf("the client has vanished: %t, want %t", got, isSilent)
		}
	})
}

// Only a check of the monitor limits the backoff. Until then, the kernel keeps unsent data for its usual time, so the
// request need not wait for the client to read it.
func TestServer_doesNotWaitForAPausedClientUnderTheDefaultBackoff(t *testing.T) {
	runAll(t, map[string]callSpec{"paused": {timeout: time.Hour, backlog: true}}, func(c *call, _ callSpec) {
		c.pollTCP("a probe was sent", func(i *unix.TCPInfo) bool { return i.Backoff > 0 })
		if c.monitor.isStalled() {
			c.Error("the end of the request would wait for the client")
		}
	})
}
