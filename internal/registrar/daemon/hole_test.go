package daemon

import (
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/transport/broker"
)

// A hole passes on connections, until it swallows what they say.
type hole struct {
	net.Listener
	swallow chan struct{} // Closed to begin with.
	over    chan struct{} // Closed at the end.
}

func startHole(t *testing.T, to string) *hole {
	t.Helper()
	l, err := net.Listen("tcp", anyPort)
	if err != nil {
		t.Fatal(err)
	}
	h := &hole{l, make(chan struct{}), make(chan struct{})}
	var wg sync.WaitGroup
	pass := func(to, from net.Conn) {
		buf := make([]byte, 4096)
		for {
			n, err := from.Read(buf)
			select {
			case <-h.swallow:
				<-h.over
			default:
			}
			if _, e := to.Write(buf[:n]); err != nil || e != nil {
				_, _ = to.Close(), from.Close()
				return
			}
		}
	}
	wg.Go(func() {
		for {
			in, err := l.Accept()
			if err != nil {
				return
			}
			out, err := net.Dial("tcp", to)
			if err != nil {
				_ = in.Close()
				continue
			}
			wg.Go(func() { pass(out, in) })
			wg.Go(func() { pass(in, out) })
		}
	})
	t.Cleanup(func() {
		close(h.over)
		_ = l.Close()
		wg.Wait()
	})
	return h
}

// Pitfall 28: a connection that takes nothing stops messages, not the registrar. The test floods a
// connection and times answers, so it does not run in parallel.
func TestRegistrar_answersOverABlackHole(t *testing.T) {
	testkit.SkipIfShort(t)
	b, err := broker.Start(testkit.Soon(t), broker.Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	h := startHole(t, strings.TrimPrefix(b.URL(), "nats://"))
	cfg, err := Config{HTTP: anyPort, NATS: "nats://" + h.Addr().String(), Gossip: anyPort}.withDefaults()
	if err != nil {
		t.Fatal(err)
	}
	r := &registrar{cfg: cfg}
	defer func() {
		_ = stopParts(r.parts(), time.Minute, nil) // It may say what was not sent.
		r.wg.Wait()
	}()
	if err := r.start(t.Context()); err != nil {
		t.Fatal(err)
	}
	client := http.Client{Timeout: 20 * time.Second}
	url := "http://" + r.listener.Addr().String() + "/v1/status"
	close(h.swallow)
	load := make([]byte, 64<<10)
	begin := time.Now()
	longest := time.Duration(0)
	late := 0
	for r.bus.Err() == nil {
		for range 1000 {
			_ = r.bus.Publish("load", "", load)
		}
		before := time.Now()
		resp, err := client.Get(url) // It asks the loop.
		if err != nil {
			t.Fatalf("after %v: %v", time.Since(begin), err)
		}
		_ = resp.Body.Close()
		took := time.Since(before)
		longest = max(longest, took)
		if took > time.Second {
			late++
		}
		if time.Since(begin) > 20*time.Second {
			t.Fatal("the black hole is not noticed")
		}
	}
	t.Logf("noticed after %v; the longest answer took %v", time.Since(begin), longest)
	if late > 3 { // One may come while nats.go connects, others while the machine is busy.
		t.Errorf("%d answers took more than a second", late)
	}
}
