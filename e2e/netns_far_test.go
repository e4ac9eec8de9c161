//go:build linux

package e2e_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// A node whose packets are late or get lost finds actors and calls them, with default settings.
func TestFigures_longAndLossyLinks(t *testing.T) {
	if !*figures {
		t.Skip("no -figures")
	}
	for _, w := range []wire{{delay: 200 * time.Millisecond}, {loss: 0.1}, {200 * time.Millisecond, 0.1}} {
		t.Run(fmt.Sprint(w.delay, ",", w.loss), func(t *testing.T) {
			t.Parallel()
			l := newDirectLab(t, "near", "far")
			near, far := l.hosts[0], l.hosts[1]
			w.connect(t, near.tunnel(), far.tunnel())
			nats := near.ip + ":4222"
			near.start("registrar", "serve", "--insecure", "--http", "127.0.0.1:8400", "--nats-listen", nats)
			testkit.Eventually(t, "the registrar is ready", func() bool { status, _, err := near.get("/readyz"); return err == nil && status == 200 })
			far.start("peer", "--join", "nats://"+nats, "--name", "far", "--actor", "sleeper").prints(1, `"ready"`)
			const calls = 100
			caller := near.start("peer", "--join", "nats://"+nats, "--name", "near", "--calls", fmt.Sprint(calls))
			for i := range calls {
				if line := caller.prints(i+1, `.*"task":"called".*`)[0]; strings.Contains(line, `"err"`) {
					t.Errorf("call %d: %s", i, line)
				}
			}
			l.checkDirect()
			t.Log(loadavg())
		})
	}
}

// tunnel moves the host to another interface, and returns the file in which its packets appear.
func (h *host) tunnel() *os.File {
	h.lab.Helper()
	var fd int
	if err := h.inside(func() error {
		req, err := unix.NewIfreq("tun0")
		if err != nil {
			return err
		}
		req.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
		if fd, err = unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0); err != nil {
			return err
		}
		return unix.IoctlIfreq(fd, unix.TUNSETIFF, req)
	}); err != nil {
		h.lab.Skipf("this machine makes no tunnels: %v", err)
	}
	h.useInterface("tun0")
	return os.NewFile(uintptr(fd), "tun0")
}

// A wire delays and loses packets in each direction. It does what netem does, which many kernels lack.
type wire struct {
	delay time.Duration
	loss  float64
}

// connect carries packets between two tunnels, and closes them when the test ends.
func (w wire) connect(t *testing.T, a, b *os.File) {
	type packet struct {
		data []byte
		due  time.Time
	}
	var wg sync.WaitGroup
	t.Cleanup(func() { _, _ = a.Close(), b.Close(); wg.Wait() })
	for from, to := range map[*os.File]*os.File{a: b, b: a} {
		underWay := make(chan packet, 4096)
		wg.Go(func() {
			defer close(underWay)
			for {
				data := make([]byte, 1500)
				n, err := from.Read(data)
				if err != nil {
					return
				}
				if rand.Float64() >= w.loss {
					underWay <- packet{data[:n], time.Now().Add(w.delay)}
				}
			}
		})
		wg.Go(func() {
			for p := range underWay {
				<-time.After(time.Until(p.due))
				_, _ = to.Write(p.data)
			}
		})
	}
}
