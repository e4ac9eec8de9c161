//go:build linux

package e2e_test

import (
	"context"
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// All registrars restart twenty times, one after the other, under 500 calls a second and 100 streams with
// default settings. Each node is given one address. No call fails and no stream ends.
func TestFigures_registrarRestarts(t *testing.T) {
	if !*figures {
		t.Skip("no -figures")
	}
	registrars, gossip := threeRegistrars(t)
	runEcho(t, registrars[0].NATS, "echo")
	startFeeder(t, registrars[1].NATS, "feeder")
	enough, stop := context.WithCancel(t.Context())
	l := &load{T: t, node: registrars[2].join("user"), stop: enough}
	defer l.wg.Wait()
	defer stop()
	begun := time.Now()
	for range 540 * callEvery / time.Second { // A caller that waits misses some of its turns.
		l.wg.Go(l.call)
	}
	for range 100 {
		l.wg.Go(func() { l.read(cluster.Buffer{}) })
	}
	l.goOn()
	for n := range 20 * len(registrars) {
		i := n % len(registrars)
		registrars[i].stop(syscall.SIGTERM)
		registrars[i] = registrars[i].again("--name", fmt.Sprintf("r%d", i), "--join", gossip[(i+1)%3]+","+gossip[(i+2)%3])
		testkit.Eventually(t, "readiness of a registrar", registrars[i].isReady)
		l.goOn()
	}
	stop()
	l.wg.Wait()
	t.Logf("%d calls, %.0f a second; %d numbers; %s", l.calls.Load(), float64(l.calls.Load())/time.Since(begun).Seconds(), l.items.Load(), loadavg())
	if err := l.node.Close(); err != nil { // Before the registrars end.
		t.Error(err)
	}
}
