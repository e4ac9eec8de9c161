package cluster_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/fabric"
	"github.com/tandem-actors/tandem/internal/link/reconnect"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/transport"
)

// A proxiedBus says whether a proxy stands between it and its broker.
type proxiedBus struct {
	*transport.MemoryBus
	reconnect.Causes
}

// A proxyWorld has two nodes. The connection of far may have a proxy.
type proxyWorld struct {
	*fabric.Fabric
	near, far *cluster.Node
	farBus    *transport.MemoryBus
}

func newProxyWorld(t *testing.T, isProxied bool, farKinds ...cluster.Kind) proxyWorld {
	f, err := fabric.Open(t.Context(), fabric.Config{Realm: identity.DefaultRealm})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Release(context.Background()) })
	start := func(name string, bus transport.Bus, kinds ...cluster.Kind) *cluster.Node {
		n, err := cluster.Start(testkit.Soon(t), cluster.Config{Name: name, Bus: bus, Kinds: kinds})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = n.Close() })
		return n
	}
	bus := &proxiedBus{MemoryBus: f.Memory.Attach()}
	reconnect.SetProxied(&bus.Causes, isProxied)
	return proxyWorld{f, start("near", f.Memory.Attach()), start("far", bus, farKinds...), bus.MemoryBus}
}

// restartProxy takes the connection of far away for that time. It does not wait.
func (w proxyWorld) restartProxy(away time.Duration) {
	w.farBus.Disconnect()
	time.AfterFunc(away, w.farBus.Reconnect)
}

func TestProxy_restartEndsNoWorkInEitherDirection(t *testing.T) {
	t.Parallel()
	for _, away := range []time.Duration{time.Second, 5 * time.Second, 9500 * time.Millisecond} {
		for _, isOutward := range []bool{true, false} {
			synctest.Test(t, func(t *testing.T) {
				w := newProxyWorld(t, true)
				caller, callee := w.near, w.far
				if !isOutward {
					caller, callee = callee, caller
				}
				p := spawnOn(t, callee, caller, serveExchange(), serveDouble())
				err := exchange(t.Context(), p, 1000, func(i int) {
					if i == 0 { // No heartbeat has passed between the two yet.
						w.restartProxy(away)
					}
				})
				time.Sleep(time.Minute)
				w.restartProxy(away)
				_, meanwhile := double.Call(t.Context(), p, 21)
				if evicted := w.Registrar.Status().Evictions; errors.Join(err, meanwhile) != nil || evicted > 0 {
					t.Errorf("%v to %v, away for %v: stream %v, new call %v, %d evictions", caller.ID(), callee.ID(), away, err, meanwhile, evicted)
				}
			})
		}
	}
}

func TestProxy_delaysOnlyTheLossOfNodesBehindIt(t *testing.T) {
	t.Parallel()
	for isProxied, want := range map[bool]time.Duration{false: 0, true: 10 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			w, ends := newProxyWorld(t, isProxied), make(chan lostEnd, 2)
			spawnReporter(t, w.far, ends)
			var wg sync.WaitGroup
			openReporter(t, &wg, w.near, w.far, ends)
			time.Sleep(1100 * time.Millisecond)
			killed := time.Now()
			w.farBus.Kill()
			wg.Wait()
			if got := time.Since(killed); got < want || got > want+time.Second {
				t.Errorf("behind a proxy %v: the call ended after %v, want a second after %v at most", isProxied, got, want)
			}
			time.Sleep(2 * time.Second)
			if w.Registrar.Status().Evicted != 1 {
				t.Errorf("behind a proxy %v: the node is not evicted", isProxied)
			}
		})
	}
}

func TestProxy_restartKeepsAnEntityAndItsCall(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const count = cluster.Func[time.Duration, int]("count")
		w := newProxyWorld(t, true, cluster.Kind{
			Name: "counter", Allow: func(identity.ActorID) bool { return true },
			Serve: func(context.Context, *cluster.Nursery) ([]cluster.Endpoint, error) {
				var box cluster.Mailbox
				calls := 0
				return box.Serve(count.Serve(func(_ context.Context, lasts time.Duration) (int, error) {
					time.Sleep(lasts)
					calls++
					return calls, nil
				})), nil
			},
		})
		call := func(want int) {
			if got, err := count.Call(t.Context(), w.near.Entity("counter", "a"), 20*time.Second); got != want || err != nil {
				t.Errorf("call %d returned %d, %v", want, got, err)
			}
		}
		// It begins just before a renewal of the lease, and ends after the last regular one.
		time.AfterFunc(900*time.Millisecond, func() { w.restartProxy(8900 * time.Millisecond) })
		call(1)
		w.restartProxy(8 * time.Second)
		time.Sleep(2 * time.Second) // The node is suspect by now.
		call(2)
	})
}
