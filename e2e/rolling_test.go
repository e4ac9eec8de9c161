//go:build unix

package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/builtin/echo"
	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// What runs while everything is replaced.
const (
	callers   = 10
	callEvery = 50 * time.Millisecond // of each caller: 200 calls a second in all
	readers   = 50
)

const feed = cluster.Task[int, cluster.None, cluster.None, int, cluster.None]("feed")

// A load is what uses a cluster, and what it noticed.
type load struct {
	*testing.T
	node *cluster.Node
	stop context.Context // Done when it is enough.
	wg   sync.WaitGroup

	calls, items, moved atomic.Int64
}

// call calls echo by name, again and again. Every call must succeed.
func (l *load) call() {
	ticker := time.NewTicker(callEvery)
	defer ticker.Stop()
	for n := 0; l.stop.Err() == nil; n++ {
		begun := time.Now()
		if err := l.callOnce(fmt.Sprint(n)); err != nil {
			l.Errorf("call %d, after %v: %v", n, time.Since(begun), err)
		}
		l.calls.Add(1)
		<-ticker.C
	}
}

func (l *load) callOnce(text string) error {
	ctx, stop := context.WithTimeout(context.Background(), stepTimeout)
	defer stop()
	return l.node.Try(ctx, "echo", func(p *cluster.Portal) error {
		got, err := echo.Call.Call(ctx, p, text)
		if err == nil && got != text {
			err = fmt.Errorf("%v answers %q to %q", p, got, text)
		}
		return err
	})
}

// read reads the numbers of a feed. None may be missing or come twice; if the feed
// ends, it must be for a drain, and the next one goes on from there.
func (l *load) read(buffer cluster.Buffer) {
	next := 0
	for l.stop.Err() == nil {
		err := l.node.Try(l.stop, "feeder", func(p *cluster.Portal) error {
			p = p.WithBuffer(buffer)
			_, err := feed.Open(l.stop, p, next, func(ctx context.Context, c *cluster.Parent[cluster.None, int, cluster.None], _ cluster.None) error {
				for n, err := range c.All(ctx) {
					if err != nil {
						return err
					}
					if n != next {
						return fmt.Errorf("got number %d, want %d", n, next)
					}
					next++
					l.items.Add(1)
				}
				return errors.New("a feed without an end has ended")
			})
			return err
		})
		if l.stop.Err() != nil {
			return
		}
		if c, ok := errors.AsType[*cluster.Canceled](err); !ok || !strings.Contains(c.Reason(), "drained") || c.Canceller.UUID != c.Canceller.Node.UUID {
			l.Errorf("a feed has ended at %d with %v, want a cancel by its node, which was drained", next, err)
			return
		}
		l.moved.Add(1)
	}
}

// goOn waits until a second's worth of the load has been served.
func (l *load) goOn() {
	calls, items := l.calls.Load(), l.items.Load()
	testkit.Eventually(l.T, "going on of the load", func() bool {
		return l.calls.Load() >= calls+callers*int64(time.Second/callEvery) && l.items.Load() >= items+readers*10
	})
}

func (r *registrar) isReady() bool { return isReady(r.HTTP) }

func isReady(url string) bool {
	resp, err := http.Get(url + "/readyz")
	if err != nil {
		return false
	}
	_ = resp.Body.Close()
	return resp.StatusCode == http.StatusOK
}

// again starts a registrar that has stopped, at the same addresses.
func (r *registrar) again(args ...string) *registrar {
	r.t.Helper()
	address := func(url string) string { return url[strings.Index(url, "//")+2:] }
	return serve(r.t, append(args, "--http", address(r.HTTP), "--nats-listen", address(r.NATS), "--gossip", r.Gossip)...)
}

// Every node and every registrar is replaced, one after the other, while many use them
// all the time: no call fails, no number of a stream is missing or comes twice, and a
// stream that had to move was told why.
func TestLongRolling_losesNothing(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	registrars, gossip := threeRegistrars(t)
	join := registrars[0].NATS + "," + registrars[1].NATS + "," + registrars[2].NATS
	starts := []func() *program{
		func() *program { return runEcho(t, join, "echo-1") },
		func() *program { return startFeeder(t, join, "feeder-1") },
		func() *program { return runEcho(t, join, "echo-2") },
		func() *program { return startFeeder(t, join, "feeder-2") },
	}
	nodes := make([]*program, len(starts))
	for i, start := range starts {
		nodes[i] = start()
	}
	n, err := cluster.Start(soon(t), cluster.Config{Name: "user", Join: join})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	enough, stop := context.WithCancel(t.Context())
	l := &load{T: t, node: n, stop: enough}
	defer l.wg.Wait()
	defer stop()
	for range callers {
		l.wg.Go(l.call)
	}
	for range readers {
		l.wg.Go(func() { l.read(cluster.Buffer{Overrun: cluster.OverrunBlocks}) }) // After a pause, much comes at once.
	}
	l.goOn()
	replaceNode := func(i int, meanwhile func()) {
		begun := time.Now()
		nodes[i].signal(syscall.SIGTERM)
		meanwhile()
		if code := nodes[i].wait(); code != 0 {
			t.Errorf("node %d: exit code %d", i, code)
		}
		down := time.Now()
		nodes[i] = starts[i]()
		t.Logf("node %d: stopped in %v, back in %v", i, down.Sub(begun).Round(time.Millisecond), time.Since(down).Round(time.Millisecond))
	}
	replaceRegistrar := func(i int) {
		begun := time.Now()
		if code := registrars[i].stop(syscall.SIGTERM); code != 0 {
			t.Errorf("registrar %d: exit code %d", i, code)
		}
		down := time.Now()
		registrars[i] = registrars[i].again("--name", fmt.Sprintf("r%d", i), "--join", gossip[(i+1)%3]+","+gossip[(i+2)%3])
		testkit.Eventually(t, "readiness of a registrar", registrars[i].isReady)
		t.Logf("registrar %d: stopped in %v, back in %v", i, down.Sub(begun).Round(time.Millisecond), time.Since(down).Round(time.Millisecond))
	}
	for i := range nodes {
		replaceNode(i, func() {})
		l.goOn()
	}
	for i := range registrars {
		replaceRegistrar(i)
		l.goOn()
	}
	for i := range registrars { // As an upgrade of both does.
		replaceNode(i, func() { replaceRegistrar(i) })
		l.goOn()
	}
	stop()
	l.wg.Wait()
	t.Logf("%d calls, %d numbers, %d streams moved", l.calls.Load(), l.items.Load(), l.moved.Load())
	if l.moved.Load() < readers {
		t.Errorf("%d streams moved, want each at least once", l.moved.Load())
	}
	for _, p := range nodes {
		p.stop(syscall.SIGINT)
	}
}

// runEcho starts a node with the actor echo, and waits until it is ready.
func runEcho(t *testing.T, join, name string) *program {
	t.Helper()
	p := start(t, nil, "node", "run", "--join", join, "--name", name, "--actor", "echo", "--http", anyPort, "--drain-grace", "5s")
	url := p.prints(1, `"msg":"http","url":"([^"]+)"`)[1]
	testkit.Eventually(t, "readiness of "+name, func() bool { return isReady(url) })
	return p
}

// startFeeder starts a peer with the actor feeder, and waits until it is ready.
func startFeeder(t *testing.T, join, name string) *program {
	t.Helper()
	p := start(t, nil, "peer", "--join", join, "--name", name, "--actor", "feeder", "--drain", "1s")
	p.prints(1, `"ready"`)
	return p
}

// threeRegistrars starts registrars that can come back to their addresses, and waits until they have met.
func threeRegistrars(t *testing.T) (registrars [3]*registrar, gossip []string) {
	t.Helper()
	for i := range registrars {
		args := []string{"--name", fmt.Sprintf("r%d", i)}
		for _, flag := range []string{"--http", "--nats-listen", "--gossip"} { // It comes back to them.
			args = append(args, flag, testkit.FreeAddr(t))
		}
		if i > 0 {
			args = append(args, "--join", strings.Join(gossip, ","))
		}
		registrars[i] = serve(t, args...)
		gossip = append(gossip, registrars[i].Gossip)
	}
	for _, r := range registrars {
		testkit.Eventually(t, "readiness of a registrar", r.isReady)
		askUntil(t, "meeting of the registrars", func() bool { return len(r.members()) == len(registrars) })
	}
	return registrars, gossip
}
